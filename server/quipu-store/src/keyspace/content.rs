//! Reading the content of a key, whichever [encoding](super::entry) it has.

use std::any::Any;
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

use quipu_rdb::{put_text, type_byte};

use super::fields::FieldIndex;
use super::object::{Object, ObjectSnapshot, PartsSnapshot, chunk_of, stored_sinces};
use crate::causal::{Dot, History, Incarnation, NEVER};
use crate::collections::{Container, OVERHEAD, PendingLookup, SparseArray, Timeline, cache};
use crate::number::{Number, parse_integer};
use crate::types::counter::partial_sum::PackedSum;
use crate::types::expiries::{Expiries, SingleExpiry};
use crate::types::string::value::{CLOCK_BITS, clock};
use crate::types::{
    AnySnapshot, CounterWithIds, Fields, Hll, Increments, Kind, List, Members, PackedCounter, Part,
    PlainString, Scalar, SortedSet, Target, Text, Typed, Visible, WrittenCounter,
};

/// The borrowed content of a key.
#[derive(Clone, Copy)]
pub(crate) struct Content<'a> {
    pub(crate) view: View<'a>,
    /// The expiry that is stored beside a compact key.
    pub(super) stored_expiry: Option<&'a SingleExpiry>,
}

/// The values of a key. All variants except `Object` are compact, and leave out the key's expiry.
#[derive(Clone, Copy)]
pub(crate) enum View<'a> {
    /// A counter: the sum of each writer.
    Counter(&'a [PackedSum]),
    CounterWithIds(&'a CounterWithIds),
    WrittenCounter(&'a WrittenCounter),
    PackedCounter(&'a PackedCounter),
    String(&'a PlainString),
    Hash(&'a Fields),
    Set(&'a Members),
    SortedSet(&'a SortedSet),
    List(&'a List),
    Hll(&'a Hll),
    Object(&'a Object),
}

impl<'a> View<'a> {
    /// Returns the small integer sums of a compact counter. Other keys have none, including packed counters.
    #[inline]
    pub(crate) fn sums(self) -> &'a [PackedSum] {
        match self {
            Self::Counter(sums) => sums,
            Self::CounterWithIds(counter) => &counter.sums,
            Self::WrittenCounter(counter) => &counter.sums,
            _ => &[],
        }
    }

    /// Returns the written value of a plain string or a written counter. Only such a value implies an expiry.
    #[inline]
    pub(super) const fn written(self) -> Option<&'a PlainString> {
        match self {
            Self::WrittenCounter(counter) => Some(counter.written()),
            Self::String(string) => Some(string),
            _ => None,
        }
    }

    /// Returns the dot, the time and the value of the write in any compact string or counter.
    #[inline]
    fn write(self) -> Option<(Dot, u64, &'a [u8])> {
        if let Self::PackedCounter(counter) = self {
            return counter.written();
        }
        let string = self.written()?;
        let (dot, at) = string.dot_and_time();
        Some((dot, at, string.bytes()))
    }

    /// Returns a range of cells of a compact collection for a snapshot, if format 4 lacks its type.
    pub(super) fn newer_parts(self, cells: &Range<u32>) -> Vec<AnySnapshot<'a>> {
        match self {
            Self::SortedSet(scores) => vec![AnySnapshot::SortedSet(scores.snapshot(cells.clone()))],
            Self::CounterWithIds(counter) => {
                vec![AnySnapshot::Ids(counter.to_ids().snapshot(cells.clone()))]
            }
            Self::List(list) => vec![AnySnapshot::List(list.snapshot(cells.clone()))],
            _ => Vec::new(),
        }
    }
}

impl<'a> From<&'a Object> for Content<'a> {
    fn from(object: &'a Object) -> Self {
        Self {
            view: View::Object(object),
            stored_expiry: None,
        }
    }
}

impl<'a> Content<'a> {
    /// Returns true if a flush that removes the keys one by one must write a change for this content.
    pub(crate) fn is_removed_by_flush(self) -> bool {
        // Invisible content must be removed too. A value that this site still lacks would appear later.
        let has_value = self.is_alive() || self.object().is_some_and(Object::has_value);
        // So would an expired field whose TTL another site extends.
        let has_value = has_value || self.part().is_some_and(Fields::has_expiries);
        // A `PERSIST` without a value would remove the TTL of values that arrive later.
        let has_persist =
            |object: &Object| object.expiries.iter().any(|expiry| expiry.until == NEVER);
        has_value || self.expiry() != NEVER || self.object().is_some_and(has_persist)
    }

    /// Returns true for a [plain string](PlainString) that has not expired at a time.
    #[inline]
    pub(crate) fn is_plain_string_at(self, now: u64) -> bool {
        matches!(self.view, View::String(_)) && self.expiry() > now
    }

    /// Returns true if the key has a string from a single write, and otherwise only expiries.
    pub(crate) fn is_written_string(self) -> bool {
        match self.view {
            View::Object(object) => {
                object.scalar.is_one_write() && object.parts.is_empty() && object.expired.is_none()
            }
            view => matches!(view, View::String(_)),
        }
    }

    /// Returns true if there is a value. The key's expiry is not checked.
    #[inline]
    pub(crate) fn is_alive(self) -> bool {
        self.kind().is_some()
    }

    /// Returns the type that readers see, or `None` if there is no value.
    #[inline]
    pub(crate) fn kind(self) -> Option<Kind> {
        match self.view {
            View::Counter(_)
            | View::CounterWithIds(_)
            | View::WrittenCounter(_)
            | View::PackedCounter(_)
            | View::String(_) => Some(Kind::String),
            View::Hash(fields) => fields.is_visible().then_some(Kind::Hash),
            View::Set(members) => members.is_visible().then_some(Kind::Set),
            View::SortedSet(scores) => scores.is_visible().then_some(Kind::SortedSet),
            View::List(list) => list.is_visible().then_some(Kind::List),
            View::Hll(hll) => hll.is_visible().then_some(Kind::Hll),
            View::Object(object) => object.kind(),
        }
    }

    /// Returns the part that readers see, or `None` for a string. A collection that is alone in its key is returned
    /// even if it has no visible entry.
    pub(crate) fn visible_part(self) -> Option<&'a dyn Part> {
        match self.view {
            View::Counter(_)
            | View::CounterWithIds(_)
            | View::WrittenCounter(_)
            | View::PackedCounter(_)
            | View::String(_) => None,
            View::Hash(fields) => Some(fields),
            View::Set(members) => Some(members),
            View::SortedSet(scores) => Some(scores),
            View::List(list) => Some(list),
            View::Hll(hll) => Some(hll),
            View::Object(object) => object.visible_part().map(|part| &**part),
        }
    }

    /// Appends the RDB type byte, the key if one is given, and the visible content. The shares of a stock are written
    /// with their refunds added: see [`Object::put_refunded`].
    pub(crate) fn put_rdb(self, bytes: &mut Vec<u8>, key: Option<&[u8]>, history: &History) {
        // The type byte is corrected once the type is known.
        let start = bytes.len();
        bytes.push(type_byte::STRING);
        if let Some(key) = key {
            put_text(bytes, key);
        }

        if let Some(stock_type) = self
            .object()
            .and_then(|object| object.put_refunded(bytes, history))
        {
            bytes[start] = stock_type;
            return;
        }

        match self.visible_part().filter(|part| part.is_visible()) {
            Some(part) => bytes[start] = part.put_rdb(bytes, history),
            None => put_text(bytes, &self.visible(history).to_bytes().unwrap_or_default()),
        }
    }

    /// Returns the part of type `T`, even if readers see another type. The string is not a part.
    #[inline]
    pub(crate) fn part<T: Typed>(self) -> Option<&'a T> {
        match self.view {
            View::Counter(_)
            | View::CounterWithIds(_)
            | View::WrittenCounter(_)
            | View::PackedCounter(_)
            | View::String(_) => None,
            View::Hash(fields) => (fields as &dyn Any).downcast_ref(),
            View::Set(members) => (members as &dyn Any).downcast_ref(),
            View::SortedSet(scores) => (scores as &dyn Any).downcast_ref(),
            View::List(list) => (list as &dyn Any).downcast_ref(),
            View::Hll(hll) => (hll as &dyn Any).downcast_ref(),
            View::Object(object) => object.part(),
        }
    }

    /// Returns the key's scalar, or that of the hash field which `at` names. A field without increments may yield `None`.
    pub(crate) fn counter_at(self, at: &Target<'_>) -> Option<Cow<'a, Scalar>> {
        match self.view {
            View::Counter(_)
            | View::CounterWithIds(_)
            | View::WrittenCounter(_)
            | View::PackedCounter(_)
            | View::String(_) => at.field.is_none().then(|| self.scalar()),
            View::Hash(fields) => fields.counter(at.field?),
            View::Set(_) | View::SortedSet(_) | View::List(_) | View::Hll(_) => None,
            View::Object(object) => object.counter_at(at),
        }
    }

    /// Returns the sum to which an incarnation's next increment adds.
    pub(crate) fn own_increments(
        self,
        at: &Target<'_>,
        incarnation: Incarnation,
    ) -> Option<Increments> {
        match self.view {
            View::Object(object) => object.own_increments(at, incarnation),
            View::Hash(fields) => fields.increments_of(at.field?, incarnation),
            _ => self.counter_at(at)?.increments_of(incarnation).cloned(),
        }
    }

    /// Returns the key's string or counter, which is empty for a collection. A compact encoding is copied.
    pub(crate) fn scalar(self) -> Cow<'a, Scalar> {
        match self.view {
            View::Counter(sums) => Cow::Owned(Scalar::of_partials(sums)),
            View::CounterWithIds(counter) => Cow::Owned(Scalar::of_partials(&counter.sums)),
            View::WrittenCounter(counter) => Cow::Owned(counter.to_scalar()),
            View::PackedCounter(counter) => Cow::Owned(counter.to_scalar()),
            View::String(string) => string.scalar(),
            View::Object(object) => Cow::Borrowed(&object.scalar),
            _ => Cow::default(),
        }
    }

    /// Returns the time and the value of a write of the key's string whose dot passes a test, even if another has won.
    pub(crate) fn write_by(self, test: impl Fn(Dot) -> bool) -> Option<(u64, &'a [u8])> {
        let Some((dot, at, value)) = self.view.write() else {
            return self.object()?.scalar.write_by(test);
        };
        test(dot).then_some((at, value))
    }

    /// Returns the home's epoch and the dot of the key's string, if a home has decided its write.
    pub(crate) fn decision(self, history: &History) -> Option<(u64, Dot)> {
        let Some((dot, at, _)) = self.view.write() else {
            return self.object()?.scalar.decision(history);
        };
        let epoch = at >> CLOCK_BITS;
        (epoch > 0).then_some((epoch, dot))
    }

    /// Returns true if the key's string has increments.
    pub(crate) fn has_sums(self) -> bool {
        !self.view.sums().is_empty()
            || matches!(self.view, View::PackedCounter(_))
            || self.object().is_some_and(|object| object.scalar.has_sums())
    }

    /// Returns true if `test` is true for one of the changes that wrote the content, including the values set aside.
    pub(crate) fn has(self, test: &dyn Fn(Dot) -> bool) -> bool {
        match self.view {
            View::Counter(_) | View::CounterWithIds(_) => {
                self.view.sums().iter().any(|sum| test(sum.last()))
            }
            View::WrittenCounter(counter) => {
                test(counter.written().dot()) || counter.sums.iter().any(|sum| test(sum.last()))
            }
            View::PackedCounter(counter) => counter.has(test),
            View::String(string) => test(string.dot()),
            View::Object(object) => {
                object.strings().any(|string| string.has(test))
                    || object.all_parts().any(|part| part.has(test))
            }
            _ => self.visible_part().is_some_and(|part| part.has(test)),
        }
    }

    /// Begins the lookup of a field or a member, if there is a table of them.
    #[inline]
    pub(crate) fn begin_lookup(self, name: &[u8]) -> Option<PendingLookup<'a>> {
        match self.view {
            View::Hash(fields) => Some(fields.table()?.begin_lookup(name)),
            View::Set(members) => Some(members.table()?.begin_lookup(name)),
            View::SortedSet(scores) => Some(scores.table()?.begin_lookup(name)),
            _ => None,
        }
    }

    /// Prefetches a compact value and its expiry, or an object.
    #[inline]
    pub(super) fn prefetch(self) {
        if let Some(expiry) = self.stored_expiry {
            cache::prefetch(expiry);
        }
        match self.view {
            View::WrittenCounter(counter) => counter.written().prefetch(),
            View::Counter(sums @ [_, _, ..]) => cache::prefetch(sums),
            View::PackedCounter(counter) => counter.prefetch(),
            View::String(string) => string.prefetch(),
            View::Hash(Fields::Small(block)) | View::SortedSet(SortedSet::Small(block)) => {
                block.prefetch();
            }
            View::Set(Members::Small(block)) => block.prefetch(),
            View::Hll(hll) => cache::prefetch(hll),
            View::Object(object) => cache::prefetch(object),
            _ => {}
        }
    }

    /// Prefetches the entry at a cell of a large collection.
    #[inline]
    pub(super) fn prefetch_member(self, cell: u32) {
        match self.view {
            View::Hash(fields) if let Some(table) = fields.table() => table.prefetch(cell),
            View::Set(members) if let Some(table) = members.table() => table.prefetch(cell),
            View::SortedSet(scores) if let Some(table) = scores.table() => table.prefetch(cell),
            _ => {}
        }
    }

    /// Returns the string as readers see it.
    pub(crate) fn visible(self, history: &History) -> Visible<'a> {
        match self.view {
            View::Counter(_) | View::CounterWithIds(_) => Visible::Sum(Number::from(
                self.view.sums().iter().map(PackedSum::total).sum::<i64>(),
            )),
            View::WrittenCounter(counter) => Visible::Sum(counter.value().into()),
            View::PackedCounter(counter) => counter.visible(),
            View::String(string) => Visible::Bytes(string.bytes()),
            View::Hash(_) | View::Set(_) | View::SortedSet(_) | View::List(_) | View::Hll(_) => {
                Visible::Nothing
            }
            View::Object(object) => object.visible(history),
        }
    }

    /// Returns the string for commands that read only its length or a range, such as `STRLEN` and `GETRANGE`.
    pub(crate) fn text(self, history: &History) -> Option<Text<'a>> {
        let changed = self
            .object()
            .and_then(|object| object.scalar.changed_text(history));
        changed.or_else(|| self.visible(history).to_bytes().map(Text::Whole))
    }

    /// Returns the object, or `None` for a compact key. That can still have a string and an expiry.
    pub(crate) const fn object(self) -> Option<&'a Object> {
        if let View::Object(object) = self.view {
            Some(object)
        } else {
            None
        }
    }

    /// Returns the content as an object. A compact encoding is cloned into a new one.
    pub(crate) fn to_object(self) -> Cow<'a, Object> {
        let values = match self.view {
            View::CounterWithIds(counter) => Object::of_counter_with_ids(counter),
            View::Counter(_)
            | View::WrittenCounter(_)
            | View::PackedCounter(_)
            | View::String(_) => Object::of_scalar(self.scalar().into_owned()),
            View::Hash(fields) => Object::of_part(fields.clone()),
            View::Set(members) => Object::of_part(members.clone()),
            View::SortedSet(scores) => Object::of_part(scores.clone()),
            View::List(list) => Object::of_part(list.clone()),
            View::Hll(hll) => Object::of_part(hll.clone()),
            View::Object(object) => return Cow::Borrowed(object),
        };
        let expiries = self.expiries().into_owned();
        Cow::Owned(Object { expiries, ..values })
    }

    /// Returns how much of the content goes into the next snapshot chunk. See [`chunk_of`].
    pub(crate) fn chunk(self, from: u32, room: usize) -> (Option<u32>, usize) {
        match self.view {
            View::Object(object) => object.chunk(from, room),
            View::CounterWithIds(counter) => (None, counter.memory()),
            View::WrittenCounter(counter) => (None, (3 + counter.sums.len()) * OVERHEAD),
            View::PackedCounter(counter) => (None, OVERHEAD + counter.size()),
            View::String(string) => (None, 3 * OVERHEAD + string.bytes().len()),
            _ => chunk_of(&self.visible_part().into_iter(), OVERHEAD, from, room),
        }
    }

    /// Returns the entries in a range of cells for a snapshot, as far as format 4 has their type. The other types are
    /// in [`Self::parts_snapshot`].
    pub(crate) fn snapshot(self, cells: &Range<u32>) -> ObjectSnapshot<'a> {
        let mut snapshot = ObjectSnapshot::default();
        match self.view {
            View::Object(object) => return object.snapshot(cells),
            View::Hash(fields) => snapshot.fields = fields.snapshot(cells.clone()),
            View::Set(members) => snapshot.members = members.snapshot(cells.clone()),
            View::Hll(hll) => snapshot.hlls = hll.snapshot(cells.clone()),
            _ => {}
        }
        if cells.start == 0 {
            snapshot.scalar = self.scalar();
            snapshot.expiries = self
                .expiries()
                .iter()
                .map(|one| (one.dot, one.until))
                .collect();
        }
        snapshot
    }

    /// Returns the part of a snapshot that format 5 introduced, for a range of cells. Returns `None` if that
    /// part is empty.
    pub(crate) fn parts_snapshot(
        self,
        cells: &Range<u32>,
        history: &History,
    ) -> Option<PartsSnapshot<'a>> {
        if let View::Object(object) = self.view {
            return object.parts_snapshot(cells, history);
        }

        let parts = self.view.newer_parts(cells);
        let time_of = |dot| self.write_by(|other| other == dot).map(|(at, _)| clock(at));
        let sinces = if cells.start == 0 {
            stored_sinces(&self.expiries(), time_of, history)
        } else {
            Vec::new()
        };
        (!parts.is_empty() || !sinces.is_empty()).then(|| PartsSnapshot {
            parts,
            sinces,
            ..PartsSnapshot::default()
        })
    }

    /// Returns the memory outside of the key's entry, in bytes. That of collections is estimated from at most `samples`
    /// entries.
    pub(crate) fn memory(self, samples: usize) -> usize {
        let mut memory = match self.view {
            View::Counter([_]) => 0,
            View::Counter(sums) => size_of_val(sums),
            View::CounterWithIds(counter) => counter.memory(),
            View::WrittenCounter(counter) => size_of_val(counter) + counter.memory(),
            View::PackedCounter(counter) => counter.memory(),
            View::String(string) => string.memory(),
            View::Hll(hll) => size_of_val(hll) + hll.memory(samples),
            View::Object(object) => object.memory(samples),
            _ => self.visible_part().map_or(0, |part| part.memory(samples)),
        };

        if self.stored_expiry.is_some() {
            memory += SparseArray::<SingleExpiry>::BYTES_PER_VALUE;
        }
        if self.expiry() != NEVER {
            memory += Timeline::BYTES_PER_ENTRY;
        }
        if self.part().is_some_and(Fields::has_expiries) {
            memory += FieldIndex::BYTES_PER_KEY;
        }
        memory
    }

    /// Returns the `OBJECT ENCODING` that Redis would choose with its default settings.
    pub(crate) fn encoding(self, history: &History) -> &'static str {
        if let Some(part) = self.visible_part() {
            return part.encoding(history);
        }

        // Redis embeds strings of up to 44 bytes.
        match self.text(history).filter(|text| text.len() <= 44) {
            Some(text) if parse_integer(&text.get(0..text.len())).is_some() => "int",
            Some(_) => "embstr",
            None => "raw",
        }
    }
}

