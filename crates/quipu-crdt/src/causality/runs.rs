//! Runs of consecutive change numbers of one replica, each run with a value.
//!
//! A causal context, the index of a map and a resettable counter keep such a list for each replica. Numbers start at 1.
//!
//! Invariant: runs do not overlap, and two runs that touch have different values. So equal contents have one
//! representation.
//!
//! *Cost* for r runs: a change or a look-up between two numbers takes O(log r) and the runs found there, in
//! whatever order numbers arrive. The last run is stored inline, because the next change of a replica extends
//! it or follows it.

use alloc::boxed::Box;
use core::hash::{Hash, Hasher};
use core::iter;
use core::num::NonZeroU64;

use smallvec::SmallVec;

use crate::causality::ranges::Ranges;
use crate::small_map::SmallMap;

/// Ascending runs of numbers with their values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Runs<V> {
    /// The run with the largest numbers.
    last: Option<Run<V>>,
    /// The last number and the value of every other run, by its first number. `None` if there is no other run.
    earlier: Option<Box<SmallMap<u64, (u64, V)>>>,
}

/// One run. The type of `first` keeps an optional run without a value at 16 bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Run<V> {
    first: NonZeroU64,
    last: u64,
    value: V,
}

impl<V> Run<V> {
    fn parts(&self) -> (u64, u64, &V) {
        (self.first.get(), self.last, &self.value)
    }
}

impl<V> Runs<V> {
    /// Creates one run from `first` to `last`. The result is empty if `last` is less than `first`.
    #[inline]
    pub(crate) fn one(first: NonZeroU64, last: u64, value: V) -> Self {
        let last = (first.get() <= last).then_some(Run { first, last, value });
        Self {
            last,
            earlier: None,
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    /// The largest number; 0 if there is none.
    #[inline]
    pub(crate) fn largest(&self) -> u64 {
        self.last.as_ref().map_or(0, |run| run.last)
    }

    /// The number of runs.
    #[inline]
    pub(crate) fn count(&self) -> usize {
        usize::from(self.last.is_some()) + self.earlier.as_ref().map_or(0, |runs| runs.len())
    }

    #[inline]
    pub(crate) fn contains(&self, number: u64) -> bool {
        match &self.last {
            Some(run) if run.first.get() <= number => number <= run.last,
            _ => self.overlapping(number, number).next().is_some(),
        }
    }

    /// The runs: first number, last number, value.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, u64, &V)> {
        let earlier = self.earlier.as_deref().into_iter().flat_map(SmallMap::iter);
        let earlier = earlier.map(|(first, (last, value))| (*first, *last, value));
        earlier.chain(self.last.iter().map(Run::parts))
    }

    /// The first and last numbers of the runs.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (u64, u64)> {
        self.iter().map(|(first, last, _)| (first, last))
    }

    /// The whole runs that overlap `first..=last`.
    #[inline]
    pub(crate) fn overlapping(
        &self,
        first: u64,
        last: u64,
    ) -> impl Iterator<Item = (u64, u64, &V)> {
        let in_last = self.last.iter().map(Run::parts);
        let in_last = in_last.filter(move |(start, end, _)| *start <= last && first <= *end);

        // The earlier runs matter only if the range begins before the last run.
        let begins_in_last = self
            .last
            .as_ref()
            .is_some_and(|run| run.first.get() <= first);
        let earlier = if begins_in_last {
            None
        } else {
            self.earlier.as_deref()
        };
        let earlier = earlier.into_iter().flat_map(move |runs| {
            let before = runs
                .range(0..first)
                .next_back()
                .filter(|(_, (end, _))| first <= *end);
            before.into_iter().chain(runs.range(first..=last))
        });

        earlier
            .map(|(start, (end, value))| (*start, *end, value))
            .chain(in_last)
    }

    /// The runs that overlap `first..=last`, clipped to that range.
    #[inline]
    pub(crate) fn clipped_to(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64, &V)> {
        self.overlapping(first, last)
            .map(move |(start, end, value)| (start.max(first), end.min(last), value))
    }

    /// The parts of runs whose numbers are in a set. Takes O(log n) for each run here or each range of the
    /// set, whichever are fewer.
    pub(crate) fn within(&self, numbers: &Ranges) -> impl Iterator<Item = (u64, u64, &V)> {
        // Only one of the two iterators has items. Chaining them gives both cases one iterator type.
        let is_shorter = self.count() < numbers.count();

        let runs = is_shorter.then(|| self.iter()).into_iter().flatten();
        let by_run = runs.flat_map(|(first, last, value)| {
            numbers
                .clipped_to(first, last)
                .map(move |(first, last, ())| (first, last, value))
        });

        let ranges = (!is_shorter)
            .then(|| numbers.ranges())
            .into_iter()
            .flatten();

        by_run.chain(ranges.flat_map(|(first, last)| self.clipped_to(first, last)))
    }

