//! Consecutive elements of a list or a stream, in one allocation.
//!
//! ```text
//! element: encoding and length of the value | position | value
//! ```
//!
//! A *position* is the sort key of an element, such as a stream id. Each position is delta-encoded against the
//! previous one, as its [type](SimplePosition) defines. Usually an element comes from the next change of the same
//! author, and the element takes one or two bytes besides its value. All numbers are varints. Snapshots contain
//! chunks, so this encoding must never change.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::Debug;
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::buffer::SharedBytes;
use crate::causal::{Dot, Incarnation};
use crate::varint::{read, write};

/// The compact form of a position, for the common element with a single value. It also identifies the change that
/// wrote the value, so the element needs no separate dot.
pub(crate) trait SimplePosition: Copy + Debug + PartialEq {
    /// The general form of a position, which any element has.
    type Position: Clone + Debug + Ord + From<Self> + Serialize + DeserializeOwned;

    /// The delta-encoding state: what the next element is encoded against.
    type Last: Copy + Debug + Default + PartialEq;

    /// Returns the simple position that represents both `position` and the dot and time of `write`, if there is
    /// one.
    fn of(position: &Self::Position, write: &Write<'_>) -> Option<Self>;

    /// Compares this position with a general one.
    fn compare(&self, position: &Self::Position) -> Ordering;

    /// Returns the sequence number of the change that wrote the value, and its [time](Write::time).
    fn change(&self) -> (u64, u64);

    /// Appends this position as a difference to `last`, and updates `last`. Returns the encoding used, from 0 to 4.
    fn pack(self, incarnation: Incarnation, last: &mut Self::Last, bytes: &mut Vec<u8>) -> u8;

    /// Decodes what [`SimplePosition::pack`] wrote. Returns `None` for invalid bytes.
    fn unpack(encoding: u8, last: &mut Self::Last, rest: &mut &[u8])
    -> Option<(Incarnation, Self)>;
}

/// The encoding of an element whose value is a [`GeneralElement`].
const GENERAL: u8 = 5;

/// The number of low bits of an element's first byte that hold its encoding. The others hold the
/// length.
const ENCODING_BITS: u32 = 3;

/// The length value in the first byte that signals a long element: a varint with the rest of the length
/// follows.
const LONG: u8 = 31;

/// The size in bytes from which a growing chunk reserves spare capacity.
const SLACK_THRESHOLD: usize = 512;

/// Estimated maximum size in bytes of an absolute position with its encoding and length.
const POSITION_SIZE: usize = 32;

/// An element of a chunk.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Element<'a, S> {
    /// An element with one value, written by `incarnation`.
    Simple {
        incarnation: Incarnation,
        at: S,
        value: &'a [u8],
    },
    /// Any other element: an encoded [`GeneralElement`].
    General(Cow<'a, [u8]>),
}

/// An element with several values, or with a position that is not simple.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(bound(deserialize = "P: Deserialize<'de>"))]
pub(crate) struct GeneralElement<'a, P> {
    pub(crate) at: P,
    /// The value that readers see.
    #[serde(borrow)]
    pub(crate) visible: Write<'a>,
    /// The concurrent values.
    #[serde(borrow)]
    pub(crate) others: Vec<Write<'a>>,
}

/// A value written at a position. Among concurrent writes, the greatest by time, value and dot is visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Write<'a> {
    /// The author's clock in milliseconds, or 0 for the value with which an element was pushed. In streams,
    /// the [arrival](crate::types::stream) of a late entry.
    pub(crate) time: u64,
    #[serde(borrow)]
    pub(crate) value: &'a Bytes,
    pub(crate) dot: Dot,
}

/// The result of [`Element::filtered`].
pub(super) enum Filtered<S> {
    Unchanged,
    /// The element with the remaining values, if there are any.
    Replaced(Option<Element<'static, S>>),
}

impl<'a, S: SimplePosition> Element<'a, S> {
    /// Creates an element with one value.
    pub(crate) fn of(at: S::Position, write: Write<'a>) -> Self {
        match S::of(&at, &write) {
            Some(at) => Self::Simple {
                incarnation: write.dot.incarnation(),
                at,
                value: write.value,
            },
            None => Element::of_general(&GeneralElement {
                at,
                visible: write,
                others: Vec::new(),
            }),
        }
    }