/// Expiries, and the values that they hide.
impl<'a> Content<'a> {
    /// Returns the time from which the key is hidden, or [`NEVER`].
    #[inline]
    pub(crate) fn expiry(self) -> u64 {
        match self.view {
            View::Object(object) => object.expiry(),
            _ => self.stored_expiry.map_or(NEVER, SingleExpiry::until),
        }
    }

    /// Returns all expiries and marks.
    #[inline]
    pub(crate) fn expiries(self) -> Cow<'a, Expiries> {
        match self.view {
            View::Object(object) => Cow::Borrowed(&object.expiries),
            _ => Cow::Owned(self.single_expiry().map(Expiries::from).unwrap_or_default()),
        }
    }

    /// Returns the stored or implied expiry of a compact key.
    #[inline]
    pub(super) fn single_expiry(self) -> Option<SingleExpiry> {
        match (self.stored_expiry, self.view.written()) {
            (None, Some(string)) => PlainString::implied_expiry(string.dot_and_time()),
            (stored, _) => stored.copied(),
        }
    }

    /// Returns true for a compact key that has not expired at a time. It has no marks and no hidden values.
    #[inline]
    pub(crate) fn is_compact_at(self, now: u64) -> bool {
        self.object().is_none() && self.expiry() > now
    }

    /// Iterates over this content, and then over the values that are set aside, if there are any.
    pub(crate) fn with_expired(self) -> impl Iterator<Item = Self> {
        let expired = self.object().and_then(|object| object.expired.as_ref());
        std::iter::once(self).chain(expired.map(|expired| Self::from(&expired.content)))
    }

    /// Returns the expiry that hides the values that are set aside, or 0 if there are none.
    pub(crate) fn hidden_until(self) -> u64 {
        self.object().map_or(0, Object::hidden_until)
    }

    /// Returns the latest effective expiry up to `now`, or the one that hides the values set aside if that is later.
    /// Returns 0 if there is neither.
    pub(crate) fn last_passed_expiry(self, now: u64) -> u64 {
        self.expiries().last(now).max(self.hidden_until())
    }

    /// Returns the times of the passed expiries that a change must keep, because they can still hide values. `passed`
    /// is the [last one](Self::last_passed_expiry).
    pub(crate) fn expiries_to_keep(self, passed: u64, history: &History) -> Vec<u64> {
        let expiries = self.expiries();
        let written = expiries.write_times(history);
        expiries.kept(passed, |times| {
            self.has(&|dot| times.contains(&written.at(dot)))
        })
    }

    /// Returns the bounds of the values that the expiry `until` hides: a time, and for some
    /// incarnations the change number after which their values stay. Uses only numbers where they
    /// suffice, because another site may have dropped the times of old changes. The time is then [`NEVER`].
    pub(crate) fn bounds_of_hidden(
        self,
        until: u64,
        history: &History,
    ) -> (u64, BTreeMap<Incarnation, u64>) {
        let expiries = self.expiries();
        let written = expiries.write_times(history);

        // Find each incarnation's first value that stays. `has` serves as a visitor here.
        let bounds = RefCell::new(BTreeMap::new());
        self.has(&|dot| {
            if written.at(dot) >= until {
                // Increments in the open frame get numbers after the known ones.
                let before = history.known(dot.incarnation()).min(dot.number() - 1);
                let mut bounds = bounds.borrow_mut();
                let bound = bounds.entry(dot.incarnation()).or_insert(before);
                *bound = before.min(*bound);
            }
            false
        });
        let bounds = bounds.into_inner();

        let stays = |dot: Dot| {
            bounds
                .get(&dot.incarnation())
                .is_some_and(|bound| dot.number() > *bound)
        };
        if !bounds.is_empty() && self.has(&|dot| stays(dot) && written.at(dot) < until) {
            // A clock was set back, so a hidden value comes after one that stays.
            let marks = expiries.marks_after(until);
            let bounds = marks.map(|mark| (mark.incarnation(), mark.number()));
            return (until, bounds.collect());
        }

        (NEVER, bounds)
    }
}
