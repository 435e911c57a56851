//! The entries of a small hash, set or sorted set in one allocation.
//!
//! ```text
//! length of the origin | origin | entry | entry | …
//! origin: number | incarnation | time, without trailing zeros
//! entry:  length of the name and encoding | length of the value | name | value
//! ```
//!
//! All numbers are varints. The [origin](Origin) is the dot and the time of the value with which the block was
//! created, until a rewrite of the whole block replaces it. Values store numbers and times as differences from the
//! origin, so one entry can change without touching the others. Lookup is a linear scan.
//!
//! Snapshots contain blocks as they are. This layout and the encodings of the values are therefore a
//! stored format.
//!
//! A block becomes a hash table beyond 64 entries or 4 kB, or when a field has concurrent values. It rarely converts
//! back, because a snapshot in progress must then copy the key again.

use std::borrow::Borrow;
use std::marker::PhantomData;
use std::ops::Range;

use smallvec::SmallVec;

use super::cache;
use crate::causal::{Dot, Incarnation};
use crate::varint::{self, take, unzigzag, write, zigzag};

/// Estimated size of a key, a field or a member in a snapshot, without its name and its value, in bytes.
pub(crate) const OVERHEAD: usize = 16;

/// Maximum number of entries of a block, or of a *chunk*: one allocation of the elements of a list or a stream.
pub(crate) const MAX_PACKED_ENTRIES: usize = 64;

/// Maximum size of a block or a chunk, in bytes.
pub(crate) const MAX_PACKED_BYTES: usize = 4096;

/// Size of a buffer that holds most encoded values, in bytes.
const SCRATCH_CAPACITY: usize = 64;

/// The number of low bits of a name's length that hold the encoding of the value.
const ENCODING_BITS: u32 = 2;

/// The bit of the first byte that is set once a [flagged](Packed::is_flagged) value is stored.
const FLAG: u8 = 128;

