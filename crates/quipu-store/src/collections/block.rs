//! The entries of a small hash, set or sorted set in one allocation.
//!
//! ```text
//! length of the origin | origin | entry | entry | …
//! origin: incarnation | number | time                          those of the first entry
//! entry:  length of the name and form | length of the value | name | value
//! ```
//!
//! All numbers have one byte for each 7 bits. Values contain numbers and times as differences to the origin,
//! so an entry can change without the others. A search looks at one entry after the other.

use std::marker::PhantomData;
use std::ops::Range;

use crate::causal::{Dot, Incarnation};
use crate::varint::{self, take, unzigzag, write, zigzag};

/// Estimated size of a key, a field or a member in a snapshot, without its name and its value, in bytes.
pub(crate) const OVERHEAD: usize = 16;

/// Maximum number of entries of a block or a chunk.
pub(crate) const ENTRIES: usize = 64;

/// Maximum size of a block or a chunk, in bytes.
pub(crate) const BYTES: usize = 4096;

/// Size of a buffer that holds most encoded values, in bytes.
const SCRATCH: usize = 64;

/// Bits of a length that hold the form of the value.
const FORM_BITS: u32 = 2;

/// The bit of the first byte that is set once a [flagged](Packed::is_flagged) value was put.
const FLAG: u8 = 128;

/// A change to which the others of a block are compared.
#[derive(Clone, Copy)]
pub(crate) struct Origin {
    pub(crate) dot: Dot,
    /// The author's clock, or 0 if the entries have none.
    pub(crate) time: u64,
}

/// A value that a block can hold.
pub(crate) trait Packed: Sized {
    /// Returns the origin of a block that begins with this value.
    fn origin(&self) -> Origin;

    /// Returns true if the entry is to be removed.
    fn is_vacant(&self) -> bool;

    /// Returns true for a rare kind of value, for which most blocks need no search.
    fn is_flagged(&self) -> bool {
        false
    }

    /// Appends the encoded value. Returns one of four forms, or `None` if the value has no encoding.
    fn pack(&self, origin: &Origin, bytes: &mut Vec<u8>) -> Option<u8>;

    /// Returns the value that [`Packed::pack`] encoded.
    fn unpack(form: u8, bytes: &[u8], origin: &Origin) -> Self;
}

/// Entries by name, in the order in which they were added.
#[derive(Clone)]
pub(crate) struct Block<V> {
    bytes: Box<[u8]>,
    values: PhantomData<V>,
}

/// An encoded entry.
#[derive(Clone)]
pub(crate) struct BlockEntry<'a> {
    pub(crate) name: &'a [u8],
    pub(crate) form: u8,
    pub(crate) value: &'a [u8],
    /// The place of the entry in the block.
    pub(crate) place: Range<usize>,
}

impl<V> Default for Block<V> {
    fn default() -> Self {
        Self {
            bytes: Box::default(),
            values: PhantomData,
        }
    }
}

