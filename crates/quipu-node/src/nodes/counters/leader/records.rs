//! The leader's durable state: its records, and the operations that it has decided.

use std::collections::{BTreeMap, VecDeque};

use crate::{NodeId, Record};

/// The number of operations that are remembered for each node.
const WINDOW: usize = 256;

/// A record about one counter. It names its operation, so a change and the memory of it become durable together.
#[derive(Debug)]
pub(in crate::nodes::counters) struct CounterRecord {
    pub(in crate::nodes::counters) key: u64,
    /// The new value in `leader`, and the delta in `quorum`.
    pub(in crate::nodes::counters) number: i64,
    /// The requesting node and its number for the operation. A record of 16 bytes, such as a follower's, has none.
    pub(in crate::nodes::counters) origin: Option<(NodeId, u64)>,
}

impl CounterRecord {
    /// Writes the key, the number and the operation, 8 bytes each, and then the node's name.
    pub(in crate::nodes::counters) fn encode(&self) -> Record {
        let mut bytes = [self.key.to_le_bytes(), self.number.to_le_bytes()].concat();
        if let Some((node, op)) = &self.origin {
            bytes.extend(op.to_le_bytes());
            bytes.extend(node.as_str().bytes());
        }
        Record(bytes)
    }

    /// Decodes a record. `None` if [`Self::encode`] did not create it.
    pub(in crate::nodes::counters) fn decode(record: &Record) -> Option<Self> {
        let (key, rest) = record.0.split_first_chunk()?;
        let (number, rest) = rest.split_first_chunk()?;
        let origin = if rest.is_empty() {
            None
        } else {
            let (op, node) = rest.split_first_chunk()?;
            Some((
                NodeId::new(str::from_utf8(node).ok()?),
                u64::from_le_bytes(*op),
            ))
        };

        Some(Self {
            key: u64::from_le_bytes(*key),
            number: i64::from_le_bytes(*number),
            origin,
        })
    }
}

/// Detects duplicate messages by remembering each node's most recent operation numbers.
#[derive(Debug, Default)]
pub(in crate::nodes::counters) struct Deduplicator(BTreeMap<NodeId, VecDeque<u64>>);

impl Deduplicator {
    /// Records an operation, and returns true if it is new. Returns false for a duplicate, and for an operation that is
    /// older than the window.
    pub(in crate::nodes::counters) fn insert(&mut self, from: &NodeId, op: u64) -> bool {
        let seen = self.0.entry(from.clone()).or_default();
        if seen.len() == WINDOW && seen.front().is_some_and(|first| op < *first) {
            return false;
        }

        // The numbers are in ascending order.
        let Err(at) = seen.binary_search(&op) else {
            return false;
        };

        seen.insert(at, op);
        if seen.len() > WINDOW {
            seen.pop_front();
        }
        true
    }
}
