//! A map from names to [scalars](Scalar): the fields of a hash, or the members of a sorted set.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::concurrent::WrittenEntries;
use super::string::Scalar;
use super::string::expiry::update_annotations;
use crate::causal::{Author, Dot, History, Incarnation, Sides};
use crate::collections::{
    Block, CollectionTable, Container, Either, MAX_PACKED_ENTRIES, TableEntry,
};
use crate::number::Number;

/// The number of cells by which a pass over a table prefetches the counters ahead.
pub(super) const CELLS_AHEAD: u32 = 16;

/// Scalars by name. A small map is one [`Block`], and becomes a table `T` when it outgrows that.
#[derive(Clone)]
pub(crate) enum ScalarMap<T> {
    Small(Block<Scalar>),
    Large(Box<T>),
}

/// An entry of a map. Packed encodings have to build the name or the scalar.
pub(crate) type MapEntry<'a> = (Cow<'a, [u8]>, Cow<'a, Scalar>);

/// The name of an entry in a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) struct EntryName<'a>(#[serde(borrow, with = "serde_bytes")] Cow<'a, [u8]>);

/// The incarnations that have ever had an unfolded sum in a table.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum SumAuthors {
    #[default]
    None,
    One(Incarnation),
    Several,
}

impl SumAuthors {
    pub(crate) fn add(&mut self, author: Incarnation) {
        *self = match *self {
            Self::None => Self::One(author),
            Self::One(only) if only == author => return,
            _ => Self::Several,
        };
    }

    /// Adds the authors of all sums of a scalar.
    pub(crate) fn add_all(&mut self, scalar: &Scalar) {
        if *self != Self::Several {
            scalar.visit_latest_sums(|last, _| self.add(last.incarnation()));
        }
    }
}

/// The boxed encoding of a [`ScalarMap`]. It is a table, but a hash can also be a *series*. Like a block, a series has
/// limited room, and counts as one cell.
pub(crate) trait ScalarTable: Sized {
    /// The encoding of a name and its scalar in the table.
    type Entry: TableEntry;

    /// Creates an empty table.
    fn new(seed: u64) -> Self;

    /// Converts a block to a series, if that saves memory.
    fn series_of_block(_: &Block<Scalar>) -> Option<Self> {
        None
    }

    /// Converts a table to a series, if its content fits.
    fn to_series(&self) -> Option<Self> {
        None
    }

    /// Returns the table, or `None` for a series.
    fn table(&self) -> Option<&CollectionTable<Self::Entry>>;

    /// See [`Container::share`].
    fn share(&mut self);

    /// Returns the number of scalars that have a value.
    fn len(&self) -> usize;

    fn is_visible(&self) -> bool {
        self.len() > 0
    }

    fn has_increments(&self) -> bool;

    /// Returns the authors of the sums. A series does not record them, and has several.
    fn sum_authors(&self) -> SumAuthors;

    /// Returns the scalars in a range of cells.
    fn scalars(&self, cells: Range<u32>) -> impl Iterator<Item = MapEntry<'_>>;

    /// Returns the scalar with a name.
    fn scalar(&self, name: &[u8]) -> Option<Cow<'_, Scalar>>;

    /// Returns the scalars for which `test` is true for one of the changes that wrote them. Decodes no others.
    fn scalars_with(&self, test: &dyn Fn(Dot) -> bool) -> impl Iterator<Item = MapEntry<'_>>;

    /// See [`ScalarMap::visit_latest_sums`].
    fn visit_latest_sums(&self, cells: Range<u32>, visit: impl FnMut(&[u8], Dot, &Number));

    /// Returns true if `test` is true for one of the changes that wrote the scalars.
    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool;

    /// Returns the approximate size of a cell in a snapshot, in bytes.
    fn size_at(&self, cell: u32) -> usize;

    /// Calls `change` on the scalar with a name. A missing one starts empty, and an empty result is removed.
    /// If a series has no room for the result, it stays as it was, and the error is that result.
    fn change(&mut self, name: &[u8], change: impl FnOnce(&mut Scalar)) -> Result<(), Scalar>;

    /// Calls `change` on every scalar, and removes those that become empty.
    fn change_all(&mut self, change: impl FnMut(&[u8], &mut Scalar));
}

impl<T> Default for ScalarMap<T> {
    fn default() -> Self {
        Self::Small(Block::default())
    }
}

