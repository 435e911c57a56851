//! The fields of a hash. Each field is a string or counter of its own, so concurrent changes of different
//! fields do not conflict.
//!
//! A small hash is a block, and a large one a hash *table*. In a block, the encodings 0 and 1 are single written
//! values, and the higher ones have increments or expiries; see `string/packed.rs`. A *sum* is the total of one
//! incarnation's increments of a field, or of the folded increments of several.
//!
//! - `table.rs`: the table. `series.rs`: a third encoding, for the counters of a sliding window.
//! - `schedule.rs`: the fields in the order of their expiries. A block becomes a table while it has expired fields.

mod schedule;
mod series;
mod table;

use std::borrow::Cow;

use quipu_rdb::{put_number, put_text, type_byte};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::{Change, FieldSum, SeenSum};
use super::counter::merge::Increments;
use super::scalar_map::{MapEntry, ScalarMap};
use super::string::expiry::{mark_of, open_increments, update_annotations};
use super::string::{Scalar, packed};
use super::{ApplyContext, NoChange, Part};
use crate::causal::{Author, Dot, History, Incarnation, NEVER, real_expiry};
use crate::collections::{Block, Cells, CollectionTable, Container, Either, MAX_PACKED_ENTRIES};
use crate::number::Number;
use crate::types::string::Visible;
use schedule::Schedule;
pub(crate) use schedule::{FieldTimes, ScheduleEntry};
use series::Series;
use table::{BoxedFields, FieldEntry, FieldTable};

/// Maximum number of fields of a hash that Redis stores as a listpack.
const MAX_LISTPACK_ENTRIES: usize = 512;

/// Maximum length of a name or value in such a hash.
const MAX_LISTPACK_VALUE: usize = 64;

/// The fields of a hash. A field without a value is kept while its increments are needed.
pub(crate) type Fields = ScalarMap<BoxedFields>;

/// A field with its value.
pub(crate) type Pair<'a> = (Cow<'a, [u8]>, Cow<'a, [u8]>);