/// The base from which the dots and times in a block are delta-encoded.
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

    /// Returns true if the value is empty. Storing such a value removes its entry.
    fn is_vacant(&self) -> bool;

    /// Returns true if storing this value must set the block's flag. The flag marks a rare kind of value, so that a
    /// search for it can skip [all other blocks](Block::may_have_flagged).
    fn is_flagged(&self) -> bool {
        false
    }

    /// Appends the encoded value. Returns which of four encodings it used, or `None` if none fits.
    fn pack(&self, origin: &Origin, bytes: &mut Vec<u8>) -> Option<u8>;

    /// Returns the value that [`Packed::pack`] encoded.
    fn unpack(encoding: u8, bytes: &[u8], origin: &Origin) -> Self;

    /// Calls `on_dot` with each dot of an encoded value. Returns `None` if the value is empty or flagged.
    fn visit_dots(
        encoding: u8,
        bytes: &[u8],
        origin: &Origin,
        on_dot: impl FnMut(Dot),
    ) -> Option<()>;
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
    pub(crate) encoding: u8,
    pub(crate) value: &'a [u8],
    /// The byte range of the entry in the block.
    pub(crate) span: Range<usize>,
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
    /// Creates a block of `count` entries. Returns `None` if they are too many or too large, if a value has no
    /// encoding, or if a name occurs twice, as it can in a corrupt snapshot.
    pub(crate) fn of(
        count: usize,
        entries: impl Iterator<Item = (impl AsRef<[u8]> + PartialEq, impl Borrow<V>)>,
    ) -> Option<Self> {
        if count > MAX_PACKED_ENTRIES {
            return None;
        }

        let mut bytes = Vec::with_capacity(count * SCRATCH_CAPACITY / 2);
        let mut names = SmallVec::<[_; MAX_PACKED_ENTRIES]>::new();
        let mut origin = None;
        for (name, value) in entries.filter(|(_, value)| !value.borrow().is_vacant()) {
            let value = value.borrow();
            let origin = origin.get_or_insert_with(|| value.origin());
            if bytes.is_empty() {
                origin.write(&mut bytes);
            }
            if value.is_flagged() {
                bytes[0] |= FLAG;
            }

            write_entry(&mut bytes, name.as_ref(), |bytes| value.pack(origin, bytes))?;
            if bytes.len() > MAX_PACKED_BYTES || names.contains(&name) {
                return None;
            }
            names.push(name);
        }

        Some(Self {
            bytes: bytes[..].into(),
            values: PhantomData,
        })
    }

    /// Returns the bytes for a snapshot, or `None` if the block is empty, flagged or oversized.
    pub(crate) fn stored_bytes(&self) -> Option<&[u8]> {
        let fits = (1..=MAX_PACKED_BYTES).contains(&self.size());
        (fits && !self.may_have_flagged()).then_some(&self.bytes)
    }

    /// Creates a block from [`Self::stored_bytes`], and calls `on_dot` with the dots of its values. Returns `None` if
    /// the bytes are no valid block.
    pub(crate) fn from_stored(bytes: &[u8], mut on_dot: impl FnMut(Dot)) -> Option<Self> {
        let block = Self {
            bytes: bytes.into(),
            values: PhantomData,
        };
        block.stored_bytes()?;
        let mut rest = bytes.get(block.begin()..).filter(|rest| !rest.is_empty())?;
        let origin = Origin::read(&bytes[1..], rest.len());

        let mut names = SmallVec::<[&[u8]; MAX_PACKED_ENTRIES]>::new();
        while !rest.is_empty() {
            let (name, encoding, value) = read_entry(&mut rest)?;
            // Names often share their length and prefix.
            let is_same = |other: &&[u8]| other.last() == name.last() && *other == name;
            if names.len() == MAX_PACKED_ENTRIES || names.iter().any(is_same) {
                return None;
            }
            names.push(name);
            V::visit_dots(encoding, value, &origin, &mut on_dot)?;
        }
        Some(block)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns true if a [flagged](Packed::is_flagged) value was stored. It may have been removed since.
    #[inline]
    pub(crate) fn may_have_flagged(&self) -> bool {
        self.bytes.first().is_some_and(|first| first & FLAG != 0)
    }

    /// Returns the size of the block, in bytes.
    pub(crate) const fn size(&self) -> usize {
        self.bytes.len()
    }

    #[inline]
    pub(crate) fn prefetch(&self) {
        cache::prefetch(&*self.bytes);
    }

    /// Returns the approximate size in a snapshot of the store, in bytes.
    pub(crate) fn snapshot_size(&self) -> usize {
        self.size() + OVERHEAD * self.parts().count()
    }

    /// Returns the entries without decoding their values.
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

    /// Returns each entry's name, encoding and encoded value, in half the time of [`Block::entries`].
    #[inline]
    pub(crate) fn parts(&self) -> impl Iterator<Item = (&[u8], u8, &[u8])> {
        let mut rest = &self.bytes[self.begin()..];
        std::iter::from_fn(move || {
            if let [head @ ..128, length @ ..128, after @ ..] = rest {
                let (name, after) = after.split_at_checked(usize::from(head >> ENCODING_BITS))?;
                let (value, after) = after.split_at_checked(usize::from(*length))?;
                rest = after;
                return Some((name, head & ((1 << ENCODING_BITS) - 1), value));
            }

            if rest.is_empty() {
                return None;
            }
            let entry = self.take_entry(&mut rest);
            Some((entry.name, entry.encoding, entry.value))
        })
    }

    /// Returns the entry with this name. If there is none, the error is the number of entries.
    #[inline]
    pub(crate) fn find(&self, name: &[u8]) -> Result<BlockEntry<'_>, usize> {
        let bytes = &self.bytes[..];
        let last = name.last().copied().unwrap_or(0);
        let mut at = self.begin();
        let mut count = 0;

        while at + 1 < bytes.len() {
            let head = bytes[at];
            let value_len = bytes[at + 1];
            let name_len = usize::from(head >> ENCODING_BITS);
            let mut end = at + 2 + name_len + usize::from(value_len);

            // Names often share their length and prefix, so compare the last byte first. Lengths
            // of more than one byte are rare, and take the slow path.
            let may_match =
                name_len == name.len() && (name_len == 0 || bytes[at + 1 + name_len] == last);
            if may_match || (head | value_len) > 127 {
                let entry = self.take_entry(&mut &bytes[at..]);
                if entry.name == name {
                    return Ok(entry);
                }
                end = entry.span.end;
            }

            at = end;
            count += 1;
        }
        Err(count)
    }

    /// Decodes the first entry of `rest`, a suffix of the block, and advances `rest` past it.
    #[inline]
    fn take_entry<'a>(&self, rest: &mut &'a [u8]) -> BlockEntry<'a> {
        let from = self.size() - rest.len();
        let (name, encoding, value) = read_entry(rest).expect("a block has whole entries");
        BlockEntry {
            name,
            encoding,
            value,
            span: from..self.size() - rest.len(),
        }
    }

    /// Decodes the value of an entry of this block.
    pub(crate) fn value(&self, entry: &BlockEntry<'_>) -> V {
        V::unpack(entry.encoding, entry.value, &self.origin())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], V)> {
        let origin = (!self.is_empty()).then(|| self.origin());
        self.entries().filter_map(move |entry| {
            Some((
                entry.name,
                V::unpack(entry.encoding, entry.value, origin.as_ref()?),
            ))
        })
    }

    /// Changes the value under `name`, starting from the default if there is none. An empty result removes the
    /// entry. If the result does not fit, leaves the block as it was and returns the result as the error.
    pub(crate) fn change(&mut self, name: &[u8], change: impl FnOnce(&mut V)) -> Result<(), V>
    where
        V: Default,
    {
        let (mut value, span, count) = match self.find(name) {
            Ok(entry) => (self.value(&entry), entry.span, 0),
            Err(count) => (V::default(), self.size()..self.size(), count),
        };
        change(&mut value);
        let fits = count < MAX_PACKED_ENTRIES && self.put(span, name, &value);
        if fits { Ok(()) } else { Err(value) }
    }

    /// Changes all values, and removes those that become empty. `change` may only remove parts of a value, which
    /// keeps it encodable.
    pub(crate) fn change_all(&mut self, mut change: impl FnMut(&[u8], &mut V)) {
        for (name, mut value) in std::mem::take(self).iter() {
            change(name, &mut value);
            if !value.is_vacant() {
                // No size limit applies, because the entry must not be lost.
                let is_stored = self.put_within(self.size()..self.size(), name, &value, usize::MAX);
                debug_assert!(is_stored, "the value has an encoding");
            }
        }
    }

    /// Re-encodes all values relative to a new origin. `pack` appends a value and returns its
    /// encoding.
    pub(crate) fn rebase(
        &mut self,
        origin: &Origin,
        pack: impl Fn(&BlockEntry<'_>, &mut Vec<u8>) -> u8,
    ) {
        let mut bytes = Vec::with_capacity(self.size());
        let mut value = Vec::with_capacity(SCRATCH_CAPACITY);
        origin.write(&mut bytes);
        bytes[0] |= self.bytes.first().map_or(0, |first| first & FLAG);

        for entry in self.entries() {
            value.clear();
            let encoding = pack(&entry, &mut value);
            write_head(&mut bytes, entry.name, encoding, value.len());
            bytes.extend_from_slice(entry.name);
            bytes.extend_from_slice(&value);
        }
        self.bytes = bytes.into();
    }

    /// Replaces all entries. The names must be distinct. Each value gets encoding 0 and starts with
    /// `prefix`. Returns false and changes nothing if the entries do not fit.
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
        if entries.len() > MAX_PACKED_ENTRIES || size > MAX_PACKED_BYTES {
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

    /// Replaces the bytes at `span` with an entry; an empty span inserts, and an empty value only removes. Returns
    /// false and changes nothing if the value has no encoding, or the block would become too large.
    pub(crate) fn put(&mut self, span: Range<usize>, name: &[u8], value: &V) -> bool {
        if value.is_vacant() {
            self.replace(span, &[]);
            return true;
        }
        self.put_within(span, name, value, MAX_PACKED_BYTES)
    }

    /// Puts a value that is not empty, unless the block would exceed `max` bytes.
    fn put_within(&mut self, span: Range<usize>, name: &[u8], value: &V, max: usize) -> bool {
        let origin = if self.is_empty() {
            value.origin()
        } else {
            self.origin()
        };

        let is_stored = self.put_with(span, name, &origin, max, |bytes| value.pack(&origin, bytes));
        if is_stored && value.is_flagged() {
            self.bytes[0] |= FLAG;
        }
        is_stored
    }

    /// Like [`Self::put`], but `pack` encodes the value and `max` limits the block's size in bytes. `origin` must be
    /// the block's origin, unless the block is empty. It never removes an entry or sets the block's flag.
    pub(crate) fn put_with(
        &mut self,
        span: Range<usize>,
        name: &[u8],
        origin: &Origin,
        max: usize,
        pack: impl FnOnce(&mut Vec<u8>) -> Option<u8>,
    ) -> bool {
        let mut bytes = Vec::with_capacity(span.len() + SCRATCH_CAPACITY);
        if self.is_empty() {
            origin.write(&mut bytes);
        }
        if write_entry(&mut bytes, name, pack).is_none()
            || self.size() - span.len() + bytes.len() > max
        {
            return false;
        }

        self.replace(span, &bytes);
        true
    }

    /// Replaces a part of the bytes. Returns false and changes nothing if the new part has another length.
    pub(crate) fn overwrite(&mut self, span: Range<usize>, new: &[u8]) -> bool {
        let has_same_len = span.len() == new.len();
        if has_same_len {
            self.bytes[span].copy_from_slice(new);
        }
        has_same_len
    }

    /// Replaces the bytes at `span`. Frees the block if no entry is left.
    fn replace(&mut self, span: Range<usize>, entry: &[u8]) {
        let old = self.size();
        let new = old - span.len() + entry.len();

        let mut bytes = std::mem::take(&mut self.bytes).into_vec();
        bytes.reserve_exact(new.saturating_sub(old));
        if span.end == old {
            bytes.truncate(span.start);
            bytes.extend_from_slice(entry);
        } else {
            bytes.resize(old.max(new), 0);
            bytes.copy_within(span.end..old, span.start + entry.len());
            bytes.truncate(new);
            bytes[span.start..][..entry.len()].copy_from_slice(entry);
        }

        self.bytes = bytes.into();
        if new == self.begin() {
            self.bytes = Box::default();
        }
    }

    /// Returns the offset of the first entry.
    #[inline]
    pub(crate) fn begin(&self) -> usize {
        self.bytes
            .first()
            .map_or(0, |origin| 1 + usize::from(origin & !FLAG))
    }

    /// Decodes the origin. Panics if the block is empty.
    pub(crate) fn origin(&self) -> Origin {
        Origin::read(&self.bytes[1..], self.size() - self.begin())
    }
}

impl Origin {
    /// Decodes an origin that `entries` more bytes follow. With those in the slice, varints are decoded faster.
    #[inline]
    fn read(mut bytes: &[u8], entries: usize) -> Self {
        let mut next = || {
            if bytes.len() > entries {
                take(&mut bytes)
            } else {
                0
            }
        };

        let number = next();
        let incarnation = Incarnation::try_from(next()).unwrap_or(Incarnation::MAX);
        Self {
            dot: Dot::decoded(incarnation, number),
            time: next(),
        }
    }

    fn numbers(&self) -> impl Iterator<Item = u64> {
        let numbers = [self.dot.number(), self.dot.incarnation().into(), self.time];
        let zeros = numbers
            .iter()
            .rev()
            .take_while(|number| **number == 0)
            .count();
        numbers.into_iter().take(numbers.len() - zeros)
    }

    /// Returns the number of bytes that [`Self::write`] adds.
    fn size(&self) -> usize {
        1 + self.numbers().map(varint::size).sum::<usize>()
    }

    /// Appends the origin as the header of a block.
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

    /// Encodes a dot of any incarnation.
    pub(crate) fn pack(&self, dot: Dot, bytes: &mut Vec<u8>) {
        write(bytes, dot.incarnation().into());
        self.pack_number(dot, bytes);
    }

    /// Decodes what [`Self::pack_number`] wrote.
    pub(crate) fn take_number(&self, bytes: &mut &[u8]) -> Dot {
        self.take_number_of(self.dot.incarnation(), bytes)
    }

    /// Decodes what [`Self::pack`] wrote.
    pub(crate) fn take(&self, bytes: &mut &[u8]) -> Dot {
        self.take_number_of(take_incarnation(bytes), bytes)
    }

    fn take_number_of(&self, incarnation: Incarnation, bytes: &mut &[u8]) -> Dot {
        Dot::decoded(
            incarnation,
            self.dot.number().wrapping_add_signed(unzigzag(take(bytes))),
        )
    }
}

/// Decodes the name, the encoding and the value of an entry, and advances past it. Returns `None` if it is truncated.
#[inline]
fn read_entry<'a>(bytes: &mut &'a [u8]) -> Option<(&'a [u8], u8, &'a [u8])> {
    let head = varint::read(bytes)?;
    let value_len = usize::try_from(varint::read(bytes)?).ok()?;
    let name = bytes.split_off(..usize::try_from(head >> ENCODING_BITS).ok()?)?;
    let encoding = (head & ((1 << ENCODING_BITS) - 1)) as u8;
    Some((name, encoding, bytes.split_off(..value_len)?))
}

