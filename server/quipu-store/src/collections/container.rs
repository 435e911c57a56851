//! The interface through which keys expire, are written to snapshots, and are merged, whatever their type.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::lazy_free::LARGE;
use crate::causal::{Dot, History, Sides};

/// A collection of entries in numbered cells, each with the dots that wrote it.
///
/// The argument `seed` seeds the hash tables that a method creates.
pub(crate) trait Container {
    /// Entries in a snapshot of the store. Their encoding never changes.
    type Snapshot<'a>: Serialize + Deserialize<'a>
    where
        Self: Sized;

    /// Creates an empty container.
    fn new(seed: u64) -> Self
    where
        Self: Sized;

    /// Returns true if there is neither a value nor metadata. The container is then dropped.
    fn is_empty(&self) -> bool;

    /// Returns true if there is a value for readers.
    fn is_visible(&self) -> bool {
        !self.is_empty()
    }

    /// Returns true if removing the entries one by one would be slow, so that they are better freed later as a
    /// whole.
    fn is_large(&self) -> bool {
        self.end() >= LARGE
    }

    /// Returns true if `test` is true for the dot of any entry.
    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool;

    /// Removes and returns the content for which `is_old` is true: the part that an expiry hides.
    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self
    where
        Self: Sized;

    /// Adds back content that [`Self::split_off`] returned. Some of it may be present already. Existing entries
    /// keep their cells.
    fn join(&mut self, other: Self)
    where
        Self: Sized;

    /// Joins `other`, which another store has under the same key. `sides` has the version of each store.
    fn merge(&mut self, other: &Self, sides: &Sides, history: &History, seed: u64)
    where
        Self: Sized;

    /// Switches to an encoding that can hold any content. Call before [`Self::join`].
    fn expand(&mut self, _seed: u64) {}

    /// Switches to the smallest encoding. Entries may move to other cells, so this must not happen
    /// during a snapshot.
    fn compact(&mut self) {}

    /// Moves the entries of a table that is [sparse](super::EntryTable::is_sparse) into new cells, and frees the old ones.
    fn rebuild(&mut self, _seed: u64) {}

    /// Makes the entries copy-on-write, so that the following clones are cheap.
    fn share(&mut self) {}

    /// Returns an exclusive upper bound of the cells in use. A snapshot walks the cells in steps while the content
    /// changes, so an entry keeps its cell as long as it exists.
    fn end(&self) -> usize;

    /// Returns the approximate size of a cell in a snapshot, in bytes.
    fn size_at(&self, cell: u32) -> usize;

    /// Returns the entries in a range of cells, for a snapshot.
    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_>
    where
        Self: Sized;

    /// Adds the entries of a snapshot. `translate` maps their dots to the incarnation indexes of this store.
    fn restore(&mut self, snapshot: Self::Snapshot<'_>, translate: &impl Fn(Dot) -> Dot, seed: u64)
    where
        Self: Sized;
}