impl<T: ScalarTable> ScalarMap<T> {
    /// Returns the smallest encoding of a block's entries.
    pub(crate) fn of_block(block: Block<Scalar>) -> Self {
        let mut map = Self::Small(block);
        map.shrink_block();
        map
    }

    /// Returns the table, unless the map is a block or a series.
    pub(crate) fn table(&self) -> Option<&CollectionTable<T::Entry>> {
        if let Self::Large(large) = self {
            large.table()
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

    /// Returns the scalar with a name, even if it has no value or has expired.
    pub(crate) fn scalar(&self, name: &[u8]) -> Option<Cow<'_, Scalar>> {
        match self {
            Self::Small(block) => Some(Cow::Owned(block.value(&block.find(name).ok()?))),
            Self::Large(large) => large.scalar(name),
        }
    }

    /// Returns false if no incarnation besides `me` has an unfolded sum.
    pub(crate) fn may_have_sums_of_others(&self, me: Incarnation) -> bool {
        let is_only = matches!(self, Self::Large(it) if it.sum_authors() == SumAuthors::One(me));
        self.has_increments() && !is_only
    }

    /// Returns the scalars for which `test` is true for one of the changes that wrote them.
    fn scalars_with(&self, test: &dyn Fn(Dot) -> bool) -> impl Iterator<Item = MapEntry<'_>> {
        match self {
            Self::Small(_) => Either::Small(self.iter().filter(|(_, scalar)| scalar.has(test))),
            Self::Large(large) => Either::Large(large.scalars_with(test)),
        }
    }

    /// Returns all scalars, also those without a value.
    pub(crate) fn iter(&self) -> impl Iterator<Item = MapEntry<'_>> {
        match self {
            Self::Small(block) => Either::Small(
                block
                    .iter()
                    .map(|(name, scalar)| (Cow::Borrowed(name), Cow::Owned(scalar))),
            ),
            Self::Large(large) => Either::Large(large.scalars(0..u32::MAX)),
        }
    }

    /// Calls `visit` with the name, the last increment and the total of the [latest sums](Scalar::visit_latest_sums) in
    /// a range of cells. This is several times faster than decoding the scalars of a table.
    pub(crate) fn visit_latest_sums(
        &self,
        cells: Range<u32>,
        visit: impl FnMut(&[u8], Dot, &Number),
    ) {
        match self {
            _ if !self.has_increments() => {}
            Self::Large(large) => large.visit_latest_sums(cells, visit),
            Self::Small(_) if cells.contains(&0) => visit_latest_sums(self.iter(), visit),
            Self::Small(_) => {}
        }
    }

    /// Calls `change` on the scalar with a name. A missing one starts empty. If the result does not fit into the
    /// block or the series, the map gets another encoding. A table has the hash seed `seed`.
    pub(crate) fn change(&mut self, name: &[u8], seed: u64, change: impl FnOnce(&mut Scalar)) {
        let result = match self {
            Self::Small(block) => {
                let size = block.size();
                let result = block.change(name, change);
                if block.size() > size + name.len() {
                    self.shrink_block();
                }
                result
            }
            Self::Large(large) => large.change(name, change),
        };

        if let Err(scalar) = result {
            self.insert_into_table(name, seed, scalar);
            self.compact();
        }
    }

    /// Replaces a block with a series, if that is smaller. Call it when the block has got a new entry.
    pub(super) fn shrink_block(&mut self) {
        if let Self::Small(block) = self
            && let Some(series) = T::series_of_block(block)
        {
            *self = Self::Large(Box::new(series));
        }
    }

    pub(super) fn change_all(&mut self, change: impl FnMut(&[u8], &mut Scalar)) {
        match self {
            Self::Small(block) => block.change_all(change),
            Self::Large(large) => large.change_all(change),
        }
    }

    /// Takes the whole map, and puts back copies of the scalars that the author of a removal had not seen entirely.
    /// Usually there are none.
    ///
    /// `written` has the names of all those scalars, if they are known. Without them, this reads the whole map.
    pub(crate) fn take_seen(
        &mut self,
        author: &Author<'_>,
        written: Option<&WrittenEntries>,
        seed: u64,
    ) -> Self {
        let old = std::mem::take(self);
        let is_unseen = |dot| !author.has_seen(dot);
        let survivors = match written {
            Some(written) => Either::Small(
                written
                    .iter()
                    .filter_map(|name| Some((name[..].into(), old.scalar(name)?)))
                    .filter(|(_, scalar): &MapEntry<'_>| scalar.has(&is_unseen)),
            ),
            None => Either::Large(old.scalars_with(&is_unseen)),
        };

        for (name, scalar) in survivors {
            self.insert_into_table(&name, seed, scalar.into_owned());
        }
        old
    }

    /// Makes the map a table, and stores a scalar in it.
    fn insert_into_table(&mut self, name: &[u8], seed: u64, scalar: Scalar) {
        self.expand(seed);
        let Self::Large(table) = self else {
            unreachable!("the table was just made")
        };
        let result = table.change(name, |slot| *slot = scalar);
        debug_assert!(result.is_ok(), "a table has room for any scalar");
    }

    #[cfg(test)]
    pub(super) fn dump_scalars(&self, history: &History) -> String {
        let scalars = self
            .iter()
            .map(|(name, scalar)| (name, scalar.dump(history)));
        format!("{:?}", super::sorted(scalars))
    }
}