    /// The ranges within `first..=last` that are in no run.
    pub(crate) fn gaps(&self, first: u64, last: u64) -> impl Iterator<Item = (u64, u64)> {
        // The first number that has not been looked at; `None` after the last one.
        let mut next = Some(first);
        let mut runs = self.overlapping(first, last);
        iter::from_fn(move || {
            loop {
                let start = next?;
                let Some((from, to, _)) = runs.next() else {
                    next = None;
                    return Some((start, last));
                };
                next = to.checked_add(1).filter(|next| *next <= last);
                if start < from {
                    return Some((start, from - 1));
                }
            }
        })
    }
}

impl<V: Clone + PartialEq> Runs<V> {
    /// Sets the value of the numbers from `first`, which is at least 1, to `last`.
    #[inline]
    pub(crate) fn insert(&mut self, first: u64, last: u64, value: V) {
        match &mut self.last {
            Some(run)
                if run.first.get() <= first
                    && first <= run.last.saturating_add(1)
                    && run.value == value =>
            {
                run.last = run.last.max(last);
            }
            Some(run) if first <= run.last => self.insert_within(first, last, value),
            _ => self.insert_disjoint(first, last, value),
        }
    }

    /// Appends a run after all others. Returns false and changes nothing if the run is not after them, or
    /// would have to be merged with the last one.
    #[cfg(feature = "serde")]
    pub(crate) fn try_append(&mut self, first: u64, last: u64, value: V) -> bool {
        let is_beyond = match &self.last {
            Some(run) if run.value == value => {
                run.last.checked_add(1).is_some_and(|next| next < first)
            }
            Some(run) => run.last < first,
            None => 0 < first,
        };

        let fits = is_beyond && first <= last;
        if fits {
            self.insert_disjoint(first, last, value);
        }
        fits
    }

    /// The slow path of [`Runs::insert`], for numbers that may overlap or touch other runs.
    #[inline(never)]
    fn insert_within(&mut self, first: u64, last: u64, value: V) {
        let mut start = first;
        let mut end = last;
        // Neighbours that touch the new run become part of it if they have its value.
        for (from, to, other) in self.take_overlapping((first - 1).max(1), last.saturating_add(1)) {
            if other == value {
                start = start.min(from);
                end = end.max(to);
            } else {
                self.reinsert_outside((from, to), (first, last), other);
            }
        }
        self.insert_disjoint(start, end, value);
    }

    /// Removes the numbers from `first` to `last`.
    pub(crate) fn remove(&mut self, first: u64, last: u64) {
        for (from, to, value) in self.take_overlapping(first, last) {
            self.reinsert_outside((from, to), (first, last), value);
        }
    }

    /// Inserts the parts of the removed run `from..=to` that are outside of `first..=last`.
    fn reinsert_outside(&mut self, (from, to): (u64, u64), (first, last): (u64, u64), value: V) {
        if from < first {
            self.insert_disjoint(from, to.min(first - 1), value.clone());
        }
        if last < to {
            self.insert_disjoint(from.max(last + 1), to, value);
        }
    }

    /// Removes and returns the runs that overlap `first..=last`.
    fn take_overlapping(&mut self, first: u64, last: u64) -> SmallVec<[(u64, u64, V); 2]> {
        let starts: SmallVec<[u64; 2]> = self
            .overlapping(first, last)
            .map(|(start, ..)| start)
            .collect();
        starts
            .into_iter()
            .filter_map(|start| self.take_run(start))
            .collect()
    }

    /// Removes the run that begins with `first`, and returns it.
    fn take_run(&mut self, first: u64) -> Option<(u64, u64, V)> {
        let is_last = self
            .last
            .as_ref()
            .is_some_and(|run| run.first.get() == first);
        let (last, value) = if is_last {
            // The run before it becomes the last one.
            let before = self.earlier.as_mut().and_then(|runs| runs.pop_last());
            let before = before.and_then(|(first, (last, value))| {
                NonZeroU64::new(first).map(|first| Run { first, last, value })
            });
            core::mem::replace(&mut self.last, before).map(|run| (run.last, run.value))
        } else {
            self.earlier.as_mut().and_then(|runs| runs.remove(&first))
        }?;

        if self.earlier.as_ref().is_some_and(|runs| runs.is_empty()) {
            self.earlier = None;
        }
        Some((first, last, value))
    }

    /// Inserts a run that does not overlap another one and need not be merged with one.
    fn insert_disjoint(&mut self, first: u64, last: u64, value: V) {
        let Some(start) = NonZeroU64::new(first) else {
            return;
        };
        if self.last.as_ref().is_some_and(|run| start < run.first) {
            self.earlier
                .get_or_insert_default()
                .insert(first, (last, value));
        } else if let Some(before) = self.last.replace(Run {
            first: start,
            last,
            value,
        }) {
            let earlier = self.earlier.get_or_insert_default();
            earlier.insert(before.first.get(), (before.last, before.value));
        }
    }
}

impl<V> Default for Runs<V> {
    #[inline]
    fn default() -> Self {
        Self {
            last: None,
            earlier: None,
        }
    }
}

impl<V: Hash> Hash for Runs<V> {
    /// Hashes like a list of runs.
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_usize(self.count());
        self.iter().for_each(|run| run.hash(state));
    }
}
