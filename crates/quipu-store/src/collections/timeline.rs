//! The cells of a table in the order of a time, such as the expiry of each key.
//!
//! This is a B-tree with wide leaves, which allocate little more than they hold. An entry takes about 14 bytes. In a
//! `BTreeSet`, it would take 31, because growing times leave each node half empty.

use std::collections::BTreeMap;

/// A time and a cell.
type TimedCell = (u64, u32);

/// A [`TimedCell`] without padding.
#[derive(Clone, Copy)]
#[repr(C, packed(4))]
struct PackedTimedCell(u64, u32);

/// Maximum number of entries in a leaf.
const MAX_LEAF: usize = 64;

/// The number of entries by which a leaf grows.
const GROWTH: usize = 8;

/// Returns an entry as one number with the same order, which is compared without a branch.
const fn rank((time, cell): TimedCell) -> u128 {
    (time as u128) << 64 | cell as u128
}

/// An ordered set of times with their cells.
#[derive(Default)]
pub(crate) struct Timeline {
    /// The sorted leaves, each under an inclusive upper bound of its entries' [ranks](rank). None is empty.
    leaves: BTreeMap<u128, Vec<PackedTimedCell>>,
    len: usize,
}

impl PackedTimedCell {
    const fn get(self) -> TimedCell {
        (self.0, self.1)
    }
}

impl Timeline {
    /// The average memory for each entry.
    pub(crate) const BYTES_PER_ENTRY: usize = 14;

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Inserts an entry, unless it is there.
    pub(crate) fn insert(&mut self, entry: TimedCell) {
        // Most new times are among the latest, so the last leaf is tried without a search.
        let leaf = match self.leaves.last_entry() {
            Some(last) if last.get()[0].get() <= entry && rank(entry) <= *last.key() => {
                last.into_mut()
            }
            _ => match self.leaves.range_mut(rank(entry)..).next() {
                Some((_, leaf)) => leaf,
                None => self.leaves.entry(u128::MAX).or_default(),
            },
        };
        let Err(at) = leaf.binary_search_by_key(&rank(entry), |other| rank(other.get())) else {
            return;
        };

        if leaf.len() == leaf.capacity() {
            leaf.reserve_exact(GROWTH);
        }
        leaf.insert(at, PackedTimedCell(entry.0, entry.1));
        self.len += 1;

        if leaf.len() > MAX_LEAF {
            // After an append, more are likely to follow, so the lower leaf stays full and the upper keeps its room.
            let is_appended = at == MAX_LEAF;
            let count = if is_appended { MAX_LEAF } else { MAX_LEAF / 2 };
            let lower: Vec<_> = leaf.drain(..count).collect();
            if !is_appended {
                leaf.shrink_to(count + GROWTH);
            }
            self.leaves.insert(rank(lower[count - 1].get()), lower);
        }
    }

    /// Removes an entry, if it is there.
    pub(crate) fn remove(&mut self, entry: TimedCell) {
        // Entries that are due leave from the first leaf.
        let (bound, leaf) = match self.leaves.first_entry() {
            Some(first) if rank(entry) <= *first.key() => (*first.key(), first.into_mut()),
            _ => match self.leaves.range_mut(rank(entry)..).next() {
                Some((bound, leaf)) => (*bound, leaf),
                None => return,
            },
        };
        // The leaf is rarely cached, and the cache misses of a binary search would not overlap.
        let Some(at) = leaf.iter().position(|other| other.get() == entry) else {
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
        self.leaves.first_key_value().map(|(_, leaf)| leaf[0].get())
    }

    /// Returns the entries after `position`, in order.
    pub(crate) fn after(&self, position: TimedCell) -> impl Iterator<Item = TimedCell> + '_ {
        let leaves = self.leaves.range(rank(position)..);
        leaves.flat_map(move |(_, leaf)| {
            let skipped = leaf.partition_point(|entry| entry.get() <= position);
            leaf[skipped..].iter().map(|entry| entry.get())
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_timeline_matches_a_btree_set() {
        for (seed, spread) in [(1, 1), (2, 30), (3, 10_000)] {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut timeline = Timeline::default();
            let mut set = BTreeSet::new();
            for step in 1..12_000 {
                let position = (rng.u64(..step + spread), rng.u32(..3));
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
                    let entry = (step + rng.u64(..spread), rng.u32(..3));
                    timeline.insert(entry);
                    set.insert(entry);
                } else {
                    let entry = next.first().or(set.last()).copied().unwrap_or(position);
                    timeline.remove(entry);
                    set.remove(&entry);
                }
                assert_eq!(timeline.len(), set.len(), "seed {seed}");
                assert_eq!(timeline.first(), set.first().copied(), "seed {seed}");
            }
        }
    }
}
