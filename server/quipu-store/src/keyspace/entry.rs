//! How keys are stored. Most have a *compact* encoding, and the others are [objects](Object).
//!
//! | content | memory besides the 40 bytes of the entry |
//! |---|---|
//! | counter with one writer | none |
//! | counter with several writers | 17 bytes for each writer |
//! | [counter with a few ids](CounterWithIds) | about 80 bytes, 32 for each of several ids, and 17 for each of several writers |
//! | [plain string](PlainString) | the value, and about 12 bytes |
//! | [counter with a written value](WrittenCounter) | about 64 bytes, and 17 for each of several writers |
//! | [any other counter](PackedCounter) | about 5 to 12 bytes for each writer, and its written value |
//! | hash, set, sorted set or list, and nothing else | a [block](crate::collections::Block), a chunk or a table |
//! | [HLL](Hll), and nothing else | 72 bytes, and its additions |
//! | any of these with a [single expiry](SingleExpiry) | 32 more bytes, in an array beside the table |
//! | everything else | an [`Object`], and what that allocates |
//!
//! A writer is one incarnation of a site, or all of its ended incarnations whose increments are folded. A counter is
//! packed if it has a fraction, a removed part, or numbers beyond those of [`PackedSum`]. Concurrent writes need an object.
//!
//! The compact encodings are lossless: each [expands](SideTables::expand) to the object that it was made from. So they
//! change no merge result. A key is compacted again after each change, which makes it small as soon as its concurrent
//! values, marks and hidden values are gone.

use std::mem::take;

use super::content::{Content, View};
use super::object::Object;
use crate::collections::name::Name;
use crate::collections::{Slab, SparseArray, TableEntry};
use crate::types::counter::partial_sum::PackedSum;
use crate::types::expiries::SingleExpiry;
use crate::types::{
    AnyPart, CounterWithIds, Fields, Hll, Kind, List, Members, PackedCounter, PlainString,
    SortedSet, WrittenCounter,
};

/// A key in the table: its stored name, and its content.
#[derive(Clone)]
// This puts the name at the same offset in all variants.
#[repr(u8)]
pub(crate) enum KeyEntry {
    /// A counter with one writer.
    OneSum(Name, PackedSum),
    /// A counter with a few writers, and its cell in a slab of the [`SideTables`].
    TwoSums(Name, u32),
    ThreeSums(Name, u32),
    FourSums(Name, u32),
    ManySums(Name, Box<[PackedSum]>),
    CounterWithIds(Name, Box<CounterWithIds>),
    WrittenCounter(Name, Box<WrittenCounter>),
    PackedCounter(Name, PackedCounter),
    String(Name, PlainString),
    Hash(Name, Fields),
    Set(Name, Members),
    SortedSet(Name, SortedSet),
    List(Name, List),
    Hll(Name, Box<Hll>),
    Object(Name, Box<Object>),
}

const _: () = assert!(size_of::<Option<KeyEntry>>() <= 40);
const _: () = assert!(size_of::<Option<[PackedSum; 2]>>() == 34);
const _: () = assert!(size_of::<SingleExpiry>() == 32);

impl KeyEntry {
    /// Returns an entry without a value: an empty collection if `kind` has a compact encoding, or else an object.
    pub(super) fn empty(name: Name, kind: Option<Kind>) -> Self {
        match kind {
            Some(Kind::Hash) => Self::Hash(name, Fields::default()),
            Some(Kind::Set) => Self::Set(name, Members::default()),
            Some(Kind::SortedSet) => Self::SortedSet(name, SortedSet::default()),
            Some(Kind::List) => Self::List(name, List::default()),
            Some(Kind::Hll) => Self::Hll(name, Box::default()),
            _ => Self::Object(name, Box::default()),
        }
    }
}

impl TableEntry for KeyEntry {
    type Value = Self;

    #[inline]
    fn name(&self) -> &Name {
        match self {
            Self::OneSum(name, _)
            | Self::TwoSums(name, _)
            | Self::ThreeSums(name, _)
            | Self::FourSums(name, _)
            | Self::ManySums(name, _)
            | Self::CounterWithIds(name, _)
            | Self::WrittenCounter(name, _)
            | Self::PackedCounter(name, _)
            | Self::String(name, _)
            | Self::Hash(name, _)
            | Self::Set(name, _)
            | Self::SortedSet(name, _)
            | Self::List(name, _)
            | Self::Hll(name, _)
            | Self::Object(name, _) => name,
        }
    }

    fn value(&self) -> &Self {
        self
    }

    fn value_mut(&mut self) -> &mut Self {
        self
    }
}

/// The parts of compact keys that do not fit into their entries.
#[derive(Default)]
pub(super) struct SideTables {
    two: Slab<Option<[PackedSum; 2]>>,
    three: Slab<Option<[PackedSum; 3]>>,
    four: Slab<Option<[PackedSum; 4]>>,
    /// The expiries, by the cell of their key. Each of these keys has a value. A written value without an entry
    /// has the [implied](PlainString::implied_expiry) expiry, and any other key has none.
    pub(super) expiries: SparseArray<SingleExpiry>,
}

