//! The fields of a hash that is no [block](Block): a hash table, or a [series](super::series).

use std::borrow::Cow;
use std::ops::Range;

use smallvec::SmallVec;

use super::schedule::Schedule;
use super::series::Series;
use crate::causal::{Dot, History};
use crate::collections::name::Name;
use crate::collections::{Block, Cells, CollectionTable, Either, OVERHEAD, TableEntry};
use crate::number::Number;
use crate::types::scalar_map::{CELLS_AHEAD, MapEntry, ScalarTable, SumAuthors, visit_latest_sums};
use crate::types::string::expiry::{Timing, timing, visible_value};
use crate::types::string::{PackedCounter, PackedField, Scalar, Visible};

/// The two boxed encodings of a hash. A key's entry has room for only one variant beside a block.
#[derive(Clone)]
pub(crate) enum BoxedFields {
    Series(Series),
    Table(Box<FieldTable>),
}

/// The fields of a hash that is large, or has concurrent values or expired fields.
#[derive(Clone)]
pub(crate) struct FieldTable {
    pub(super) table: CollectionTable<FieldEntry>,
    /// The cells of the visible fields: those that have a value and have not expired.
    pub(super) alive: Cells,
    /// Number of fields with increments.
    pub(super) incremented: usize,
    sum_authors: SumAuthors,
    /// `None` unless some field has expiry metadata.
    pub(super) schedule: Option<Box<Schedule>>,
}

/// A field in a table.
#[derive(Clone)]
// This puts the name at the same offset in all variants.
#[repr(u8)]
pub(crate) enum FieldEntry {
    /// A counter without expiry metadata.
    Counter(Name, PackedCounter),
    Expiring(Name, PackedField),
    Other(Name, Scalar),
}

const _: () = assert!(size_of::<Option<FieldEntry>>() <= 64);

impl TableEntry for FieldEntry {
    type Value = Self;

    #[inline]
    fn name(&self) -> &Name {
        let (Self::Counter(name, _) | Self::Expiring(name, _) | Self::Other(name, _)) = self;
        name
    }

    fn value(&self) -> &Self {
        self
    }

    fn value_mut(&mut self) -> &mut Self {
        self
    }
}

impl FieldEntry {
    /// Returns the value of a field that has not expired as a whole.
    #[inline]
    pub(crate) fn visible(&self, history: &History) -> Visible<'_> {
        match self {
            Self::Counter(_, counter) => counter.visible(),
            Self::Expiring(_, field) => field.visible(),
            Self::Other(_, scalar) => visible_value(scalar, history),
        }
    }

    pub(super) fn scalar(&self) -> Cow<'_, Scalar> {
        match self {
            Self::Counter(_, counter) => Cow::Owned(counter.to_scalar()),
            Self::Expiring(_, field) => Cow::Owned(field.to_scalar()),
            Self::Other(_, scalar) => Cow::Borrowed(scalar),
        }
    }

    /// Returns the scalar of a field that is not packed.
    pub(super) const fn unpacked(&self) -> Option<&Scalar> {
        match self {
            Self::Counter(..) | Self::Expiring(..) => None,
            Self::Other(_, scalar) => Some(scalar),
        }
    }

    #[inline]
    pub(super) fn timing(&self) -> Option<Timing> {
        match self {
            Self::Counter(..) => None,
            Self::Expiring(_, field) => field.timing(),
            Self::Other(_, scalar) => timing(scalar),
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        match self {
            Self::Counter(_, counter) => counter.has(test),
            Self::Expiring(_, field) => field.has(test),
            Self::Other(_, scalar) => scalar.has(test),
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Counter(_, counter) => counter.size(),
            Self::Expiring(_, field) => field.memory() + OVERHEAD,
            Self::Other(_, scalar) => scalar.size(),
        }
    }

    fn memory(&self) -> usize {
        match self {
            Self::Counter(_, counter) => counter.memory(),
            Self::Expiring(_, field) => field.memory(),
            Self::Other(_, scalar) => scalar.memory(),
        }
    }
}

impl FieldTable {
    fn new(seed: u64) -> Self {
        Self {
            table: CollectionTable::new(seed),
            alive: Cells::default(),
            incremented: 0,
            sum_authors: SumAuthors::default(),
            schedule: None,
        }
    }

