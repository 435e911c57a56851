//! The content of a key: a compactly encoded counter, a single collection, or an *object*. That is the general
//! encoding, with room for a string, several types and expiries.
//!
//! | content | bytes in the table | further bytes |
//! |---|---|---|
//! | counter with one writer | 17 | none |
//! | counter with 2, 3 or 4 writers | 5 | 17 for each writer |
//! | counter with more writers | 5 | 17 for each writer, 16, and those of the allocator |
//! | hash, set, sorted set or list, and nothing else | 5 | 16, and a [block](crate::collections::Block), a chunk or a table |
//! | everything else | 5 | an [`Object`] |
//!
//! A list's *chunk* packs consecutive elements into one allocation. It is unrelated to the chunks of a snapshot.
//!
//! A writer is one incarnation of a site, or all of its ended incarnations whose increments are folded. A
//! counter needs an object if it has a written value, an expiry, a fraction, a removed part, or numbers
//! beyond those of [`PackedSum`].

use std::any::Any;
use std::borrow::Cow;
use std::ops::Range;

use quipu_rdb::{put_text, type_byte};

use super::object::{Object, ObjectSnapshot, PartsSnapshot, chunk_of};
use crate::causal::{History, Incarnation, NEVER};
use crate::collections::{Container, OVERHEAD, PendingLookup, Slab};
use crate::number::{Number, parse_integer};
use crate::types::counter::partial_sum::PackedSum;
use crate::types::{
    AnyPart, AnySnapshot, Fields, Increments, Kind, List, Members, Part, Scalar, SortedSet, Target,
    Text, Typed, Visible,
};

/// The content of a key as the table of names stores it: inline, or as a reference into [`Contents`].
#[derive(Clone, Copy)]
pub(crate) enum Short {
    /// A counter with one writer.
    Here(PackedSum),
    /// The slab of [`Contents`] that has the content, and the cell in that slab as little-endian bytes.
    Elsewhere(Storage, [u8; 4]),
}

/// The slab of [`Contents`] that holds a key. `Two` to `Many` are counters, by number of writers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    Two,
    Three,
    Four,
    Many,
    Hash,
    Set,
    SortedSet,
    List,
    Object,
}

/// The contents that are not in the table.
#[derive(Clone, Default)]
pub(crate) struct Contents {
    two: Slab<Option<[PackedSum; 2]>>,
    three: Slab<Option<[PackedSum; 3]>>,
    four: Slab<Option<[PackedSum; 4]>>,
    many: Slab<Option<Box<[PackedSum]>>>,
    hashes: Slab<Fields>,
    sets: Slab<Members>,
    scores: Slab<SortedSet>,
    lists: Slab<List>,
    objects: Slab<Option<Box<Object>>>,
}

/// A type that needs no object if there is nothing else under its key.
pub(super) trait Unboxed: Clone + Default {
    const STORAGE: Storage;

    fn slab(contents: &mut Contents) -> &mut Slab<Self>;

    fn insert_into(self, contents: &mut Contents) -> Short {
        Short::Elsewhere(
            Self::STORAGE,
            Self::slab(contents).insert(self).to_le_bytes(),
        )
    }
}

macro_rules! unboxed {
    ($($content:ty: $storage:ident in $slab:ident),*) => {$(
        impl Unboxed for $content {
            const STORAGE: Storage = Storage::$storage;

            fn slab(contents: &mut Contents) -> &mut Slab<Self> {
                &mut contents.$slab
            }
        }
    )*};
}

unboxed!(Fields: Hash in hashes, Members: Set in sets, SortedSet: SortedSet in scores, List: List in lists);

