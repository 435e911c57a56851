//! The merge rule of a counter: the increments of all sites add up, and a removal subtracts those that it had seen.
//!
//! Each incarnation adds to an *entry*, or *sum*: the total of its increments since the entry began. A
//! write or a removal clears a prefix of each entry, which is everything that its author had seen, and records
//! the sum of the prefix. Of two concurrent prefixes the longer one counts, so nothing is subtracted twice.
//! An entry that is removed entirely is dropped. If a concurrent increment arrives later, its amount
//! shows which part of the sum was removed. An incarnation can have older entries too: see `Increments::is_closed`.
//!
//! Each start of a site is a new incarnation. The site therefore *folds* the entries of
//! its earlier incarnations into one sum, once all members have them. A write or a removal clears the sum if
//! its author had seen the latest of these increments, because that one had seen all others. Otherwise the
//! sum stays, even if the author had seen some of the increments. That can only happen to sites which
//! were not members, or had lost data.
//!
//! The entries are part of a [`Scalar`], which adds them to its written value.

use serde::{Deserialize, Serialize};

use super::partial_sum::PartialSum;
use crate::causal::{Author, Dot, History, Incarnation, Known, Sides};
use crate::number::Number;
use crate::types::string::{More, Scalar};
use crate::types::{SeenSum, overlap};

/// One entry of a counter: consecutive increments of one incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Increments {
    /// The change number of the entry's first increment.
    pub(crate) first: u64,
    /// The last increment.
    pub(crate) last: Dot,
    /// The sum of all increments of the entry.
    pub(crate) total: Number,
    /// The removed prefix: the last change number that it covers (0 if there is none), and its sum.
    pub(in crate::types) removed: (u64, Number),
}

/// The folded sum of the increments of several ended incarnations of one site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::types) struct Folded {
    /// The latest of these increments.
    pub(in crate::types) last: Dot,
    pub(in crate::types) total: Number,
}

impl Scalar {
    /// Applies the increment `dot` to its incarnation's entry. `by` is the amount, and `total` the entry's new sum.
    ///
    /// Does nothing if the entry already has a later increment. Starts a new entry if there is none, or if it is
    /// [closed](Increments::is_closed).
    pub(crate) fn increment(&mut self, dot: Dot, total: Number, by: &Number, mark: u64) {
        let increments = &mut self.more.get_or_insert_default().increments;
        let latest = increments
            .iter_mut()
            .rfind(|sum| sum.last.incarnation() == dot.incarnation());
        match latest {
            Some(entry) if entry.last.number() > dot.number() => {}
            Some(entry) if entry.last == dot || !entry.is_closed(&total, by, mark) => {
                entry.last = dot;
                entry.total = total;
            }
            _ => {
                let mut entry = Increments::new(dot.number(), dot, total);
                if entry.total != *by {
                    // All earlier increments were removed.
                    entry.removed = (dot.number() - 1, entry.total.minus(by));
                }
                increments.push(entry);
                sort(increments);
            }
        }
    }

    /// Assigns `dot` to the [pending](Dot::PENDING) increments of its incarnation, when their frame is sealed.
    /// Returns the sum of their entry, or `None` if no increment is pending.
    pub(crate) fn number_increments(&mut self, dot: Dot) -> Option<Number> {
        let increments = &mut self.more.as_mut()?.increments;
        let pending = Dot::new(dot.incarnation(), Dot::PENDING);
        let entry = increments.iter_mut().find(|sum| sum.last == pending)?;
        Some(entry.assign(dot))
    }

    /// Removes an incarnation's increments up to the change number `last`. `total` is their sum.
    pub(crate) fn remove_increments(
        &mut self,
        incarnation: Incarnation,
        last: u64,
        total: &Number,
    ) {
        if let Some(more) = &mut self.more {
            more.remove_prefix(incarnation, last, total);
            more.increments.retain(|sum| sum.is_alive());
            self.tidy();
        }
    }

    /// Applies a [`Change::Fold`]: replaces the sums in `seen`, and the earlier folded sums of the author's site,
    /// by one with the value `total`. `last` is the latest of their increments. If that increment has been
    /// removed meanwhile, the new sum is not added.
    pub(crate) fn fold(
        &mut self,
        author: &Author<'_>,
        last: Dot,
        mut total: Number,
        seen: &[SeenSum],
        history: &History,
    ) {
        let is_of_site =
            |dot: Dot| history.are_of_one_site(dot.incarnation(), author.dot.incarnation());
        let more = self.more.get_or_insert_default();

        let same = more.folded.iter().find(|folded| folded.last == last);
        let mut increments = more
            .increments
            .iter()
            .filter(|sum| sum.last.incarnation() == last.incarnation());
        let is_alive = same.is_some() || increments.any(|sum| sum.removed.0 < last.number());
        if let Some(same) = same {
            // Two copies of the site have folded the same increments. All sites must choose the same sum.
            total = total.min(same.total.clone());
        }

        more.remove(author, seen);
        more.folded
            .retain(|folded| !(author.has_seen(folded.last) && is_of_site(folded.last)));
        if is_alive {
            more.folded.push(Folded { last, total });
        }
        self.tidy();
    }

