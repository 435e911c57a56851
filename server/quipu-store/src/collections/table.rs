//! A hash table whose entries never move.
//!
//! Entries are stored in numbered [cells](Slab), and a hash index finds the cell of a name. So a large table
//! grows without a pause, a scan can stop and resume at a cell, and a [set of the cells in use](Cells) finds
//! a random entry or the next one.
//!
//! Cost: a lookup takes O(1), and an insertion or removal also updates the set of cells in O(log n). A cell takes
//! 21 bytes, the value, and about 9 bytes of index.

use std::hash::BuildHasher;
use std::ops::Range;

use foldhash::fast::FixedState;
use smallvec::SmallVec;

use super::cache;
use super::cells::Cells;
use super::index::{Index, PendingLookup};
use super::layout::CellLayout;
use super::memory::extrapolate;
use super::name::{LongNames, Name};
use super::slab::Slab;

/// The number of cells that [`Table::random`] tries before it searches the set of cells in use. In a full table,
/// trying is faster.
const TRIES: usize = 4;

/// The number of cells that the [`Slab`] of a collection allocates together. Changing a [shared](Table::share) table
/// copies one such allocation.
const SMALL_BLOCK: usize = 512;

/// A table is sparse if it has this many cells for each entry. Rebuilding it then costs a removal an eighth of an
/// insertion.
const SPARSE_RATIO: usize = 8;

/// The numbers of entries for which a rebuild saves memory, and does not delay clients for long.
const MIN_SPARSE_CELLS: usize = 64;
const MAX_SPARSE_ENTRIES: usize = 100_000;

/// A map from byte strings (*names*) to values. Each entry has a cell number that never changes.
pub(crate) type Table<V> = CollectionTable<(Name, V)>;

/// The table of a collection, with any type of entries.
pub(crate) type CollectionTable<E> = EntryTable<E, SMALL_BLOCK>;

/// An entry of a table: a name and a value. Most are pairs. An enum can be smaller, because its tag and the name
/// share one padding.
pub(crate) trait TableEntry: Clone {
    type Value;

    fn name(&self) -> &Name;

    fn value(&self) -> &Self::Value;

    fn value_mut(&mut self) -> &mut Self::Value;
}

impl<V: Clone> TableEntry for (Name, V) {
    type Value = V;

    fn name(&self) -> &Name {
        &self.0
    }

    fn value(&self) -> &V {
        &self.1
    }

    fn value_mut(&mut self) -> &mut V {
        &mut self.1
    }
}

/// A [`Table`] with any type of entries, which allocates `BLOCK` cells together.
#[derive(Clone)]
pub(crate) struct EntryTable<E, const BLOCK: usize> {
    entries: Slab<Option<E>, BLOCK>,
    used: Cells,
    long: LongNames<BLOCK>,
    index: Index,
    hasher: FixedState,
    layout: CellLayout,
}

impl<V: Clone> Table<V> {
    /// Returns the name at a cell, and its value for writing.
    #[inline]
    pub(crate) fn entry_mut(&mut self, cell: u32) -> Option<(&[u8], &mut V)> {
        let (name, value) = self.entries.get_mut(cell)?.as_mut()?;
        Some((self.long.get(name), value))
    }

    /// Returns the cell of a name. A new name gets the value that `make` returns.
    #[inline]
    pub(crate) fn find_or_insert(&mut self, name: &[u8], make: impl FnOnce() -> V) -> u32 {
        self.find(name).unwrap_or_else(|| self.insert(name, make()))
    }

    /// Inserts a name that the table does not have, and returns its cell.
    pub(crate) fn insert(&mut self, name: &[u8], value: V) -> u32 {
        self.insert_entry(name, |name| (name, value))
    }
}

impl<E: TableEntry, const BLOCK: usize> EntryTable<E, BLOCK> {
    /// Creates an empty table. Hashes depend on `seed`, which clients must not know.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            entries: Slab::default(),
            used: Cells::default(),
            long: LongNames::default(),
            index: Index::default(),
            hasher: FixedState::with_seed(seed),
            layout: CellLayout::new(seed),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns true if most cells are free, so that the collection should move its entries to a new table.
    pub(crate) fn is_sparse(&self) -> bool {
        self.end() > MIN_SPARSE_CELLS.max(SPARSE_RATIO * self.len())
            && self.len() <= MAX_SPARSE_ENTRIES
    }

    /// Returns the memory of the allocated cells that have no entry, in bytes.
    pub(crate) fn spare(&self) -> usize {
        self.entries.spare()
    }

    /// Returns the memory of the table, in bytes. `heap` returns what a value has allocated. That and the size of long
    /// names are extrapolated from at most `samples` entries.
    pub(crate) fn memory(&self, samples: usize, heap: impl Fn(&E::Value) -> usize) -> usize {
        let sizes = self
            .iter()
            .map(|(name, value)| Name::memory(name) + heap(value));
        let structure = self.entries.memory() + self.index.memory() + self.used.memory();
        structure + extrapolate(self.len(), sizes.take(samples))
    }

