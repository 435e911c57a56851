//! The journal of a text: the ids of the characters that its changes may have inserted or deleted.
//!
//! It lets a caller ignore the deltas of the edits, and still get all changes without comparing the whole text. A text has
//! none before the first [`Lattice::take_changes`](crate::Lattice::take_changes).

use alloc::boxed::Box;
use core::mem;

use super::change::{Id, IdRange, Part};
use super::edit::Deleted;
use super::knowledge::Parts;
use super::sequence::Sequence;
use super::whole::Whole;
use super::{Repr, Text};
use crate::lattice::changes_by_comparison;
use crate::{CausalContext, ReplicaId};

/// The number of characters that are compared to recognize a text.
const SAMPLE_CHARS: u32 = 64;

/// A sequence with its journal.
pub(super) struct Journaled {
    pub(super) sequence: Sequence,
    changed: CausalContext,
}

impl Text {
    /// The journal, if there is one. Programs without a replica, such as the npm package, do not contain its code.
    #[inline]
    pub(super) fn journal(&mut self) -> Option<&mut Journaled> {
        match &mut self.repr {
            Repr::Full(Whole::Journaled(journaled)) if cfg!(feature = "replica") => Some(journaled),
            _ => None,
        }
    }

    /// Records a delta in the journal, if there is one.
    #[inline]
    pub(super) fn record(&mut self, delta: &Self) {
        if let Some(journal) = self.journal() {
            journal.record_delta(delta);
        }
    }

    /// Implements [`Lattice::take_changes`](crate::Lattice::take_changes).
    pub(super) fn take_journal(&mut self, earlier: &Self) -> Option<Self> {
        if let Some(Journaled { sequence, changed }) = self.journal() {
            let changed = mem::take(changed);
            let known = earlier.to_sequence();
            if sequence.may_descend_from(&known) {
                return Some(Self::from_parts(sequence.changes_within(&changed, &known)));
            }
        } else if let Repr::Full(whole) = &mut self.repr {
            *whole = Whole::Journaled(Box::new(Journaled {
                sequence: mem::take(&mut **whole),
                changed: CausalContext::default(),
            }));
        }
        changes_by_comparison(self, earlier)
    }
}

impl Journaled {
    /// Records all characters that `replica` inserts from now on.
    #[cold]
    pub(super) fn record_writer(&mut self, replica: ReplicaId) {
        self.record_range(replica, self.sequence.next_number(replica), u32::MAX);
    }

    /// Records a local deletion, and returns its delta.
    #[cold]
    pub(super) fn record_deletion(&mut self, deleted: Deleted) -> Text {
        let delta = Text::from_change(self.sequence.deletion_delta(deleted));
        self.record_delta(&delta);
        delta
    }

    #[cold]
    fn record_delta(&mut self, delta: &Text) {
        let delta = delta.to_sequence();
        for part in delta.parts() {
            self.record_range(part.id.replica, part.id.seq, part.end());
        }
        for range in delta.deleted() {
            self.record_range(range.replica, range.start, range.end);
        }
    }

    fn record_range(&mut self, replica: ReplicaId, start: u32, end: u32) {
        if start < end {
            self.changed
                .insert_span((replica, start.into(), (end - 1).into()));
        }
    }
}

impl Sequence {
    /// False if this sequence evidently lacks a part of `earlier`, as after a swap of two texts.
    fn may_descend_from(&self, earlier: &Self) -> bool {
        let mut writers = earlier.replicas.in_order();
        let sample = earlier.parts().next();
        writers.all(|(_, writer)| writer.next <= self.next_number(writer.id))
            && sample.is_none_or(|part| {
                let (sample, _) = part.split(SAMPLE_CHARS);
                let (ours, _) = self.known_part(sample.id, sample.end()).unzip();
                ours.is_some_and(|ours| {
                    ours.text.is_none()
                        || sample.text.is_none()
                        || ours == sample.split(ours.chars).0
                })
            })
    }

    /// The insertions and deletions of these characters that `known` lacks.
    fn changes_within(&self, ids: &CausalContext, known: &Self) -> Parts {
        let mut parts = Parts::default();
        for (replica, first, last) in ids.ranges() {
            let [mut start, end] =
                [first, last + 1].map(|seq| u32::try_from(seq).unwrap_or(u32::MAX));
            for part in self.parts_within(
                Id {
                    replica,
                    seq: start,
                },
                end,
            ) {
                parts.add_run(part, known);
            }

            while start < end {
                let (is_deleted, until) = self.deleted_until(
                    Id {
                        replica,
                        seq: start,
                    },
                    end,
                );
                if is_deleted {
                    parts.add_deleted(
                        IdRange {
                            replica,
                            start,
                            end: until,
                        },
                        known,
                    );
                }
                start = until;
            }
        }
        parts
    }

    /// The known characters from `id` up to the sequence number `end`.
    fn parts_within(&self, mut id: Id, end: u32) -> impl Iterator<Item = Part<'_>> {
        core::iter::from_fn(move || {
            while id.seq < end {
                if let Some((part, _)) = self.known_part(id, end) {
                    id.seq = part.end();
                    return Some(part);
                }
                (_, id.seq) = self.known_until(id, end);
            }
            None
        })
    }

    /// The sequence number of the next character that `replica` inserts.
    fn next_number(&self, replica: ReplicaId) -> u32 {
        let number = self.replicas.find(replica);
        number.map_or(1, |number| self.replicas.get(number).next)
    }
}