impl<V: Packed> Block<V> {
    /// Creates a block of these entries, if it can hold them.
    pub(crate) fn of<'a>(
        count: usize,
        mut entries: impl Iterator<Item = (&'a [u8], V)>,
    ) -> Option<Self> {
        let mut block = Self::default();
        let fits = count <= ENTRIES
            && entries.all(|(name, value)| block.put(block.size()..block.size(), name, &value));
        fits.then_some(block)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns false if no value is [flagged](Packed::is_flagged).
    #[inline]
    pub(crate) fn may_have_flagged(&self) -> bool {
        self.bytes.first().is_some_and(|first| first & FLAG != 0)
    }

    /// Number of bytes.
    pub(crate) const fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Reads the first and the last byte, so that a short block is cached. The result depends on them.
    #[inline]
    pub(crate) fn touch(&self) -> u64 {
        if let [first, .., last] = self.bytes[..] {
            (first ^ last).into()
        } else {
            0
        }
    }

    /// Returns the approximate size in a snapshot of the store, in bytes.
    pub(crate) fn snapshot_size(&self) -> usize {
        self.size() + OVERHEAD * self.entries().count()
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = BlockEntry<'_>> {
        let mut rest = &self.bytes[self.begin()..];
        std::iter::from_fn(move || {
            if rest.is_empty() {
                None
            } else {
                Some(self.take_entry(&mut rest))
            }
        })
    }

    /// Returns each entry's name, form and encoded value, in half the time of [`Block::entries`].
    #[inline]
    pub(crate) fn parts(&self) -> impl Iterator<Item = (&[u8], u8, &[u8])> {
        let mut rest = &self.bytes[self.begin()..];
        std::iter::from_fn(move || {
            if let [head @ ..128, length @ ..128, after @ ..] = rest {
                let (name, after) = after.split_at_checked(usize::from(head >> FORM_BITS))?;
                let (value, after) = after.split_at_checked(usize::from(*length))?;
                rest = after;
                return Some((name, head & ((1 << FORM_BITS) - 1), value));
            }
            let entry = if rest.is_empty() {
                return None;
            } else {
                self.take_entry(&mut rest)
            };
            Some((entry.name, entry.form, entry.value))
        })
    }

    /// Returns an entry, or the number of entries if there is none with this name.
    #[inline]
    pub(crate) fn find(&self, name: &[u8]) -> Result<BlockEntry<'_>, usize> {
        let bytes = &self.bytes[..];
        let last = name.last().copied().unwrap_or(0);
        let mut at = self.begin();
        let mut count = 0;
        while at + 1 < bytes.len() {
            let (head, length) = (bytes[at], bytes[at + 1]);
            let size = usize::from(head >> FORM_BITS);
            let mut end = at + 2 + size + usize::from(length);
            // Names often have the same length and begin alike. Nearly all lengths have one byte.
            let may_be_it = size == name.len() && (size == 0 || bytes[at + 1 + size] == last);
            if may_be_it || (head | length) > 127 {
                let entry = self.take_entry(&mut &bytes[at..]);
                if entry.name == name {
                    return Ok(entry);
                }
                end = entry.place.end;
            }
            (at, count) = (end, count + 1);
        }
        Err(count)
    }