    /// Returns a field, unless it has expired.
    #[inline]
    pub(super) fn unexpired(&self, field: &[u8]) -> Option<&FieldEntry> {
        let entry = self.table.get(field)?;
        let is_hidden = |schedule: &Schedule| has_passed(entry.timing(), schedule.now());
        (!self.schedule.as_deref().is_some_and(is_hidden)).then_some(entry)
    }

    /// Returns the fields in a range of cells, and prefetches the counters that follow each.
    fn scan(&self, cells: Range<u32>) -> impl Iterator<Item = (&[u8], &FieldEntry)> {
        self.table.range(cells).map(|(cell, name, entry)| {
            let ahead = self.table.value_at(cell.wrapping_add(CELLS_AHEAD));
            if let Some(FieldEntry::Counter(_, counter)) = ahead {
                counter.prefetch();
            }
            (name, entry)
        })
    }

    fn change(&mut self, field: &[u8], change: impl FnOnce(&mut Scalar)) {
        let empty = |name| FieldEntry::Other(name, Scalar::default());
        let cell = self
            .table
            .find(field)
            .unwrap_or_else(|| self.table.insert_entry(field, empty));
        self.change_at(cell, change);
    }

    fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut Scalar)) {
        for cell in 0..u32::try_from(self.table.end()).unwrap_or(u32::MAX) {
            if let Some((name, _)) = self.table.at(cell) {
                let name = SmallVec::<[u8; 64]>::from_slice(name);
                self.change_at(cell, |scalar| change(&name, scalar));
            }
        }
    }

    /// Changes the field at a cell, and removes it if it becomes empty.
    fn change_at(&mut self, cell: u32, change: impl FnOnce(&mut Scalar)) {
        let Some(entry) = self.table.at_mut(cell) else {
            return;
        };
        let old_expiry = self.schedule.as_ref().and_then(|_| entry.timing());
        let mut scalar = match entry {
            FieldEntry::Other(_, scalar) => std::mem::take(scalar),
            _ => FieldEntry::scalar(entry).into_owned(),
        };

        let now = self.schedule.as_deref().map_or(0, Schedule::now);
        let was_alive = scalar.is_alive() && !has_passed(old_expiry, now);
        let was_incremented = scalar.has_increments();

        change(&mut scalar);
        let expiry = timing(&scalar);
        if expiry != old_expiry {
            self.schedule
                .get_or_insert_default()
                .replace(cell, old_expiry, expiry);
            self.schedule.take_if(|schedule| schedule.is_empty());
        }

        match (was_alive, scalar.is_alive() && !has_passed(expiry, now)) {
            (false, true) => self.alive.insert(cell),
            (true, false) => self.alive.remove(cell),
            _ => {}
        }
        self.incremented =
            self.incremented + usize::from(scalar.has_increments()) - usize::from(was_incremented);
        self.sum_authors.add_all(&scalar);

        if scalar.is_empty() {
            self.table.remove(cell);
        } else if let Some(counter) = PackedCounter::of(&scalar) {
            *entry = FieldEntry::Counter(*entry.name(), counter);
        } else if let Some(field) = expiry.and_then(|expiry| PackedField::of(&scalar, expiry)) {
            *entry = FieldEntry::Expiring(*entry.name(), field);
        } else {
            *entry = FieldEntry::Other(*entry.name(), scalar);
        }
    }
}

impl BoxedFields {
    /// Returns the memory of the fields, estimated from at most `samples` of them.
    pub(super) fn memory(&self, samples: usize) -> usize {
        let large = match self {
            Self::Series(series) => return size_of::<Self>() + series.memory(),
            Self::Table(large) => large,
        };
        let indexes = large.alive.memory() + large.schedule.as_deref().map_or(0, Schedule::memory);
        size_of::<Self>()
            + size_of::<FieldTable>()
            + large.table.memory(samples, FieldEntry::memory)
            + indexes
    }
}

impl ScalarTable for BoxedFields {
    type Entry = FieldEntry;

    fn new(seed: u64) -> Self {
        Self::Table(Box::new(FieldTable::new(seed)))
    }

