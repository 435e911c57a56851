//! The encoding of a scalar in the [block](Block) of a small hash or sorted set.
//!
//! Change numbers and times are stored as differences from the block's [`Origin`]. A *sum* is one entry of a counter:
//! the [`Increments`] of one incarnation, or the [`Folded`] ones of several.
//!
//! | encoding | content | bytes |
//! |---|---|---|
//! | 0 | a value with the incarnation and time of the origin | number, value |
//! | 1 | any value | number, incarnation, time, value |
//! | 2 | sums of a counter | sums |
//! | 3 | sums on top of a written value | sums, and a value in encoding 1 |
//! | 2 | a field with [annotations](super::expiry) | marker, expiry, their length, annotations, encoding of the rest, rest |
//!
//! A sum has a header, its incarnation unless that is the origin's, the number of its first change, and its total.
//! An *annotation* is metadata about a field's expiry, which the scalar stores among its writes.
//!
//! Concurrent values, which are rare and short-lived, have no encoding: the block then becomes a table. The common
//! changes have fast paths that work on the encoded bytes.

use std::borrow::Cow;

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::expiry::{Timing, annotation_of, timing};
use super::value::{ScalarWrite, Value, ValueState};
use super::{More, Scalar, Visible, is_seen};
use crate::causal::{Author, Dot, HELD, Incarnation, NEVER};
use crate::collections::block::take_incarnation;
use crate::collections::{Block, BlockEntry, MAX_PACKED_BYTES, MAX_PACKED_ENTRIES, Origin, Packed};
use crate::number::Number;
use crate::types::counter::merge::{Folded, Increments};
use crate::varint::{take, unzigzag, write, zigzag};

// The flags in the low bits of an encoded sum's header. The other bits hold the distance from its first
// change number to its last.
const FLAG_BITS: u32 = 5;

/// The sum is folded.
const FOLDED: u64 = 1;
/// The first increments of the sum are removed. Their last change number and their total follow the sum's total.
const REMOVED: u64 = 2;
/// The total is an `i64`.
const INTEGER: u64 = 4;
/// The incarnation is not that of the origin.
const FOREIGN: u64 = 8;
/// Another sum follows.
const MORE: u64 = 16;