    /// Takes the entry at the beginning of the bytes, which are the end of the block.
    #[inline]
    fn take_entry<'a>(&self, rest: &mut &'a [u8]) -> BlockEntry<'a> {
        let from = self.size() - rest.len();
        let (form, size, length);
        if let [head @ ..128, short @ ..128, after @ ..] = *rest {
            (form, size, length) = (
                head & ((1 << FORM_BITS) - 1),
                usize::from(head >> FORM_BITS),
                usize::from(*short),
            );
            *rest = after;
        } else {
            let head = take(rest);
            form = (head & ((1 << FORM_BITS) - 1)) as u8;
            [size, length] =
                [head >> FORM_BITS, take(rest)].map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        }
        let (name, after) = rest.split_at(size);
        let (value, after) = after.split_at(length);
        *rest = after;
        BlockEntry {
            name,
            form,
            value,
            place: from..self.size() - after.len(),
        }
    }

    pub(crate) fn value(&self, entry: &BlockEntry<'_>) -> V {
        V::unpack(entry.form, entry.value, &self.origin())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], V)> {
        let origin = (!self.is_empty()).then(|| self.origin());
        self.entries().filter_map(move |entry| {
            Some((
                entry.name,
                V::unpack(entry.form, entry.value, origin.as_ref()?),
            ))
        })
    }

    /// Changes a value. If the block cannot hold the result, it stays, and the result is returned.
    pub(crate) fn change(&mut self, name: &[u8], change: impl FnOnce(&mut V)) -> Result<(), V>
    where
        V: Default,
    {
        let (mut value, place, count) = match self.find(name) {
            Ok(entry) => (self.value(&entry), entry.place, 0),
            Err(count) => (V::default(), self.size()..self.size(), count),
        };
        change(&mut value);
        let fits = count < ENTRIES && self.put(place, name, &value);
        if fits { Ok(()) } else { Err(value) }
    }

    /// Changes all values. A part of a value has an encoding if the value has one.
    pub(crate) fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut V)) {
        for (name, mut value) in std::mem::take(self).iter() {
            change(name, &mut value);
            if !value.is_vacant() {
                // The block may become too large.
                let is_put = self.put_within(self.size()..self.size(), name, &value, usize::MAX);
                debug_assert!(is_put, "the value has an encoding");
            }
        }
    }

    /// Encodes all values anew, for another origin. `pack` appends an encoded value and returns its form.
    pub(crate) fn compare_to(
        &mut self,
        origin: &Origin,
        pack: impl Fn(&BlockEntry<'_>, &mut Vec<u8>) -> u8,
    ) {
        let mut bytes = Vec::with_capacity(self.size());
        let mut value = Vec::with_capacity(SCRATCH);
        origin.write(&mut bytes);
        bytes[0] |= self.bytes.first().map_or(0, |first| first & FLAG);
        for entry in self.entries() {
            value.clear();
            let form = pack(&entry, &mut value);
            write_head(&mut bytes, entry.name, form, value.len());
            bytes.extend_from_slice(entry.name);
            bytes.extend_from_slice(&value);
        }
        self.bytes = bytes.into();
    }

    /// Replaces all entries by some with different names. Each value has form 0 and begins with `prefix`. Returns
    /// false and changes nothing if they do not fit.
    pub(crate) fn replace_all<'a>(
        &mut self,
        origin: &Origin,
        prefix: u8,
        entries: impl ExactSizeIterator<Item = (&'a [u8], &'a [u8])> + Clone,
    ) -> bool {
        let sizes = entries
            .clone()
            .map(|(name, value)| entry_size(name, 1 + value.len()));
        let size = origin.size() + sizes.sum::<usize>();
        if entries.len() > ENTRIES || size > BYTES {
            return false;
        }
        let mut bytes = std::mem::take(&mut self.bytes).into_vec();
        bytes.clear();
        bytes.reserve_exact(size);
        origin.write(&mut bytes);
        for (name, value) in entries {
            write_head(&mut bytes, name, 0, 1 + value.len());
            bytes.extend_from_slice(name);
            bytes.push(prefix);
            bytes.extend_from_slice(value);
        }
        self.bytes = bytes.into();
        true
    }

    /// Puts an entry in place of another one, or of nothing. Returns false and changes nothing if the value
    /// has no encoding, or the block would become too large.
    pub(crate) fn put(&mut self, place: Range<usize>, name: &[u8], value: &V) -> bool {
        if value.is_vacant() {
            self.replace(place, [&[]; 3]);
            return true;
        }
        self.put_within(place, name, value, BYTES)
    }

    /// Puts a value that is not vacant, unless the block would exceed `max` bytes.
    fn put_within(&mut self, place: Range<usize>, name: &[u8], value: &V, max: usize) -> bool {
        let origin = if self.is_empty() {
            value.origin()
        } else {
            self.origin()
        };
        let is_put = self.put_with(place, name, &origin, max, |bytes| {
            value.pack(&origin, bytes)
        });
        if is_put && value.is_flagged() {
            self.bytes[0] |= FLAG;
        }
        is_put
    }

    /// Puts an entry whose value `pack` encodes at a place. Returns false and changes nothing if the value
    /// has no encoding, or the block would exceed `max` bytes. `origin` is that of the block, unless it is new.
    pub(crate) fn put_with(
        &mut self,
        place: Range<usize>,
        name: &[u8],
        origin: &Origin,
        max: usize,
        pack: impl FnOnce(&mut Vec<u8>) -> Option<u8>,
    ) -> bool {
        let mut bytes = Vec::with_capacity(place.len() + SCRATCH);
        let Some(form) = pack(&mut bytes) else {
            return false;
        };
        let length = bytes.len();
        if self.size() + name.len() + length > max {
            return false;
        }
        if self.is_empty() {
            origin.write(&mut bytes);
        }
        write_head(&mut bytes, name, form, length);
        let (value, head) = bytes.split_at(length);
        self.replace(place, [head, name, value]);
        true
    }

    /// Replaces a part of the bytes. Returns false and changes nothing if the new part has another length.
    pub(crate) fn overwrite(&mut self, place: Range<usize>, new: &[u8]) -> bool {
        let is_same = place.len() == new.len();
        if is_same {
            self.bytes[place].copy_from_slice(new);
        }
        is_same
    }

    /// Replaces a part of the bytes.
    fn replace(&mut self, place: Range<usize>, parts: [&[u8]; 3]) {
        let old = self.size();
        let length = parts.iter().map(|part| part.len()).sum::<usize>();
        let new = old - place.len() + length;
        let mut bytes = std::mem::take(&mut self.bytes).into_vec();
        if new > old {
            bytes.reserve_exact(new - old);
            bytes.resize(new, 0);
        }
        if new != old {
            bytes.copy_within(place.end..old, place.start + length);
            bytes.truncate(new);
        }
        let mut at = place.start;
        for part in parts {
            bytes[at..at + part.len()].copy_from_slice(part);
            at += part.len();
        }
        self.bytes = bytes.into();
        if new == self.begin() {
            self.bytes = Box::default();
        }
    }

    /// Returns the place of the first entry.
    #[inline]
    pub(crate) fn begin(&self) -> usize {
        self.bytes
            .first()
            .map_or(0, |origin| 1 + usize::from(origin & !FLAG))
    }

    pub(crate) fn origin(&self) -> Origin {
        let mut bytes = &self.bytes[1..];
        let dot = Dot::new(take_incarnation(&mut bytes), take(&mut bytes));
        Origin {
            dot,
            time: take(&mut bytes),
        }
    }
}