/// The encoding of a hash, for reading.
enum Layout<'a> {
    Block(&'a Block<Scalar>),
    Series(&'a Series),
    Table(&'a FieldTable),
}

impl Fields {
    /// Applies a change to one field of a key without an expiry. Unlike [`apply_to_field`], it ignores the
    /// expiries of the field.
    pub(crate) fn apply_to(&mut self, field: &[u8], change: &Change<'_>, cx: &ApplyContext<'_>) {
        let ApplyContext {
            author,
            history,
            mark,
            seed,
        } = *cx;
        let is_done = match (&mut *self, change) {
            (Self::Small(block), Change::Write { time, value, .. }) => {
                packed::write_value(block, field, *time, value, author)
            }
            (_, Change::Increment { total, by, .. }) => {
                self.increment(field, total, by, author.dot).is_some()
            }
            _ => false,
        };
        if !is_done {
            self.change(field, seed, |scalar| {
                scalar.apply(change, author, history, mark);
            });
        }
    }

    /// Applies an increment to a packed field of a key without marks. Returns `None` and changes nothing if that needs
    /// the decoded [`Scalar`], as a field with an expiry does.
    pub(crate) fn increment(
        &mut self,
        field: &[u8],
        total: &Number,
        by: &Number,
        dot: Dot,
    ) -> Option<()> {
        match self {
            Self::Small(block) => {
                packed::increment(block, field, total, by, dot)?;
                // Only the first increment of a sum can add a field.
                if total == by {
                    self.shrink_block();
                }
                Some(())
            }
            Self::Large(boxed) => match &mut **boxed {
                BoxedFields::Series(series) => series.increment(field, total, by, dot),
                BoxedFields::Table(large) => match large.table.at_mut(large.table.find(field)?)? {
                    FieldEntry::Counter(_, counter) => counter.increment(dot, total, by),
                    FieldEntry::Expiring(..) | FieldEntry::Other(..) => None,
                },
            },
        }
    }

    /// Replaces the values that the author had seen in these fields. The author must have seen no increments
    /// of other incarnations in these fields.
    pub(crate) fn write(
        &mut self,
        fields: &[(&Bytes, &Bytes)],
        time: u64,
        author: &Author<'_>,
        seed: u64,
    ) {
        if let Self::Small(block) = self
            && packed::write_object(block, fields, time, author)
        {
            return;
        }
        if fields.len() > MAX_PACKED_ENTRIES {
            self.expand(seed);
        }

        for (field, value) in fields {
            if let Self::Small(block) = self
                && packed::write_value(block, field, time, value, author)
            {
                continue;
            }
            self.change(field, seed, |scalar| scalar.write(author, time, value, &[]));
        }
    }

    /// Returns whether a field exists. Returns `None` if the field is more than one plain value: it has
    /// increments, an expiry or concurrent values. A table also returns `None` for a removed field that it still holds.
    #[inline]
    pub(crate) fn has_plain(&self, field: &[u8]) -> Option<bool> {
        let is_one_value = |scalar: &Scalar| scalar.is_one_write() && scalar.is_alive();
        let is_plain = match self.layout() {
            Layout::Block(block) => block.find(field).ok().map(|entry| entry.encoding < 2),
            Layout::Series(_) => self.scalar(field).as_deref().map(is_one_value),
            Layout::Table(large) => large
                .table
                .get(field)
                .map(|entry| entry.unpacked().is_some_and(is_one_value)),
        };
        match is_plain {
            None => Some(false),
            Some(true) => Some(true),
            Some(false) => None,
        }
    }

    /// Returns a field as readers see it.
    #[inline]
    pub(crate) fn visible(&self, field: &[u8], history: &History) -> Visible<'_> {
        let visible = match self.layout() {
            Layout::Block(block) => block
                .find(field)
                .ok()
                .map(|entry| packed::visible(entry.encoding, entry.value)),
            Layout::Series(series) => series
                .row_of(field)
                .map(|row| series.visible_at(row, history)),
            Layout::Table(large) => large.unexpired(field).map(|entry| entry.visible(history)),
        };
        visible.unwrap_or(Visible::Nothing)
    }

    /// Returns a field that may have increments. Returns `None` if it is missing, or certainly has none.
    ///
    /// A table answers for the whole hash: it returns any field as long as some field has unfolded increments.
    pub(crate) fn counter(&self, field: &[u8]) -> Option<Cow<'_, Scalar>> {
        match self {
            Self::Small(block) => {
                let entry = block.find(field).ok().filter(|entry| entry.encoding > 1)?;
                Some(Cow::Owned(block.value(&entry)))
            }
            Self::Large(_) => self.has_increments().then(|| self.scalar(field))?,
        }
    }

    /// Returns true if a field may have several sums whose incarnations pass a test.
    pub(crate) fn has_several_sums(
        &self,
        field: &[u8],
        test: impl Fn(Incarnation) -> bool,
    ) -> bool {
        match self.layout() {
            Layout::Block(block) => packed::has_several_sums(block, field),
            Layout::Series(series) => series.has_several_sums(test),
            Layout::Table(large) => match large.table.get(field) {
                Some(FieldEntry::Counter(_, counter)) => counter.has_several_sums(test),
                other => other.is_some(),
            },
        }
    }

    /// Returns the sum in a field to which an incarnation's next increment adds.
    pub(crate) fn increments_of(
        &self,
        field: &[u8],
        incarnation: Incarnation,
    ) -> Option<Increments> {
        match self.layout() {
            Layout::Block(block) => packed::increments_of(block, field, incarnation),
            Layout::Series(series) => series.increments_at(series.row_of(field)?, incarnation),
            Layout::Table(large) => match large.table.get(field)? {
                FieldEntry::Counter(_, counter) => counter.increments_of(incarnation),
                other => open_increments(&other.scalar(), incarnation).cloned(),
            },
        }
    }

    /// Returns all fields if some of them may have increments, and otherwise none. The fields are not filtered.
    pub(crate) fn counters(&self) -> impl Iterator<Item = MapEntry<'_>> {
        self.has_increments()
            .then(|| self.iter())
            .into_iter()
            .flatten()
    }

    /// Appends `pairs` as an RDB hash, with the expiries that these fields have here. Returns the type byte.
    pub(crate) fn put_pairs(&self, bytes: &mut Vec<u8>, pairs: &[Pair<'_>]) -> u8 {
        let expiry = |name: &[u8]| {
            self.expiry(name)
                .filter(|until| *until != NEVER)
                .map(real_expiry)
        };
        let first = pairs.iter().filter_map(|(name, _)| expiry(name)).min();

        bytes.extend(first.into_iter().flat_map(u64::to_le_bytes));
        put_number(bytes, pairs.len() as u64);
        for (name, value) in pairs {
            if let Some(first) = first {
                // Each expiry is stored relative to the earliest expiry. 0 means no expiry.
                put_number(bytes, expiry(name).map_or(0, |until| until - first + 1));
            }
            put_text(bytes, name);
            put_text(bytes, value);
        }
        if first.is_some() {
            type_byte::HASH_WITH_EXPIRIES
        } else {
            type_byte::HASH
        }
    }

    /// Returns the visible fields with their values.
    pub(crate) fn pairs(&self, history: &History) -> impl Iterator<Item = Pair<'_>> {
        let boxed = match self.layout() {
            Layout::Block(block) => {
                let pair =
                    |(name, encoding, value)| (Cow::Borrowed(name), packed::text(encoding, value));
                return Either::Small(block.parts().map(pair));
            }
            Layout::Series(series) => {
                Either::Small((0..series.len()).filter_map(|row| self.nth(row, history)))
            }
            Layout::Table(large) => Either::Large(large.alive.from(0).filter_map(|cell| {
                let (name, entry) = large.table.at(cell)?;
                Some((Cow::Borrowed(name), entry.visible(history).to_bytes()?))
            })),
        };
        Either::Large(boxed)
    }

    /// Returns a field and its value by its index in [`Self::pairs`].
    pub(crate) fn nth(&self, index: usize, history: &History) -> Option<Pair<'_>> {
        let (name, visible) = match self.layout() {
            Layout::Block(block) => {
                let (name, encoding, value) = block.parts().nth(index)?;
                (Cow::Borrowed(name), packed::visible(encoding, value))
            }
            Layout::Series(series) if index >= series.len() => return None,
            Layout::Series(series) => (series.name_at(index), series.visible_at(index, history)),
            Layout::Table(large) => {
                let (name, entry) = large.table.at(large.alive.nth(index)?)?;
                (Cow::Borrowed(name), entry.visible(history))
            }
        };
        Some((name, visible.to_bytes()?))
    }

    /// Returns the table and the cells of its visible fields, or `None` if the hash is no table.
    pub(crate) fn alive(&self) -> Option<(&CollectionTable<FieldEntry>, &Cells)> {
        match self.layout() {
            Layout::Table(large) => Some((&large.table, &large.alive)),
            _ => None,
        }
    }

    pub(crate) fn series(&self) -> Option<&Series> {
        match self.layout() {
            Layout::Series(series) => Some(series),
            _ => None,
        }
    }

    /// Returns true if the hash is a table that may fit into a series again, now that a field is removed. A window
    /// can have twice its buckets after a partition.
    pub(crate) fn may_be_series_without(&self, removed: &[u8]) -> bool {
        self.table()
            .is_some_and(|table| table.len() <= MAX_PACKED_ENTRIES)
            && self.has_increments()
            && !self.has_expiries()
            && series::timestamp(removed).is_some()
    }

    #[inline]
    fn layout(&self) -> Layout<'_> {
        match self {
            Self::Small(block) => Layout::Block(block),
            Self::Large(boxed) => match &**boxed {
                BoxedFields::Series(series) => Layout::Series(series),
                BoxedFields::Table(large) => Layout::Table(large),
            },
        }
    }
}

