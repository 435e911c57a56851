//! Values in numbered cells that never move.
//!
//! Cells are numbered from 0 and grouped into blocks. A full-sized block is never reallocated, so a large
//! slab grows without a pause. The operating system provides the memory of a block as it is filled.

use super::copy_on_write::CopyOnWrite;
use super::{cache, memory};

/// Cells in a block of a slab that is never [shared](Slab::share).
///
/// It is a little below a power of two, to leave room for the allocator's header. That would otherwise push each block
/// into a further 64 kB.
pub(crate) const LARGE_BLOCK: usize = 16_256;

/// Once a slab has this many blocks, new blocks are allocated at full size. Before that, a block grows as it
/// fills, so that a small slab wastes little memory.
const MANY_BLOCKS: usize = 16;

/// Once a block has this many values, it grows by a quarter instead of doubling. The list of blocks grows one by
/// one up to this length.
const FEW: usize = 64;

/// Values by cell, in blocks of `BLOCK` cells. A free cell holds the default value.
#[derive(Clone, Default)]
pub(crate) struct Slab<T, const BLOCK: usize = LARGE_BLOCK> {
    blocks: Vec<CopyOnWrite<Vec<T>>>,
    /// Free cells below the end.
    free: Vec<u32>,
    /// The number of blocks that [`Slab::shrink`] has freed. Their cells are not in `free`.
    vacant: usize,
}

impl<T: Clone + Default, const BLOCK: usize> Slab<T, BLOCK> {
    /// Returns the number of cells in use.
    pub(crate) fn len(&self) -> usize {
        self.end() - self.free.len() - self.vacant * BLOCK
    }

    /// Returns an exclusive upper bound of the cells in use. It falls only when the slab becomes empty or shrinks.
    pub(crate) fn end(&self) -> usize {
        self.blocks
            .last()
            .map_or(0, |last| (self.blocks.len() - 1) * BLOCK + last.len())
    }

    /// Returns the memory of the allocated cells that hold no value, in bytes.
    pub(crate) fn spare(&self) -> usize {
        let last = self.blocks.last().map_or(0, |last| last.capacity());
        let full = self.blocks.len().saturating_sub(1) - self.vacant;
        (full * BLOCK + last - self.len()) * size_of::<T>()
    }

    /// Returns the memory of all allocated cells, in bytes.
    pub(crate) fn memory(&self) -> usize {
        let lists = memory::of_vec(&self.blocks) + memory::of_vec(&self.free);
        self.len() * size_of::<T>() + self.spare() + lists
    }

    /// Returns the value at a cell, which is the default for a free one. Returns `None` from [`Self::end`] on, and
    /// in a block that was freed.
    #[inline]
    pub(crate) fn get(&self, cell: u32) -> Option<&T> {
        let cell = cell as usize;
        self.blocks.get(cell / BLOCK)?.get(cell % BLOCK)
    }

    /// Prefetches the values at some cells.
    #[inline]
    pub(crate) fn prefetch_all(&self, cells: impl Iterator<Item = u32>) {
        cache::prefetch_all(cells.filter_map(|cell| self.get(cell)));
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, cell: u32) -> Option<&mut T> {
        let cell = cell as usize;
        self.blocks.get_mut(cell / BLOCK)?.get_mut(cell % BLOCK)
    }

    /// Inserts a value and returns its cell. Reuses a free cell if there is one.
    pub(crate) fn insert(&mut self, value: T) -> u32 {
        if self.vacant > 0 && self.free.is_empty() {
            self.reopen_block();
        }
        if let Some(cell) = self.free.pop()
            && let Some(free) = self.get_mut(cell)
        {
            *free = value;
            return cell;
        }
        self.push(value)
    }

    /// Inserts a value at a cell higher than `cell`, and returns that cell.
    pub(crate) fn insert_above(&mut self, cell: u32, value: T) -> u32 {
        if self.free.last().is_some_and(|free| *free > cell) {
            self.insert(value)
        } else {
            self.push(value)
        }
    }

    /// Inserts a value at the end, and returns its cell.
    fn push(&mut self, value: T) -> u32 {
        let cell = self.end();
        if cell.is_multiple_of(BLOCK) {
            // Most slabs never get a second block.
            if self.blocks.len() < FEW {
                self.blocks.reserve_exact(1);
            }
            let capacity = match self.blocks.len() {
                0 => 0,
                1..MANY_BLOCKS => BLOCK / 8,
                _ => BLOCK,
            };
            self.blocks
                .push(CopyOnWrite::Owned(Vec::with_capacity(capacity)));
        }

        let block = &mut *self.blocks[cell / BLOCK];
        if block.len() == block.capacity() && block.len() >= FEW {
            // Doubling would leave more memory unused.
            block.reserve_exact((block.len() / 4).min(BLOCK - block.len()));
        }
        block.push(value);
        u32::try_from(cell).expect("there are at most 2^32 cells")
    }

    /// Takes the value at a cell in use, and frees the cell.
    pub(crate) fn take(&mut self, cell: u32) -> T {
        let value = self.get_mut(cell).map(std::mem::take).unwrap_or_default();
        self.free.push(cell);
        if self.len() == 0 {
            *self = Self::default();
        }
        value
    }

    /// Frees the blocks without a value, if many cells are free. New values then take the lowest cells, so that the
    /// remaining blocks empty too. Takes time in proportion to the free cells.
    pub(crate) fn shrink(&mut self) {
        if self.free.len() < BLOCK.max(self.len() / 4) {
            return;
        }

        let mut free = std::mem::take(&mut self.free);
        // Cells are mostly freed in order, which a stable sort exploits.
        free.sort_by(|one, other| other.cmp(one));
        for cells in free.chunk_by(|one, other| *one as usize / BLOCK == *other as usize / BLOCK) {
            let block = &mut self.blocks[cells[0] as usize / BLOCK];
            if cells.len() == block.len() {
                *block = CopyOnWrite::default();
                self.vacant += 1;
            } else {
                self.free.extend(cells);
            }
        }

        while self.blocks.pop_if(|block| block.is_empty()).is_some() {
            self.vacant -= 1;
        }
        self.blocks.shrink_to_fit();
    }

    /// Allocates the lowest block that was freed.
    #[cold]
    fn reopen_block(&mut self) {
        let mut blocks = (0_u32..).step_by(BLOCK).zip(&mut self.blocks);
        if let Some((first, block)) = blocks.find(|(_, block)| block.is_empty()) {
            *block = CopyOnWrite::Owned(vec![T::default(); BLOCK]);
            self.free.extend((first..).take(BLOCK));
            self.free.reverse();
            self.vacant -= 1;
        }
    }

    /// Makes the blocks copy-on-write, so that the following clones are cheap.
    pub(crate) fn share(&mut self) {
        self.blocks.iter_mut().for_each(CopyOnWrite::share);
    }

    /// All cells, free ones included.
    #[cfg(test)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.blocks.iter().flat_map(|block| block.iter())
    }
}
