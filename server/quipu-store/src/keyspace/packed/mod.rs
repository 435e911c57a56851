//! *Packed* keys: [compact](super::entry) keys as a snapshot has them.
//!
//! A packed key is close to its form in memory, so it is written and loaded without becoming an [`Object`]. Numbers are
//! varints, and bytes follow their length.
//!
//! ```text
//! key:    name | tag | value | number of expiries | expiry | dot of its retained copy
//! value:  sums, or write | sums, or write, or the bytes of a block
//! sums:   number of sums | sum | sum | …
//! sum:    last dot | distance to the first change number, and a bit for "folded" | total
//! write:  dot | time | bytes
//! expiry: dot | since | until
//! dot:    incarnation | change number
//! ```
//!
//! Lists, tables, series, long strings, hashes with expiring fields and counters with more than small integer sums are
//! written like objects.
//!
//! A dot names its writer by an index into the site's list of incarnations. A site that loads a snapshot takes that
//! list from the head, so the indexes usually agree. If one does not, for example because a site has restarted while
//! the snapshot was made, the keys with that index are loaded as objects, and their dots are translated.

use smallvec::SmallVec;

use super::content::{Content, View};
use super::entry::KeyEntry;
use super::object::{Env, Object, PartsSnapshot};
use super::{Keyspace, NEVER};
use crate::causal::{Dot, Incarnation};
use crate::collections::{Block, MAX_PACKED_BYTES, Packed};
use crate::database::namespace_of;
use crate::types::counter::partial_sum::{PackedSum, PartialSum};
use crate::types::expiries::{Expiry, Since, SingleExpiry};
use crate::types::{Fields, Members, PlainString, SortedSet, WrittenCounter};
use crate::varint::{self, unzigzag, write, zigzag};

// The tags. An unpacked key continues with 0 or 1 after its name, so a repair can tell the two apart.
const COUNTER: u8 = 2;
const WRITTEN_COUNTER: u8 = 3;
const STRING: u8 = 4;
const HASH: u8 = 5;
/// A set with integers in decimal. It is read, but never written.
const UNENCODED_SET: u8 = 6;
const SORTED_SET: u8 = 7;
const SET: u8 = 8;

/// A decoded key. Its dots have the incarnation indexes of the store that packed it.
pub(crate) struct PackedKey<'a> {
    pub(crate) name: &'a [u8],
    value: PackedValue,
    expiry: Option<SingleExpiry>,
    /// True if the loading store has another index for one of the incarnations.
    needs_renaming: bool,
}

enum PackedValue {
    Counter(SmallVec<[PackedSum; 1]>),
    WrittenCounter(Box<WrittenCounter>),
    String(PlainString),
    Hash(Fields),
    Set(Members),
    SortedSet(SortedSet),
}

impl Content<'_> {
    /// Appends the packed key. Returns `None` and appends nothing if the content cannot be packed.
    pub(crate) fn pack(self, name: &[u8], bytes: &mut Vec<u8>) -> Option<()> {
        let (tag, block) = match self.view {
            View::Counter(_) => (COUNTER, None),
            View::WrittenCounter(_) => (WRITTEN_COUNTER, None),
            View::String(string) if string.bytes().len() <= MAX_PACKED_BYTES => (STRING, None),
            View::Hash(Fields::Small(block)) => (HASH, Some(block.stored_bytes()?)),
            View::Set(Members::Small(block)) => (SET, Some(block.stored_bytes()?)),
            View::SortedSet(SortedSet::Small(block)) => (SORTED_SET, Some(block.stored_bytes()?)),
            _ => return None,
        };
        write_bytes(bytes, name);
        bytes.push(tag);

        if let Some(string) = self.view.written() {
            let (dot, time) = string.dot_and_time();
            write_dot(bytes, dot);
            write(bytes, time);
            write_bytes(bytes, string.bytes());
        }
        if let sums @ [_, ..] = self.view.sums() {
            write_sums(bytes, sums);
        }
        if let Some(block) = block {
            write_bytes(bytes, block);
        }

        write_expiry(bytes, self.stored_expiry);
        Some(())
    }
}

fn write_bytes(bytes: &mut Vec<u8>, value: &[u8]) {
    write(bytes, value.len() as u64);
    bytes.extend_from_slice(value);
}

fn write_dot(bytes: &mut Vec<u8>, dot: Dot) {
    write(bytes, dot.incarnation().into());
    write(bytes, dot.number());
}

fn write_sums(bytes: &mut Vec<u8>, sums: &[PackedSum]) {
    write(bytes, sums.len() as u64);
    for sum in sums {
        let PartialSum { first, last, total } = sum.partial();
        let distance = zigzag(first.cast_signed() - last.number().cast_signed());
        write_dot(bytes, last);
        write(bytes, distance << 1 | u64::from(sum.is_folded()));
        write(bytes, zigzag(total));
    }
}

fn write_expiry(bytes: &mut Vec<u8>, expiry: Option<&SingleExpiry>) {
    let Some((expiry, retained)) = expiry.map(SingleExpiry::parts) else {
        return bytes.push(0);
    };

    bytes.push(1 + u8::from(retained.is_some()));
    write_dot(bytes, expiry.dot);
    write(bytes, expiry.since.to_bits());
    write(bytes, expiry.until);
    if let Some(dot) = retained {
        write_dot(bytes, dot);
    }
}

/// Decodes packed keys. Each method returns `None` if the bytes are corrupt.
pub(crate) struct PackedKeyReader<'a, 'b> {
    /// The bytes that are still to be read.
    pub(crate) rest: &'a [u8],
    /// For each incarnation, true if the loading store has the same index for it.
    same_indexes: &'b [bool],
    needs_renaming: bool,
}