/// Expiries of fields.
impl Fields {
    /// Returns true if some field stores an expiry.
    #[inline]
    pub(crate) fn has_expiries(&self) -> bool {
        match self {
            Self::Small(block) => block.may_have_flagged() && expiries_in(block).next().is_some(),
            Self::Large(_) => self.schedule().is_some(),
        }
    }

    /// Returns the [expiry](super::string::expiry::Timing::until) of a field with expiry metadata, even if it has passed. It is 0 if the
    /// field has no value, and can be [`NEVER`].
    pub(crate) fn expiry(&self, field: &[u8]) -> Option<u64> {
        match self {
            Self::Small(block) if block.may_have_flagged() => block
                .find(field)
                .ok()
                .and_then(|entry| packed::expiry(entry.encoding, entry.value)),
            Self::Large(_) if self.has_expiries() => {
                Some(self.table()?.get(field)?.timing()?.until)
            }
            _ => None,
        }
    }

    /// Returns true if a field has expiry metadata and no value.
    pub(crate) fn is_emptied(&self, field: &[u8]) -> bool {
        self.expiry(field) == Some(0) && self.scalar(field).is_some_and(|scalar| !scalar.is_alive())
    }

    /// Returns the fields with expiry metadata in the order of their expiries, starting at `from`. A block yields none.
    pub(crate) fn by_expiry(
        &self,
        from: ScheduleEntry,
    ) -> impl Iterator<Item = (ScheduleEntry, &[u8], Cow<'_, Scalar>)> {
        let entries = self
            .schedule()
            .into_iter()
            .flat_map(move |schedule| schedule.from(from));
        entries.filter_map(|entry| {
            let (name, field) = self.table()?.at(entry.1)?;
            Some((entry, name, field.scalar()))
        })
    }