/// Appends an entry whose value `pack` encodes. Returns `None` if the name is too long or the value has no encoding.
fn write_entry(
    bytes: &mut Vec<u8>,
    name: &[u8],
    pack: impl FnOnce(&mut Vec<u8>) -> Option<u8>,
) -> Option<()> {
    if name.len() > MAX_PACKED_BYTES {
        return None;
    }

    // The head is corrected once the value is encoded.
    let head = bytes.len();
    write_head(bytes, name, 0, 0);
    let length_at = bytes.len() - 1;
    bytes.extend_from_slice(name);

    let value_at = bytes.len();
    let encoding = pack(bytes)?;
    bytes[head] |= encoding;
    let length = bytes.len() - value_at;
    if let Ok(short @ ..128) = u8::try_from(length) {
        bytes[length_at] = short;
    } else {
        let mut long = Vec::new();
        write(&mut long, length as u64);
        bytes.splice(length_at..=length_at, long);
    }
    Some(())
}

/// Appends the two varints that begin an entry. `length` is that of the encoded value.
fn write_head(bytes: &mut Vec<u8>, name: &[u8], encoding: u8, length: usize) {
    write(
        bytes,
        (name.len() as u64) << ENCODING_BITS | u64::from(encoding),
    );
    write(bytes, length as u64);
}

/// Returns the size of an entry whose value has `length` bytes.
const fn entry_size(name: &[u8], length: usize) -> usize {
    varint::size((name.len() as u64) << ENCODING_BITS)
        + varint::size(length as u64)
        + name.len()
        + length
}

pub(crate) fn take_incarnation(bytes: &mut &[u8]) -> Incarnation {
    Incarnation::try_from(take(bytes)).unwrap_or(Incarnation::MAX)
}