    /// Returns the sums that a removal by `incarnation` lists as seen: the entries of all other incarnations,
    /// in reverse order.
    pub(crate) fn seen_sums(&self, incarnation: Incarnation) -> impl Iterator<Item = SeenSum> + '_ {
        let others = self
            .increments()
            .iter()
            .rev()
            .filter(move |sum| sum.last.incarnation() != incarnation);
        others.map(|sum| SeenSum {
            incarnation: sum.last.incarnation(),
            total: sum.total.clone(),
        })
    }

    /// Returns the last increment and the remaining sum of each entry and of each folded sum.
    pub(crate) fn parts(&self) -> impl Iterator<Item = (Dot, Number)> + '_ {
        let folded = self
            .folded()
            .iter()
            .map(|folded| (folded.last, folded.total.clone()));
        self.increments()
            .iter()
            .map(|sum| (sum.last, sum.remaining()))
            .chain(folded)
    }

    /// Returns true if there are increments of a counter, folded or not.
    pub(crate) fn has_sums(&self) -> bool {
        !self.increments().is_empty() || !self.folded().is_empty()
    }

    /// Returns true if some increment is not folded.
    pub(crate) fn has_increments(&self) -> bool {
        !self.increments().is_empty()
    }

    /// Returns the latest entry of an incarnation.
    pub(crate) fn increments_of(&self, incarnation: Incarnation) -> Option<&Increments> {
        self.entries_of(incarnation).next_back()
    }

    /// Returns the last increment and the total of the entries whose last increment passes `test`. The entries of
    /// the incarnation `me` are left out.
    pub(crate) fn increments_with(
        &self,
        me: Incarnation,
        test: impl Fn(Dot) -> bool,
    ) -> impl Iterator<Item = (Dot, Number)> {
        let others = self
            .increments()
            .iter()
            .filter(move |sum| sum.last.incarnation() != me && test(sum.last));
        others.map(|sum| (sum.last, sum.total.clone()))
    }

    /// Calls `visit` with the last increment and the total of each incarnation's latest entry.
    pub(crate) fn visit_latest_sums(&self, mut visit: impl FnMut(Dot, &Number)) {
        let by_incarnation = self
            .increments()
            .chunk_by(|one, next| one.last.incarnation() == next.last.incarnation());
        for sum in by_incarnation.filter_map(<[_]>::last) {
            visit(sum.last, &sum.total);
        }
    }

    /// Returns the first change number of the entry that contains the increment `dot`, which identifies the entry.
    /// Returns `None` if the increment is removed or folded.
    pub(crate) fn sum_with(&self, dot: Dot) -> Option<u64> {
        let contains = |sum: &&Increments| {
            (sum.first..=sum.last.number()).contains(&dot.number()) && sum.removed.0 < dot.number()
        };
        self.entries_of(dot.incarnation())
            .find(contains)
            .map(|sum| sum.first)
    }

    /// Panics unless each entry has an increment left, and the entries of each incarnation are adjacent and in order.
    pub(crate) fn assert_sums(&self) {
        let sums = self.increments();
        assert!(
            sums.iter().all(Increments::is_alive),
            "a removed sum is kept: {sums:?}"
        );
        assert!(
            sums.is_sorted_by_key(|sum| (sum.last.incarnation(), sum.first)),
            "a removal would list another sum than the latest: {sums:?}"
        );
    }

    pub(in crate::types) fn increments(&self) -> &[Increments] {
        self.more.as_ref().map_or(&[], |more| &more.increments)
    }

    /// Returns the entries of one incarnation, the oldest first.
    fn entries_of(&self, incarnation: Incarnation) -> impl DoubleEndedIterator<Item = &Increments> {
        self.increments()
            .iter()
            .filter(move |sum| sum.last.incarnation() == incarnation)
    }

    pub(in crate::types) fn folded(&self) -> &[Folded] {
        self.more.as_ref().map_or(&[], |more| &more.folded)
    }
}

