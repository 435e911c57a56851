//! The encoding of a scalar in the [block](Block) of a small hash or sorted set.
//!
//! Change numbers and times are stored as differences from the block's [`Origin`]. A *sum* is one entry of a counter:
//! the [`Increments`] of one incarnation, or the [`Folded`] ones of several.
//!
//! | encoding | content | bytes |
//! |---|---|---|
//! | 0 | a value with the incarnation and time of the origin | number, value |
//! | 1 | any value | number, incarnation, time, value |
//! | 2 | sums of a counter | count, sums |
//! | 3 | sums on top of a written value | count, sums, and a value in encoding 1 |
//! | 2 | a field with [annotations](super::expiry) | 0, expiry, their length, annotations, encoding of the rest, rest |
//!
//! An *annotation* is metadata about a field's expiry, which the scalar stores among its writes.
//!
//! Concurrent values, which are rare and short-lived, have no encoding: the block then becomes a table. The common
//! changes have fast paths that work on the encoded bytes.

use std::borrow::Cow;

use serde_bytes::Bytes;

use super::expiry::{annotation_of, timing};
use super::value::{ScalarWrite, Value, ValueState};
use super::{Folded, Increments, More, Scalar, Visible, is_seen};
use crate::causal::{Author, Dot, HELD, Incarnation, NEVER};
use crate::collections::{Block, BlockEntry, MAX_PACKED_BYTES, MAX_PACKED_ENTRIES, Origin, Packed};
use crate::number::Number;
use crate::types::Change;
use crate::varint::{take, unzigzag, write, zigzag};

// The flags in the three low bits of an encoded sum's header. The other bits hold the distance from its first
// change number to its last.

/// The sum is folded.
const FOLDED: u64 = 1;
/// The first increments of the sum are removed. Their last change number and their total follow the sum's total.
const REMOVED: u64 = 2;
/// The total is an `i64`.
const INTEGER: u64 = 4;

/// The encoding of an annotated field. A count of 0 distinguishes it from the sums of a counter.
const ANNOTATED: u8 = 2;

/// The encoding of the rest of an annotated field that has no value.
const NO_VALUE: u8 = 4;

impl Packed for Scalar {
    fn origin(&self) -> Origin {
        let increments = self.increments().iter().map(|sum| sum.last);
        let sums = increments.chain(self.folded().iter().map(|sum| sum.last));
        let write = self.present_writes().next();
        let dot = write.iter().map(|write| write.dot).chain(sums).next();
        Origin {
            dot: dot.unwrap_or(Dot::MIN),
            time: write.map_or(0, |write| write.at),
        }
    }

    fn is_vacant(&self) -> bool {
        self.is_empty()
    }

    fn is_flagged(&self) -> bool {
        self.writes().any(|write| annotation_of(write).is_some())
    }

    fn pack(&self, origin: &Origin, bytes: &mut Vec<u8>) -> Option<u8> {
        if self.writes().any(|write| {
            write.value.state().is_some() || write.value.bytes().len() > MAX_PACKED_BYTES
        }) {
            return pack_annotated(self, origin, bytes);
        }

        let written = self
            .write
            .as_ref()
            .map(|write| (write.dot, write.at, write.value.bytes()));
        match (&self.more, written) {
            (None, written) => pack_value(written?, true, origin, bytes).into(),
            (Some(more), _) if !more.writes.is_empty() || more.bits.is_some() => None,
            (Some(more), written) => {
                write(bytes, (more.increments.len() + more.folded.len()) as u64);
                for sum in &more.increments {
                    sum.pack(false, origin, bytes);
                }
                for Folded { last, total } in &more.folded {
                    Increments::new(last.number(), *last, total.clone()).pack(true, origin, bytes);
                }
                Some(2 + written.map_or(0, |written| pack_value(written, false, origin, bytes)))
            }
        }
    }

