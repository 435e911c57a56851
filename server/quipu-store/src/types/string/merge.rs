//! Splitting and combining strings and counters: at an expiry, and when two snapshots are merged.
//!
//! A *sum* is an [`Increments`](crate::types::Increments): consecutive increments of one incarnation. An *annotation* is an entry among the
//! writes of a hash field that describes its expiry, and is not a value.

use super::expiry::{annotation_of, merged_annotations};
use super::{More, Scalar, is_replaced};
use crate::causal::{Dot, Sides};
use crate::types::counter::merge::{Folded, sort};
use crate::types::is_behind;

impl Scalar {
    /// Merges this scalar with the one that another store has in its place.
    pub(crate) fn merged(&self, other: &Self, sides: &Sides) -> Self {
        let [ours, theirs] = [self, other].map(|scalar| {
            scalar
                .writes()
                .filter(|write| annotation_of(write).is_none())
                .collect::<Vec<_>>()
        });
        let writes = sides
            .merge(&ours, &theirs, |write| write.dot)
            .into_iter()
            .map(|write| {
                // The other store may have the value, or know that a later write replaces it.
                let same = theirs.iter().find(|same| same.dot == write.dot);
                let same = same.filter(|same| write.value.is_missing() || is_replaced(same));
                same.map_or(write, |same| same).clone()
            });
        let mut all = More {
            writes: writes.collect(),
            ..More::default()
        };
        all.writes
            .extend(merged_annotations([self, other], &all.writes, sides));

        // Take each incarnation's sums from the store that knows more of its changes.
        for sum in self.increments() {
            if !is_behind(sum.last, sides) {
                all.increments
                    .extend(sum.merged(other, &sides.theirs, sides));
            }
        }
        for sum in other.increments() {
            if is_behind(sum.last, sides) {
                all.increments.extend(sum.merged(self, &sides.ours, sides));
            }
        }
        sort(&mut all.increments);

        all.folded.extend(
            self.folded()
                .iter()
                .filter(|sum| sum.survives(other, &sides.theirs))
                .cloned(),
        );
        let is_new = |sum: &&Folded| self.folded().iter().all(|known| known.last != sum.last);
        let new = other.folded().iter().filter(is_new);
        all.folded
            .extend(new.filter(|sum| sum.survives(self, &sides.ours)).cloned());

        if self.bits().is_some() || other.bits().is_some() {
            let [ours, theirs] =
                [self, other].map(|scalar| scalar.bits().cloned().unwrap_or_default());
            let mut bits = ours.merged(theirs, sides);
            bits.keep_zeros(|dot| all.writes.iter().any(|write| write.dot == dot));
            all.bits = Some(Box::new(bits));
        }

        if self.edits().is_some() || other.edits().is_some() {
            let [ours, theirs] =
                [self, other].map(|scalar| scalar.edits().cloned().unwrap_or_default());
            all.edits = Some(Box::new(ours.merged(theirs, sides)));
        }
        Self::of(all)
    }

    /// Returns true if there is at most one whole value, and nothing else.
    fn is_empty_or_plain(&self) -> bool {
        self.more.is_none() && self.write.iter().all(|write| write.value.state().is_none())
    }

    /// Removes and returns the content whose dots satisfy `is_old`, such as that which an expiry hides. A sum has the
    /// dot of its last increment.
    pub(crate) fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool) -> Self {
        if self.is_empty_or_plain() {
            let write = self.write.take_if(|write| is_old(write.dot));
            return Self { write, more: None };
        }

        let Self { write, more } = std::mem::take(self);
        let More {
            writes,
            increments,
            folded,
            mut bits,
            mut edits,
        } = more.map(|more| *more).unwrap_or_default();

        let writes = write.into_iter().chain(writes);
        let (old_writes, writes) = writes.partition(|write| is_old(write.dot));
        let (old_increments, increments) = increments.into_iter().partition(|sum| is_old(sum.last));
        let (old_folded, folded) = folded.into_iter().partition(|folded| is_old(folded.last));
        let old_bits = bits.as_mut().map(|bits| Box::new(bits.split_off(is_old)));
        let old_edits = edits
            .as_mut()
            .map(|edits| Box::new(edits.split_off(is_old)));

        *self = Self::of(More {
            writes,
            increments,
            folded,
            bits,
            edits,
        });
        Self::of(More {
            writes: old_writes,
            increments: old_increments,
            folded: old_folded,
            bits: old_bits,
            edits: old_edits,
        })
    }

    /// Adds content that was split off. Some of it may be known already.
    pub(crate) fn join(&mut self, other: Self) {
        if self.is_empty() {
            *self = other;
            return;
        }
        if other.is_empty() && self.is_empty_or_plain() {
            return;
        }

        let mut all = More::default();
        for Self { write, more } in [std::mem::take(self), other] {
            let more = more.map(|more| *more).unwrap_or_default();
            all.writes.extend(write.into_iter().chain(more.writes));
            all.increments.extend(more.increments);
            all.folded.extend(more.folded);
            if let Some(bits) = more.bits {
                all.bits.get_or_insert_default().join(*bits);
            }
            if let Some(edits) = more.edits {
                all.edits.get_or_insert_default().join(*edits);
            }
        }

        all.writes
            .sort_by_key(|write| (write.dot, annotation_of(write)));
        all.writes
            .dedup_by_key(|write| (write.dot, annotation_of(write)));
        all.folded.sort_by_key(|folded| folded.last);
        all.folded.dedup_by_key(|folded| folded.last);
        sort(&mut all.increments);
        // Of two versions of one sum, keep the later.
        all.increments.dedup_by(|later, one| {
            let is_same =
                (one.last.incarnation(), one.first) == (later.last.incarnation(), later.first);
            if is_same && later.last > one.last {
                std::mem::swap(one, later);
            }
            is_same
        });
        *self = Self::of(all);
    }

    /// Creates a scalar from `more`, which holds all writes. One of them moves inline.
    fn of(mut more: More) -> Self {
        let write = more.writes.pop();
        let mut scalar = Self {
            write,
            more: Some(Box::new(more)),
        };
        scalar.tidy();
        scalar.drop_replaced();
        scalar
    }
}
