//! The recent deltas of a replica, numbered, so that each peer can be sent the ones that it lacks.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// A random number that identifies a replica from its opening to its end. Its state only grows during that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Session(#[serde(with = "postcard::fixint::le")] pub(crate) u64);

/// A number of deltas. It stands for the state with which a session began, joined with that many of its deltas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Position(#[serde(with = "postcard::fixint::le")] u64);

/// A bounded buffer of encoded deltas.
pub(crate) struct DeltaLog {
    entries: VecDeque<Entry>,
    /// The number of entries that were dropped from the front.
    dropped: u64,
    bytes: usize,
    max_bytes: usize,
}

struct Entry {
    /// The session that has made or sent the delta.
    source: Session,
    /// Missing if the delta is not passed on. Peers other than its source then catch up by their versions.
    delta: Option<Box<[u8]>>,
}

impl DeltaLog {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            dropped: 0,
            bytes: 0,
            max_bytes,
        }
    }

    /// Adds a delta, and drops the oldest ones if the log is full.
    pub(crate) fn append(&mut self, source: Session, delta: Option<&[u8]>) {
        let delta = delta.filter(|delta| delta.len() <= self.max_bytes);
        let entry = Entry {
            source,
            delta: delta.map(Box::from),
        };
        self.bytes += entry.bytes();
        self.entries.push_back(entry);

        while self.bytes > self.max_bytes
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.bytes();
            self.dropped += 1;
        }
    }

    /// The position after the newest delta.
    pub(crate) fn head(&self) -> Position {
        Position(self.dropped + self.entries.len() as u64)
    }

    /// The number of deltas after a position, except those that are known to have come from `peer`.
    pub(crate) fn count_after(&self, position: Position, peer: Session) -> u64 {
        let all = self.head().0.saturating_sub(position.0);
        let newest = self.entries.iter().rev().zip(0..all);
        all - newest.filter(|(entry, _)| entry.source == peer).count() as u64
    }

    /// Returns the deltas after a position, except those that came from `peer`, and the position after them. It stops once
    /// they have `max_bytes`. Returns `None` if one of the deltas up to the head is missing.
    pub(crate) fn after(
        &self,
        position: Position,
        peer: Session,
        max_bytes: usize,
    ) -> Option<(Vec<&[u8]>, Position)> {
        let start = usize::try_from(position.0.checked_sub(self.dropped)?).ok()?;
        let mut deltas = Vec::new();
        let mut bytes = 0;
        let mut end = position;

        for entry in self.entries.range(start..) {
            let delta = if entry.source == peer {
                None
            } else {
                Some(entry.delta.as_deref()?)
            };
            if deltas.is_empty() || bytes < max_bytes {
                deltas.extend(delta);
                bytes += delta.map_or(0, <[u8]>::len);
                end.0 += 1;
            }
        }
        Some((deltas, end))
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.delta.as_ref().map_or(0, |delta| delta.len())
    }
}
