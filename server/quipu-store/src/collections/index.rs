//! The hash index of a table, which maps the hash of a name to its cell.
//!
//! This is extendible hashing: the index is divided into shards of limited size, and a directory maps the first
//! bits of a hash to its shard. A full shard is split in two, so growth takes a short time however large the index
//! is, and frees only memory that the next split uses again.

use super::buckets::{CellBuckets, SplitBits};
use super::copy_on_write::CopyOnWrite;
use super::memory;

/// The number of buckets from which a full shard is split. They take 16 kB. With smaller shards, the directory and the
/// list of shards for ten million cells would not stay in the CPU cache.
const SHARD_BUCKETS: usize = 256;

/// The number of cells that are rehashed together. Their entries must stay in the cache and the TLB meanwhile.
const REHASHED: usize = 64;

/// Maximum number of bits of a hash that select a shard. Beyond that, shards grow.
const MAX_SHARD_BITS: u32 = 24;

/// The position of the 32 bits of a hash that select a shard.
const SHARD_SHIFT: u32 = 24;

/// Cells by hash.
#[derive(Clone, Default)]
pub(crate) struct Index {
    /// The shard for each value of the first `bits` bits. Empty while there is only one shard.
    directory: Vec<u32>,
    /// The number of bits of a hash that index the directory (the global depth).
    bits: u32,
    shards: Vec<IndexShard>,
}

#[derive(Clone, Default)]
struct IndexShard {
    cells: CopyOnWrite<CellBuckets>,
    /// The number of first bits that all hashes of the shard have in common (the local depth).
    bits: u32,
}

impl IndexShard {
    #[inline]
    fn insert(&mut self, hash: u64, cell: u32) {
        self.cells
            .insert(hash, cell, SplitBits::new(skewed(hash) << self.bits));
    }
}

/// A lookup whose name is hashed already. The rest takes few instructions, so the cache misses of a loop over many
/// lookups overlap.
#[derive(Clone, Copy)]
pub(crate) struct PendingLookup<'a> {
    cells: Option<&'a CellBuckets>,
    hash: u64,
}

impl PendingLookup<'_> {
    /// Prefetches the bucket that [`Self::guess_cell`] reads.
    #[inline]
    pub(crate) fn prefetch(self) {
        if let Some(cells) = self.cells {
            cells.prefetch(self.hash);
        }
    }

    /// Returns the cell that most likely has the name, without a further cache miss. A few guesses in a hundred are
    /// wrong or missing.
    #[inline]
    pub(crate) fn guess_cell(self) -> Option<u32> {
        self.cells?.guess(self.hash)
    }
}

impl Index {
    /// The average memory for each cell of a large index. A slot takes over 5 bytes, and about 60 % are in use.
    pub(super) const BYTES_PER_CELL: usize = 9;

    /// Creates an empty index with about the shards that this many cells would bring about. That saves most splits.
    pub(super) fn with_capacity(cells: usize) -> Self {
        const SHARD_CELLS: usize = SHARD_BUCKETS * CellBuckets::CELLS_PER_BUCKET;
        /// The number of cells for which one hash stands.
        const STEP: usize = 32;

        let mut index = Self {
            shards: vec![IndexShard::default()],
            ..Self::default()
        };

        // If the hashes are sorted and evenly spaced, no shard may contain two that are a full shard apart.
        let cells = cells.min(u32::MAX as usize);
        let hash_at = |rank: usize| (((rank as u64) << 32) / cells as u64) << SHARD_SHIFT;
        for rank in (SHARD_CELLS..cells).step_by(STEP) {
            let hash = hash_at(rank);
            while index.shard(hash) == index.shard(hash_at(rank - SHARD_CELLS)) {
                index.split(hash);
            }
        }
        index
    }