    fn unpack(encoding: u8, mut bytes: &[u8], origin: &Origin) -> Self {
        if let Some(annotated) = Annotated::of(encoding, bytes) {
            return annotated.unpack(origin);
        }

        let more = (encoding > 1).then(|| {
            let mut more = Box::<More>::default();
            for _ in 0..take(&mut bytes) {
                match Increments::unpack(origin, &mut bytes) {
                    (false, increments) => more.increments.push(increments),
                    (true, Increments { last, total, .. }) => {
                        more.folded.push(Folded { last, total });
                    }
                }
            }
            more
        });

        let write = (encoding != 2).then(|| {
            let (dot, at) = take_change(encoding, origin, &mut bytes);
            ScalarWrite {
                dot,
                at,
                value: Value::Whole(bytes.into()),
            }
        });
        Self { write, more }
    }
}

/// The parts of an encoded annotated field.
struct Annotated<'a> {
    /// The time from which the field is hidden, or 0 if the block must become a table before the field is read.
    until: u64,
    annotations: &'a [u8],
    encoding: u8,
    value: &'a [u8],
}

impl<'a> Annotated<'a> {
    /// Parses an entry, or returns `None` if it has no annotations.
    #[inline]
    fn of(encoding: u8, bytes: &'a [u8]) -> Option<Self> {
        if encoding != ANNOTATED {
            return None;
        }

        let mut bytes = bytes.strip_prefix(&[0])?;
        let until = take(&mut bytes);
        let length = usize::try_from(take(&mut bytes)).ok()?;
        let (annotations, rest) = bytes.split_at_checked(length)?;
        let (encoding, value) = rest.split_first()?;
        Some(Self {
            until,
            annotations,
            encoding: *encoding,
            value,
        })
    }

    fn unpack(mut self, origin: &Origin) -> Scalar {
        let has_value = self.encoding != NO_VALUE;
        let mut field = if has_value {
            Scalar::unpack(self.encoding, self.value, origin)
        } else {
            Scalar::default()
        };

        while !self.annotations.is_empty() {
            let dot = origin.take(&mut self.annotations);
            let at = take(&mut self.annotations);
            let length = usize::try_from(take(&mut self.annotations)).unwrap_or(usize::MAX);
            let bytes = self.annotations.split_off(..length).unwrap_or_default();
            field.insert(ScalarWrite {
                dot,
                at,
                value: Value::in_state(ValueState::Expiry, bytes.to_vec()),
            });
        }
        field
    }
}

/// Appends an annotated field, and returns its encoding. Returns `None` if it has no annotations,
/// is too large, or its rest has no encoding.
fn pack_annotated(field: &Scalar, origin: &Origin, bytes: &mut Vec<u8>) -> Option<u8> {
    let timing = timing(field)?;
    if field.size() > MAX_PACKED_BYTES {
        return None;
    }

    let mut rest = field.clone();
    let mut annotations = Vec::new();
    for annotation in rest.take_all(|write| annotation_of(write).is_some()) {
        origin.pack(annotation.dot, &mut annotations);
        write(&mut annotations, annotation.at);
        write(&mut annotations, annotation.value.bytes().len() as u64);
        annotations.extend_from_slice(annotation.value.bytes());
    }
    rest.tidy();

    let needs_table = timing.cleanup > 0 || (HELD..NEVER).contains(&timing.until);
    bytes.push(0);
    write(bytes, if needs_table { 0 } else { timing.until });
    write(bytes, annotations.len() as u64);
    bytes.extend_from_slice(&annotations);

    let at = bytes.len();
    bytes.push(NO_VALUE);
    if !rest.is_empty() {
        bytes[at] = rest.pack(origin, bytes)?;
    }
    Some(ANNOTATED)
}

/// Returns the time from which an annotated field is hidden, or 0 if the block must become a table before the field
/// is read. Returns `None` if the field has no annotations.
#[inline]
pub(crate) fn expiry(encoding: u8, value: &[u8]) -> Option<u64> {
    Annotated::of(encoding, value).map(|annotated| annotated.until)
}

/// Returns the encoding and the bytes of a field without its annotations.
#[inline]
fn without_annotations(encoding: u8, value: &[u8]) -> (u8, &[u8]) {
    Annotated::of(encoding, value).map_or((encoding, value), |annotated| {
        (annotated.encoding, annotated.value)
    })
}

