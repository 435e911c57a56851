//! One shard of a hash [index](super::index): cells in buckets that each fill one cache line.
//!
//! A lookup in a large table mostly waits for memory. Here it needs one cache line, whose address follows from the hash
//! alone, so the lookups of a pipeline can wait at the same time. A Swiss table needs two lines, one after the other.
//!
//! A full bucket passes a new cell on to another one, and counts that as an *overflow*. A search ends at the first bucket
//! without one, so removals leave no tombstones.
//!
//! *Source:* Bronson and Shi, *Open-sourcing F14 for faster, more memory-efficient hash tables*, 2019.

/// The number of cells in a bucket.
const SLOTS: usize = 12;

/// The lowest bit of each tag, if all are read as one number.
const LOW_BITS: u128 = (u128::MAX / 255) >> (8 * (16 - SLOTS));
const HIGH_BITS: u128 = LOW_BITS << 7;

/// The tag of a free slot. All others have their top bit set.
const FREE: u8 = 0;

#[derive(Clone, Copy, Default)]
#[repr(C, align(64))]
struct CellBucket {
    /// Seven bits of the hash of each cell.
    tags: [u8; SLOTS],
    /// The numbers of cells that were passed on, by two bits of their tags. A count that reaches 255 stays there.
    overflows: [u8; 4],
    cells: [u32; SLOTS],
}

/// A hash set of cells with a fixed capacity. It uses the top seven and the lowest bits of a hash.
#[derive(Clone, Default)]
pub(super) struct CellBuckets {
    buckets: Box<[CellBucket]>,
    len: usize,
}

impl CellBucket {
    /// Returns the slots with a tag. After the first, it can also return slots whose tag differs in the lowest bit.
    #[inline]
    fn slots_with(&self, tag: u8) -> impl Iterator<Item = usize> + use<> {
        let mut tags = [0; 16];
        tags[..SLOTS].copy_from_slice(&self.tags);

        // Equal tags become zero bytes, and subtracting 1 sets the top bits of those.
        let differences = u128::from_le_bytes(tags) ^ u128::from_le_bytes([tag; 16]);
        let mut found = differences.wrapping_sub(LOW_BITS) & !differences & HIGH_BITS;
        std::iter::from_fn(move || {
            let slot = (found != 0).then(|| found.trailing_zeros() as usize / 8);
            found &= found.wrapping_sub(1);
            slot
        })
    }

    fn count_overflow(&mut self, tag: u8, by: i8) {
        let count = &mut self.overflows[usize::from(tag % 4)];
        if *count < u8::MAX {
            *count = count.saturating_add_signed(by);
        }
    }
}

impl CellBuckets {
    /// The average number of cells in the buckets of a full set.
    pub(super) const CELLS_PER_BUCKET: usize = SLOTS - 1;

    /// Creates an empty set. The number of buckets must be a power of two.
    pub(super) fn new(buckets: usize) -> Self {
        Self {
            buckets: vec![CellBucket::default(); buckets].into(),
            len: 0,
        }
    }

    pub(super) const fn bucket_count(&self) -> usize {
        self.buckets.len()
    }

    /// Returns true if a further cell would make searches long.
    pub(super) const fn is_full(&self) -> bool {
        self.len >= self.buckets.len() * Self::CELLS_PER_BUCKET
    }

    pub(super) const fn memory(&self) -> usize {
        size_of_val(&*self.buckets)
    }

    /// Returns the first byte of the bucket of a hash, without reading it.
    #[inline]
    pub(super) fn first_byte(&self, hash: u64) -> Option<&u8> {
        Some(&self.buckets[self.probes(hash).next()?].tags[0])
    }

    /// Returns the first cell that may have this hash, and for which `matches` is true.
    #[inline]
    pub(super) fn find(&self, hash: u64, matches: impl FnMut(u32) -> bool) -> Option<u32> {
        let (at, slot) = self.locate(hash, matches)?;
        Some(self.buckets[at].cells[slot])
    }

    /// Inserts a cell. The set must not be [full](Self::is_full).
    pub(super) fn insert(&mut self, hash: u64, cell: u32) {
        for at in self.probes(hash) {
            let bucket = &mut self.buckets[at];
            if let Some(slot) = bucket.slots_with(FREE).next() {
                bucket.tags[slot] = tag_of(hash);
                bucket.cells[slot] = cell;
                self.len += 1;
                return;
            }
            bucket.count_overflow(tag_of(hash), 1);
        }
        unreachable!("a set that is not full has a free slot");
    }

    pub(super) fn remove(&mut self, hash: u64, cell: u32) {
        let Some((at, slot)) = self.locate(hash, |other| other == cell) else {
            return;
        };

        self.buckets[at].tags[slot] = FREE;
        self.len -= 1;
        for passed in self.probes(hash).take_while(|passed| *passed != at) {
            self.buckets[passed].count_overflow(tag_of(hash), -1);
        }
    }

    pub(super) fn cells(&self) -> Vec<u32> {
        let mut cells = Vec::with_capacity(self.len);
        for bucket in &self.buckets {
            let used = (0..SLOTS).filter(|slot| bucket.tags[*slot] != FREE);
            cells.extend(used.map(|slot| bucket.cells[slot]));
        }
        cells
    }

    /// Returns the bucket and the slot of a cell.
    #[inline]
    fn locate(&self, hash: u64, mut matches: impl FnMut(u32) -> bool) -> Option<(usize, usize)> {
        let tag = tag_of(hash);
        for at in self.probes(hash) {
            let bucket = &self.buckets[at];
            for slot in bucket.slots_with(tag) {
                if matches(bucket.cells[slot]) {
                    return Some((at, slot));
                }
            }
            if bucket.overflows[usize::from(tag % 4)] == 0 {
                break;
            }
        }
        None
    }

    /// Returns the buckets in the order in which a hash tries them. The step is odd, so each occurs once.
    #[inline]
    #[expect(
        clippy::cast_possible_truncation,
        reason = "only the lowest bits are needed"
    )]
    fn probes(&self, hash: u64) -> impl Iterator<Item = usize> + use<> {
        let count = self.buckets.len();
        let step = 2 * usize::from(tag_of(hash)) + 1;
        (0..count).map(move |probe| (hash as usize).wrapping_add(probe * step) & (count - 1))
    }
}

const fn tag_of(hash: u64) -> u8 {
    (hash >> 57) as u8 | 128
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_found_after_overflows_and_removals_whatever_their_hashes() {
        // The masks leave good hashes, hashes for one bucket, and equal hashes.
        for mask in [u64::MAX, u64::MAX << 32, 0] {
            let mut rng = fastrand::Rng::with_seed(mask);
            let mut set = CellBuckets::new(32);
            let mut present = Vec::new();
            for cell in 0..3000 {
                if set.is_full() {
                    let (hash, old) = present.swap_remove(rng.usize(..present.len()));
                    assert_eq!(set.find(hash, |other| other == old), Some(old));
                    set.remove(hash, old);
                    assert_eq!(set.find(hash, |other| other == old), None);
                }
                let hash = rng.u64(..) & mask;
                set.insert(hash, cell);
                present.push((hash, cell));
            }

            assert_eq!(set.cells().len(), present.len());
            for (hash, cell) in present {
                set.remove(hash, cell);
            }
            let mut counts = set.buckets.iter().flat_map(|bucket| bucket.overflows);
            assert!(counts.all(|count| count == 0 || mask == 0));
        }
    }
}