    /// Returns the allocated memory, in bytes. If there are several shards, all have the same size.
    pub(crate) fn memory(&self) -> usize {
        let shard = self.shards.first().map_or(0, |shard| shard.cells.memory());
        self.shards.len() * shard + memory::of_vec(&self.shards) + memory::of_vec(&self.directory)
    }

    /// Finds the shard of a hash, and leaves its search for later.
    #[inline]
    pub(super) fn begin_lookup(&self, hash: u64) -> PendingLookup<'_> {
        let cells = self.shards.get(self.shard(hash)).map(|shard| &*shard.cells);
        PendingLookup { cells, hash }
    }

    /// Returns the first cell that may have this hash, and for which `matches` is true.
    #[inline]
    pub(crate) fn find(&self, hash: u64, matches: impl FnMut(u32) -> bool) -> Option<u32> {
        self.shards.get(self.shard(hash))?.cells.find(hash, matches)
    }

    /// Inserts a cell. `hashes_of` returns the hashes of any cells in the index.
    #[inline]
    pub(crate) fn insert(&mut self, hash: u64, cell: u32, hashes_of: &dyn Fn(&[u32]) -> Vec<u64>) {
        if self.shards.is_empty() {
            self.shards = vec![IndexShard::default()];
        }

        let mut at = self.shard(hash);
        while self.shards[at].cells.is_full() {
            self.grow(hash, hashes_of);
            at = self.shard(hash);
        }
        self.shards[at].insert(hash, cell);
    }

    pub(crate) fn remove(&mut self, hash: u64, cell: u32) {
        let at = self.shard(hash);
        if let Some(shard) = self.shards.get_mut(at) {
            shard.cells.remove(hash, cell);
        }
    }

    /// Frees memory after the removal of a hash, if its shard has become sparse. `hashes_of` is as in [`Self::insert`].
    pub(crate) fn shrink(&mut self, hash: u64, hashes_of: &dyn Fn(&[u32]) -> Vec<u64>) {
        while let Some(cells) = self.merge(hash).or_else(|| self.halve()) {
            self.reinsert(&cells, hashes_of);
        }
    }

    /// Makes the shards copy-on-write, so that the following clones are cheap.
    pub(crate) fn share(&mut self) {
        for shard in &mut self.shards {
            shard.cells.share();
        }
    }

    /// Doubles or splits the shard of a hash.
    #[cold]
    fn grow(&mut self, hash: u64, hashes_of: &dyn Fn(&[u32]) -> Vec<u64>) {
        let at = self.shard(hash);
        let shard = &mut self.shards[at];
        let buckets = shard.cells.bucket_count();
        let cells = if buckets < SHARD_BUCKETS || shard.bits == MAX_SHARD_BITS {
            let larger = CopyOnWrite::Owned(CellBuckets::new((2 * buckets).max(1)));
            std::mem::replace(&mut shard.cells, larger).cells()
        } else {
            self.split(hash)
        };
        self.reinsert(&cells, hashes_of);
    }

    /// Undoes the split that has made the shard of a hash, if both halves are sparse. Returns the cells that must be
    /// inserted again.
    fn merge(&mut self, hash: u64) -> Option<Vec<u32>> {
        let at = self.shard(hash);
        let shard = self.shards.get(at)?;
        let bits = shard.bits;
        if bits == 0 || !shard.cells.is_sparse() {
            return None;
        }
        let other = self.directory[(first_bits(hash, bits) ^ 1) << (self.bits - bits)] as usize;
        if self.shards[other].bits != bits || !self.shards[other].cells.is_sparse() {
            return None;
        }

        let (kept, removed) = (at.min(other), at.max(other));
        let mut cells = self.shards[kept].cells.cells();
        cells.extend(self.shards.swap_remove(removed).cells.cells());
        let buckets = (2 * cells.len()).div_ceil(CellBuckets::CELLS_PER_BUCKET);
        self.shards[kept] = IndexShard {
            cells: CopyOnWrite::Owned(CellBuckets::new(
                buckets.next_power_of_two().max(SHARD_BUCKETS),
            )),
            bits: bits - 1,
        };

        // The last shard has taken the place of the removed one.
        let [kept, removed, last] = [kept, removed, self.shards.len()]
            .map(|at| u32::try_from(at).expect("there are fewer shards than cells"));
        for shard in &mut self.directory {
            if *shard == removed {
                *shard = kept;
            } else if *shard == last {
                *shard = removed;
            }
        }
        self.shards.shrink_to(2 * self.shards.len());
        Some(cells)
    }

    /// Halves the only shard, if it is sparse. Returns the cells that must be inserted again.
    fn halve(&mut self) -> Option<Vec<u32>> {
        let [shard] = &mut self.shards[..] else {
            return None;
        };
        let buckets = shard.cells.bucket_count();
        if buckets < 2 || !shard.cells.is_sparse() {
            return None;
        }

        (self.directory, self.bits) = Default::default();
        let smaller = CopyOnWrite::Owned(CellBuckets::new(buckets / 2));
        Some(std::mem::replace(&mut shard.cells, smaller).cells())
    }

    fn reinsert(&mut self, cells: &[u32], hashes_of: &dyn Fn(&[u32]) -> Vec<u64>) {
        for batch in cells.chunks(REHASHED) {
            for (hash, cell) in hashes_of(batch).into_iter().zip(batch) {
                let at = self.shard(hash);
                self.shards[at].insert(hash, *cell);
            }
        }
    }

    /// Replaces the shard of a hash with two, and doubles the directory if necessary. Returns the cells that must be
    /// inserted again.
    fn split(&mut self, hash: u64) -> Vec<u32> {
        let at = self.shard(hash);
        let bits = self.shards[at].bits + 1;
        if self.directory.is_empty() {
            self.directory.push(0);
        }
        if bits > self.bits {
            self.directory = self
                .directory
                .iter()
                .flat_map(|shard| [*shard, *shard])
                .collect();
            self.bits = bits;
        }

        // Consecutive directory entries point to the shard. Point their second half to the new one.
        let new = u32::try_from(self.shards.len()).expect("there are fewer shards than cells");
        let half = 1 << (self.bits - bits);
        let first = first_bits(hash, bits - 1) * 2 * half;
        self.directory[first + half..first + 2 * half].fill(new);

        let mut halves = [SHARD_BUCKETS; 2].map(CellBuckets::new);
        let rest = self.shards[at].cells.split_into(&mut halves);
        let [lower, upper] = halves.map(|cells| IndexShard {
            cells: CopyOnWrite::Owned(cells),
            bits,
        });
        self.shards[at] = lower;
        self.shards.push(upper);
        rest
    }

    /// Returns the index of the shard for a hash.
    #[inline]
    fn shard(&self, hash: u64) -> usize {
        self.directory
            .get(first_bits(hash, self.bits))
            .map_or(0, |shard| *shard as usize)
    }
}