/// Returns the number of a field's sums, and the bytes that begin with them.
fn sums_of<'a>(block: &'a Block<Scalar>, field: &[u8]) -> Option<(u64, &'a [u8])> {
    let entry = block.find(field).ok()?;
    let (encoding, mut bytes) = without_annotations(entry.encoding, entry.value);
    matches!(encoding, 2 | 3).then(|| (take(&mut bytes), bytes))
}

/// Appends a value with its dot and time, and returns the encoding: 0 if `may_be_short` and the value has the
/// incarnation and time of the origin, and otherwise 1.
fn pack_value(
    (dot, at, value): (Dot, u64, &[u8]),
    may_be_short: bool,
    origin: &Origin,
    bytes: &mut Vec<u8>,
) -> u8 {
    let is_short =
        may_be_short && dot.incarnation() == origin.dot.incarnation() && at == origin.time;
    if is_short {
        origin.pack_number(dot, bytes);
    } else {
        origin.pack(dot, bytes);
        write(bytes, zigzag(at.wrapping_sub(origin.time).cast_signed()));
    }
    bytes.extend_from_slice(value);
    u8::from(!is_short)
}

/// Decodes and consumes the header of a value: the change that wrote it, and its time.
fn take_change(encoding: u8, origin: &Origin, bytes: &mut &[u8]) -> (Dot, u64) {
    if encoding == 0 {
        return (origin.take_number(bytes), origin.time);
    }

    let dot = origin.take(bytes);
    (dot, origin.time.wrapping_add_signed(unzigzag(take(bytes))))
}

impl Increments {
    fn pack(&self, is_folded: bool, origin: &Origin, bytes: &mut Vec<u8>) {
        let integer = self.total.as_integer();
        let is_removed = self.removed.0 > 0;
        let flags = [
            (is_folded, FOLDED),
            (is_removed, REMOVED),
            (integer.is_some(), INTEGER),
        ];
        let flags: u64 = flags
            .iter()
            .filter(|(is_set, _)| *is_set)
            .map(|(_, flag)| flag)
            .sum();

        origin.pack(self.last, bytes);
        write(
            bytes,
            self.last.number().wrapping_sub(self.first) << 3 | flags,
        );
        match integer {
            Some(integer) => write(bytes, zigzag(integer)),
            None => self.total.pack(bytes),
        }
        if is_removed {
            write(bytes, self.removed.0);
            self.removed.1.pack(bytes);
        }
    }

    /// Decodes and consumes a sum. The flag in the result is true if it is folded.
    fn unpack(origin: &Origin, bytes: &mut &[u8]) -> (bool, Self) {
        let last = origin.take(bytes);
        let (first, total, removed) = take_sum(bytes);
        let increments = Self {
            removed,
            ..Self::new(last.number().wrapping_sub(first >> 3), last, total)
        };
        (first & FOLDED > 0, increments)
    }
}

/// Decodes the rest of a sum after its last change: the distance to the first change with the flag
/// bits, the total, and the removed prefix.
fn take_sum(bytes: &mut &[u8]) -> (u64, Number, (u64, Number)) {
    let first = take(bytes);
    let total = if first & INTEGER > 0 {
        unzigzag(take(bytes)).into()
    } else {
        Number::unpack(bytes)
    };
    let removed = if first & REMOVED > 0 {
        (take(bytes), Number::unpack(bytes))
    } else {
        (0, Number::ZERO)
    };
    (first, total, removed)
}

/// Returns the field of a hash as readers see it.
#[inline]
pub(crate) fn visible(encoding: u8, value: &[u8]) -> Visible<'_> {
    if encoding < 2 {
        return Visible::Bytes(written(encoding, value));
    }

    let (encoding, value) = without_annotations(encoding, value);
    if encoding == NO_VALUE {
        return Visible::Nothing;
    }
    match decode(encoding, value) {
        (Some(bytes), Some(sum)) if let Some(base) = Number::parse(bytes) => {
            Visible::Sum(base.plus(&sum))
        }
        (Some(bytes), _) => Visible::Bytes(bytes),
        (None, sum) => Visible::Sum(sum.unwrap_or(Number::ZERO)),
    }
}

