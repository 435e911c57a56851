//! A node's copy of the lists and registers: the result of a prefix of the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::log::Segment;
use crate::{MicroKind, MicroOperation, Value};

/// The state after all entries up to the end of `head`.
#[derive(Debug, Default)]
pub(super) struct Database {
    values: BTreeMap<Value, Value>,
    /// The tags of the applied entries, by log position.
    tags: Vec<u64>,
    head: Segment,
    /// The segments that wait for earlier entries, by number.
    buffered: BTreeMap<u32, Segment>,
}

impl Database {
    /// Takes a segment that has been in the store, and applies all new entries that follow without a gap.
    pub(super) fn learn(&mut self, segment: Segment) {
        let known = self.buffered.get(&segment.number).unwrap_or(&self.head);
        if segment.end() > known.end() {
            self.buffered.insert(segment.number, segment);
        }

        while let Some(next) = self.buffered.remove(&self.head.next_entry_segment()) {
            for (position, entry) in (next.start()..).zip(&next.entries) {
                if position < self.head.end() {
                    continue;
                }
                for write in entry.writes.iter() {
                    let value = value_after(write, self.values.get(&write.key));
                    self.values.insert(write.key.clone(), value);
                }
                self.tags.push(entry.tag);
            }
            self.head = next;
        }
    }

    /// Returns the operations of a transaction with their results. Its writes are visible only to its own reads.
    pub(super) fn execute(&self, operations: &[MicroOperation]) -> Arc<[MicroOperation]> {
        let mut written = BTreeMap::new();
        let mut results = operations.to_vec();

        for operation in &mut results {
            let key = &operation.key;
            let value = value_after(operation, written.get(key).or_else(|| self.values.get(key)));
            if operation.kind == MicroKind::Read {
                operation.value = value;
            } else {
                written.insert(key.clone(), value);
            }
        }
        results.into()
    }

    /// The last segment that was applied.
    pub(super) const fn head(&self) -> &Segment {
        &self.head
    }

    /// The tag of the entry at a log position, if it was applied.
    pub(super) fn tag_at(&self, position: u64) -> Option<u64> {
        self.tags.get(usize::try_from(position).ok()?).copied()
    }

    /// The numbers below `end` of the segments that this copy lacks, wholly or in part.
    pub(super) fn missing_before(&self, end: u32) -> impl Iterator<Item = u32> {
        (self.head.next_entry_segment()..end)
            .filter(|number| !self.buffered.get(number).is_some_and(Segment::is_full))
    }
}

/// The value of a key after an operation on it. A missing key reads as null.
fn value_after(operation: &MicroOperation, current: Option<&Value>) -> Value {
    match operation.kind {
        MicroKind::Read => current.cloned().unwrap_or(Value::Null),
        MicroKind::Write => operation.value.clone(),
        MicroKind::Append => {
            let elements = current.and_then(Value::as_list).unwrap_or_default();
            Value::List(elements.iter().chain([&operation.value]).cloned().collect())
        }
    }
}
