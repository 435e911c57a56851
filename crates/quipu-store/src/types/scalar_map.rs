//! A map from names to [scalars](Scalar): the fields of a hash, or the members of a sorted set.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::string::Scalar;
use super::string::expiry::update_annotations;
use crate::causal::{Dot, History, Sides};
use crate::collections::{Block, Container, Either, Table};

/// Scalars by name. A small map is one [`Block`], and becomes a table `T` when it outgrows that.
#[derive(Clone)]
pub(crate) enum ScalarMap<T> {
    Small(Block<Scalar>),
    Large(Box<T>),
}

/// The large encoding of a [`ScalarMap`].
pub(crate) trait ScalarTable {
    /// The encoding of a scalar in the table.
    type Entry: Clone;

    fn new(seed: u64) -> Self;

    fn table(&self) -> &Table<Self::Entry>;

    /// See [`Container::share`].
    fn share(&mut self);

    /// Returns the number of scalars that have a value.
    fn len(&self) -> usize;

    fn has_increments(&self) -> bool;

    /// Returns the scalars in a range of cells.
    fn scalars(&self, cells: Range<u32>) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)>;

    /// Returns true if `test` is true for one of the changes that wrote the scalars.
    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.scalars(0..u32::MAX)
            .any(|(_, scalar)| scalar.has(test))
    }

    /// Returns the approximate size of a cell in a snapshot, in bytes.
    fn size_at(&self, cell: u32) -> usize;

    /// Calls `change` on the scalar with a name. A missing one starts empty, and an empty result is removed.
    fn change(&mut self, name: &[u8], change: impl FnOnce(&mut Scalar));

    /// Changes the scalar at a cell, and removes it if it becomes empty.
    fn change_at(&mut self, cell: u32, change: impl FnOnce(&mut Scalar));

    /// Calls `change` on every scalar, and removes those that become empty.
    fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut Scalar)) {
        for cell in 0..u32::try_from(self.table().end()).unwrap_or(u32::MAX) {
            let Some((name, _)) = self.table().at(cell) else {
                continue;
            };
            let name = SmallVec::<[u8; 64]>::from_slice(name);
            self.change_at(cell, |scalar| change(&name, scalar));
        }
    }
}

impl<T> Default for ScalarMap<T> {
    fn default() -> Self {
        Self::Small(Block::default())
    }
}

impl<T: ScalarTable> ScalarMap<T> {
    /// Returns the table, unless the map is a block.
    pub(crate) fn table(&self) -> Option<&Table<T::Entry>> {
        if let Self::Large(large) = self {
            Some(large.table())
        } else {
            None
        }
    }

    /// Returns the number of scalars that have a value.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Small(block) => block.parts().count(),
            Self::Large(large) => large.len(),
        }
    }

    /// Returns true if some scalar may have increments. In a block, a folded sum or a field's expiry also counts.
    pub(crate) fn has_increments(&self) -> bool {
        match self {
            Self::Small(block) => block.entries().any(|entry| entry.encoding > 1),
            Self::Large(large) => large.has_increments(),
        }
    }

    /// Returns all scalars, also those without a value.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        match self {
            Self::Small(block) => Either::Small(
                block
                    .iter()
                    .map(|(name, scalar)| (name, Cow::Owned(scalar))),
            ),
            Self::Large(large) => Either::Large(large.scalars(0..u32::MAX)),
        }
    }

    /// Calls `change` on the scalar with a name. A missing one starts empty. If the result does not fit into the
    /// block, the map becomes a table with the hash seed `seed`.
    pub(crate) fn change(&mut self, name: &[u8], seed: u64, change: impl FnOnce(&mut Scalar)) {
        match self {
            Self::Small(block) => {
                if let Err(scalar) = block.change(name, change) {
                    self.large_mut(seed).change(name, |slot| *slot = scalar);
                }
            }
            Self::Large(large) => large.change(name, change),
        }
    }

    pub(super) fn change_all(&mut self, change: impl FnMut(&[u8], &mut Scalar)) {
        match self {
            Self::Small(block) => block.change_all(change),
            Self::Large(large) => large.change_all(change),
        }
    }

    /// Returns the table. A block is converted first.
    fn large_mut(&mut self, seed: u64) -> &mut T {
        if let Self::Small(block) = self {
            let mut large = T::new(seed);
            for (name, scalar) in block.iter() {
                large.change(name, |slot| *slot = scalar);
            }
            *self = Self::Large(Box::new(large));
        }

        let Self::Large(large) = self else {
            unreachable!("the table was just made")
        };
        large
    }

    #[cfg(test)]
    pub(super) fn dump_scalars(&self, history: &History) -> String {
        let scalars = self
            .iter()
            .map(|(name, scalar)| (Bytes::new(name), scalar.dump(history)));
        format!("{:?}", super::sorted(scalars))
    }
}

