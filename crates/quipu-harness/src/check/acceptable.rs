//! The final values that a counter may have: the sum of the acknowledged adds and any subset of the indeterminate ones.

use std::collections::BTreeMap;
use std::fmt;

/// The set {definite + sum of any subset of the indeterminate deltas}, as closed intervals in ascending order.
///
/// Thousands of indeterminate adds stay fast. Workloads use small deltas, so the reachable sums are a bit set over a
/// small range. Equal deltas are added in bundles of doubling size: d distinct deltas that occur k times each take
/// about d log k shifts of the bit set. If the sums span 2^26 or more, intervals are merged instead. If there
/// are very many of them, gaps are closed, so the set may then contain sums that are not reachable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptableSums {
    intervals: Vec<(i128, i128)>,
}

/// Below this distance between the smallest and the largest sum, a bit set is used. It takes at most 8 MiB.
const DENSE_RANGE: u128 = 1 << 26;

/// Past this many intervals, the fallback closes gaps, which accepts some sums that are not reachable.
const MAX_INTERVALS: usize = 1 << 16;

impl AcceptableSums {
    /// The sums of `definite` and any subset of `indeterminate`.
    pub fn new(definite: i128, indeterminate: &[i64]) -> Self {
        let low: i128 = indeterminate
            .iter()
            .map(|delta| i128::from(*delta).min(0))
            .sum();
        let high: i128 = indeterminate
            .iter()
            .map(|delta| i128::from(*delta).max(0))
            .sum();
        let mut counts: BTreeMap<u64, u64> = BTreeMap::new();
        for delta in indeterminate.iter().filter(|delta| **delta != 0) {
            *counts.entry(delta.unsigned_abs()).or_default() += 1;
        }

        // Leaving out a negative delta adds its magnitude to the lowest sum, so only magnitudes matter.
        let range = high.abs_diff(low);
        let intervals = if range < DENSE_RANGE {
            dense(range, &counts)
        } else {
            sparse(&counts)
        };
        let base = definite + low;
        Self {
            intervals: intervals
                .into_iter()
                .map(|(from, to)| (base + from, base + to))
                .collect(),
        }
    }

    /// True if `value` is one of the sums.
    pub fn contains(&self, value: i128) -> bool {
        let after = self.intervals.partition_point(|(from, _)| *from <= value);
        after > 0 && value <= self.intervals[after - 1].1
    }

    /// The closed intervals, in ascending order, with gaps between them.
    pub fn intervals(&self) -> &[(i128, i128)] {
        &self.intervals
    }
}

/// The number of intervals that are shown to people.
const MAX_SHOWN: usize = 5;

impl fmt::Display for AcceptableSums {
    /// The first few intervals: `3, 5 to 7`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (from, to)) in self.intervals.iter().take(MAX_SHOWN).enumerate() {
            let comma = if index > 0 { ", " } else { "" };
            if from == to {
                write!(f, "{comma}{from}")?;
            } else {
                write!(f, "{comma}{from} to {to}")?;
            }
        }
        match self.intervals.len().saturating_sub(MAX_SHOWN) {
            0 => Ok(()),
            others => write!(f, ", and {others} more"),
        }
    }
}

/// Splits `count` equal deltas into bundles of 1, 2, 4, ..., rest. Every number up to `count` is a sum of some bundles.
fn bundles(magnitude: u64, mut count: u64) -> impl Iterator<Item = u128> {
    let mut size = 1;
    std::iter::from_fn(move || {
        let bundle = size.min(count);
        count -= bundle;
        size *= 2;
        (bundle > 0).then(|| u128::from(magnitude) * u128::from(bundle))
    })
}

/// The subset sums of the magnitudes in `counts`, computed with a bit set in which bit i is set if the sum i is
/// reachable. `counts` says how often each magnitude occurs, and `range` is their total.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the range is below DENSE_RANGE"
)]
fn dense(range: u128, counts: &BTreeMap<u64, u64>) -> Vec<(i128, i128)> {
    let mut words = vec![0u64; range as usize / 64 + 1];
    words[0] = 1;
    for bundle in counts
        .iter()
        .flat_map(|(magnitude, count)| bundles(*magnitude, *count))
    {
        let whole = bundle as usize / 64;
        let bits = bundle as u32 % 64;
        for target in (whole..words.len()).rev() {
            let here = words[target - whole] << bits;
            let carried = if bits > 0 && target > whole {
                words[target - whole - 1] >> (64 - bits)
            } else {
                0
            };
            words[target] |= here | carried;
        }
    }

    let mut intervals: Vec<(i128, i128)> = Vec::new();
    for sum in 0..=range as usize {
        if words[sum / 64] >> (sum % 64) & 1 == 1 {
            merge(&mut intervals, (sum as i128, sum as i128), 1);
        }
    }
    intervals
}

/// The subset sums, computed by shifting and merging intervals.
fn sparse(counts: &BTreeMap<u64, u64>) -> Vec<(i128, i128)> {
    let mut intervals = vec![(0, 0)];
    for bundle in counts
        .iter()
        .flat_map(|(magnitude, count)| bundles(*magnitude, *count))
    {
        let bundle = i128::try_from(bundle).unwrap_or(i128::MAX >> 1);
        let mut all: Vec<_> = intervals
            .iter()
            .map(|(from, to)| (from + bundle, to + bundle))
            .collect();
        all.extend(&intervals);
        all.sort_unstable();
        intervals.clear();

        // Too many intervals. Closing gaps may accept a wrong value, but never rejects a right one.
        let max_gap = if all.len() > MAX_INTERVALS { bundle } else { 1 };
        for interval in all {
            merge(&mut intervals, interval, max_gap);
        }
    }
    intervals
}

/// Appends an interval, or joins it to the last one if it starts at most `max_gap` after the end of that one.
fn merge(intervals: &mut Vec<(i128, i128)>, interval: (i128, i128), max_gap: i128) {
    match intervals.last_mut() {
        Some(last) if interval.0 <= last.1 + max_gap => last.1 = last.1.max(interval.1),
        _ => intervals.push(interval),
    }
}