    /// Returns the approximate encoded size in bytes. The position of a simple element is not counted.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Simple { value, .. } => value.len() + 1,
            Self::General(general) => general.len() + 1,
        }
    }

    /// Returns a chunk of only this element. Reuses the allocation of an owned general element.
    pub(super) fn into_chunk(self) -> Vec<u8> {
        let mut encoder = Encoder::new();
        let Self::General(Cow::Owned(mut general)) = self else {
            encoder.add(&self);
            return encoder.bytes;
        };

        encoder.add_length(general.len());
        encoder.bytes[0] |= GENERAL;
        overwrite(&mut general, 0..0, &encoder.bytes);
        general
    }

    /// Returns the position and the write of a borrowed general element whose only value has at least
    /// [`SharedBytes::MIN`] bytes. Returns `None` for any other element, and for invalid bytes.
    pub(super) fn long_write(&self) -> Option<(S::Position, Write<'a>)> {
        let Self::General(Cow::Borrowed(general)) = self else {
            return None;
        };
        let GeneralElement {
            at,
            visible,
            others,
        } = postcard::from_bytes(general).ok()?;
        (others.is_empty() && visible.value.len() >= SharedBytes::MIN).then_some((at, visible))
    }

    /// Maps the element's dots to the incarnation indexes of another store. Returns `None` if the bytes are
    /// corrupt.
    pub(crate) fn translated(self, translate: &impl Fn(Dot) -> Dot) -> Option<Self> {
        match self {
            Self::Simple {
                incarnation,
                at,
                value,
            } => {
                let incarnation = translate(Dot::new(incarnation, 1)).incarnation();
                Some(Self::Simple {
                    incarnation,
                    at,
                    value,
                })
            }
            Self::General(general) => {
                let mut general: GeneralElement<'_, S::Position> =
                    postcard::from_bytes(&general).ok()?;
                let writes = std::iter::once(&mut general.visible).chain(&mut general.others);
                for write in writes {
                    write.dot = translate(write.dot);
                }
                Some(Element::of_general(&general))
            }
        }
    }

    #[inline]
    pub(crate) fn position(&self) -> S::Position {
        match self {
            Self::Simple { at, .. } => (*at).into(),
            Self::General(general) => decode::<S>(general).at,
        }
    }

    /// Returns true if the visible value equals `wanted`.
    #[inline]
    pub(crate) fn has_value(&self, wanted: &[u8]) -> bool {
        match self {
            Self::Simple { value, .. } => *value == wanted,
            Self::General(general) => decode::<S>(general).visible.value == wanted,
        }
    }

    /// Compares the element's position with `position`.
    #[inline]
    pub(crate) fn compare(&self, position: &S::Position) -> Ordering {
        match self {
            Self::Simple { at, .. } => at.compare(position),
            Self::General(general) => compare_general::<S>(general, position),
        }
    }

    /// Returns the element without the writes for which `keep` is false.
    #[inline]
    pub(super) fn filtered(
        &self,
        keep: &mut dyn FnMut(&S::Position, Write<'_>) -> bool,
    ) -> Filtered<S> {
        match *self {
            Self::Simple {
                incarnation,
                at,
                value,
            } => {
                let is_kept = keep(&at.into(), simple_write(incarnation, at, value));
                if is_kept {
                    Filtered::Unchanged
                } else {
                    Filtered::Replaced(None)
                }
            }
            Self::General(ref general) => {
                let GeneralElement {
                    at,
                    visible,
                    others: mut writes,
                } = decode::<S>(general);

                writes.insert(0, visible);
                let count = writes.len();
                writes.retain(|write| keep(&at, *write));
                if writes.len() == count {
                    return Filtered::Unchanged;
                }
                Filtered::Replaced(Element::of_several(at, writes))
            }
        }
    }

    /// Returns all concurrent writes, the visible one first.
    pub(crate) fn writes(&self) -> impl Iterator<Item = Write<'_>> {
        let (visible, others) = match self {
            Self::Simple {
                incarnation,
                at,
                value,
            } => (simple_write(*incarnation, *at, value), Vec::new()),
            Self::General(general) => {
                let GeneralElement {
                    visible, others, ..
                } = decode::<S>(general);
                (visible, others)
            }
        };
        std::iter::once(visible).chain(others)
    }

    /// Returns the time and the value of each write, the visible one first. Returns nothing for a general element
    /// that owns its bytes, so use this only on elements that were read from a chunk.
    pub(crate) fn values(&self) -> impl Iterator<Item = (u64, &'a [u8])> {
        let (one, several) = match self {
            Self::Simple { at, value, .. } => (Some((at.change().1, *value)), None),
            Self::General(Cow::Borrowed(general)) => (None, Some(decode::<S>(general))),
            Self::General(Cow::Owned(_)) => (None, None),
        };
        let several = several
            .into_iter()
            .flat_map(|general| std::iter::once(general.visible).chain(general.others));
        one.into_iter()
            .chain(several.map(|write| (write.time, &write.value[..])))
    }

    /// Returns the visible value. It is empty for a general element that owns its bytes, so use this only on
    /// elements that were read from a chunk.
    #[inline]
    pub(crate) fn value(self) -> &'a [u8] {
        match self {
            Self::Simple { value, .. } => value,
            Self::General(Cow::Borrowed(general)) => decode::<S>(general).visible.value,
            Self::General(Cow::Owned(_)) => &[],
        }
    }
}