impl<T: ScalarTable> Container for ScalarMap<T> {
    type Snapshot<'a> = Vec<(&'a Bytes, Cow<'a, Scalar>)>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Small(block) => block.is_empty(),
            Self::Large(large) => large.table().is_empty(),
        }
    }

    fn share(&mut self) {
        if let Self::Large(large) = self {
            large.share();
        }
    }

    fn is_visible(&self) -> bool {
        if let Self::Large(large) = self {
            large.len() > 0
        } else {
            !self.is_empty()
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        match self {
            Self::Small(block) => block.iter().any(|(_, scalar)| scalar.has(test)),
            Self::Large(large) => large.has(test),
        }
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let mut older = Self::default();
        self.change_all(|name, scalar| {
            if scalar.has(is_old) {
                older.change(name, seed, |slot| *slot = scalar.split_off(is_old));
            }
        });
        older
    }

    fn join(&mut self, other: Self) {
        let large = self.large_mut(0);
        for (name, scalar) in other.iter() {
            large.change(name, |slot| slot.join(scalar.into_owned()));
        }
    }

    fn merge(&mut self, other: &Self, sides: &Sides, history: &History, seed: u64) {
        let ours = std::mem::take(self);
        let mut pairs: BTreeMap<&[u8], [Cow<'_, Scalar>; 2]> = BTreeMap::new();
        for (side, map) in [&ours, other].into_iter().enumerate() {
            for (name, scalar) in map.iter() {
                pairs.entry(name).or_default()[side] = scalar;
            }
        }

        let large = self.large_mut(seed);
        for (name, [ours, theirs]) in &pairs {
            let mut scalar = ours.merged(theirs, sides);
            update_annotations(&mut scalar, history);
            if !scalar.is_empty() {
                large.change(name, |slot| *slot = scalar);
            }
        }
        self.compact();
    }

    fn expand(&mut self, seed: u64) {
        self.large_mut(seed);
    }

    fn compact(&mut self) {
        if let Some(block) = self
            .table()
            .and_then(|table| Block::of(table.len(), self.iter()))
        {
            *self = Self::Small(block);
        }
    }

    fn end(&self) -> usize {
        self.table()
            .map_or(usize::from(!self.is_empty()), Table::end)
    }

    fn size_at(&self, cell: u32) -> usize {
        match self {
            Self::Small(block) if cell == 0 => block.snapshot_size(),
            Self::Small(_) => 0,
            Self::Large(large) => large.size_at(cell),
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        let entry = |(name, scalar)| (Bytes::new(name), scalar);
        match self {
            Self::Small(_) if cells.contains(&0) => self.iter().map(entry).collect(),
            Self::Small(_) => Vec::new(),
            Self::Large(large) => large.scalars(cells).map(entry).collect(),
        }
    }

    fn restore(&mut self, mut snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, seed: u64) {
        for (_, scalar) in &mut snapshot {
            scalar.to_mut().rename(name);
        }

        let entries = snapshot.iter().map(|(key, scalar)| (&key[..], &**scalar));
        if self.is_empty()
            && let Some(block) = Block::of(snapshot.len(), entries)
        {
            *self = Self::Small(block);
            return;
        }

        let large = self.large_mut(seed);
        for (key, scalar) in snapshot {
            large.change(key, |slot| *slot = scalar.into_owned());
        }
    }
}
