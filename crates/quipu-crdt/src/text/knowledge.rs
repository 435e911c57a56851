//! Operations on all the changes that a sequence knows, placed or pending: join, inclusion, difference, version and
//! equality. [`Text`](super::Text) implements [`Lattice`] with them.
//!
//! A change is *placed* once it has its position in the text, and *pending* while it
//! waits for characters that it refers to.

use alloc::vec::Vec;
use core::num::NonZeroU64;

#[cfg(feature = "serde")]
use super::change::Ranges;
use super::change::{Change, Id, IdRange, Part, Run};
use super::sequence::{Log, Sequence};
use super::span::Span;
use crate::{Dot, Lattice, VersionVector};

/// Any part of a text: runs and deletions in arbitrary order.
#[derive(Debug, Default)]
pub(super) struct Parts {
    pub(super) runs: Vec<Run>,
    pub(super) deleted: Vec<IdRange>,
}

impl Parts {
    /// Adds the parts of a run that `known` lacks.
    pub(super) fn add_run(&mut self, run: Part<'_>, known: &Sequence) {
        known.for_each_new_part(run, &mut |part, _| {
            self.runs.push(part.to_run());
            if part.text.is_none() {
                // A character without text always comes with its deletion.
                let Id {
                    replica,
                    seq: start,
                } = part.id;
                self.deleted.push(IdRange {
                    replica,
                    start,
                    end: part.end(),
                });
            }
        });
    }

    /// Adds the parts of a deletion that `known` lacks.
    pub(super) fn add_deleted(&mut self, range: IdRange, known: &Sequence) {
        let IdRange {
            replica,
            mut start,
            end,
        } = range;
        while start < end {
            let (is_known, until) = known.deleted_until(
                Id {
                    replica,
                    seq: start,
                },
                end,
            );
            if !is_known {
                self.deleted.push(IdRange {
                    replica,
                    start,
                    end: until,
                });
            }
            start = until;
        }
    }
}

impl Sequence {
    /// Joins a small delta, and logs the resulting edits.
    pub(super) fn join_change(&mut self, change: &Change, log: &mut Log) {
        for range in change.deleted() {
            self.join_deleted(*range, log);
        }
        if let Some(run) = change.inserted_run() {
            self.join_run(run, log);
        }
    }

    /// Joins another sequence, and logs the resulting edits.
    pub(super) fn join_sequence(&mut self, other: &Self, log: &mut Log) {
        for range in other.deleted() {
            self.join_deleted(range, log);
        }

        let mut winners = Vec::new();
        for part in other.parts() {
            let mut is_new = false;
            self.for_each_new_part(part, &mut |_, _| is_new = true);
            if is_new {
                self.join_new_parts(&part.to_run(), log, &mut winners);
            }
        }
        self.replace_conflicting(&winners, log);
    }

    /// The parts of this sequence that `known` lacks.
    pub(super) fn unknown_to(&self, known: &Self) -> Parts {
        let mut parts = Parts::default();
        for part in self.parts() {
            parts.add_run(part, known);
        }
        for range in self.deleted() {
            parts.add_deleted(range, known);
        }
        parts
    }

    /// The parts that another sequence may lack, given that it has the characters that `version` covers. They include
    /// all deletions, because a version does not count those.
    pub(super) fn since(&self, version: &VersionVector) -> Parts {
        let mut parts = Parts {
            runs: Vec::new(),
            deleted: self.deleted().collect(),
        };
        let mut add = |run: Run| {
            let known = version
                .of(run.id.replica)
                .saturating_sub(u64::from(run.id.seq) - 1);
            let known = u32::try_from(known).unwrap_or(u32::MAX);
            if known < run.chars {
                parts.runs.push(run.slice(known, run.chars));
            }
        };

        for span in self.by_id() {
            if u64::from(span.end()) > version.of(self.replicas.get(span.id.replica).id) {
                add(self.part(span, 0).to_run());
            }
        }
        self.pending.runs().cloned().for_each(add);
        parts
    }

    /// True if a join with `other` would change nothing.
    pub(super) fn includes(&self, other: &Self) -> bool {
        other.parts().all(|part| self.includes_run(part))
            && other.deleted().all(|range| self.is_all_deleted(range))
    }

    pub(super) fn includes_change(&self, change: &Change) -> bool {
        change
            .inserted_run()
            .is_none_or(|run| self.includes_run(run.part()))
            && change
                .deleted()
                .iter()
                .all(|range| self.is_all_deleted(*range))
    }

    fn includes_run(&self, run: Part<'_>) -> bool {
        let mut is_new = false;
        self.for_each_new_part(run, &mut |_, _| is_new = true);
        !is_new
    }

    /// True if all characters of a range are known as deleted.
    pub(super) fn is_all_deleted(&self, range: IdRange) -> bool {
        let mut id = Id {
            replica: range.replica,
            seq: range.start,
        };
        while let (true, until) = self.deleted_until(id, range.end) {
            if until == range.end {
                return true;
            }
            id.seq = until;
        }
        false
    }

    /// The number of visible characters in a range.
    #[cfg(feature = "dynamic")]
    pub(super) fn visible_in(&self, range: IdRange) -> usize {
        let mut id = Id {
            replica: range.replica,
            seq: range.start,
        };
        let mut count = 0;
        while id.seq < range.end {
            let (is_deleted, until) = self.deleted_until(id, range.end);
            let local = self
                .replicas
                .find(id.replica)
                .map(|replica| super::span::Local {
                    replica,
                    seq: id.seq,
                });
            if !is_deleted && local.is_some_and(|local| self.gap_before(local).is_some()) {
                count += (until - id.seq) as usize;
            }
            id.seq = until;
        }
        count
    }