impl<S: SimplePosition> Element<'static, S> {
    /// Creates an element of concurrent writes. Returns `None` if there are none.
    pub(crate) fn of_several(at: S::Position, mut writes: Vec<Write<'_>>) -> Option<Self> {
        writes.sort();
        let visible = writes.pop()?;
        Some(Self::of_general(&GeneralElement {
            at,
            visible,
            others: writes,
        }))
    }

    fn of_general(general: &GeneralElement<'_, S::Position>) -> Self {
        let bytes =
            postcard::to_vec(general).expect("an element has no part that cannot be encoded");
        Self::General(Cow::Owned(bytes))
    }
}

/// Returns the write that the parts of a simple element represent.
#[inline]
fn simple_write<S: SimplePosition>(incarnation: Incarnation, at: S, value: &[u8]) -> Write<'_> {
    let (number, time) = at.change();
    Write {
        time,
        value: Bytes::new(value),
        dot: Dot::new(incarnation, number.clamp(1, Dot::PENDING)),
    }
}

/// Decodes a general element, which must have been validated.
#[cold]
fn decode<S: SimplePosition>(bytes: &[u8]) -> GeneralElement<'_, S::Position> {
    postcard::from_bytes(bytes).expect("chunks contain only valid elements")
}

#[cold]
fn compare_general<S: SimplePosition>(bytes: &[u8], position: &S::Position) -> Ordering {
    decode::<S>(bytes).at.cmp(position)
}

/// An offset in a chunk at which decoding can resume. Valid until an element before it changes.
#[derive(Clone, Copy)]
pub(super) struct ChunkCursor<S: SimplePosition> {
    /// The number of elements before the cursor.
    pub(super) index: usize,
    /// The number of bytes before the cursor.
    offset: usize,
    /// The state that the next element is encoded against.
    pub(super) last: S::Last,
}

impl<S: SimplePosition> ChunkCursor<S> {
    /// Returns the cursor before the first element.
    pub(super) fn start() -> Self {
        Self {
            index: 0,
            offset: 0,
            last: S::Last::default(),
        }
    }

    /// Returns the number of elements in the whole chunk, by decoding those after the cursor.
    pub(super) fn count(self, chunk: &[u8]) -> usize {
        let mut elements = Elements::at(chunk, self);
        self.index + std::iter::from_fn(|| elements.decode()).count()
    }

    /// Returns the cursor `count` elements further, or the end of the chunk.
    pub(super) fn advanced(self, chunk: &[u8], count: usize) -> Self {
        let mut elements = Elements::at(chunk, self);
        for _ in 0..count {
            if elements.decode().is_none() {
                break;
            }
        }
        elements.cursor()
    }

    /// Advances to the first element at or after `position`. Also returns whether one is exactly
    /// there.
    pub(super) fn advanced_to(self, chunk: &[u8], position: &S::Position) -> (Self, bool) {
        let mut elements = Elements::<S>::at(chunk, self);
        loop {
            let before = elements.cursor();
            let order = match elements.decode() {
                Some((Some((_, at)), _)) => at.compare(position),
                Some((None, general)) => compare_general::<S>(general, position),
                None => Ordering::Greater,
            };
            if order.is_ge() {
                return (before, order.is_eq());
            }
        }
    }
}

/// An [`Element`] without drop glue: the parts of a simple one, or the bytes of a general one.
type Decoded<'a, S> = (Option<(Incarnation, S)>, &'a [u8]);

/// Decodes the elements of a chunk. Ends at invalid bytes.
#[derive(Clone)]
pub(super) struct Elements<'a, S: SimplePosition> {
    rest: &'a [u8],
    last: S::Last,
    /// The number of elements decoded so far.
    index: usize,
    /// The size of the whole chunk, in bytes.
    size: usize,
}

