//! One shard of a hash [index](super::index): cells in buckets that each fill one cache line.
//!
//! A lookup in a large table mostly waits for memory. Here it needs one cache line, whose address follows from the hash
//! alone, so the lookups of a pipeline can wait at the same time. A Swiss table needs two lines, one after the other.
//!
//! A full bucket passes a new cell on to another one, and counts that as an *overflow*. A search ends at the first bucket
//! without one, so removals leave no tombstones.
//!
//! A split needs one more bit of each hash, and reading all names for it would miss the cache each time. So the unused
//! top bits of a cell number hold the [next bits](SplitBits) of its hash.
//!
//! *Source:* Bronson and Shi, *Open-sourcing F14 for faster, more memory-efficient hash tables*, 2019.

use super::cache;

/// The number of cells in a bucket.
const SLOTS: usize = 12;

/// The lowest bit of each tag, if all are read as one number.
const LOW_BITS: u128 = (u128::MAX / 255) >> (8 * (16 - SLOTS));
const HIGH_BITS: u128 = LOW_BITS << 7;

/// The tag of a free slot. All others differ from it in more than the lowest bit.
const FREE: u8 = 0;

/// The largest cell that leaves room for [`SplitBits`].
const MAX_NARROW_CELL: u32 = (1 << 26) - 1;

/// The bits of a hash that decide where a cell goes in the next splits, at the top of a number. There are up to five,
/// and a 1 marks their end: `011010…` stands for lower, upper, upper and lower half.
#[derive(Clone, Copy)]
pub(super) struct SplitBits(u32);

impl SplitBits {
    const UNKNOWN: Self = Self(0);

    /// Keeps the top five bits of a number.
    pub(super) const fn new(bits: u32) -> Self {
        Self(bits & !MAX_NARROW_CELL | (MAX_NARROW_CELL + 1))
    }

    /// Returns the first bit and the others, unless all are used up.
    fn split_first(self) -> Option<(usize, Self)> {
        let rest = self.0 << 1;
        (rest != 0).then_some(((self.0 >> 31) as usize, Self(rest)))
    }
}

#[derive(Clone, Copy, Default)]
#[repr(C, align(64))]
struct CellBucket {
    /// Eight bits of the hash of each cell.
    tags: [u8; SLOTS],
    /// The numbers of cells that were passed on, by two bits of their tags. A count that reaches 255 stays there.
    overflows: [u8; 4],
    /// The cells with their [`SplitBits`]. Only a cell in its first bucket has these bits.
    cells: [u32; SLOTS],
}

/// A hash set of cells with a fixed capacity. It uses the top eight and the lowest bits of a hash.
#[derive(Clone, Default)]
pub(super) struct CellBuckets {
    buckets: Box<[CellBucket]>,
    len: u32,
    /// The bits of a slot that belong to its cell. These are all, once a cell has exceeded [`MAX_NARROW_CELL`].
    cell_mask: u32,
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

    fn used_slots(&self) -> impl Iterator<Item = usize> {
        (0..SLOTS).filter(|slot| self.tags[*slot] != FREE)
    }

    /// Returns true if a cell with this tag may have been passed on.
    fn has_overflow(&self, tag: u8) -> bool {
        self.overflows[usize::from(tag % 4)] > 0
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
            cell_mask: MAX_NARROW_CELL,
        }
    }

    pub(super) const fn bucket_count(&self) -> usize {
        self.buckets.len()
    }

    /// Returns true if a further cell would make searches long.
    pub(super) const fn is_full(&self) -> bool {
        self.len as usize >= self.buckets.len() * Self::CELLS_PER_BUCKET
    }

    /// Returns true if the cells would also fit into a much smaller set.
    pub(super) const fn is_sparse(&self) -> bool {
        8 * (self.len as usize) < self.buckets.len() * Self::CELLS_PER_BUCKET
    }

    pub(super) const fn memory(&self) -> usize {
        size_of_val(&*self.buckets)
    }

    /// Prefetches the first bucket of a hash.
    #[inline]
    pub(super) fn prefetch(&self, hash: u64) {
        if let Some(at) = self.probes(hash).next() {
            cache::prefetch(&self.buckets[at]);
        }
    }

    /// Returns the first cell with the tag of a hash in its first bucket. If the cell may have been passed on
    /// instead, prefetches the next bucket.
    #[inline]
    pub(super) fn guess(&self, hash: u64) -> Option<u32> {
        let tag = tag_of(hash);
        let mut probes = self.probes(hash);
        let bucket = &self.buckets[probes.next()?];
        let slot = bucket.slots_with(tag).next();
        if slot.is_none() && bucket.has_overflow(tag) {
            cache::prefetch(&self.buckets[probes.next()?]);
        }
        Some(bucket.cells[slot?] & self.cell_mask)
    }

    /// Returns the first cell that may have this hash, and for which `matches` is true.
    #[inline]
    pub(super) fn find(&self, hash: u64, matches: impl FnMut(u32) -> bool) -> Option<u32> {
        let (at, slot) = self.locate(hash, matches)?;
        Some(self.buckets[at].cells[slot] & self.cell_mask)
    }

    /// Inserts a cell. The set must not be [full](Self::is_full).
    pub(super) fn insert(&mut self, hash: u64, cell: u32, mut bits: SplitBits) {
        if cell > self.cell_mask {
            self.widen_cells();
        }

        for at in self.probes(hash) {
            let bucket = &mut self.buckets[at];
            if let Some(slot) = bucket.slots_with(FREE).next() {
                bucket.tags[slot] = tag_of(hash);
                bucket.cells[slot] = cell | bits.0 & !self.cell_mask;
                self.len += 1;
                return;
            }
            bucket.count_overflow(tag_of(hash), 1);
            bits = SplitBits::UNKNOWN;
        }
        unreachable!("a set that is not full has a free slot");
    }

    /// Drops all split bits, to make room for any cell.
    #[cold]
    fn widen_cells(&mut self) {
        for cell in self.buckets.iter_mut().flat_map(|bucket| &mut bucket.cells) {
            *cell &= self.cell_mask;
        }
        self.cell_mask = u32::MAX;
    }

    /// Copies each cell with split bits to the same slot in one of two empty sets of this size. Returns the other cells.
    pub(super) fn split_into(&self, halves: &mut [Self; 2]) -> Vec<u32> {
        let mut rest = Vec::new();
        for (at, bucket) in self.buckets.iter().enumerate() {
            for slot in bucket.used_slots() {
                let cell = bucket.cells[slot] & self.cell_mask;
                let bits = SplitBits(bucket.cells[slot] & !self.cell_mask);
                let Some((half, bits)) = bits.split_first() else {
                    rest.push(cell);
                    continue;
                };

                let half = &mut halves[half];
                half.buckets[at].tags[slot] = bucket.tags[slot];
                half.buckets[at].cells[slot] = cell | bits.0;
                half.len += 1;
            }
        }
        rest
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
        let mut cells = Vec::with_capacity(self.len as usize);
        for bucket in &self.buckets {
            let used = bucket.used_slots();
            cells.extend(used.map(|slot| bucket.cells[slot] & self.cell_mask));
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
                if matches(bucket.cells[slot] & self.cell_mask) {
                    return Some((at, slot));
                }
            }
            if !bucket.has_overflow(tag) {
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

fn tag_of(hash: u64) -> u8 {
    ((hash >> 56) as u8).max(2)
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
                set.insert(hash, cell, SplitBits::new(rng.u32(..)));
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
