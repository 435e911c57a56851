//! The cells of a table in the order of a time, such as the expiry of each key.
//!
//! This is a B-tree with wide leaves and prefix compression. A time and a cell form a key of 96 bits. The keys of a leaf
//! share their upper 32 bits, which change every 50 days, so the leaf stores only the lower 64.
//!
//! An entry takes about 10 bytes. In a `BTreeSet`, it would take 31, because growing times leave each node half empty.

use std::collections::BTreeMap;

/// A time and a cell.
type TimedCell = (u64, u32);

/// Maximum number of entries in a leaf.
const MAX_LEAF: usize = 64;

/// The number of entries by which a leaf grows.
const GROWTH: usize = 8;

/// An ordered set of times with their cells.
#[derive(Clone, Default)]
pub(crate) struct Timeline {
    /// The sorted suffixes of each leaf, under an inclusive upper bound that has their prefix. No leaf is empty.
    leaves: BTreeMap<TimelineKey, Vec<u64>>,
    len: usize,
}

/// A [`TimedCell`] as one number with the same order, which is compared without a branch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TimelineKey(u128);

impl Timeline {
    /// The average memory for each entry.
    pub(crate) const BYTES_PER_ENTRY: usize = 10;

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Inserts an entry, unless it is there.
    pub(crate) fn insert(&mut self, entry: TimedCell) {
        let key = TimelineKey::new(entry);
        let last_key = key.with_suffix(u64::MAX);

        // Most new times are among the latest, so the last leaf is tried without a search.
        let leaf = match self.leaves.last_entry() {
            Some(last) if *last.key() == last_key && last.get()[0] <= key.suffix() => {
                last.into_mut()
            }
            _ => match self.leaves.range_mut(key..).next() {
                Some((bound, leaf)) if *bound <= last_key => leaf,
                _ => self.leaves.entry(last_key).or_default(),
            },
        };
        let Err(at) = leaf.binary_search(&key.suffix()) else {
            return;
        };

        if leaf.len() == leaf.capacity() {
            leaf.reserve_exact(GROWTH);
        }
        leaf.insert(at, key.suffix());
        self.len += 1;

        if leaf.len() > MAX_LEAF {
            // After an append, more are likely to follow, so the lower leaf stays full and the upper keeps its room.
            let is_appended = at == MAX_LEAF;
            let count = if is_appended { MAX_LEAF } else { MAX_LEAF / 2 };
            let lower: Vec<_> = leaf.drain(..count).collect();
            if !is_appended {
                leaf.shrink_to(count + GROWTH);
            }
            self.leaves.insert(key.with_suffix(lower[count - 1]), lower);
        }
    }

    /// Removes an entry, if it is there.
    pub(crate) fn remove(&mut self, entry: TimedCell) {
        let key = TimelineKey::new(entry);

        // Entries that are due leave from the first leaf.
        let (bound, leaf) = match self.leaves.first_entry() {
            Some(first) if key <= *first.key() => (*first.key(), first.into_mut()),
            _ => match self.leaves.range_mut(key..).next() {
                Some((bound, leaf)) => (*bound, leaf),
                None => return,
            },
        };
        // The leaf is rarely cached, and the cache misses of a binary search would not overlap.
        let found = leaf.iter().position(|suffix| *suffix == key.suffix());
        let Some(at) = found.filter(|at| bound.with_suffix(leaf[*at]) == key) else {
            return;
        };

        leaf.remove(at);
        self.len -= 1;
        if leaf.is_empty() {
            self.leaves.remove(&bound);
        } else if 2 * leaf.len() + GROWTH < leaf.capacity() {
            leaf.shrink_to_fit();
        }
    }

    pub(crate) fn first(&self) -> Option<TimedCell> {
        let (bound, leaf) = self.leaves.first_key_value()?;
        Some(bound.with_suffix(leaf[0]).entry())
    }

    /// Returns the entries after `position`, in order.
    pub(crate) fn after(&self, position: TimedCell) -> impl Iterator<Item = TimedCell> + '_ {
        self.starting_at(TimelineKey(TimelineKey::new(position).0 + 1))
    }

    /// Returns the entries from `position` on, in order.
    pub(crate) fn from(&self, position: TimedCell) -> impl Iterator<Item = TimedCell> + '_ {
        self.starting_at(TimelineKey::new(position))
    }

    fn starting_at(&self, key: TimelineKey) -> impl Iterator<Item = TimedCell> + '_ {
        self.leaves.range(key..).flat_map(move |(bound, leaf)| {
            let skipped = leaf.partition_point(|suffix| bound.with_suffix(*suffix) < key);
            let later = leaf[skipped..].iter();
            later.map(|suffix| bound.with_suffix(*suffix).entry())
        })
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "the casts select parts of the key"
)]
impl TimelineKey {
    const fn new((time, cell): TimedCell) -> Self {
        Self((time as u128) << u32::BITS | cell as u128)
    }

    const fn entry(self) -> TimedCell {
        ((self.0 >> u32::BITS) as u64, self.0 as u32)
    }

    const fn suffix(self) -> u64 {
        self.0 as u64
    }

    /// Returns the key with the same prefix and another suffix.
    const fn with_suffix(self, suffix: u64) -> Self {
        Self(self.0 >> u64::BITS << u64::BITS | suffix as u128)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_timeline_matches_a_btree_set() {
        // With the larger units, times have many prefixes and share their suffixes.
        for (seed, spread, unit) in [
            (1, 1, 1),
            (2, 30, 1),
            (3, 10_000, 1),
            (4, 3000, 1 << 24),
            (5, 30, 1 << 32),
        ] {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut timeline = Timeline::default();
            let mut set = BTreeSet::new();
            for step in 1..12_000 {
                let position = (rng.u64(..step + spread) * unit, rng.u32(..3));
                let next: Vec<_> = set
                    .range((position.0, position.1 + 1)..)
                    .take(3)
                    .copied()
                    .collect();
                assert_eq!(
                    timeline.after(position).take(3).collect::<Vec<_>>(),
                    next,
                    "seed {seed}"
                );

                // Phases of growth alternate with phases of removals.
                if rng.u64(..4) > step / 2000 % 2 * 2 {
                    let entry = ((step + rng.u64(..spread)) * unit, rng.u32(..3));
                    timeline.insert(entry);
                    set.insert(entry);
                } else {
                    let entry = next.first().or(set.last()).copied().unwrap_or(position);
                    for entry in [position, entry] {
                        timeline.remove(entry);
                        set.remove(&entry);
                    }
                }
                assert_eq!(timeline.len(), set.len(), "seed {seed}");
                assert_eq!(timeline.first(), set.first().copied(), "seed {seed}");
            }
        }
    }
}