impl<'a, S: SimplePosition> Elements<'a, S> {
    #[inline]
    pub(super) fn new(chunk: &'a [u8]) -> Self {
        Self::at(chunk, ChunkCursor::start())
    }

    #[inline]
    pub(super) fn at(
        chunk: &'a [u8],
        ChunkCursor {
            index,
            offset,
            last,
        }: ChunkCursor<S>,
    ) -> Self {
        Self {
            rest: chunk.get(offset..).unwrap_or_default(),
            last,
            index,
            size: chunk.len(),
        }
    }

    /// Returns the cursor before the next element.
    #[inline]
    pub(super) const fn cursor(&self) -> ChunkCursor<S> {
        ChunkCursor {
            index: self.index,
            offset: self.size - self.rest.len(),
            last: self.last,
        }
    }

    /// Passes the values of at most `max` elements to `visit`, and returns their number. This is faster than the
    /// iterator, because it needs no positions.
    pub(super) fn visit_values(mut self, max: usize, visit: &mut impl FnMut(&'a [u8])) -> usize {
        for count in 0..max {
            let Some((simple, bytes)) = self.decode() else {
                return count;
            };
            visit(if simple.is_some() {
                bytes
            } else {
                decode::<S>(bytes).visible.value
            });
        }
        max
    }

    /// Decodes the next element. Returns `None` at the end of the chunk, and for invalid bytes.
    #[expect(
        clippy::inline_always,
        reason = "the loops that skip elements keep the position in registers"
    )]
    #[inline(always)]
    fn decode(&mut self) -> Option<Decoded<'a, S>> {
        let head = self.rest.split_off_first()?;
        let encoding = head & ((1 << ENCODING_BITS) - 1);
        let mut length = usize::from(head >> ENCODING_BITS);
        if length == usize::from(LONG) {
            let more = usize::try_from(read(&mut self.rest)?).ok()?;
            length = length.checked_add(more)?;
        }

        self.index += 1;
        if encoding == GENERAL {
            self.last = S::Last::default();
            return Some((None, self.take_bytes(length)?));
        }

        let simple = S::unpack(encoding, &mut self.last, &mut self.rest)?;
        Some((Some(simple), self.take_bytes(length)?))
    }

    #[inline]
    fn take_bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(bytes)
    }
}

impl<'a, S: SimplePosition> Iterator for Elements<'a, S> {
    type Item = Element<'a, S>;

    #[inline]
    fn next(&mut self) -> Option<Element<'a, S>> {
        Some(match self.decode()? {
            (Some((incarnation, at)), value) => Element::Simple {
                incarnation,
                at,
                value,
            },
            (None, general) => Element::General(Cow::Borrowed(general)),
        })
    }
}

/// Encodes elements one after the other.
pub(super) struct Encoder<S: SimplePosition> {
    pub(crate) bytes: Vec<u8>,
    last: S::Last,
}

impl<S: SimplePosition> Encoder<S> {
    pub(crate) fn new() -> Self {
        Self::after(Vec::new(), S::Last::default())
    }

    /// Continues a chunk after its last element.
    pub(crate) const fn after(bytes: Vec<u8>, last: S::Last) -> Self {
        Self { bytes, last }
    }

    /// Returns the state that the next element is encoded against.
    pub(crate) const fn last(&self) -> S::Last {
        self.last
    }

    /// Appends an element.
    pub(crate) fn add(&mut self, element: &Element<'_, S>) {
        let value = match element {
            Element::Simple { value, .. } => *value,
            Element::General(general) => &general[..],
        };

        // The encoding is known only once the position is written. It is then added to the first byte.
        let head = self.bytes.len();
        self.add_length(value.len());
        self.bytes[head] |= if let Element::Simple {
            incarnation, at, ..
        } = element
        {
            at.pack(*incarnation, &mut self.last, &mut self.bytes)
        } else {
            self.last = S::Last::default();
            GENERAL
        };
        self.bytes.extend_from_slice(value);
    }

    /// Writes an element's length. The caller adds the encoding to the first byte.
    #[inline]
    fn add_length(&mut self, length: usize) {
        let short = u8::try_from(length).map_or(LONG, |length| length.min(LONG));
        self.bytes.push(short << ENCODING_BITS);
        if short == LONG {
            write(&mut self.bytes, (length - usize::from(LONG)) as u64);
        }
    }
}