    /// Returns the memory of one entry with this name, including its share of the index.
    pub(crate) fn entry_memory(name: &[u8]) -> usize {
        size_of::<Option<E>>() + Index::BYTES_PER_CELL + Name::memory(name)
    }

    /// Returns an exclusive upper bound of the cells in use.
    pub(crate) fn end(&self) -> usize {
        self.entries.end()
    }

    /// Returns the cells in use.
    pub(crate) const fn cells(&self) -> &Cells {
        &self.used
    }

    pub(crate) const fn layout(&self) -> &CellLayout {
        &self.layout
    }

    /// Returns the cell of a name.
    #[inline]
    pub(crate) fn find(&self, name: &[u8]) -> Option<u32> {
        self.index
            .find(self.hasher.hash_one(name), |cell| self.is_at(cell, name))
    }

    /// Replaces the content of `cells` with a [guess](PendingLookup::guess_cell) for each name, or [`u32::MAX`] if there
    /// is none, and prefetches these entries with their names.
    pub(crate) fn guess_all<'a>(
        &self,
        names: impl Iterator<Item = &'a [u8]>,
        cells: &mut Vec<u32>,
    ) {
        let mut lookups = SmallVec::<[PendingLookup<'_>; 32]>::new();
        for name in names {
            lookups.push(self.begin_lookup(name));
        }
        for lookup in &lookups {
            lookup.prefetch();
        }

        cells.clear();
        cells.extend(
            lookups
                .iter()
                .map(|lookup| lookup.guess_cell().unwrap_or(u32::MAX)),
        );
        self.prefetch_all(cells.iter().copied());

        let entries = cells
            .iter()
            .filter_map(|cell| self.entries.get(*cell)?.as_ref());
        self.long.prefetch_all(entries.map(E::name));
    }

    /// Prefetches the entry at a cell, if there is one.
    #[inline]
    pub(crate) fn prefetch(&self, cell: u32) {
        if let Some(entry) = self.entries.get(cell) {
            cache::prefetch(entry);
        }
    }

    /// Prefetches the entries at some cells.
    #[inline]
    pub(crate) fn prefetch_all(&self, cells: impl Iterator<Item = u32>) {
        self.entries.prefetch_all(cells);
    }

    /// Hashes a name, and leaves the search of the index for later.
    #[inline]
    pub(crate) fn begin_lookup(&self, name: &[u8]) -> PendingLookup<'_> {
        self.index.begin_lookup(self.hasher.hash_one(name))
    }

    /// Returns true if the entry at a cell has this name.
    #[inline]
    pub(crate) fn is_at(&self, cell: u32, name: &[u8]) -> bool {
        self.at(cell).is_some_and(|(other, _)| other == name)
    }

    #[inline]
    pub(crate) fn get(&self, name: &[u8]) -> Option<&E::Value> {
        self.value_at(self.find(name)?)
    }

    /// Returns the name and the value at a cell.
    #[inline]
    pub(crate) fn at(&self, cell: u32) -> Option<(&[u8], &E::Value)> {
        let entry = self.entries.get(cell)?.as_ref()?;
        Some((self.long.get(entry.name()), entry.value()))
    }

    /// Returns the value at a cell without its name.
    #[inline]
    pub(crate) fn value_at(&self, cell: u32) -> Option<&E::Value> {
        self.entries.get(cell)?.as_ref().map(E::value)
    }

    /// Returns the value at a cell, for writing.
    #[inline]
    pub(crate) fn at_mut(&mut self, cell: u32) -> Option<&mut E::Value> {
        self.entries.get_mut(cell)?.as_mut().map(E::value_mut)
    }

    /// Inserts the entry that `make` creates for a name that the table does not have, and returns its cell.
    pub(crate) fn insert_entry(&mut self, name: &[u8], make: impl FnOnce(Name) -> E) -> u32 {
        let cell = self.entries.insert(Some(make(self.long.insert(name))));
        self.used.insert(cell);

        let Self {
            entries,
            long,
            hasher,
            index,
            ..
        } = self;
        let hashes_of = |cells: &[u32]| {
            // The entries lie all over the table.
            entries.prefetch_all(cells.iter().copied());

            let entries = cells.iter().map(|cell| entries.get(*cell)?.as_ref());
            let names = entries.map(|entry| entry.map_or(&[][..], |entry| long.get(entry.name())));
            names.map(|name| hasher.hash_one(name)).collect()
        };
        let hash = hasher.hash_one(name);
        index.insert(hash, cell, &hashes_of);
        self.layout.record_insertion(cell, hash);
        cell
    }

    /// Removes the entry at a cell, and returns it. A long name is freed.
    pub(crate) fn remove(&mut self, cell: u32) -> Option<E> {
        let hash = self.hasher.hash_one(self.at(cell)?.0);
        self.index.remove(hash, cell);
        self.used.remove(cell);
        let entry = self.entries.take(cell)?;
        self.long.remove(entry.name());
        if self.is_empty() {
            self.layout.record_emptied();
        }
        Some(entry)
    }

    /// Like [`Self::remove`], and also frees the memory that the index no longer needs.
    pub(crate) fn remove_and_shrink(&mut self, cell: u32) {
        let Some(hash) = self.at(cell).map(|(name, _)| self.hasher.hash_one(name)) else {
            return;
        };
        self.remove(cell);

        let hash_at = |cell: &u32| {
            let entry = self.entries.get(*cell).and_then(Option::as_ref);
            let name = entry.map_or(&[][..], |entry| self.long.get(entry.name()));
            self.hasher.hash_one(name)
        };
        self.index
            .shrink(hash, &|cells| cells.iter().map(hash_at).collect());
    }

    /// Frees the blocks of cells without an entry: see [`Slab::shrink`].
    pub(crate) fn shrink(&mut self) {
        self.entries.shrink();
    }

    /// Sizes the index of an empty table for this many entries. Does nothing if the table has entries.
    pub(crate) fn reserve(&mut self, entries: usize) {
        if self.is_empty() {
            self.index = Index::with_capacity(entries);
        }
    }

    /// Makes the entries and the index copy-on-write, so that the following clones are cheap.
    pub(crate) fn share(&mut self) {
        self.entries.share();
        self.long.share();
        self.index.share();
    }

    pub(crate) fn clear(&mut self) {
        (self.entries, self.used, self.long, self.index) = Default::default();
        self.layout.record_emptied();
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &E::Value)> {
        self.used.from(0).filter_map(|cell| self.at(cell))
    }

    /// The entries in a range of cells, with their cells.
    pub(crate) fn range(&self, cells: Range<u32>) -> impl Iterator<Item = (u32, &[u8], &E::Value)> {
        self.used
            .from(cells.start)
            .take_while(move |cell| *cell < cells.end)
            .filter_map(|cell| {
                let (name, value) = self.at(cell)?;
                Some((cell, name, value))
            })
    }

    /// Returns a random cell in use, each with the same probability, or `None` if the table is empty.
    pub(crate) fn random(&self, rng: &mut fastrand::Rng) -> Option<u32> {
        if self.is_empty() {
            return None;
        }

        let end = u32::try_from(self.end()).ok()?;
        let tried = (0..TRIES)
            .map(|_| rng.u32(..end))
            .find(|cell| self.at(*cell).is_some());
        tried.or_else(|| self.used.random(rng))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_table_matches_a_btree_map() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut table: Table<u32> = Table::new(7);
        let mut map = BTreeMap::new();
        for step in 0..60_000_u32 {
            // Every tenth name is too long to be stored inline.
            let number = rng.u16(..9000);
            let name = number
                .to_be_bytes()
                .repeat(if number.is_multiple_of(10) { 20 } else { 1 });
            if rng.u8(..3) == 0 {
                let removed = table.find(&name).and_then(|cell| table.remove(cell));
                assert_eq!(removed.map(|(_, value)| value), map.remove(&name));
            } else {
                let cell = table.find_or_insert(&name, || 0);
                *table.at_mut(cell).unwrap() = step;
                map.insert(name, step);
            }
            assert_eq!(table.len(), map.len());
        }

        let all: BTreeMap<_, _> = table
            .iter()
            .map(|(name, value)| (name.to_vec(), *value))
            .collect();
        assert_eq!(all, map);
    }

    #[test]
    fn a_table_frees_its_empty_blocks_and_fills_them_again() {
        let mut table: Table<u32> = Table::new(7);
        let fill = |table: &mut Table<u32>| {
            for number in 0..5000_u32 {
                table.find_or_insert(&number.to_be_bytes(), || number);
            }
            let values: Vec<_> = (0..5000_u32)
                .filter_map(|it| table.get(&it.to_be_bytes()).copied())
                .collect();
            assert_eq!(values, (0..5000).collect::<Vec<_>>());
            assert_eq!((table.len(), table.end()), (5000, 5000));
            table.memory(0, |_| 0)
        };

        let before = fill(&mut table);
        for cell in (0..5000).filter(|cell| *cell != 2000) {
            table.remove_and_shrink(cell);
        }
        table.shrink();
        assert_eq!((table.len(), table.end()), (1, 2048));
        assert!(table.memory(0, |_| 0) < before / 8);
        fill(&mut table);
    }

    #[test]
    fn random_cells_are_equally_likely_however_few_are_in_use() {
        let mut rng = fastrand::Rng::with_seed(2);
        let mut table: Table<u32> = Table::new(7);
        for number in 0..5000_u32 {
            table.find_or_insert(&number.to_be_bytes(), || number);
        }
        // The first cell and the last two are left.
        for number in 1..4998_u32 {
            table.remove(table.find(&number.to_be_bytes()).unwrap());
        }

        let mut times = BTreeMap::new();
        for _ in 0..3000 {
            *times.entry(table.random(&mut rng).unwrap()).or_insert(0) += 1;
        }
        assert_eq!(times.len(), 3);
        assert!(
            times.values().all(|times| (900..1100).contains(times)),
            "{times:?}"
        );
    }
}