/// A borrowed view of a key's content. Common collections have a variant for when they are alone in
/// the key.
#[derive(Clone, Copy)]
pub(crate) enum Content<'a> {
    /// A counter: the sum of each writer.
    Counter(&'a [PackedSum]),
    Hash(&'a Fields),
    Set(&'a Members),
    SortedSet(&'a SortedSet),
    List(&'a List),
    Object(&'a Object),
}

impl Contents {
    #[inline]
    pub(crate) fn get<'a>(&'a self, short: &'a Short) -> Option<Content<'a>> {
        let (storage, cell) = match short {
            Short::Here(partial) => return Some(Content::Counter(std::slice::from_ref(partial))),
            Short::Elsewhere(storage, cell) => (storage, u32::from_le_bytes(*cell)),
        };
        Some(match storage {
            Storage::Two => Content::Counter(self.two.get(cell)?.as_ref()?),
            Storage::Three => Content::Counter(self.three.get(cell)?.as_ref()?),
            Storage::Four => Content::Counter(self.four.get(cell)?.as_ref()?),
            Storage::Many => Content::Counter(self.many.get(cell)?.as_ref()?),
            Storage::Hash => Content::Hash(self.hashes.get(cell)?),
            Storage::Set => Content::Set(self.sets.get(cell)?),
            Storage::SortedSet => Content::SortedSet(self.scores.get(cell)?),
            Storage::List => Content::List(self.lists.get(cell)?),
            Storage::Object => Content::Object(self.objects.get(cell)?.as_deref()?),
        })
    }

    /// Returns each writer's sum of a compact counter, or `None` for any other content.
    #[inline]
    pub(crate) fn partials_mut<'a>(
        &'a mut self,
        short: &'a mut Short,
    ) -> Option<&'a mut [PackedSum]> {
        let (storage, cell) = match short {
            Short::Here(partial) => return Some(std::slice::from_mut(partial)),
            Short::Elsewhere(storage, cell) => (storage, u32::from_le_bytes(*cell)),
        };
        match storage {
            Storage::Two => Some(self.two.get_mut(cell)?.as_mut()?),
            Storage::Three => Some(self.three.get_mut(cell)?.as_mut()?),
            Storage::Four => Some(self.four.get_mut(cell)?.as_mut()?),
            Storage::Many => self.many.get_mut(cell)?.as_deref_mut(),
            _ => None,
        }
    }

    #[inline]
    pub(crate) fn object_mut(&mut self, short: Short) -> Option<&mut Object> {
        let Short::Elsewhere(Storage::Object, cell) = short else {
            return None;
        };
        self.objects
            .get_mut(u32::from_le_bytes(cell))?
            .as_deref_mut()
    }

    /// Stores a compact counter, in the smallest encoding for its number of writers.
    pub(crate) fn insert_partials(&mut self, partials: &[PackedSum]) -> Short {
        let (storage, cell) = match *partials {
            [one] => return Short::Here(one),
            [a, b] => (Storage::Two, self.two.insert(Some([a, b]))),
            [a, b, c] => (Storage::Three, self.three.insert(Some([a, b, c]))),
            [a, b, c, d] => (Storage::Four, self.four.insert(Some([a, b, c, d]))),
            _ => (Storage::Many, self.many.insert(Some(partials.into()))),
        };
        Short::Elsewhere(storage, cell.to_le_bytes())
    }

    /// Returns the content of one type, if there is nothing else under its key.
    pub(super) fn part_mut<T: Unboxed>(&mut self, short: Short) -> Option<&mut T> {
        let Short::Elsewhere(storage, cell) = short else {
            return None;
        };
        if storage == T::STORAGE {
            T::slab(self).get_mut(u32::from_le_bytes(cell))
        } else {
            None
        }
    }

    pub(super) fn insert_object(&mut self, object: Object) -> Short {
        Short::Elsewhere(
            Storage::Object,
            self.objects.insert(Some(Box::new(object))).to_le_bytes(),
        )
    }

    /// Replaces an object with a more compact encoding, if it has one.
    pub(super) fn compact(&mut self, short: &mut Short) {
        let Some(object) = self.object_mut(*short) else {
            return;
        };

        let compact = if let Some(partials) = object.partials() {
            self.insert_partials(&partials)
        } else if object.only_part().is_some() {
            let only = object.parts.iter_mut().next();
            match only {
                Some(AnyPart::Hash(part)) => std::mem::take(&mut **part).insert_into(self),
                Some(AnyPart::Set(part)) => std::mem::take(&mut **part).insert_into(self),
                Some(AnyPart::SortedSet(part)) => std::mem::take(&mut **part).insert_into(self),
                Some(AnyPart::List(part)) => std::mem::take(&mut **part).insert_into(self),
                _ => return,
            }
        } else {
            return;
        };
        self.free(std::mem::replace(short, compact));
    }

    pub(crate) fn free(&mut self, short: Short) {
        let Short::Elsewhere(storage, cell) = short else {
            return;
        };
        let cell = u32::from_le_bytes(cell);
        match storage {
            Storage::Two => _ = self.two.take(cell),
            Storage::Three => _ = self.three.take(cell),
            Storage::Four => _ = self.four.take(cell),
            Storage::Many => _ = self.many.take(cell),
            Storage::Hash => _ = self.hashes.take(cell),
            Storage::Set => _ = self.sets.take(cell),
            Storage::SortedSet => _ = self.scores.take(cell),
            Storage::List => _ = self.lists.take(cell),
            Storage::Object => _ = self.objects.take(cell),
        }
    }

    /// Returns the size of the allocated cells that have no content.
    pub(crate) fn spare(&self) -> usize {
        let counters =
            self.two.spare() + self.three.spare() + self.four.spare() + self.many.spare();
        let parts =
            self.hashes.spare() + self.sets.spare() + self.scores.spare() + self.lists.spare();
        counters + parts + self.objects.spare()
    }

    /// Returns the content of a table entry as an object, converting a compact encoding first.
    pub(super) fn expand(&mut self, short: &mut Short) -> Option<&mut Object> {
        let object = match *short {
            Short::Elsewhere(Storage::Object, _) => return self.object_mut(*short),
            Short::Elsewhere(Storage::Hash, _) => self.take_part::<Fields>(*short)?,
            Short::Elsewhere(Storage::Set, _) => self.take_part::<Members>(*short)?,
            Short::Elsewhere(Storage::SortedSet, _) => self.take_part::<SortedSet>(*short)?,
            Short::Elsewhere(Storage::List, _) => self.take_part::<List>(*short)?,
            _ => self.get(short)?.to_object().into_owned(),
        };

        self.free(*short);
        *short = self.insert_object(object);
        self.object_mut(*short)
    }

    fn take_part<T: Unboxed + Typed>(&mut self, short: Short) -> Option<Object> {
        Some(Object::of_part(std::mem::take(self.part_mut::<T>(short)?)))
    }
}

#[cfg(test)]
impl super::Keyspace {
    /// Puts all small hashes, sets and sorted sets into tables.
    pub(crate) fn expand(&mut self) {
        let Self { contents, seed, .. } = self;
        for fields in contents.hashes.iter_mut() {
            fields.expand(*seed);
        }
        for members in contents.sets.iter_mut() {
            members.expand(*seed);
        }
        for scores in contents.scores.iter_mut() {
            scores.expand(*seed);
        }
        for object in contents.objects.iter_mut().flatten() {
            object.change_all_parts(|part| part.expand(*seed));
        }
    }

    /// Returns the numbers of small hashes, sets and sorted sets that are not in a table.
    pub(crate) fn blocks(&self) -> [usize; 3] {
        let Contents {
            hashes,
            sets,
            scores,
            ..
        } = &self.contents;
        let hashes = hashes
            .iter()
            .filter(|fields| fields.table().is_none() && !fields.is_empty());
        let sets = sets
            .iter()
            .filter(|set| set.table().is_none() && !set.is_empty());
        let scores = scores
            .iter()
            .filter(|scores| scores.table().is_none() && !scores.is_empty());
        [hashes.count(), sets.count(), scores.count()]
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

    /// Returns true for a [plain string](super::plain) that has not expired at a time.
    pub(crate) fn is_plain_string_at(self, now: u64) -> bool {
        let expiry = self.object().and_then(super::plain::expiry_of);
        expiry.is_some_and(|expiry| expiry > now)
    }

    /// Returns true if there is a value. The key's expiry is not checked.
    #[inline]
    pub(crate) fn is_alive(self) -> bool {
        self.kind().is_some()
    }

    /// Returns the type that readers see, or `None` if there is no value.
    #[inline]
    pub(crate) fn kind(self) -> Option<Kind> {
        match self {
            Self::Counter(_) => Some(Kind::String),
            Self::Hash(fields) => fields.is_visible().then_some(Kind::Hash),
            Self::Set(members) => members.is_visible().then_some(Kind::Set),
            Self::SortedSet(scores) => scores.is_visible().then_some(Kind::SortedSet),
            Self::List(list) => list.is_visible().then_some(Kind::List),
            Self::Object(object) => object.kind(),
        }
    }

    /// Returns the part that readers see, or `None` for a string. A collection that is alone in its key is returned
    /// even if it has no visible entry.
    pub(crate) fn visible_part(self) -> Option<&'a dyn Part> {
        match self {
            Self::Counter(_) => None,
            Self::Hash(fields) => Some(fields),
            Self::Set(members) => Some(members),
            Self::SortedSet(scores) => Some(scores),
            Self::List(list) => Some(list),
            Self::Object(object) => object.visible_part().map(|part| &**part),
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
        match self {
            Self::Counter(_) => None,
            Self::Hash(fields) => (fields as &dyn Any).downcast_ref(),
            Self::Set(members) => (members as &dyn Any).downcast_ref(),
            Self::SortedSet(scores) => (scores as &dyn Any).downcast_ref(),
            Self::List(list) => (list as &dyn Any).downcast_ref(),
            Self::Object(object) => object.part(),
        }
    }

    /// Returns the key's scalar, or that of the hash field which `at` names. May return `None` if it has no increments.
    pub(crate) fn counter_at(self, at: &Target<'_>) -> Option<Cow<'a, Scalar>> {
        match self {
            Self::Counter(_) if at.field.is_some() => None,
            Self::Counter(partials) => Some(Cow::Owned(Scalar::of_partials(partials))),
            Self::Hash(fields) => fields.counter(at.field?),
            Self::Set(_) | Self::SortedSet(_) | Self::List(_) => None,
            Self::Object(object) => object.counter_at(at),
        }
    }

    /// Returns the sum to which an incarnation's next increment adds.
    pub(crate) fn own_increments(
        self,
        at: &Target<'_>,
        incarnation: Incarnation,
    ) -> Option<Increments> {
        match self {
            Self::Object(object) => object.own_increments(at, incarnation),
            Self::Hash(fields) => fields.increments_of(at.field?, incarnation),
            _ => self.counter_at(at)?.increments_of(incarnation).cloned(),
        }
    }

    /// Returns the time from which the key is hidden, or [`NEVER`].
    #[inline]
    pub(crate) fn expiry(self) -> u64 {
        self.object().map_or(NEVER, Object::expiry)
    }

    /// Begins the lookup of a field or a member, if there is a table of them.
    #[inline]
    pub(crate) fn begin_lookup(self, name: &[u8]) -> Option<PendingLookup<'a>> {
        match self {
            Self::Hash(fields) => Some(fields.table()?.begin_lookup(name)),
            Self::Set(members) => Some(members.table()?.begin_lookup(name)),
            Self::SortedSet(scores) => Some(scores.table()?.begin_lookup(name)),
            _ => None,
        }
    }

    /// Prefetches a small collection, or the entry at a cell of a large one. The result depends on
    /// the bytes read, so that the reads are not optimized away.
    #[inline]
    pub(crate) fn touch(self, cell: u32) -> u64 {
        match self {
            Self::Hash(fields) => fields.touch(cell, Scalar::touch),
            Self::Set(members) => members.touch(cell),
            Self::SortedSet(scores) => {
                scores.touch(cell, |entry| entry.score().map_or(0, f64::to_bits))
            }
            _ => 0,
        }
    }

    /// Returns the string as readers see it.
    pub(crate) fn visible(self, history: &History) -> Visible<'a> {
        match self {
            Self::Counter(sums) => {
                Visible::Sum(Number::from(sums.iter().map(PackedSum::total).sum::<i64>()))
            }
            Self::Hash(_) | Self::Set(_) | Self::SortedSet(_) | Self::List(_) => Visible::Nothing,
            Self::Object(object) => object.visible(history),
        }
    }

    /// Returns the string for commands that read only its length or a range, such as `STRLEN` and `GETRANGE`.
    pub(crate) fn text(self, history: &History) -> Option<Text<'a>> {
        let changed = self
            .object()
            .and_then(|object| object.scalar.changed_text(history));
        changed.or_else(|| self.visible(history).to_bytes().map(Text::Whole))
    }

    pub(crate) const fn object(self) -> Option<&'a Object> {
        if let Self::Object(object) = self {
            Some(object)
        } else {
            None
        }
    }

    /// Returns the content as an object. A compact encoding is cloned into a new one.
    pub(crate) fn to_object(self) -> Cow<'a, Object> {
        match self {
            Self::Counter(partials) => Cow::Owned(Object::of_partials(partials)),
            Self::Hash(fields) => Cow::Owned(Object::of_part(fields.clone())),
            Self::Set(members) => Cow::Owned(Object::of_part(members.clone())),
            Self::SortedSet(scores) => Cow::Owned(Object::of_part(scores.clone())),
            Self::List(list) => Cow::Owned(Object::of_part(list.clone())),
            Self::Object(object) => Cow::Borrowed(object),
        }
    }

    /// Returns how much of the content goes into the next snapshot chunk. See [`chunk_of`].
    pub(crate) fn chunk(self, from: u32, room: usize) -> (Option<u32>, usize) {
        match self {
            Self::Object(object) => object.chunk(from, room),
            _ => chunk_of(&self.visible_part().into_iter(), OVERHEAD, from, room),
        }
    }

    /// Returns the entries in a range of cells for a snapshot, as far as format 4 has their type. The other types are
    /// in [`Self::parts_snapshot`].
    pub(crate) fn snapshot(self, cells: &Range<u32>) -> ObjectSnapshot<'a> {
        let rest = ObjectSnapshot::default();
        match self {
            Self::Object(object) => object.snapshot(cells),
            Self::Counter(sums) => ObjectSnapshot {
                scalar: Cow::Owned(Scalar::of_partials(sums)),
                ..rest
            },
            Self::Hash(fields) => ObjectSnapshot {
                fields: fields.snapshot(cells.clone()),
                ..rest
            },
            Self::Set(members) => ObjectSnapshot {
                members: members.snapshot(cells.clone()),
                ..rest
            },
            Self::SortedSet(_) | Self::List(_) => rest,
        }
    }

    /// Returns the part of a snapshot that format 5 introduced, for a range of cells. Returns `None` if that
    /// part is empty.
    pub(crate) fn parts_snapshot(
        self,
        cells: &Range<u32>,
        history: &History,
    ) -> Option<PartsSnapshot<'a>> {
        let part = match self {
            Self::Object(object) => return object.parts_snapshot(cells, history),
            Self::Counter(_) | Self::Hash(_) | Self::Set(_) => return None,
            Self::SortedSet(scores) => AnySnapshot::SortedSet(scores.snapshot(cells.clone())),
            Self::List(list) => AnySnapshot::List(list.snapshot(cells.clone())),
        };
        Some(PartsSnapshot {
            parts: vec![part],
            ..PartsSnapshot::default()
        })
    }

    /// Returns the estimated size of what readers see, in bytes, from at most `samples` entries.
    pub(crate) fn memory(self, history: &History, samples: usize) -> usize {
        match self.visible_part() {
            Some(part) => part.memory(history, samples),
            None => self.text(history).map_or(0, |text| text.len()),
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collections::name::Name;

    #[test]
    fn keys_and_counters_have_the_documented_sizes() {
        assert_eq!(size_of::<Short>(), 17);
        assert_eq!(size_of::<Option<(Name, Short)>>(), 38);
        assert_eq!(size_of::<Option<[PackedSum; 2]>>(), 34);
        let sizes = [
            size_of::<Fields>(),
            size_of::<Members>(),
            size_of::<SortedSet>(),
            size_of::<List>(),
        ];
        assert_eq!(sizes, [16; 4]);
    }
}
