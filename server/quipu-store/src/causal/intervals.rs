//! The intervals in which one incarnation has made changes.
//!
//! A store usually keeps those of the last ten minutes. While a member is away it needs all of them, so the older ones
//! are delta-encoded, in about 2 bytes each instead of 16.

use serde::{Deserialize, Serialize};

use super::times::INTERVAL;
use crate::varint;

/// The number of an interval's first change, and its start time.
pub(crate) type Interval = (u64, u64);

/// The number of latest intervals that are never encoded.
const RECENT: usize = 4096;

/// The number of intervals in a block. A lookup decodes one block.
const BLOCK: usize = 256;

/// A list of intervals, in the order of their changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Intervals {
    older: Vec<IntervalBlock>,
    /// The intervals after the blocks. It is empty only if there are no blocks.
    recent: Vec<Interval>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct IntervalBlock {
    first: Interval,
    /// For each further interval, two varints: the changes and the intervals since the previous one.
    #[serde(with = "serde_bytes")]
    deltas: Vec<u8>,
}

impl Intervals {
    pub(super) fn push(&mut self, interval: Interval) {
        self.recent.push(interval);
        if self.recent.len() >= RECENT + BLOCK {
            self.older
                .push(IntervalBlock::encode(&self.recent[..BLOCK]));
            self.recent.drain(..BLOCK);
        }
    }

    /// Removes the intervals that begin with the change `number` or a later one.
    pub(super) fn truncate(&mut self, number: u64) {
        while self.recent.pop_if(|(first, _)| *first >= number).is_some() {
            if self.recent.is_empty()
                && let Some(block) = self.older.pop()
            {
                self.recent.extend(block.iter());
            }
        }
    }

    /// Merges this many of the oldest intervals into the next one, which then begins with the number 0.
    pub(super) fn merge_oldest(&mut self, mut count: usize) {
        let mut blocks = 0;
        while let Some(block) = self.older.get(blocks)
            && let Some(rest) = count.checked_sub(block.iter().count())
        {
            blocks += 1;
            count = rest;
        }
        self.older.drain(..blocks);

        if let Some(block) = self.older.first_mut() {
            let mut rest: Vec<_> = block.iter().skip(count).collect();
            rest[0].0 = 0;
            *block = IntervalBlock::encode(&rest);
            return;
        }

        self.older.shrink_to_fit();
        self.recent.drain(..count);
        self.recent[0].0 = 0;
        if self.recent.len() == 1 {
            // The incarnation may never write again.
            self.recent.shrink_to_fit();
        }
    }

    /// Returns the interval of a change, unless the list begins later.
    #[inline]
    pub(super) fn find(&self, number: u64) -> Option<Interval> {
        let has_begun = |(first, _): &Interval| *first <= number;
        // Most changes are in the latest interval.
        if let Some(last) = self.last().filter(has_begun) {
            return Some(last);
        }
        if let Some(at) = self.recent.partition_point(has_begun).checked_sub(1) {
            return Some(self.recent[at]);
        }

        let blocks = self.older.partition_point(|block| has_begun(&block.first));
        self.older[..blocks]
            .last()?
            .iter()
            .take_while(has_begun)
            .last()
    }

    pub(super) fn last(&self) -> Option<Interval> {
        self.recent.last().copied()
    }

    /// Returns the latest intervals, which are usually all.
    pub(super) fn recent(&self) -> &[Interval] {
        &self.recent
    }

    /// Returns true if there is more than one interval. A finished incarnation soon has only one.
    pub(super) const fn has_several(&self) -> bool {
        self.recent.len() > 1 || !self.older.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Interval> {
        self.older
            .iter()
            .flat_map(IntervalBlock::iter)
            .chain(self.recent.iter().copied())
    }
}

impl Extend<Interval> for Intervals {
    fn extend<I: IntoIterator<Item = Interval>>(&mut self, intervals: I) {
        for interval in intervals {
            self.push(interval);
        }
    }
}

impl From<Vec<Interval>> for Intervals {
    fn from(intervals: Vec<Interval>) -> Self {
        let mut list = Self::default();
        list.recent
            .reserve_exact(intervals.len().min(RECENT + BLOCK));
        list.extend(intervals);
        list
    }
}

// The arithmetic wraps because a clock can be set back, and a snapshot can be corrupt.
impl IntervalBlock {
    fn encode(intervals: &[Interval]) -> Self {
        let mut deltas = Vec::new();
        for (previous, next) in intervals.iter().zip(&intervals[1..]) {
            varint::write(&mut deltas, next.0.wrapping_sub(previous.0));
            varint::write(
                &mut deltas,
                (next.1 / INTERVAL).wrapping_sub(previous.1 / INTERVAL),
            );
        }

        deltas.shrink_to_fit();
        Self {
            first: intervals[0],
            deltas,
        }
    }

    fn iter(&self) -> impl Iterator<Item = Interval> {
        let mut deltas = &self.deltas[..];
        std::iter::successors(Some(self.first), move |(first, begin)| {
            let changes = varint::read(&mut deltas)?;
            let time = varint::read(&mut deltas)?.wrapping_mul(INTERVAL);
            Some((first.wrapping_add(changes), begin.wrapping_add(time)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow: many seeds"]
    fn a_list_behaves_like_a_vector_whatever_is_encoded() {
        for seed in 0..100 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut expected: Vec<Interval> = (1..3 * RECENT as u64)
                .map(|at| (200 * at + rng.u64(..200), INTERVAL * (at + rng.u64(..3))))
                .collect();
            let mut list = Intervals::from(expected.clone());

            for _ in 0..4 {
                let at = rng.usize(..expected.len());
                if rng.bool() {
                    list.truncate(expected[at].0 + 1);
                    expected.truncate(at + 1);
                } else {
                    list.merge_oldest(at);
                    expected.drain(..at);
                    expected[0].0 = 0;
                }
                assert!(list.iter().eq(expected.iter().copied()), "seed {seed}");
                assert_eq!(list.last().as_ref(), expected.last(), "seed {seed}");

                let begin = expected[rng.usize(..expected.len())].0;
                for number in [0, begin.saturating_sub(1), begin, u64::MAX] {
                    let found = expected.iter().rfind(|(first, _)| *first <= number);
                    assert_eq!(list.find(number).as_ref(), found, "seed {seed}");
                }
            }
        }
    }

    #[test]
    fn a_day_of_500_changes_a_second_takes_a_megabyte() {
        let mut list = Intervals::default();
        list.extend((0..86_400_000 / INTERVAL).map(|at| (100 * at, INTERVAL * at)));
        assert!(postcard::to_vec(&list).unwrap().len() < 1_000_000);
    }
}
