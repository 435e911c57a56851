//! The buffer of changes that arrived out of order: runs whose origins are missing, and deletions of characters that
//! are not in the sequence yet. A character is *placed* once it has a position in the text.
//!
//! They are part of the state, because another replica may need them. Runs are as long as possible, and
//! ranges do not touch, so each content has one representation. The size is bounded by the received data.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::change::{Id, IdRange, Run};
use crate::{NodeName, ReplicaId};

/// The runs and deletions that wait for missing characters.
#[derive(Clone, Debug, Default)]
pub(super) struct Pending {
    /// The runs by their first character.
    runs: BTreeMap<Id, Run>,
    /// Deleted characters without a position, as `start..end` by start.
    deleted: BTreeMap<Id, u32>,
    /// Pairs of a missing character and the run that waits for it. Each run waits for one at a time, the left
    /// origin or else the right one.
    waiting: BTreeSet<(Id, Id)>,
}

impl PartialEq for Pending {
    fn eq(&self, other: &Self) -> bool {
        // `waiting` follows from the runs and from the characters that have a position.
        self.deleted == other.deleted && (self.runs == other.runs || self.same_runs(other))
    }
}

impl Pending {
    /// True if the runs are equal except for the content of deleted characters, which one side may have
    /// dropped.
    fn same_runs(&self, other: &Self) -> bool {
        let mut ours = self.runs.values();
        let mut theirs = other.runs.values();
        let mut one = ours.next().cloned();
        let mut two = theirs.next().cloned();
        while let (Some(a), Some(b)) = (&one, &two) {
            let (deleted, until) = self.deleted_until(a.id, a.end().min(b.end()));
            // At least 1 if both runs begin with the same character.
            let count = until.saturating_sub(a.id.seq);

            let mut head_a = a.slice(0, count);
            let mut head_b = b.slice(0, count);
            if deleted {
                head_a.text = None;
                head_b.text = None;
            }
            if head_a != head_b {
                return false;
            }

            let rest = |run: &Run| (count < run.chars).then(|| run.slice(count, run.chars));
            let next_one = rest(a).or_else(|| ours.next().cloned());
            two = rest(b).or_else(|| theirs.next().cloned());
            one = next_one;
        }
        one.is_none() && two.is_none()
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty() && self.deleted.is_empty()
    }

    pub(super) fn runs(&self) -> impl ExactSizeIterator<Item = &Run> {
        self.runs.values()
    }

    pub(super) fn deleted(&self) -> impl ExactSizeIterator<Item = IdRange> {
        self.deleted.iter().map(|(start, end)| IdRange {
            replica: start.replica,
            start: start.seq,
            end: *end,
        })
    }

    /// The run that holds this character.
    pub(super) fn run_at(&self, id: Id) -> Option<&Run> {
        let (start, run) = self.runs.range(..=id).next_back()?;
        (start.replica == id.replica && id.seq < run.end()).then_some(run)
    }

    /// The first run of this replica that begins at or after `id`.
    pub(super) fn run_from(&self, id: Id) -> Option<&Run> {
        self.runs
            .range(id..)
            .next()
            .map(|(_, run)| run)
            .filter(|run| run.id.replica == id.replica)
    }

    /// Buffers a run, none of whose characters is known, until its origin `missing` is placed.
    pub(super) fn insert_run(&mut self, mut run: Run, missing: Id) {
        // Merge the run with the next buffered run, if the next run continues it.
        let end = run.id.plus(run.chars);
        let last = run.id.plus(run.chars - 1);
        if let Some(next) = self.runs.get(&end)
            && run.try_append(next)
        {
            self.runs.remove(&end);
            // The next run was waiting for its left origin, which is the last character of this run.
            self.waiting.remove(&(last, end));
        }

        // If the run continues the previous buffered run, merge the two, and let them wait as one run.
        if let Some((_, before)) = self.runs.range_mut(..run.id).next_back()
            && before.try_append(&run)
        {
            return;
        }

        self.waiting.insert((missing, run.id));
        self.runs.insert(run.id, run);
    }

    /// Removes and returns the runs that waited for one of the characters `start..end` of `replica`.
    pub(super) fn release(&mut self, replica: ReplicaId, start: u32, end: u32) -> Vec<Run> {
        let min_id = Id {
            replica: ReplicaId::new(NodeName::new(""), 0),
            seq: 0,
        };
        let bound = |seq| (Id { replica, seq }, min_id);

        let waited: Vec<_> = self
            .waiting
            .range(bound(start)..bound(end))
            .copied()
            .collect();
        for entry in &waited {
            self.waiting.remove(entry);
        }
        waited
            .iter()
            .filter_map(|(_, run)| self.runs.remove(run))
            .collect()
    }

    /// Stores a deletion of characters without a position.
    pub(super) fn insert_deleted(&mut self, range: IdRange) {
        let IdRange {
            replica,
            mut start,
            mut end,
        } = range;
        let replica_id = |seq| Id { replica, seq };

        // Absorb the stored ranges that overlap or touch this one.
        while let Some((from, to)) = self.deleted.range(..=replica_id(end)).next_back() {
            let from = *from;
            let to = *to;
            if from.replica != replica || to < start {
                break;
            }
            start = start.min(from.seq);
            end = end.max(to);
            self.deleted.remove(&from);
        }
        self.deleted.insert(replica_id(start), end);
    }

    /// Returns whether the unplaced character `id` is deleted, and the sequence number, at most `end`, up to which the
    /// following characters have the same status.
    pub(super) fn deleted_until(&self, id: Id, end: u32) -> (bool, u32) {
        if let Some((from, to)) = self.deleted.range(..=id).next_back()
            && from.replica == id.replica
            && *to > id.seq
        {
            return (true, (*to).min(end));
        }

        let next = self
            .deleted
            .range(id..)
            .next()
            .filter(|(from, _)| from.replica == id.replica);
        (false, next.map_or(end, |(from, _)| from.seq.min(end)))
    }

    /// Removes a buffered deletion, because its characters are now being placed as tombstones. The whole range must be
    /// buffered.
    pub(super) fn remove_deleted(&mut self, range: IdRange) {
        let id = Id {
            replica: range.replica,
            seq: range.start,
        };
        let Some((from, to)) = self.deleted.range(..=id).next_back() else {
            return;
        };

        let from = *from;
        let to = *to;
        self.deleted.remove(&from);

        // Keep the parts of the stored range before and after this one.
        if from.seq < range.start {
            self.deleted.insert(from, range.start);
        }
        if range.end < to {
            self.deleted.insert(
                Id {
                    replica: range.replica,
                    seq: range.end,
                },
                to,
            );
        }
    }
}

#[cfg(test)]
mod tests;