impl SideTables {
    /// Returns the content of the entry at a cell.
    #[inline]
    pub(super) fn content<'a>(&'a self, cell: u32, entry: &'a KeyEntry) -> Option<Content<'a>> {
        let view = match entry {
            KeyEntry::OneSum(_, sum) => View::Counter(std::slice::from_ref(sum)),
            KeyEntry::TwoSums(_, at) => View::Counter(self.two.get(*at)?.as_ref()?),
            KeyEntry::ThreeSums(_, at) => View::Counter(self.three.get(*at)?.as_ref()?),
            KeyEntry::FourSums(_, at) => View::Counter(self.four.get(*at)?.as_ref()?),
            KeyEntry::ManySums(_, sums) => View::Counter(sums),
            KeyEntry::CounterWithIds(_, counter) => View::CounterWithIds(counter),
            KeyEntry::WrittenCounter(_, counter) => View::WrittenCounter(counter),
            KeyEntry::PackedCounter(_, counter) => View::PackedCounter(counter),
            KeyEntry::String(_, string) => View::String(string),
            KeyEntry::Hash(_, fields) => View::Hash(fields),
            KeyEntry::Set(_, members) => View::Set(members),
            KeyEntry::SortedSet(_, scores) => View::SortedSet(scores),
            KeyEntry::List(_, list) => View::List(list),
            KeyEntry::Hll(_, hll) => View::Hll(hll),
            KeyEntry::Object(_, object) => return Some(Content::from(&**object)),
        };
        let stored_expiry = self.expiries.get(cell);
        Some(Content {
            view,
            stored_expiry,
        })
    }

    /// Returns each writer's sum of a compact counter, or `None` for any other content.
    #[inline]
    pub(super) fn sums_mut<'a>(
        &'a mut self,
        entry: &'a mut KeyEntry,
    ) -> Option<&'a mut [PackedSum]> {
        match entry {
            KeyEntry::OneSum(_, sum) => Some(std::slice::from_mut(sum)),
            KeyEntry::TwoSums(_, at) => Some(self.two.get_mut(*at)?.as_mut()?),
            KeyEntry::ThreeSums(_, at) => Some(self.three.get_mut(*at)?.as_mut()?),
            KeyEntry::FourSums(_, at) => Some(self.four.get_mut(*at)?.as_mut()?),
            KeyEntry::ManySums(_, sums) => Some(sums),
            KeyEntry::CounterWithIds(_, counter) => Some(&mut counter.sums),
            KeyEntry::WrittenCounter(_, counter) => Some(&mut counter.sums),
            _ => None,
        }
    }

    /// Replaces the sums of a compact counter.
    pub(super) fn replace_sums(&mut self, entry: &mut KeyEntry, sums: &[PackedSum]) {
        if let KeyEntry::WrittenCounter(_, counter) = entry {
            counter.sums = sums.into();
        } else if let KeyEntry::CounterWithIds(_, counter) = entry {
            counter.sums = sums.into();
        } else {
            self.free_sums(entry);
            *entry = self.insert_sums(*entry.name(), sums);
        }
    }

    /// Stores a compact counter, in the smallest encoding for its number of writers.
    pub(super) fn insert_sums(&mut self, name: Name, sums: &[PackedSum]) -> KeyEntry {
        match *sums {
            [one] => KeyEntry::OneSum(name, one),
            [a, b] => KeyEntry::TwoSums(name, self.two.insert(Some([a, b]))),
            [a, b, c] => KeyEntry::ThreeSums(name, self.three.insert(Some([a, b, c]))),
            [a, b, c, d] => KeyEntry::FourSums(name, self.four.insert(Some([a, b, c, d]))),
            _ => KeyEntry::ManySums(name, sums.into()),
        }
    }

    /// Frees the sums of an entry that is replaced or removed.
    pub(super) fn free_sums(&mut self, entry: &KeyEntry) {
        match *entry {
            KeyEntry::TwoSums(_, at) => _ = self.two.take(at),
            KeyEntry::ThreeSums(_, at) => _ = self.three.take(at),
            KeyEntry::FourSums(_, at) => _ = self.four.take(at),
            _ => {}
        }
    }

    /// Returns the size of the allocated cells that have no content.
    pub(super) fn spare(&self) -> usize {
        self.two.spare() + self.three.spare() + self.four.spare() + self.expiries.spare()
    }

    /// Returns the content of an entry as an object, converting a compact encoding first. The old expiry keeps its
    /// place until the entry is [compacted](Self::compact) or removed.
    pub(super) fn expand<'a>(
        &mut self,
        cell: u32,
        entry: &'a mut KeyEntry,
    ) -> Option<&'a mut Object> {
        if let KeyEntry::Object(_, object) = entry {
            return Some(object);
        }

        let expiries = self.content(cell, entry)?.expiries().into_owned();
        let mut object = Box::new(match entry {
            KeyEntry::CounterWithIds(_, counter) => Object::of_counter_with_ids(counter),
            KeyEntry::String(_, string) => Object::of_scalar(string.take_scalar()),
            KeyEntry::Hash(_, fields) => Object::of_part(take(fields)),
            KeyEntry::Set(_, members) => Object::of_part(take(members)),
            KeyEntry::SortedSet(_, scores) => Object::of_part(take(scores)),
            KeyEntry::List(_, list) => Object::of_part(take(list)),
            KeyEntry::Hll(_, hll) => Object::of_part(take(&mut **hll)),
            _ => Object::of_scalar(self.content(cell, entry)?.scalar().into_owned()),
        });
        object.expiries = expiries;

        self.free_sums(entry);
        *entry = KeyEntry::Object(*entry.name(), object);
        self.expand(cell, entry)
    }

    /// Replaces an object with a compact encoding, if it has one.
    pub(super) fn compact(&mut self, cell: u32, entry: &mut KeyEntry) {
        let KeyEntry::Object(name, object) = entry else {
            return;
        };
        let Some((compact, expiry)) = self.take_compact(*name, object) else {
            return self.expiries.remove(cell);
        };

        *entry = compact;
        match expiry {
            Some(expiry) => self.expiries.set(cell, expiry),
            None => self.expiries.remove(cell),
        }
    }

    /// Moves the content of an object into a compact entry, and returns it with the expiry to be stored. Returns `None`
    /// and changes nothing if it has no compact encoding.
    fn take_compact(
        &mut self,
        name: Name,
        object: &mut Object,
    ) -> Option<(KeyEntry, Option<SingleExpiry>)> {
        if object.expired.is_some() {
            return None;
        }
        let expiry = if object.expiries.is_empty() {
            None
        } else {
            Some(
                object
                    .expiries
                    .single()
                    .filter(|_| object.kind().is_some())?,
            )
        };

        if object.scalar.is_empty() {
            let entry = match object.parts.only_mut()? {
                AnyPart::Hash(fields) => KeyEntry::Hash(name, take(fields)),
                AnyPart::Set(members) => KeyEntry::Set(name, take(members)),
                AnyPart::SortedSet(scores) => KeyEntry::SortedSet(name, take(scores)),
                AnyPart::List(list) => KeyEntry::List(name, take(list)),
                // The leftovers of removed shares are found only in objects.
                AnyPart::Hll(hll) if hll.share_ends().next().is_none() => {
                    KeyEntry::Hll(name, take(hll))
                }
                _ => return None,
            };
            Some((entry, expiry))
        } else if !object.parts.is_empty() {
            let AnyPart::Ids(ids) = object.parts.only_mut()? else {
                return None;
            };
            let counter = Box::new(CounterWithIds::of(&object.scalar, ids)?);
            Some((KeyEntry::CounterWithIds(name, counter), expiry))
        } else if let Some(sums) = object.scalar.partials() {
            Some((self.insert_sums(name, &sums), expiry))
        } else if let Some(written) = expiry.and_then(|expiry| take_written(name, object, expiry)) {
            // Without any expiry, a written value would get the implied one.
            Some(written)
        } else {
            let counter = PackedCounter::of(&object.scalar)?;
            Some((KeyEntry::PackedCounter(name, counter), expiry))
        }
    }
}

