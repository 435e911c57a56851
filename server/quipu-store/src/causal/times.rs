//! The times at which changes were made.
//!
//! Each frame carries its author's clock. A timestamp on each value would take much memory, so time is divided into
//! intervals of [`INTERVAL`] ms. A store keeps one list for each incarnation, with the number of its first change
//! in each interval. Stores that have applied the same frames have the same lists.

use std::collections::BTreeMap;

use super::incarnations::{Dot, Incarnation};
use super::intervals::Intervals;
use crate::buffer::Rope;

/// Length of an interval, in milliseconds. A change counts as made at the beginning of its interval.
pub(crate) const INTERVAL: u64 = 200;

/// The number of milestones that a writing incarnation gets within the retention time of ids.
const MILESTONES: u64 = 32;

/// The expiry time that means "never".
pub(crate) const NEVER: u64 = u64::MAX;

/// A flag bit on an expiry: this site follows a Redis, which decides when the key expires. With the bit, the expiry
/// is too far away to ever pass. Commands accept only expiries below this bit.
pub(crate) const HELD: u64 = 1 << 63;

/// Returns an expiry without the bit [`HELD`].
pub(crate) const fn real_expiry(expiry: u64) -> u64 {
    if expiry == NEVER {
        NEVER
    } else {
        expiry & !HELD
    }
}

/// Maps each change to the interval in which it was made.
#[derive(Clone, Debug, Default)]
pub(crate) struct Times {
    /// The intervals of each incarnation. One into which [`Self::forget`] has merged older ones begins with the
    /// number 0.
    rows: Vec<Intervals>,
    /// The start of the latest interval of any incarnation.
    latest: u64,
    /// The start of the latest interval into which older intervals were merged by [`Self::forget`].
    forgotten: u64,
    /// The times of a few changes. [`Self::forget`] dates all old changes to some minutes ago, so without these, ids
    /// would not age while their incarnation keeps writing.
    milestones: BTreeMap<Dot, u64>,
}

/// Returns the beginning of the interval of a time.
pub(crate) const fn interval(time: u64) -> u64 {
    time - time % INTERVAL
}

impl Times {
    /// Creates the times of a snapshot that has no milestones.
    pub(crate) fn from_rows(rows: Vec<Intervals>, latest: u64) -> Self {
        Self {
            rows,
            latest,
            ..Self::default()
        }
    }

