//! The recent deltas of a node, numbered, so that each peer can be sent the ones that it lacks.
//!
//! Every entry is a delta and its source. A position in the log stands for all entries up to it: a peer that has
//! acknowledged position 17 has them all. Two rules make that safe:
//! - Entries that a message or an acknowledgement may cover are *sealed* and never change again.
//! - Old entries are dropped only when the log is full, never because of a peer's message or receipt. Peers that are
//!   further behind receive the full state.

use std::collections::VecDeque;

use quipu_crdt::Lattice;

/// A numbered, bounded buffer of deltas.
#[derive(Debug)]
pub(super) struct DeltaLog<S> {
    entries: VecDeque<Entry<S>>,
    /// The number of dropped entries. The first remaining entry has the next number.
    dropped: u64,
    /// Entries up to this number are sealed.
    sealed: u64,
    capacity: usize,
}

#[derive(Debug)]
struct Entry<S> {
    source: Option<Source>,
    delta: S,
}

/// The incarnation of a peer that sent a delta. The node's own deltas have no source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Source {
    /// The peer's index in the list of all nodes.
    pub(super) peer: usize,
    /// The peer's boot number. A later incarnation may have lost the delta.
    pub(super) boot: u64,
}

impl<S: Lattice> DeltaLog<S> {
    pub(super) fn new(capacity: usize) -> Self {
        Self {
            entries: VecDeque::new(),
            dropped: 0,
            sealed: 0,
            capacity: capacity.max(1),
        }
    }

    /// The number of the newest entry; 0 if the log was never written.
    pub(super) fn head(&self) -> u64 {
        self.dropped + self.entries.len() as u64
    }

    /// Seals all entries and returns the number of the newest.
    pub(super) fn seal(&mut self) -> u64 {
        self.sealed = self.head();
        self.sealed
    }

    /// Appends an empty entry, seals the log, and returns the position of that entry. No earlier message covers it.
    pub(super) fn advance(&mut self) -> u64 {
        self.seal();
        self.append(None, &S::default());
        self.seal()
    }

    /// Adds a delta. It is joined with the unsealed entry of the same source, if there is one, so the log grows with
    /// the number of times it is sealed, not with the number of changes. If the log is full, the oldest entry is
    /// dropped.
    pub(super) fn append(&mut self, source: Option<Source>, delta: &S) {
        let unsealed = usize::try_from(self.head() - self.sealed).unwrap_or(usize::MAX);
        let mut newest = self.entries.iter_mut().rev().take(unsealed);
        if let Some(entry) = newest.find(|entry| entry.source == source) {
            entry.delta.join(delta);
            return;
        }

        self.entries.push_back(Entry {
            source,
            delta: delta.clone(),
        });

        if self.entries.len() > self.capacity {
            self.entries.pop_front();
            self.dropped += 1;
            self.sealed = self.sealed.max(self.dropped);
        }
    }

    /// The join of all entries after number `base`, except the entries that came from `known_by`. Returns `None` if
    /// some entries after `base` have been dropped.
    pub(super) fn since(&self, base: u64, known_by: Option<Source>) -> Option<S> {
        let skip = usize::try_from(base.checked_sub(self.dropped)?).ok()?;
        let is_missing = |entry: &&Entry<S>| entry.source.is_none() || entry.source != known_by;
        let mut deltas = self
            .entries
            .iter()
            .skip(skip)
            .filter(is_missing)
            .map(|entry| &entry.delta);

        // Most often there is one delta. It is cheaper to copy than to join.
        let first = deltas.next().cloned().unwrap_or_default();
        Some(deltas.fold(first, Lattice::joined))
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::GSet;

    use super::*;

    fn set(elements: &[i32]) -> GSet<i32> {
        elements.iter().copied().collect()
    }

    const PEER: Option<Source> = Some(Source { peer: 1, boot: 7 });
    const RESTARTED_PEER: Option<Source> = Some(Source { peer: 1, boot: 8 });

    #[test]
    fn changes_between_two_pushes_share_an_entry_per_source() {
        let mut log = DeltaLog::new(10);
        for change in 0..100 {
            log.append(if change % 2 == 0 { None } else { PEER }, &set(&[change]));
        }
        assert_eq!(log.seal(), 2);
        log.append(None, &set(&[100]));
        assert_eq!(log.head(), 3, "what is sealed does not change any more");
        assert_eq!(log.since(2, None), Some(set(&[100])));
    }

    #[test]
    fn advancing_gives_a_new_position_and_no_delta() {
        let mut log = DeltaLog::new(10);
        assert_eq!((log.advance(), log.advance()), (1, 2));
        log.append(None, &set(&[1]));
        assert_eq!(
            (log.advance(), log.since(2, None), log.since(3, None)),
            (4, Some(set(&[1])), Some(set(&[])))
        );
    }

    #[test]
    fn only_deltas_from_the_current_incarnation_of_a_peer_are_not_sent_back() {
        let mut log = DeltaLog::new(10);
        log.append(None, &set(&[1]));
        log.append(PEER, &set(&[2]));
        assert_eq!(log.since(0, PEER), Some(set(&[1])));
        assert_eq!(log.since(0, RESTARTED_PEER), Some(set(&[1, 2])));
        assert_eq!(
            log.since(0, None),
            Some(set(&[1, 2])),
            "own changes are nobody's"
        );
    }

    #[test]
    fn since_returns_none_if_entries_were_dropped() {
        let mut log = DeltaLog::new(2);
        for change in 0..4 {
            log.append(None, &set(&[change]));
            log.seal();
        }
        assert_eq!(log.head(), 4);
        assert_eq!(log.since(1, None), None);
        assert_eq!(log.since(2, None), Some(set(&[2, 3])));
        assert_eq!(log.since(4, None), Some(set(&[])));
    }
}