/// Replaces the elements between two cursors of a chunk.
pub(super) fn splice<S: SimplePosition>(
    chunk: &mut Vec<u8>,
    old: &Range<ChunkCursor<S>>,
    new: &[Element<'_, S>],
) {
    if new.is_empty() && old.end.offset == chunk.len() {
        return chunk.truncate(old.start.offset);
    }

    let size: usize = new.iter().map(Element::size).sum();
    let mut encoder = Encoder::after(Vec::with_capacity(size + 4 * POSITION_SIZE), old.start.last);
    for element in new {
        encoder.add(element);
    }

    // The following positions may be encoded against removed elements. Re-encode them until both
    // states agree again.
    let mut rest = Elements::at(chunk, old.end);
    while rest.last != encoder.last
        && let Some(next) = rest.next()
    {
        encoder.add(&next);
    }

    let end = rest.cursor().offset;
    overwrite(chunk, old.start.offset..end, &encoder.bytes);
}

/// Replaces a range of `bytes`, like `Vec::splice` but with little spare capacity.
fn overwrite(bytes: &mut Vec<u8>, range: Range<usize>, new: &[u8]) {
    let old = bytes.len();
    let end = range.start + new.len();
    if end > range.end {
        let more = end - range.end;
        if old + more > bytes.capacity() {
            // Small chunks get no slack, so that small lists stay small.
            let slack = if old < SLACK_THRESHOLD { 0 } else { old / 8 };
            bytes.reserve_exact(more + slack);
        }
        bytes.resize(old + more, 0);
    }

    bytes.copy_within(range.end..old, end);
    bytes.truncate(old + end - range.end);
    bytes[range.start..end].copy_from_slice(new);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::list::position::Step;

    fn replace(chunk: &mut Vec<u8>, range: &Range<usize>, new: &[Element<'_, Step>]) {
        let [start, end] =
            [range.start, range.end].map(|index| ChunkCursor::start().advanced(chunk, index));
        splice(chunk, &(start..end), new);
    }

    fn elements(rng: &mut fastrand::Rng, count: usize) -> Vec<Element<'static, Step>> {
        let mut step = Step {
            time: -9,
            author: 1,
            number: 1,
            index: 0,
        };
        let mut incarnation = 0;

        let elements = (0..count).map(|_| {
            match rng.u8(0..6) {
                0 => step.index += 1,
                1 => (step.number, step.index) = (step.number + 1, 0),
                2 => (step.number, step.index, step.time) = (step.number + 1, 0, step.time + 300),
                3 => (step.number, step.index, step.time) = (step.number - 70, 0, step.time + 1),
                4 => {
                    (incarnation, step.author, step.index, step.time) =
                        (1 - incarnation, 7, 5, step.time + 1);
                }
                _ => {
                    let write = |time| Write {
                        time,
                        value: Bytes::new(b"set"),
                        dot: Dot::new(1, time + 1),
                    };
                    step.time += 1;
                    let writes = (1..rng.u64(2..4)).map(write).collect();
                    return Element::of_several(step.into(), writes).unwrap();
                }
            }

            let value = &[b'x'; 300][..*rng.choice(&[0, 5, 30, 31, 32, 300]).unwrap()];
            Element::Simple {
                incarnation,
                at: step,
                value,
            }
        });
        elements.collect()
    }

    #[test]
    fn elements_round_trip() {
        for seed in 0..300 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut chunk = Vec::new();
            let mut all = elements(&mut rng, 20);
            replace(&mut chunk, &(0..0), &all);
            for _ in 0..10 {
                let until = rng.usize(..=all.len());
                let range = rng.usize(..=until)..until;
                let count = rng.usize(..3);
                let new = elements(&mut rng, count);
                replace(&mut chunk, &range, &new);
                all.splice(range, new);
                assert!(Elements::new(&chunk).eq(all.iter().cloned()), "seed {seed}");
            }
        }
    }

    #[test]
    fn elements_of_one_author_take_one_or_two_bytes_beside_their_values() {
        let mut chunk = Vec::new();
        let step = |number| Step {
            time: number / 3,
            author: 1 << 30,
            number,
            index: 0,
        };
        let value = b"20 bytes, and 20 here";
        let element = |number| Element::Simple {
            incarnation: 0,
            at: step(number),
            value,
        };

        let elements: Vec<_> = (0..100).map(element).collect();
        replace(&mut chunk, &(0..0), &elements);
        assert!(chunk.len() < 100 * 23, "{}", chunk.len());
    }

    #[test]
    fn corrupt_bytes_end_the_elements() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..10_000 {
            let bytes: Vec<u8> = (0..rng.usize(..40)).map(|_| rng.u8(..)).collect();
            assert!(Elements::<Step>::new(&bytes).take(100).count() <= 40);
        }
    }
}
