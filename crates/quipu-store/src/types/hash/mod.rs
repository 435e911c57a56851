//! The fields of a hash. Each field is a string or counter of its own, so concurrent changes of different
//! fields do not conflict.
//!
//! A small hash is a block, and a large one a hash *table*. In a block, the encodings 0 and 1 are single written
//! values, and the higher ones have increments or expiries; see `string/packed.rs`. A *sum* is the total of one
//! incarnation's increments of a field, or of the folded increments of several.
//!
//! - `schedule.rs`: the fields in the order of their expiries. A block becomes a table while it has expired fields.
//! - `commands.rs`: `HSET` and its relatives. `commands/expiry.rs`: `HEXPIRE` and its relatives.

pub(crate) mod commands;
mod schedule;

use std::borrow::Cow;
use std::ops::Range;

use quipu_rdb::{put_number, put_text, type_byte};
use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::change::{Change, FieldSum, SeenSum};
use super::scalar_map::{ScalarMap, ScalarTable};
use super::string::expiry::{
    Timing, mark_of, open_increments, timing, update_annotations, visible_value,
};
use super::string::{Increments, Scalar, packed};
use super::{ApplyContext, NoChange, Part};
use crate::causal::{Author, History, Incarnation, NEVER, real_expiry};
use crate::collections::{Block, Cells, Container, Either, OVERHEAD, Table};
use crate::types::string::Visible;
use schedule::Schedule;
pub(crate) use schedule::{FieldTimes, ScheduleEntry};

/// Maximum number of fields of a hash that Redis stores as a listpack.
const MAX_LISTPACK_ENTRIES: usize = 512;

/// Maximum length of a name or value in such a hash.
const MAX_LISTPACK_VALUE: usize = 64;

/// The fields of a hash. A field without a value is kept while its increments are needed.
pub(crate) type Fields = ScalarMap<FieldTable>;

/// The fields of a hash that a block cannot hold: it is too large, or has concurrent values or expired fields.
#[derive(Clone)]
pub(crate) struct FieldTable {
    table: Table<Scalar>,
    /// The cells of the visible fields: those that have a value and have not expired.
    alive: Cells,
    /// Number of fields with increments.
    incremented: usize,
    /// `None` unless some field has expiry metadata.
    schedule: Option<Box<Schedule>>,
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
        let is_done = match self {
            Self::Small(block) => packed::apply(block, field, change, author),
            Self::Large(_) => false,
        };
        if !is_done {
            self.change(field, seed, |scalar| {
                scalar.apply(change, author, history, mark);
            });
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
        let is_plain = match self {
            Self::Small(block) => block.find(field).ok().map(|entry| entry.encoding < 2),
            Self::Large(large) => large
                .table
                .get(field)
                .map(|scalar| scalar.is_one_write() && scalar.is_alive()),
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
        match self {
            Self::Small(block) => block.find(field).map_or(Visible::Nothing, |entry| {
                packed::visible(entry.encoding, entry.value)
            }),
            Self::Large(large) => {
                let is_hidden = |scalar| {
                    large
                        .schedule
                        .as_ref()
                        .is_some_and(|schedule| has_passed(timing(scalar), schedule.now()))
                };
                let scalar = large.table.get(field).filter(|scalar| !is_hidden(scalar));
                scalar.map_or(Visible::Nothing, |scalar| visible_value(scalar, history))
            }
        }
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
            Self::Large(large) if large.incremented == 0 => None,
            Self::Large(large) => large.table.get(field).map(Cow::Borrowed),
        }
    }