/// Does what [`ScalarMap::visit_latest_sums`] does, for decoded entries.
pub(super) fn visit_latest_sums<'a>(
    entries: impl Iterator<Item = MapEntry<'a>>,
    mut visit: impl FnMut(&[u8], Dot, &Number),
) {
    for (name, scalar) in entries {
        scalar.visit_latest_sums(|last, total| visit(&name, last, total));
    }
}

impl<T: ScalarTable> Container for ScalarMap<T> {
    type Snapshot<'a> = Vec<(EntryName<'a>, Cow<'a, Scalar>)>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Small(block) => block.is_empty(),
            Self::Large(large) => {
                !large.is_visible() && large.table().is_none_or(CollectionTable::is_empty)
            }
        }
    }

    fn share(&mut self) {
        if let Self::Large(large) = self {
            large.share();
        }
    }

    fn is_visible(&self) -> bool {
        if let Self::Large(large) = self {
            large.is_visible()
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
        self.expand(0);
        for (name, scalar) in other.iter() {
            self.change(&name, 0, |slot| slot.join(scalar.into_owned()));
        }
    }

    fn merge(&mut self, other: &Self, sides: &Sides, history: &History, seed: u64) {
        let ours = std::mem::take(self);
        let mut pairs: BTreeMap<Cow<'_, [u8]>, [Cow<'_, Scalar>; 2]> = BTreeMap::new();
        for (side, map) in [&ours, other].into_iter().enumerate() {
            for (name, scalar) in map.iter() {
                pairs.entry(name).or_default()[side] = scalar;
            }
        }

        for (name, [ours, theirs]) in &pairs {
            let mut scalar = ours.merged(theirs, sides);
            update_annotations(&mut scalar, history);
            if !scalar.is_empty() {
                self.insert_into_table(name, seed, scalar);
            }
        }
        self.compact();
    }

    fn expand(&mut self, seed: u64) {
        if self.table().is_none() {
            let old = std::mem::replace(self, Self::Large(Box::new(T::new(seed))));
            for (name, scalar) in old.iter() {
                self.insert_into_table(&name, seed, scalar.into_owned());
            }
        }
    }

    fn compact(&mut self) {
        let Self::Large(large) = self else { return };
        let Some(len @ ..=MAX_PACKED_ENTRIES) = large.table().map(CollectionTable::len) else {
            return;
        };

        let block = Block::of(len, large.scalars(0..u32::MAX));
        if let Some(block) = block {
            *self = Self::of_block(block);
        } else if let Some(series) = large.to_series() {
            **large = series;
        }
    }

    fn rebuild(&mut self, seed: u64) {
        for (name, scalar) in std::mem::take(self).iter() {
            self.insert_into_table(&name, seed, scalar.into_owned());
        }
        self.compact();
    }

    fn end(&self) -> usize {
        self.table()
            .map_or(usize::from(!self.is_empty()), CollectionTable::end)
    }

    fn size_at(&self, cell: u32) -> usize {
        match self {
            Self::Small(block) if cell == 0 => block.snapshot_size(),
            Self::Small(_) => 0,
            Self::Large(large) => large.size_at(cell),
        }
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        let entry = |(name, scalar)| (EntryName(name), scalar);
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

        let entries = snapshot.iter().map(|(key, scalar)| (&*key.0, &**scalar));
        if self.is_empty()
            && let Some(block) = Block::of(snapshot.len(), entries)
        {
            *self = Self::of_block(block);
            return;
        }

        for (key, scalar) in snapshot {
            self.insert_into_table(&key.0, seed, scalar.into_owned());
        }
    }
}
