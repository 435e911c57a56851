//! A set of numbers as ranges. A causal context has one for each replica.
//!
//! Usually there is one range, 1 to n, which is stored inline. Numbers start at 1.
//!
//! *Cost* for r ranges: looking up or adding a range takes O(log r). Operations with a set of r' < r ranges
//! take O(r' log r) and the ranges found. But `a.join(b)` and `a.includes(b)` can visit every range of `b`, and
//! `a.difference(b)` visits every range of `a`.

use core::num::NonZeroU64;

use crate::Overflow;
use crate::causality::runs::Runs;

/// Ascending ranges of numbers from 1 on, ends included. They never overlap or touch.
pub(crate) type Ranges = Runs<()>;

impl Ranges {
    /// Creates a set with one number.
    #[inline]
    pub(crate) fn of(number: NonZeroU64) -> Self {
        Self::one(number, number.get(), ())
    }

    /// All numbers from `first`, at least 1, to `last`. The set is empty if `last` is smaller.
    #[inline]
    pub(crate) fn span(first: u64, last: u64) -> Self {
        Self::one(NonZeroU64::new(first).unwrap_or(NonZeroU64::MIN), last, ())
    }

    /// The number of members of the set.
    pub(crate) fn len(&self) -> u64 {
        self.ranges()
            .map(|(first, last)| last - first + 1)
            .fold(0, u64::saturating_add)
    }

    /// The members among the 64 numbers from 64 * `page` on, as bits, the lowest number first.
    #[inline]
    pub(crate) fn page_bits(&self, page: u64) -> u64 {
        let found = self.clipped_to((page * 64).max(1), page * 64 + 63);
        found.fold(0, |bits, (first, last, ())| {
            bits | bits_between(first, last)
        })
    }

    /// Adds the number after the largest and returns it.
    ///
    /// # Errors
    /// [`Overflow`] if the largest is 2^64 - 1; then nothing is changed.
    #[inline]
    pub(crate) fn append_next(&mut self) -> Result<NonZeroU64, Overflow> {
        let next = NonZeroU64::MIN
            .checked_add(self.largest())
            .ok_or(Overflow)?;
        self.fill(next.get(), next.get());
        Ok(next)
    }

    /// Adds all numbers from `first`, at least 1, to `last`.
    #[inline]
    pub(crate) fn fill(&mut self, first: u64, last: u64) {
        self.insert(first, last, ());
    }

    #[inline]
    pub(crate) fn join(&mut self, other: &Self) {
        // Insert the ranges of the smaller set into the larger one.
        if self.count() < other.count() {
            let fewer = core::mem::replace(self, other.clone());
            fewer
                .ranges()
                .for_each(|(first, last)| self.fill(first, last));
        } else {
            other
                .ranges()
                .for_each(|(first, last)| self.fill(first, last));
        }
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        other
            .ranges()
            .all(|(first, last)| self.gaps(first, last).next().is_none())
    }

    pub(crate) fn intersection(&self, other: &Self) -> Self {
        self.within(other)
            .map(|(first, last, ())| (first, last))
            .collect()
    }

    /// The numbers that `other` lacks.
    pub(crate) fn difference(&self, other: &Self) -> Self {
        self.ranges()
            .flat_map(|(first, last)| other.gaps(first, last))
            .collect()
    }
}

impl FromIterator<(u64, u64)> for Ranges {
    fn from_iter<I: IntoIterator<Item = (u64, u64)>>(ranges: I) -> Self {
        let mut set = Self::default();
        for (first, last) in ranges {
            set.fill(first, last);
        }
        set
    }
}

/// The bits for the numbers from `first` to `last`, as in `page_bits`. `first / 64` must equal `last / 64`.
#[inline]
pub(crate) const fn bits_between(first: u64, last: u64) -> u64 {
    (u64::MAX >> (63 - (last - first))) << (first % 64)
}