    /// Returns the written values and the increments of a field, even if it has expired.
    pub(crate) fn scalar(&self, field: &[u8]) -> Option<Cow<'_, Scalar>> {
        match self {
            Self::Small(block) => block
                .find(field)
                .ok()
                .map(|entry| Cow::Owned(block.value(&entry))),
            Self::Large(large) => large.table.get(field).map(Cow::Borrowed),
        }
    }

    /// Returns true if a field may have several sums. Always true for a table.
    pub(crate) fn has_several_sums(&self, field: &[u8]) -> bool {
        if let Self::Small(block) = self {
            packed::has_several_sums(block, field)
        } else {
            true
        }
    }

    /// Returns the sum in a field to which an incarnation's next increment adds.
    pub(crate) fn increments_of(
        &self,
        field: &[u8],
        incarnation: Incarnation,
    ) -> Option<Increments> {
        match self {
            Self::Small(block) => packed::increments_of(block, field, incarnation),
            Self::Large(large) => open_increments(large.table.get(field)?, incarnation).cloned(),
        }
    }

    /// Returns all fields if some of them may have increments, and otherwise none. The fields are not filtered.
    pub(crate) fn counters(&self) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        self.has_increments()
            .then(|| self.iter())
            .into_iter()
            .flatten()
    }

    /// Appends `pairs` as an RDB hash, with the expiries that these fields have here. Returns the type byte.
    pub(crate) fn put_pairs(&self, bytes: &mut Vec<u8>, pairs: &[(&[u8], Cow<'_, [u8]>)]) -> u8 {
        let expiry = |name| {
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
    pub(crate) fn pairs(&self, history: &History) -> impl Iterator<Item = (&[u8], Cow<'_, [u8]>)> {
        match self {
            Self::Small(block) => Either::Small(
                block
                    .parts()
                    .map(|(name, encoding, value)| (name, packed::text(encoding, value))),
            ),
            Self::Large(large) => Either::Large(large.alive.from(0).filter_map(|cell| {
                let (name, scalar) = large.table.at(cell)?;
                Some((name, visible_value(scalar, history).to_bytes()?))
            })),
        }
    }

    /// Returns a field and its value by its index in [`Self::pairs`].
    pub(crate) fn nth(&self, index: usize, history: &History) -> Option<(&[u8], Cow<'_, [u8]>)> {
        let (name, visible) = match self {
            Self::Small(block) => block
                .entries()
                .nth(index)
                .map(|entry| (entry.name, packed::visible(entry.encoding, entry.value)))?,
            Self::Large(large) => {
                let (name, scalar) = large.table.at(large.alive.nth(index)?)?;
                (name, visible_value(scalar, history))
            }
        };
        Some((name, visible.to_bytes()?))
    }

    /// Returns the table and the cells of its visible fields, or `None` if the hash is a block.
    pub(crate) fn alive(&self) -> Option<(&Table<Scalar>, &Cells)> {
        if let Self::Large(large) = self {
            Some((&large.table, &large.alive))
        } else {
            None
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
            Self::Large(large) => large.schedule.is_some(),
        }
    }

    /// Returns the [expiry](Timing::until) of a field with expiry metadata, even if it has passed. It is 0 if the
    /// field has no value, and can be [`NEVER`].
    pub(crate) fn expiry(&self, field: &[u8]) -> Option<u64> {
        match self {
            Self::Small(block) if block.may_have_flagged() => block
                .find(field)
                .ok()
                .and_then(|entry| packed::expiry(entry.encoding, entry.value)),
            Self::Large(large) if large.schedule.is_some() => {
                Some(timing(large.table.get(field)?)?.until)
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
    ) -> impl Iterator<Item = (ScheduleEntry, &[u8], &Scalar)> {
        let entries = self
            .schedule()
            .into_iter()
            .flat_map(move |schedule| schedule.from(from));
        entries.filter_map(|entry| {
            self.table()?
                .at(entry.1)
                .map(|(name, scalar)| (entry, name, scalar))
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

        let Self::Large(large) = self else { return 0 };
        large
            .schedule
            .as_mut()
            .map_or(0, |schedule| schedule.set_time(now, &mut large.alive))
    }

    #[inline]
    fn schedule(&self) -> Option<&Schedule> {
        if let Self::Large(large) = self {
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

fn has_passed(timing: Option<Timing>, now: u64) -> bool {
    timing.is_some_and(|timing| timing.until <= now)
}

impl ScalarTable for FieldTable {
    type Entry = Scalar;

    fn new(seed: u64) -> Self {
        Self {
            table: Table::new(seed),
            alive: Cells::default(),
            incremented: 0,
            schedule: None,
        }
    }

    fn share(&mut self) {
        self.table.share();
    }

    fn table(&self) -> &Table<Scalar> {
        &self.table
    }

    fn len(&self) -> usize {
        self.alive.len()
    }

    fn has_increments(&self) -> bool {
        self.incremented > 0
    }

    fn scalars(&self, cells: Range<u32>) -> impl Iterator<Item = (&[u8], Cow<'_, Scalar>)> {
        self.table
            .range(cells)
            .map(|(_, name, scalar)| (name, Cow::Borrowed(scalar)))
    }

    fn size_at(&self, cell: u32) -> usize {
        self.table
            .at(cell)
            .map_or(0, |(name, scalar)| OVERHEAD + name.len() + scalar.size())
    }

    fn change(&mut self, field: &[u8], change: impl FnOnce(&mut Scalar)) {
        let cell = self.table.find_or_insert(field, Scalar::default);
        self.change_at(cell, change);
    }

    fn change_at(&mut self, cell: u32, change: impl FnOnce(&mut Scalar)) {
        let Some(scalar) = self.table.at_mut(cell) else {
            return;
        };

        let now = self.schedule.as_deref().map_or(0, Schedule::now);
        let old_expiry = if self.schedule.is_some() {
            timing(scalar)
        } else {
            None
        };
        let was_alive = scalar.is_alive() && !has_passed(old_expiry, now);
        let was_incremented = scalar.has_increments();

        change(scalar);
        let expiry = timing(scalar);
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
        if scalar.is_empty() {
            self.table.remove(cell);
        }
    }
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
        let fits = |(name, value): (&[u8], Cow<'_, [u8]>)| {
            name.len().max(value.len()) <= MAX_LISTPACK_VALUE
        };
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
        let large = match self {
            Self::Small(block) => return block.size(),
            Self::Large(large) => large,
        };
        let schedule = self.schedule().map_or(0, Schedule::memory);
        size_of::<FieldTable>()
            + large.table.memory(samples, Scalar::memory)
            + large.alive.memory()
            + schedule
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        self.dump_scalars(history)
    }
}