    /// The sequence as one run and its deletions, or `None` if it has more than one run.
    #[cfg(feature = "serde")]
    pub(super) fn as_change(&self) -> Option<Change> {
        let mut whole: Option<Run> = None;
        let mut add = |run: Run| match &mut whole {
            None => {
                whole = Some(run);
                true
            }
            Some(whole) => whole.try_append(&run),
        };

        let one_run = self
            .tree
            .iter()
            .all(|span| add(self.part(span, 0).to_run()))
            && self.pending.runs().all(|run| add(run.clone()));
        one_run.then(|| Change::new(whole, Ranges::of(self.deleted().collect())))
    }

    /// For each replica, the length of the gapless prefix of its characters that is known here.
    pub(super) fn version(&self) -> VersionVector {
        let mut version = VersionVector::default();
        for (_, replica) in self.replicas.in_order() {
            let mut end = 1;
            while let (true, until) = self.known_until(
                Id {
                    replica: replica.id,
                    seq: end,
                },
                replica.next,
            ) {
                end = until;
                if end == replica.next {
                    break;
                }
            }

            if let Some(count) = NonZeroU64::new(u64::from(end) - 1) {
                version.join(&VersionVector::up_to(Dot::new(replica.id, count)));
            }
        }
        version
    }

    /// True if a change waits for other characters, or if a replica's known characters are not a prefix.
    pub(super) fn has_gaps(&self) -> bool {
        !self.pending.is_empty() || {
            let version = self.version();
            self.replicas
                .in_order()
                .any(|(_, replica)| version.of(replica.id) + 1 < u64::from(replica.next))
        }
    }

    /// All spans, replica by replica, in the order of their numbers.
    pub(super) fn by_id(&self) -> impl Iterator<Item = &Span> {
        self.replicas.in_order().flat_map(move |(number, replica)| {
            let mut seq = 1;
            core::iter::from_fn(move || {
                let start = replica.leaves.first_from(seq)?;
                let leaf = replica.leaves.get(start)?;
                let holds = |span: &&Span| {
                    span.id.replica == number
                        && span.id.seq <= start
                        && start - span.id.seq < span.chars
                };
                let span = self.tree.leaf(leaf).spans.iter().find(holds)?;
                seq = span.end();
                Some(span)
            })
        })
    }

    /// All deleted ranges, placed or pending, in arbitrary order.
    pub(super) fn deleted(&self) -> impl Iterator<Item = IdRange> {
        let spans = self.tree.iter().filter(|span| span.deleted).map(|span| {
            let Id { replica, seq } = self.id_of(span);
            IdRange {
                replica,
                start: seq,
                end: span.end(),
            }
        });
        spans.chain(self.pending.deleted())
    }

    /// The global id of the first character of a span.
    pub(super) fn id_of(&self, span: &Span) -> Id {
        Id {
            replica: self.replicas.get(span.id.replica).id,
            seq: span.id.seq,
        }
    }

    /// All characters with global ids: spans by id, then the pending runs.
    pub(super) fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        self.by_id()
            .map(|span| self.part(span, 0))
            .chain(self.pending.runs().map(Run::part))
    }

    /// All characters in id order, in runs that are as long as possible.
    pub(super) fn runs(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = self.parts().map(Part::to_run).collect();
        Run::sort(&mut runs);
        runs.dedup_by(|next, last| last.try_append(next));
        runs
    }

    /// The characters of a span from `offset` on, with global ids.
    pub(super) fn part(&self, span: &Span, offset: u32) -> Part<'_> {
        let left = self.replicas.global_id(span.left_origin_at(offset));
        let right = self.replicas.global_id(span.right);
        let text = (span.text != Span::DROPPED)
            .then(|| &self.replicas.text(span)[self.measure(span, offset).bytes..]);
        Part {
            id: self.id_of(span).plus(offset),
            left,
            right,
            chars: span.chars - offset,
            text,
        }
    }

    /// True if both sequences have the same characters in the same order, however their spans are cut.
    fn same_order(&self, other: &Self) -> bool {
        let mut ours = self.tree.iter();
        let mut theirs = other.tree.iter();
        let mut one = ours.next().copied();
        let mut two = theirs.next().copied();
        while let (Some(mut a), Some(mut b)) = (one, two) {
            let count = a.chars.min(b.chars);
            let rest_a = cut_after(self, &mut a, count);
            let rest_b = cut_after(other, &mut b, count);

            let names = |this: &Self, span: &Span| {
                (
                    this.id_of(span),
                    this.replicas.global_id(span.left),
                    this.replicas.global_id(span.right),
                )
            };
            let same_text = a.deleted || self.replicas.text(&a) == other.replicas.text(&b);
            if a.deleted != b.deleted || !same_text || names(self, &a) != names(other, &b) {
                return false;
            }

            one = rest_a.or_else(|| ours.next().copied());
            two = rest_b.or_else(|| theirs.next().copied());
        }
        one.is_none() && two.is_none()
    }
}

/// Cuts a copy of a span after `count` characters and returns the rest of it.
fn cut_after(sequence: &Sequence, span: &mut Span, count: u32) -> Option<Span> {
    (count < span.chars).then(|| span.split_off(sequence.measure(span, count)))
}

impl PartialEq for Sequence {
    fn eq(&self, other: &Self) -> bool {
        // The content of deleted text is not compared, because one side may have dropped it.
        self.tree.total() == other.tree.total()
            && self.pending == other.pending
            && self.same_order(other)
    }
}