/// Returns the field of a hash as `HGET` replies with it.
#[inline]
pub(crate) fn text(encoding: u8, value: &[u8]) -> Cow<'_, [u8]> {
    if encoding < 2 {
        written(encoding, value).into()
    } else {
        visible(encoding, value).to_bytes().unwrap_or_default()
    }
}

/// Returns the bytes of an encoded written value, without its header.
#[inline]
pub(super) fn written(encoding: u8, mut bytes: &[u8]) -> &[u8] {
    // Skip the varints before the value. Each ends with a byte below 128.
    let mut numbers = if encoding == 0 { 1 } else { 3 };
    while numbers > 0
        && let Some(byte) = bytes.split_off_first()
    {
        numbers -= u8::from(*byte < 128);
    }
    bytes
}

/// Returns the written value and the sum of the remaining increments, each if the entry has it. The entry must have
/// no annotations.
pub(super) fn decode(encoding: u8, mut bytes: &[u8]) -> (Option<&[u8]>, Option<Number>) {
    let mut sum = None;
    if encoding > 1 {
        let mut all = Number::ZERO;
        for _ in 0..take(&mut bytes) {
            // Skip the dot of the last change.
            take(&mut bytes);
            take(&mut bytes);
            let (_, total, removed) = take_sum(&mut bytes);
            all = all.plus(&total).minus(&removed.1);
        }
        sum = Some(all);
        if encoding == 2 {
            return (None, sum);
        }
    }
    (Some(written(encoding, bytes)), sum)
}

/// Returns the number of sums of a counter in a field.
pub(crate) fn sums_in(block: &Block<Scalar>, field: &[u8]) -> u64 {
    sums_of(block, field).map_or(0, |(count, _)| count)
}

/// Returns the latest sum of an incarnation in a field.
pub(crate) fn increments_of(
    block: &Block<Scalar>,
    field: &[u8],
    incarnation: Incarnation,
) -> Option<Increments> {
    let (count, mut bytes) = sums_of(block, field)?;
    let origin = block.origin();
    let sums = (0..count).map(|_| Increments::unpack(&origin, &mut bytes));
    let own = sums.filter(|(is_folded, sum)| !is_folded && sum.last.incarnation() == incarnation);
    own.last().map(|(_, sum)| sum)
}

/// Applies a write or an increment directly to the encoded bytes. Returns false and changes nothing if the change
/// needs the decoded [`Scalar`].
pub(crate) fn apply(
    block: &mut Block<Scalar>,
    field: &[u8],
    change: &Change<'_>,
    author: &Author<'_>,
) -> bool {
    match change {
        Change::Write { time, value, .. } => write_value(block, field, *time, value, author),
        Change::Increment { total, by, .. } => {
            increment(block, field, total, by, author.dot).is_some()
        }
        _ => false,
    }
}

/// Writes a field that is new, or that has only a value which the author had seen. Returns false and changes
/// nothing in other cases, or if the value does not fit into the block.
pub(crate) fn write_value(
    block: &mut Block<Scalar>,
    field: &[u8],
    time: u64,
    value: &[u8],
    author: &Author<'_>,
) -> bool {
    let dot = author.dot;
    let change = Origin { dot, time };
    let origin = if block.is_empty() {
        change
    } else {
        block.origin()
    };

    let span = match block.find(field) {
        Err(count) if count < MAX_PACKED_ENTRIES => block.size()..block.size(),
        Ok(entry) if is_seen_value(entry.encoding, entry.value, &origin, author) => entry.span,
        _ => return false,
    };

    let is_last = span.end == block.size();
    let pack = |bytes: &mut Vec<u8>| Some(pack_value((dot, time, value), true, &origin, bytes));
    let is_stored = value.len() < MAX_PACKED_BYTES
        && block.put_with(span, field, &origin, MAX_PACKED_BYTES, pack);
    if is_stored && is_last {
        rebase(block, origin, &change);
    }
    is_stored
}