    #[inline]
    fn series_of_block(block: &Block<Scalar>) -> Option<Self> {
        Series::of_block(block).map(Self::Series)
    }

    fn to_series(&self) -> Option<Self> {
        Series::of(self.scalars(0..u32::MAX)).map(Self::Series)
    }

    #[inline]
    fn table(&self) -> Option<&CollectionTable<FieldEntry>> {
        match self {
            Self::Series(_) => None,
            Self::Table(large) => Some(&large.table),
        }
    }

    fn share(&mut self) {
        if let Self::Table(large) = self {
            large.table.share();
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Series(series) => series.len(),
            Self::Table(large) => large.alive.len(),
        }
    }

    #[inline]
    fn is_visible(&self) -> bool {
        match self {
            Self::Series(series) => !series.is_empty(),
            Self::Table(large) => large.alive.len() > 0,
        }
    }

    fn has_increments(&self) -> bool {
        match self {
            Self::Series(_) => true,
            Self::Table(large) => large.incremented > 0,
        }
    }

    fn sum_authors(&self) -> SumAuthors {
        match self {
            Self::Series(_) => SumAuthors::Several,
            Self::Table(large) => large.sum_authors,
        }
    }

    fn scalar(&self, field: &[u8]) -> Option<Cow<'_, Scalar>> {
        match self {
            Self::Series(series) => Some(series.scalar_at(series.row_of(field)?)),
            Self::Table(large) => large.table.get(field).map(FieldEntry::scalar),
        }
    }

    fn scalars(&self, cells: Range<u32>) -> impl Iterator<Item = MapEntry<'_>> {
        match self {
            Self::Series(series) => {
                Either::Small(series.iter().take_while(move |_| cells.contains(&0)))
            }
            Self::Table(large) => {
                let entries = large.table.range(cells);
                Either::Large(entries.map(|(_, name, entry)| (Cow::Borrowed(name), entry.scalar())))
            }
        }
    }

    fn scalars_with(&self, test: &dyn Fn(Dot) -> bool) -> impl Iterator<Item = MapEntry<'_>> {
        match self {
            Self::Series(series) => Either::Small(series.iter().filter(|(_, it)| it.has(test))),
            Self::Table(large) => {
                let entries = large.scan(0..u32::MAX).filter(|(_, it)| it.has(test));
                Either::Large(entries.map(|(name, entry)| (Cow::Borrowed(name), entry.scalar())))
            }
        }
    }

    fn visit_latest_sums(&self, cells: Range<u32>, mut visit: impl FnMut(&[u8], Dot, &Number)) {
        let Self::Table(large) = self else {
            return visit_latest_sums(self.scalars(cells), visit);
        };

        for (name, entry) in large.scan(cells) {
            let visit = |last, total: &Number| visit(name, last, total);
            match entry {
                FieldEntry::Counter(_, counter) => counter.visit_latest_sums(visit),
                other => other.scalar().visit_latest_sums(visit),
            }
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        match self {
            Self::Series(series) => series.has(test),
            Self::Table(large) => large.table.iter().any(|(_, entry)| entry.has(test)),
        }
    }

    fn size_at(&self, cell: u32) -> usize {
        match self {
            Self::Series(series) if cell == 0 => {
                series.memory() + OVERHEAD * (series.len() + series.sum_count())
            }
            Self::Series(_) => 0,
            Self::Table(large) => large
                .table
                .at(cell)
                .map_or(0, |(name, entry)| OVERHEAD + name.len() + entry.size()),
        }
    }

    fn change(&mut self, field: &[u8], change: impl FnOnce(&mut Scalar)) -> Result<(), Scalar> {
        match self {
            Self::Series(series) => series.change(field, change)?,
            Self::Table(large) => large.change(field, change),
        }
        Ok(())
    }

    fn change_all(&mut self, change: impl FnMut(&[u8], &mut Scalar)) {
        match self {
            Self::Series(series) => series.change_all(change),
            Self::Table(large) => large.change_all(change),
        }
    }
}

fn has_passed(timing: Option<Timing>, now: u64) -> bool {
    timing.is_some_and(|timing| timing.until <= now)
}