/// Returns the top `bits` bits of the part of the hash that selects a shard.
#[inline]
fn first_bits(hash: u64, bits: u32) -> usize {
    skewed(hash).unbounded_shr(u32::BITS - bits) as usize
}

/// Returns 32 bits of a hash that select its shard. These are middle bits, because the hash table uses the
/// top eight bits as tags and the low ones for buckets.
///
/// The values are not distributed evenly: small ones are half as frequent as large ones. So the shards do not
/// all become full at the same time, and the size of the index grows evenly.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "the logarithm is below 1")]
fn skewed(hash: u64) -> u32 {
    let even = hash >> SHARD_SHIFT & 0xffff_ffff;
    // Close to the binary logarithm of 1 + x, for x from 0 to 1.
    (even + ((even * ((1 << 32) - even)) >> 32) * 11 / 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Any function that spreads the bits.
    fn hash_of(cell: u32) -> u64 {
        (u64::from(cell) + 1)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .rotate_left(31)
            .wrapping_mul(0xbf58_476d_1ce4_e5b9)
    }

    #[test]
    fn an_index_with_capacity_is_no_larger_and_rehashes_few_cells() {
        for count in [0, 5, 200_000] {
            let mut index = Index::with_capacity(count as usize);
            let rehashed = std::cell::Cell::new(0);
            for cell in 0..count {
                index.insert(hash_of(cell), cell, &|cells| {
                    rehashed.set(rehashed.get() + cells.len());
                    cells.iter().copied().map(hash_of).collect()
                });
            }

            assert!(
                (0..count).all(|cell| index.find(hash_of(cell), |other| other == cell).is_some())
            );
            assert!(rehashed.get() <= count as usize / 40, "{rehashed:?}");
            assert!(index.memory() <= (count as usize + 5000) * Index::BYTES_PER_CELL);
        }
    }

    /// Inserts cells into a new index, and checks that it finds them. Returns the number of rehashed cells.
    fn fill(cells: std::ops::Range<u32>) -> usize {
        let mut index = Index::default();
        let rehashed = std::cell::Cell::new(0);
        for cell in cells.clone() {
            index.insert(hash_of(cell), cell, &|cells| {
                rehashed.set(rehashed.get() + cells.len());
                cells.iter().copied().map(hash_of).collect()
            });
        }

        let mut wrong_guesses = 0;
        for cell in cells.clone() {
            assert_eq!(index.find(hash_of(cell), |other| other == cell), Some(cell));
            wrong_guesses +=
                usize::from(index.begin_lookup(hash_of(cell)).guess_cell() != Some(cell));
        }
        assert!(wrong_guesses < cells.len() / 20, "{wrong_guesses}");
        rehashed.get()
    }

    #[test]
    fn an_index_shrinks_and_grows_again_without_losing_a_cell() {
        const CELLS: u32 = 30_000;
        let hashes_of = |cells: &[u32]| cells.iter().copied().map(hash_of).collect();
        let mut index = Index::default();
        index.insert(hash_of(CELLS), CELLS, &hashes_of);

        for _ in 0..2 {
            for cell in 0..CELLS {
                index.insert(hash_of(cell), cell, &hashes_of);
            }
            for cell in 0..CELLS {
                assert_eq!(index.find(hash_of(cell), |other| other == cell), Some(cell));
                index.remove(hash_of(cell), cell);
                index.shrink(hash_of(cell), &hashes_of);
            }
            assert_eq!(index.find(hash_of(CELLS), |_| true), Some(CELLS));
            assert!(index.memory() < 200, "{}", index.memory());
        }
    }

    #[test]
    fn splits_rehash_few_cells() {
        // With this many cells, the oldest ones use up their split bits.
        let rehashed = fill(0..300_000);
        assert!(rehashed < 100_000, "{rehashed}");
    }

    #[test]
    fn cells_without_room_for_split_bits_are_found() {
        for bits in 20..32 {
            fill((1 << bits) - 4000..(1 << bits) + 8000);
        }
        fill(u32::MAX - 12_000..u32::MAX);
    }

    #[test]
    fn every_cell_is_found_until_it_is_removed_and_the_index_stays_small() {
        const CELLS: u32 = 200_000;
        let mut index = Index::default();
        for cell in 0..CELLS {
            index.insert(hash_of(cell), cell, &|cells| {
                cells.iter().copied().map(hash_of).collect()
            });
            let memory = index.memory();
            assert!(
                memory <= (cell as usize + 5000) * Index::BYTES_PER_CELL,
                "{memory} bytes for {cell} cells"
            );
        }

        for cell in (0..CELLS).step_by(2) {
            index.remove(hash_of(cell), cell);
        }

        for cell in 0..CELLS {
            let found = index.find(hash_of(cell), |other| other == cell);
            assert_eq!(found, (cell % 2 == 1).then_some(cell));
        }
    }
}