/// Converts a plain string or a written counter, and returns it with its expiry, unless that is implied.
fn take_written(
    name: Name,
    object: &mut Object,
    expiry: SingleExpiry,
) -> Option<(KeyEntry, Option<SingleExpiry>)> {
    let (write, entry) = if let Some(string) = PlainString::take_from(&mut object.scalar) {
        (string.dot_and_time(), KeyEntry::String(name, string))
    } else {
        let counter = Box::new(WrittenCounter::of(&object.scalar)?);
        (
            counter.written().dot_and_time(),
            KeyEntry::WrittenCounter(name, counter),
        )
    };
    let is_implied = PlainString::implied_expiry(write) == Some(expiry);
    Some((entry, (!is_implied).then_some(expiry)))
}

#[cfg(test)]
impl super::Keyspace {
    /// Puts all small hashes, sets and sorted sets into tables.
    pub(crate) fn expand(&mut self) {
        let seed = self.seed;
        for cell in 0..self.end() {
            if let Some(entry) = self.table.at_mut(cell) {
                let object = self.side.expand(cell, entry).unwrap();
                object.change_all_parts(|part| part.expand(seed));
                self.side.compact(cell, entry);
            }
        }
    }

    /// Turns all keys into objects, so that the next command or change takes no fast path.
    pub(crate) fn expand_to_objects(&mut self) {
        for cell in 0..self.end() {
            if let Some(entry) = self.table.at_mut(cell) {
                self.side.expand(cell, entry);
            }
        }
    }

    /// Returns the numbers of small hashes, sets and sorted sets that are not in a table.
    pub(crate) fn blocks(&self) -> [usize; 3] {
        let mut counts = [0; 3];
        for (_, entry) in self.table.iter() {
            match entry {
                KeyEntry::Hash(_, Fields::Small(_)) => counts[0] += 1,
                KeyEntry::Set(_, Members::Small(_)) => counts[1] += 1,
                KeyEntry::SortedSet(_, SortedSet::Small(_)) => counts[2] += 1,
                _ => {}
            }
        }
        counts
    }
}