impl More {
    /// Removes the increments that the author had seen, and drops what is removed entirely.
    pub(in crate::types) fn remove(&mut self, author: &Author<'_>, seen: &[SeenSum]) {
        for sum in seen {
            self.remove_prefix(sum.incarnation, author.seen_of(sum.incarnation), &sum.total);
        }
        self.increments.retain(|sum| sum.is_alive());
    }

    /// Marks an incarnation's increments up to the change number `until` as removed, unless a longer prefix
    /// already is. `total` is their sum.
    fn remove_prefix(&mut self, incarnation: Incarnation, until: u64, total: &Number) {
        let entries = self
            .increments
            .iter_mut()
            .filter(|sum| sum.last.incarnation() == incarnation);
        for entry in entries.filter(|entry| entry.first <= until && entry.removed.0 < until) {
            entry.removed = (until, total.clone());
        }
    }
}

impl From<PartialSum> for Increments {
    fn from(PartialSum { first, last, total }: PartialSum) -> Self {
        Self::new(first, last, Number::from(total))
    }
}

impl Increments {
    /// Returns the entry as a partial sum, if its total is an integer. The removed prefix is ignored.
    pub(in crate::types) fn partial(&self) -> Option<PartialSum> {
        Some(PartialSum {
            first: self.first,
            last: self.last,
            total: self.total.as_integer()?,
        })
    }

    pub(in crate::types) const fn new(first: u64, last: Dot, total: Number) -> Self {
        Self {
            first,
            last,
            total,
            removed: (0, Number::ZERO),
        }
    }

    /// Applies an increment like [`Scalar::increment`], in a counter without marks. Returns `None` and changes nothing
    /// unless it continues this entry.
    pub(crate) fn extend(&mut self, dot: Dot, total: &Number, by: &Number) -> Option<()> {
        let continues = self.last == dot || self.last < dot && !self.is_closed(total, by, 0);
        continues.then(|| (self.last, self.total) = (dot, total.clone()))
    }

    /// Assigns a dot to the entry's pending increments, and returns its sum.
    pub(in crate::types) fn assign(&mut self, dot: Dot) -> Number {
        self.last = dot;
        self.first = self.first.min(dot.number());
        self.total.clone()
    }

    /// Returns true if some increment is not removed.
    const fn is_alive(&self) -> bool {
        self.last.number() > self.removed.0
    }

    /// Returns true if the incarnation's next increment starts a new entry instead of adding to this one.
    ///
    /// That is so if this entry is older than `mark`, the change number of the incarnation's latest mark (0 if it has
    /// none). It is also so if the increment's new `total` equals its amount `by`: the author has begun again from 0,
    /// while other sites may still need the older increments.
    pub(in crate::types) fn is_closed(&self, total: &Number, by: &Number, mark: u64) -> bool {
        self.last.number() < mark || total == by && self.total != Number::ZERO
    }

    /// Returns the sum of the increments that are not removed.
    pub(in crate::types) fn remaining(&self) -> Number {
        self.total.minus(&self.removed.1)
    }

    /// Returns the rest of this sum after the removals of another store, or `None` if all of it is removed.
    /// `other` is that store's scalar, and `known` its changes, which must not include newer increments of the sum.
    ///
    /// A scalar keeps no trace of a fully removed sum. If the sum has grown concurrently, all of it therefore stays
    /// until the store applies its tombstone, and [`Sides::has_revived`] is set.
    pub(in crate::types) fn merged(
        &self,
        other: &Scalar,
        known: &Known,
        sides: &Sides,
    ) -> Option<Self> {
        let overlaps = |same: &&Self| overlap((self.first, self.last), (same.first, same.last));
        let Some(same) = other.increments().iter().find(overlaps) else {
            let removed = known.of(self.last.incarnation());
            if self.first <= removed && self.removed.0 == 0 && !known.has(self.last) {
                sides.has_revived.set(true);
                sides.revived_sums.borrow_mut().push(self.last);
            }
            return (!known.has(self.last)).then(|| self.clone());
        };

        let removed = if same.removed.0 > self.removed.0 {
            &same.removed
        } else {
            &self.removed
        };
        let merged = Self {
            removed: removed.clone(),
            ..self.clone()
        };
        merged.is_alive().then_some(merged)
    }
}

impl Folded {
    /// Returns true unless the other store has removed the latest increment of this sum, or folded it again.
    pub(in crate::types) fn survives(&self, other: &Scalar, known: &Known) -> bool {
        !known.has(self.last)
            || other.folded().iter().any(|same| same.last == self.last)
            || other.sum_with(self.last).is_some()
    }
}

/// Sorts the entries by incarnation, and those of one incarnation by age.
pub(in crate::types) fn sort(increments: &mut [Increments]) {
    increments.sort_by_key(|sum| (sum.last.incarnation(), sum.first));
}