    /// Reads what [`Self::encode`] has written, and returns it with the remaining bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let ((rows, latest, milestones), rest) = postcard::take_from_bytes(bytes).ok()?;
        let times = Self {
            milestones,
            ..Self::from_rows(rows, latest)
        };
        Some((times, rest))
    }

    /// Appends the times to the head of a snapshot.
    pub(crate) fn encode(&self, head: &mut Rope) {
        head.encode(&(&self.rows, self.latest, &self.milestones));
    }

    /// Records that the changes of an incarnation from `first` on were made at `time` or later. Replaces any
    /// entries for those changes.
    pub(crate) fn record(&mut self, incarnation: Incarnation, first: u64, time: u64) {
        let time = interval(time);
        let row = self.row_mut(incarnation);
        row.truncate(first);
        if row.last().is_none_or(|(_, last)| last != time) {
            row.push((first, time));
        }
        self.latest = self.latest.max(time);
    }

    pub(crate) fn clear_row(&mut self, incarnation: Incarnation) {
        if let Some(row) = self.rows.get_mut(usize::from(incarnation)) {
            *row = Intervals::default();
        }
    }

    /// Replaces the times of an incarnation with those in `other`, where it has the index `other_index`.
    pub(crate) fn copy_row(
        &mut self,
        incarnation: Incarnation,
        other: &Self,
        other_index: Incarnation,
    ) {
        *self.row_mut(incarnation) = other.row(other_index).cloned().unwrap_or_default();
        self.latest = self.latest.max(other.latest);
    }

    /// Copies the newer times of an incarnation from `source`, of which `self` is an older copy.
    pub(crate) fn follow_row(&mut self, incarnation: Incarnation, source: &Self) {
        let last = self
            .row(incarnation)
            .and_then(Intervals::last)
            .map_or(0, |(first, _)| first);
        let theirs = source.row(incarnation).map_or(&[][..], Intervals::recent);

        match theirs.partition_point(|(first, _)| *first < last) {
            // The source may have forgotten intervals after our last one.
            0 | 1 => self.copy_row(incarnation, source, incarnation),
            from => {
                let row = self.row_mut(incarnation);
                row.truncate(last);
                row.extend(theirs[from..].iter().copied());
                self.latest = self.latest.max(source.latest);
            }
        }
    }

    /// Forgets the times that `source` has forgotten.
    pub(crate) fn forget_same_as(&mut self, source: &Self) {
        self.forget(source.forgotten + 1);
    }

    /// Returns the start of the interval of a change, or 0 if that was before the lists began.
    pub(crate) fn of(&self, dot: Dot) -> u64 {
        let found = self
            .row(dot.incarnation())
            .and_then(|row| row.find(dot.number()));
        found.map_or(0, |(_, begin)| begin)
    }

    /// Returns the number of an incarnation's last change in an interval that began before `time`. Returns
    /// `u64::MAX` if all of its intervals did.
    pub(crate) fn last_before(&self, incarnation: Incarnation, time: u64) -> u64 {
        let row = self.row(incarnation);
        let later = row.and_then(|row| row.iter().find(|(_, begin)| *begin >= time));
        // Saturating, because the first number is 0 once older intervals are forgotten.
        later.map_or(u64::MAX, |(first, _)| first.saturating_sub(1))
    }

    /// Returns the number of each incarnation's latest change that is known to be `age` milliseconds old, and updates the
    /// milestones. `known` has the number of each incarnation's latest change. Call it regularly.
    pub(crate) fn last_older_than(&mut self, age: u64, known: &[u64], now: u64) -> Vec<u64> {
        let limit = now.saturating_add(1).saturating_sub(age);
        let mut last_old = vec![0; known.len()];

        for (incarnation, &last) in (0..).zip(known).filter(|(_, last)| **last > 0) {
            let last = Dot::decoded(incarnation, last);
            let own = || self.milestones.range(Dot::new(incarnation, 1)..=last);
            let passed = own().take_while(|(_, time)| **time < limit).last();
            if limit > 0 {
                let by_milestone = passed.map_or(0, |(dot, _)| dot.number());
                last_old[usize::from(incarnation)] =
                    by_milestone.max(self.last_before(incarnation, limit));
            }

            let time = self.of(last);
            let is_due = own()
                .next_back()
                .is_none_or(|(_, latest)| time.abs_diff(*latest) > age / MILESTONES);
            if is_due && self.row(incarnation).is_some_and(Intervals::has_several) {
                self.milestones.insert(last, time);
            }
        }

        self.milestones.retain(|dot, _| {
            last_old
                .get(usize::from(dot.incarnation()))
                .is_some_and(|old| dot.number() >= *old)
        });
        last_old
    }

    /// Returns true if a change made before `time` may be dated later, because its interval was merged into
    /// a later one.
    pub(crate) fn has_forgotten(&self, time: u64) -> bool {
        self.rows
            .iter()
            .any(|row| row.find(0).is_some_and(|(_, begin)| begin >= time))
    }

    /// Returns an upper bound for the start times of all intervals.
    pub(crate) const fn latest(&self) -> u64 {
        self.latest
    }

    /// Merges the intervals that start before `time` into the last of them. No key may have an
    /// expiry before `time`.
    pub(crate) fn forget(&mut self, time: u64) {
        for row in self.rows.iter_mut().filter(|row| row.has_several()) {
            let old = row.iter().take_while(|(_, begin)| *begin < time);
            if let Some((count @ 1.., (_, begin))) = old.enumerate().last() {
                row.merge_oldest(count);
                self.forgotten = self.forgotten.max(begin);
            }
        }
    }

    /// Lowers the times of an incarnation's changes up to `last` to `time`. Does nothing unless [`Self::forget`]
    /// may have dated them later than they were made.
    pub(crate) fn backdate(&mut self, incarnation: Incarnation, last: u64, time: u64) {
        let Some(row) = self.rows.get_mut(usize::from(incarnation)) else {
            return;
        };

        let Some((first, begin)) = row.find(last) else {
            return;
        };

        if begin > time && (first == 0 || begin <= self.forgotten) {
            let mut intervals: Vec<_> = row.iter().collect();
            let end = intervals.partition_point(|(first, _)| *first <= last);

            // Split the interval, so that the changes after `last` keep their time.
            if intervals.get(end).is_none_or(|(next, _)| *next > last + 1) {
                intervals.insert(end, (last + 1, begin));
            }
            for (_, begin) in &mut intervals[..end] {
                *begin = interval(time).min(*begin);
            }
            *row = intervals.into();
        }
    }

    fn row(&self, incarnation: Incarnation) -> Option<&Intervals> {
        self.rows.get(usize::from(incarnation))
    }

    fn row_mut(&mut self, incarnation: Incarnation) -> &mut Intervals {
        let at = usize::from(incarnation);
        if at >= self.rows.len() {
            self.rows.reserve_exact(at + 1 - self.rows.len());
            self.rows.resize_with(at + 1, Intervals::default);
        }
        &mut self.rows[at]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_counts_as_made_at_the_beginning_of_its_interval() {
        let mut times = Times::default();
        // Nothing was changed in the second interval.
        for (first, time) in [(5, 500), (9, 650), (9, 850), (12, 900), (20, 1_050)] {
            times.record(1, first, time);
        }

        let of = |times: &Times, number| times.of(Dot::new(1, number));
        let found = [4, 5, 8, 9, 15, 20, 99].map(|number| of(&times, number));
        assert_eq!(found, [0, 400, 400, 800, 800, 1_000, 1_000]);
        assert_eq!(times.of(Dot::new(7, 1)), 0);

        times.forget(850);
        assert_eq!(
            [4, 9, 20].map(|number| of(&times, number)),
            [800, 800, 1_000]
        );
        // The times before the merged interval are lost.
        assert_eq!(
            [700, 1_000, 2_000].map(|time| times.last_before(1, time)),
            [0, 19, u64::MAX]
        );
    }
}