impl<'a, 'b> PackedKeyReader<'a, 'b> {
    pub(crate) const fn new(bytes: &'a [u8], same_indexes: &'b [bool]) -> Self {
        Self {
            rest: bytes,
            same_indexes,
            needs_renaming: false,
        }
    }

    #[inline]
    pub(crate) fn key(&mut self) -> Option<PackedKey<'a>> {
        let name = self.bytes()?;
        let value = match *self.rest.split_off_first()? {
            COUNTER => PackedValue::Counter(self.sums()?),
            WRITTEN_COUNTER => {
                let counter = WrittenCounter::new(self.string()?, self.sums()?)?;
                PackedValue::WrittenCounter(Box::new(counter))
            }
            STRING => PackedValue::String(self.string()?),
            HASH => PackedValue::Hash(Fields::of_block(self.block()?)),
            SET => PackedValue::Set(Members::from_block(self.block()?)?),
            UNENCODED_SET => PackedValue::Set(Members::from_unencoded_block(&self.block()?)),
            SORTED_SET => PackedValue::SortedSet(SortedSet::Small(self.block()?)),
            _ => return None,
        };
        let expiry = match self.number()? {
            0 => None,
            1 => Some(self.expiry()?),
            2 => Some(self.expiry()?.retained_by(self.dot()?)),
            _ => return None,
        };

        Some(PackedKey {
            name,
            value,
            expiry,
            needs_renaming: std::mem::take(&mut self.needs_renaming),
        })
    }

    fn sums(&mut self) -> Option<SmallVec<[PackedSum; 1]>> {
        // More sums than there are incarnations could overflow when they are added.
        let count = Incarnation::try_from(self.number()?).ok()?;

        let mut sums = SmallVec::new();
        for _ in 0..count {
            let last = self.dot()?;
            let header = self.number()?;
            let total = unzigzag(self.number()?);
            sums.push(if header & 1 == 1 {
                PackedSum::folded(last, total)?
            } else {
                let first = last.number().checked_add_signed(unzigzag(header >> 1))?;
                PackedSum::new(PartialSum { first, last, total })?
            });
        }
        (count > 0).then_some(sums)
    }

    fn string(&mut self) -> Option<PlainString> {
        Some(PlainString::new(self.dot()?, self.number()?, self.bytes()?))
    }

    fn block<V: Packed>(&mut self) -> Option<Block<V>> {
        Block::from_stored(self.bytes()?, |dot| self.check_index(dot))
    }

    fn expiry(&mut self) -> Option<SingleExpiry> {
        SingleExpiry::new(Expiry {
            dot: self.dot()?,
            since: Since::from_bits(self.number()?),
            until: self.number()?,
        })
    }

    fn dot(&mut self) -> Option<Dot> {
        let incarnation = Incarnation::try_from(self.number()?).ok()?;
        let dot = Dot::decoded(incarnation, self.number()?);
        self.check_index(dot);
        Some(dot)
    }

    fn check_index(&mut self, dot: Dot) {
        self.needs_renaming |= self.same_indexes.get(usize::from(dot.incarnation())) != Some(&true);
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.rest.split_off(..length)
    }

    fn number(&mut self) -> Option<u64> {
        varint::read(&mut self.rest)
    }
}

impl PackedKey<'_> {
    /// Returns the content as an object. `name` translates its dots.
    pub(crate) fn to_object(&self, name: &impl Fn(Dot) -> Dot, env: Env<'_>) -> Object {
        let view = match &self.value {
            PackedValue::Counter(sums) => View::Counter(sums),
            PackedValue::WrittenCounter(counter) => View::WrittenCounter(counter),
            PackedValue::String(string) => View::String(string),
            PackedValue::Hash(fields) => View::Hash(fields),
            PackedValue::Set(members) => View::Set(members),
            PackedValue::SortedSet(scores) => View::SortedSet(scores),
        };
        let stored_expiry = self.expiry.as_ref();
        let content = Content {
            view,
            stored_expiry,
        };

        let cells = 0..u32::MAX;
        let more = PartsSnapshot {
            parts: view.newer_parts(&cells),
            sinces: content.expiries().iter().map(|one| one.since).collect(),
            ..PartsSnapshot::default()
        };
        let mut object = Object::default();
        object.restore(content.snapshot(&cells), Some(more), name, env);
        object
    }
}

impl Keyspace {
    /// Loads a packed key in place of any content under its name. If its dots need renaming, `name` translates them.
    #[inline]
    pub(crate) fn load(&mut self, key: PackedKey<'_>, name: &impl Fn(Dot) -> Dot, env: Env<'_>) {
        if key.needs_renaming || self.table.find(key.name).is_some() {
            return self.restore(key.name, |object| *object = key.to_object(name, env));
        }

        let cell = self.table.insert_entry(key.name, |name| match key.value {
            PackedValue::Counter(sums) => self.side.insert_sums(name, &sums),
            PackedValue::WrittenCounter(counter) => KeyEntry::WrittenCounter(name, counter),
            PackedValue::String(string) => KeyEntry::String(name, string),
            PackedValue::Hash(fields) => KeyEntry::Hash(name, fields),
            PackedValue::Set(members) => KeyEntry::Set(name, members),
            PackedValue::SortedSet(scores) => KeyEntry::SortedSet(name, scores),
        });
        if let Some(expiry) = key.expiry {
            self.side.expiries.set(cell, expiry);
        }

        let namespace = namespace_of(key.name);
        let until = key.expiry.map_or(NEVER, |expiry| expiry.until());
        self.cells[usize::from(namespace)].insert(cell);
        self.recount(cell, namespace, (false, NEVER), (true, until));
    }
}

#[cfg(test)]
mod tests;