/// Rewrites the whole block, and returns true, if `fields` starts with all its fields in order and the author had
/// seen their values. This is the fast path for applications that store an object as a hash. Otherwise returns
/// false and changes nothing, as it does if a field has increments or annotations, if `fields` has a name twice, or
/// if the result does not fit into a block.
pub(crate) fn write_object(
    block: &mut Block<Scalar>,
    fields: &[(&Bytes, &Bytes)],
    time: u64,
    author: &Author<'_>,
) -> bool {
    if !(1..=MAX_PACKED_ENTRIES).contains(&fields.len()) {
        return false;
    }

    let mut matched = 0;
    let mut origin = None;
    for (name, encoding, value) in block.parts() {
        let is_same = fields
            .get(matched)
            .is_some_and(|(field, _)| name == &field[..]);
        if !is_same {
            return false;
        }
        let origin = origin.get_or_insert_with(|| block.origin());
        if !is_seen_value(encoding, value, origin, author) {
            return false;
        }
        matched += 1;
    }

    let is_repeated = |at: usize| fields[..at].iter().any(|(field, _)| *field == fields[at].0);
    if (matched..fields.len()).any(is_repeated) {
        return false;
    }

    // The change is the origin, so the difference of its number is 0.
    let origin = Origin {
        dot: author.dot,
        time,
    };
    let entries = fields.iter().map(|(field, value)| (&field[..], &value[..]));
    block.replace_all(&origin, 0, entries)
}

/// Returns true if an entry has only a written value, which the author had seen.
fn is_seen_value(encoding: u8, mut value: &[u8], origin: &Origin, author: &Author<'_>) -> bool {
    match encoding {
        0 => is_seen(author, origin.take_number(&mut value)),
        1 => is_seen(author, origin.take(&mut value)),
        _ => false,
    }
}

/// Applies an increment in place. Returns `None` and changes nothing unless it continues the field's only sum, and
/// the encoded sum keeps its length.
pub(crate) fn increment(
    block: &mut Block<Scalar>,
    field: &[u8],
    total: &Number,
    by: &Number,
    dot: Dot,
) -> Option<()> {
    let mut entry = block.find(field).ok().filter(|entry| entry.encoding > 1)?;
    let origin = block.origin();
    let end = entry.span.end;

    // An annotated field has the count 0.
    if take(&mut entry.value) != 1 {
        return None;
    }
    let from = end - entry.value.len();
    let (is_folded, mut increments) = Increments::unpack(&origin, &mut entry.value);
    let until = end - entry.value.len();

    let is_next = increments.last.incarnation() == dot.incarnation() && increments.last < dot;
    if is_folded || !is_next || increments.is_closed(total, by, 0) {
        return None;
    }

    increments.last = dot;
    increments.total = total.clone();
    let mut bytes = Vec::with_capacity(32);
    increments.pack(false, &origin, &mut bytes);
    block.overwrite(from..until, &bytes).then_some(())
}

/// Makes `change`, which wrote the last field, the origin of the block if it wrote the first field
/// too. A client that writes several fields often writes all, and they then take less memory.
fn rebase(block: &mut Block<Scalar>, origin: Origin, change: &Origin) {
    let is_same =
        |dot: Dot, time| (dot.incarnation(), time) == (change.dot.incarnation(), change.time);

    let first = block
        .entries()
        .next()
        .filter(|first| first.encoding == 1 && first.span.end < block.size());
    let is_written = |mut first: BlockEntry<'_>| {
        let (dot, time) = take_change(1, &origin, &mut first.value);
        is_same(dot, time)
    };
    if is_same(origin.dot, origin.time) || !first.is_some_and(is_written) {
        return;
    }

    block.rebase(change, |entry, bytes| {
        if entry.encoding > 1 {
            return Scalar::unpack(entry.encoding, entry.value, &origin)
                .pack(change, bytes)
                .unwrap_or_default();
        }
        let mut value = entry.value;
        let (dot, at) = take_change(entry.encoding, &origin, &mut value);
        pack_value((dot, at, value), true, change, bytes)
    });
}