impl Origin {
    fn numbers(&self) -> [u64; 3] {
        [self.dot.incarnation().into(), self.dot.number(), self.time]
    }

    /// Returns the number of bytes that [`Self::write`] adds.
    fn size(&self) -> usize {
        1 + self.numbers().into_iter().map(varint::size).sum::<usize>()
    }

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(u8::try_from(self.size() - 1).expect("three numbers have at most 30 bytes"));
        for number in self.numbers() {
            write(bytes, number);
        }
    }

    /// Encodes the number of a change of the same incarnation.
    pub(crate) fn pack_number(&self, dot: Dot, bytes: &mut Vec<u8>) {
        write(
            bytes,
            zigzag(dot.number().cast_signed() - self.dot.number().cast_signed()),
        );
    }

    pub(crate) fn pack(&self, dot: Dot, bytes: &mut Vec<u8>) {
        write(bytes, dot.incarnation().into());
        self.pack_number(dot, bytes);
    }

    /// Takes a change of the same incarnation.
    pub(crate) fn take_number(&self, bytes: &mut &[u8]) -> Dot {
        self.take_number_of(self.dot.incarnation(), bytes)
    }

    pub(crate) fn take(&self, bytes: &mut &[u8]) -> Dot {
        self.take_number_of(take_incarnation(bytes), bytes)
    }

    fn take_number_of(&self, incarnation: Incarnation, bytes: &mut &[u8]) -> Dot {
        Dot::new(
            incarnation,
            self.dot.number().wrapping_add_signed(unzigzag(take(bytes))),
        )
    }
}

fn write_head(bytes: &mut Vec<u8>, name: &[u8], form: u8, length: usize) {
    write(bytes, (name.len() as u64) << FORM_BITS | u64::from(form));
    write(bytes, length as u64);
}

/// Returns the size of an entry whose value has `length` bytes.
const fn entry_size(name: &[u8], length: usize) -> usize {
    varint::size((name.len() as u64) << FORM_BITS)
        + varint::size(length as u64)
        + name.len()
        + length
}

fn take_incarnation(bytes: &mut &[u8]) -> Incarnation {
    Incarnation::try_from(take(bytes)).unwrap_or(Incarnation::MAX)
}