    /// Returns a summary of the fields' expiries.
    #[inline]
    pub(crate) fn times(&self) -> FieldTimes {
        match self {
            Self::Small(block) if block.may_have_flagged() => {
                let first = expiries_in(block).min();
                let next = first.filter(|until| *until != NEVER);
                FieldTimes {
                    has_annotations: first.is_some(),
                    next,
                    ..FieldTimes::default()
                }
            }
            _ => self.schedule().map(Schedule::times).unwrap_or_default(),
        }
    }

    /// Hides the fields that have expired by `now`, and returns the number of newly hidden ones. A block with such
    /// fields becomes a table.
    #[inline]
    pub(crate) fn set_time(&mut self, now: u64, seed: u64) -> usize {
        if let Self::Small(block) = self
            && block.may_have_flagged()
            && expiries_in(block).any(|until| until <= now)
        {
            self.expand(seed);
        }

        let Self::Large(boxed) = self else { return 0 };
        let BoxedFields::Table(large) = &mut **boxed else {
            return 0;
        };
        large
            .schedule
            .as_mut()
            .map_or(0, |schedule| schedule.set_time(now, &mut large.alive))
    }

    #[inline]
    fn schedule(&self) -> Option<&Schedule> {
        if let Layout::Table(large) = self.layout() {
            large.schedule.as_deref()
        } else {
            None
        }
    }
}

/// Applies a change to a field that can have expiries. `mark` is the change number of the author's latest mark on the
/// key, or 0.
pub(crate) fn apply_to_field(
    field: &mut Scalar,
    change: &Change<'_>,
    author: &Author<'_>,
    history: &History,
    mark: u64,
) {
    match change {
        Change::Field { change, .. } => return change.apply_to(field, author, history),
        Change::UntimedExpiry { expiry, .. } => expiry.add_to(field, author),
        _ => {
            let mark = mark.max(mark_of(field, author.dot.incarnation()));
            field.apply(change, author, history, mark);
        }
    }
    update_annotations(field, history);
}

/// Returns the expiry of each field of a block that has expiry metadata.
fn expiries_in(block: &Block<Scalar>) -> impl Iterator<Item = u64> {
    block
        .parts()
        .filter_map(|(_, encoding, value)| packed::expiry(encoding, value))
}

impl Part for Fields {
    type Change<'a> = NoChange;

    fn apply(&mut self, change: &NoChange, _: &ApplyContext<'_>) {
        match *change {}
    }

    fn clear(&mut self, author: &Author<'_>, seen: &[FieldSum<'_>]) {
        self.change_all(|name, scalar| {
            let from = seen.partition_point(|(field, _)| *field < Some(name));
            let of_field = seen[from..]
                .iter()
                .take_while(|(field, _)| *field == Some(name));
            let sums: SmallVec<[SeenSum; 1]> = of_field.map(|(_, sum)| sum.clone()).collect();
            scalar.clear(author, &sums);
        });
    }

    fn encoding(&self, history: &History) -> &'static str {
        let fits = |(name, value): Pair<'_>| name.len().max(value.len()) <= MAX_LISTPACK_VALUE;
        let is_small = self.len() <= MAX_LISTPACK_ENTRIES && self.pairs(history).all(fits);
        match is_small {
            true if self.has_expiries() => "listpackex",
            true => "listpack",
            false => "hashtable",
        }
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, history: &History) -> u8 {
        self.put_pairs(bytes, &self.pairs(history).collect::<Vec<_>>())
    }

    fn memory(&self, samples: usize) -> usize {
        match self {
            Self::Small(block) => block.size(),
            Self::Large(boxed) => boxed.memory(samples),
        }
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        self.dump_scalars(history)
    }
}