/// The encoding of an annotated field, and the marker with which it begins. No header of a sum equals it, because a
/// folded sum has no removed part.
pub(super) const ANNOTATED: u8 = 2;
const MARKER: u8 = 3;
const _: () = assert!(MARKER as u64 == FOLDED | REMOVED);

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
            return pack_with_timing(self, timing(self)?, origin, bytes);
        }

        if self.writes().nth(1).is_some() {
            return None;
        }
        pack_content(self, self.write.as_ref(), origin, bytes)
    }

    fn unpack(encoding: u8, mut bytes: &[u8], origin: &Origin) -> Self {
        if let Some(annotated) = Annotated::of(encoding, bytes) {
            return annotated.unpack(origin);
        }

        let more = (encoding > 1).then(|| {
            let mut more = Box::<More>::default();
            for (flags, sum) in take_sums(origin, &mut bytes) {
                if flags & FOLDED == 0 {
                    more.increments.push(sum);
                } else {
                    let Increments { last, total, .. } = sum;
                    more.folded.push(Folded { last, total });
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

    fn visit_dots(
        encoding: u8,
        mut bytes: &[u8],
        origin: &Origin,
        mut on_dot: impl FnMut(Dot),
    ) -> Option<()> {
        if encoding > 1 {
            if bytes.starts_with(&[MARKER]) {
                return None;
            }
            take_sums(origin, &mut bytes).for_each(|(_, sum)| on_dot(sum.last));
        }
        if encoding != 2 {
            on_dot(take_change(encoding, origin, &mut bytes).0);
        }
        Some(())
    }
}

/// Appends the sums of a scalar and its only written value, and returns the encoding. Returns `None` if it has neither,
/// or has changed bits.
fn pack_content(
    scalar: &Scalar,
    write: Option<&ScalarWrite>,
    origin: &Origin,
    bytes: &mut Vec<u8>,
) -> Option<u8> {
    let written = write.map(|write| (write.dot, write.at, write.value.bytes()));
    if scalar.bits().is_some() {
        return None;
    }
    if !scalar.has_sums() {
        return Some(pack_value(written?, true, origin, bytes));
    }

    let mut left = scalar.increments().len() + scalar.folded().len();
    let mut pack = |sum: &Increments, flags| {
        left -= 1;
        sum.pack(if left > 0 { flags | MORE } else { flags }, origin, bytes);
    };
    for sum in scalar.increments() {
        pack(sum, 0);
    }
    for Folded { last, total } in scalar.folded() {
        pack(
            &Increments::new(last.number(), *last, total.clone()),
            FOLDED,
        );
    }
    Some(2 + written.map_or(0, |written| pack_value(written, false, origin, bytes)))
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

        let mut bytes = bytes.strip_prefix(&[MARKER])?;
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

/// Returns true if a field cannot be read from its encoding: it may have hidden values, or its expiry is held.
pub(super) fn needs_table(timing: Timing) -> bool {
    timing.cleanup > 0 || (HELD..NEVER).contains(&timing.until)
}

/// Appends an annotated field, and returns its encoding. Returns `None` if it is too large, or its rest has no encoding.
pub(super) fn pack_with_timing(
    field: &Scalar,
    timing: Timing,
    origin: &Origin,
    bytes: &mut Vec<u8>,
) -> Option<u8> {
    if field.size() > MAX_PACKED_BYTES {
        return None;
    }

    let (annotated, written): (SmallVec<[_; 4]>, SmallVec<[_; 4]>) =
        (field.writes()).partition(|write| annotation_of(write).is_some());
    let mut annotations = Vec::with_capacity(field.size());
    for annotation in annotated {
        origin.pack(annotation.dot, &mut annotations);
        write(&mut annotations, annotation.at);
        write(&mut annotations, annotation.value.bytes().len() as u64);
        annotations.extend_from_slice(annotation.value.bytes());
    }

    bytes.push(MARKER);
    write(bytes, if needs_table(timing) { 0 } else { timing.until });
    write(bytes, annotations.len() as u64);
    bytes.extend_from_slice(&annotations);

    let at = bytes.len();
    bytes.push(NO_VALUE);
    match written[..] {
        [] if !field.has_sums() && field.bits().is_none() => {}
        [] => bytes[at] = pack_content(field, None, origin, bytes)?,
        [write] if write.value.state().is_none() => {
            bytes[at] = pack_content(field, Some(write), origin, bytes)?;
        }
        _ => return None,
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

/// Returns the bytes that begin with a field's sums, if it has any.
fn sums_of<'a>(block: &'a Block<Scalar>, field: &[u8]) -> Option<&'a [u8]> {
    let entry = block.find(field).ok()?;
    let (encoding, bytes) = without_annotations(entry.encoding, entry.value);
    matches!(encoding, 2 | 3).then_some(bytes)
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
    /// Appends the sum. The caller sets the flags [`FOLDED`] and [`MORE`].
    fn pack(&self, mut flags: u64, origin: &Origin, bytes: &mut Vec<u8>) {
        let integer = self.total.as_integer();
        let is_removed = self.removed.0 > 0;
        let is_foreign = self.last.incarnation() != origin.dot.incarnation();
        for (is_set, flag) in [
            (is_removed, REMOVED),
            (integer.is_some(), INTEGER),
            (is_foreign, FOREIGN),
        ] {
            flags |= if is_set { flag } else { 0 };
        }

        write(
            bytes,
            self.last.number().wrapping_sub(self.first) << FLAG_BITS | flags,
        );
        if is_foreign {
            write(bytes, self.last.incarnation().into());
        }
        write(
            bytes,
            zigzag(self.first.wrapping_sub(origin.dot.number()).cast_signed()),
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

    /// Decodes and consumes a sum. Returns it with its header, which has the flags.
    #[inline]
    fn unpack(origin: &Origin, bytes: &mut &[u8]) -> (u64, Self) {
        let header = take(bytes);
        let incarnation = if header & FOREIGN > 0 {
            take_incarnation(bytes)
        } else {
            origin.dot.incarnation()
        };
        let first = origin
            .dot
            .number()
            .wrapping_add_signed(unzigzag(take(bytes)));
        let last = Dot::decoded(incarnation, first.wrapping_add(header >> FLAG_BITS));

        let (total, removed) = take_totals(header, bytes);
        (
            header,
            Self {
                first,
                last,
                total,
                removed,
            },
        )
    }
}

/// Decodes and consumes the sums of a counter, each with its header.
fn take_sums(origin: &Origin, bytes: &mut &[u8]) -> impl Iterator<Item = (u64, Increments)> {
    let mut has_more = true;
    std::iter::from_fn(move || {
        let (header, sum) = has_more.then(|| Increments::unpack(origin, bytes))?;
        has_more = header & MORE > 0;
        Some((header, sum))
    })
}

/// Decodes the end of a sum: its total, and the removed prefix.
#[inline]
fn take_totals(header: u64, bytes: &mut &[u8]) -> (Number, (u64, Number)) {
    let total = if header & INTEGER > 0 {
        unzigzag(take(bytes)).into()
    } else {
        Number::unpack(bytes)
    };
    let removed = if header & REMOVED > 0 {
        (take(bytes), Number::unpack(bytes))
    } else {
        (0, Number::ZERO)
    };
    (total, removed)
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
        let mut header = MORE;
        while header & MORE > 0 {
            header = take(&mut bytes);
            // Skip the incarnation and the first change.
            if header & FOREIGN > 0 {
                take(&mut bytes);
            }
            take(&mut bytes);
            let (total, removed) = take_totals(header, &mut bytes);
            all = all.plus(&total).minus(&removed.1);
        }
        sum = Some(all);
        if encoding == 2 {
            return (None, sum);
        }
    }
    (Some(written(encoding, bytes)), sum)
}

/// Returns true if the counter in a field has more than one sum.
pub(crate) fn has_several_sums(block: &Block<Scalar>, field: &[u8]) -> bool {
    sums_of(block, field).is_some_and(|mut bytes| take(&mut bytes) & MORE > 0)
}

/// Returns the latest sum of an incarnation in a field.
pub(crate) fn increments_of(
    block: &Block<Scalar>,
    field: &[u8],
    incarnation: Incarnation,
) -> Option<Increments> {
    let mut bytes = sums_of(block, field)?;
    let origin = block.origin();
    let sums = take_sums(&origin, &mut bytes);
    let own =
        sums.filter(|(flags, sum)| flags & FOLDED == 0 && sum.last.incarnation() == incarnation);
    own.last().map(|(_, sum)| sum)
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

/// Applies an increment to the encoded bytes. Returns `None` and changes nothing unless it creates the field or continues
/// its only sum.
pub(crate) fn increment(
    block: &mut Block<Scalar>,
    field: &[u8],
    total: &Number,
    by: &Number,
    dot: Dot,
) -> Option<()> {
    let origin = if block.is_empty() {
        Origin { dot, time: 0 }
    } else {
        block.origin()
    };
    let mut bytes = Vec::with_capacity(32);

    let (span, encoding, old_len) = match block.find(field) {
        Err(count) if count < MAX_PACKED_ENTRIES && total == by => {
            Increments::new(dot.number(), dot, total.clone()).pack(0, &origin, &mut bytes);
            (block.size()..block.size(), 2, 0)
        }
        Ok(entry) if entry.encoding > 1 && !entry.value.starts_with(&[MARKER]) => {
            let mut rest = entry.value;
            let (flags, mut sum) = Increments::unpack(&origin, &mut rest);
            let is_next = sum.last.incarnation() == dot.incarnation() && sum.last < dot;
            if flags & (FOLDED | MORE) > 0 || !is_next || sum.is_closed(total, by, 0) {
                return None;
            }

            (sum.last, sum.total) = (dot, total.clone());
            sum.pack(0, &origin, &mut bytes);
            bytes.extend_from_slice(rest);
            (entry.span, entry.encoding, entry.value.len())
        }
        _ => return None,
    };

    let pack = |value: &mut Vec<u8>| {
        value.extend_from_slice(&bytes);
        Some(encoding)
    };
    let is_stored = block.overwrite(span.end - old_len..span.end, &bytes)
        || block.put_with(span, field, &origin, MAX_PACKED_BYTES, pack);
    is_stored.then_some(())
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
