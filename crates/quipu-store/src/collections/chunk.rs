//! Some elements of a list or a stream in one allocation.
//!
//! ```text
//! element: form and length of the value | position | value
//! ```
//!
//! A position is the difference to the previous one, and its [type](SimplePosition) says how: most often it
//! is that of the author's next change. Such elements take one or two bytes beside their values. All numbers
//! have one byte for each 7 bits. Snapshots of the store contain chunks, so their encoding never changes.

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

/// The position of an element with one value, as nearly all are.
pub(crate) trait SimplePosition: Copy + Debug + PartialEq {
    /// The position of any element.
    type Position: Clone + Debug + Ord + From<Self> + Serialize + DeserializeOwned;

    /// The part of the previous elements to which the next one is compared.
    type Last: Copy + Debug + Default + PartialEq;

    /// Returns the simple position of a value that was written at a position, if it has one.
    fn of(position: &Self::Position, write: &Write<'_>) -> Option<Self>;

    fn compare(&self, position: &Self::Position) -> Ordering;

    /// Returns the number of the change that wrote the value, and the [time](Write::time).
    fn change(&self) -> (u64, u64);

    /// Appends the difference to the previous elements. Returns one of the forms 0 to 4.
    fn pack(self, incarnation: Incarnation, last: &mut Self::Last, bytes: &mut Vec<u8>) -> u8;

    /// Takes what [`SimplePosition::pack`] encoded, or returns `None` for invalid bytes.
    fn unpack(form: u8, last: &mut Self::Last, rest: &mut &[u8]) -> Option<(Incarnation, Self)>;
}

/// The form of an element whose value is a [`GeneralElement`].
const GENERAL: u8 = 5;

/// Bits of the first byte that hold the form. The rest is the length, or [`LONG`].
const FORM_BITS: u32 = 3;
const LONG: u8 = 31;

/// Size of a chunk from which on it gets more memory than it needs when it grows, in bytes.
const SMALL: usize = 512;

/// The size of a position that is no difference, with the form and a length, in bytes. Few are longer.
const POSITION: usize = 32;

/// An element of a chunk.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Element<'a, S> {
    /// An element with one value. The incarnation made the change.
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

/// A value that was written at a position. The last in order is shown.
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

    /// Returns the number of bytes that the element takes at most, apart from its position.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Simple { value, .. } => value.len() + 1,
            Self::General(general) => general.len() + 1,
        }
    }

    /// Returns a chunk of only this element. It uses the memory of a general one.
    pub(super) fn into_chunk(self) -> Vec<u8> {
        let mut writer = Encoder::new();
        let Self::General(Cow::Owned(mut general)) = self else {
            writer.add(&self);
            return writer.bytes;
        };
        writer.add_length(general.len());
        writer.bytes[0] |= GENERAL;
        overwrite(&mut general, 0..0, &writer.bytes);
        general
    }

    /// Returns the position and the value of a valid general element with one very long value.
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

    /// Converts the dots into those of another store. Returns `None` if the bytes are damaged.
    pub(crate) fn renamed(self, name: &impl Fn(Dot) -> Dot) -> Option<Self> {
        match self {
            Self::Simple {
                incarnation,
                at,
                value,
            } => {
                let incarnation = name(Dot::new(incarnation, 1)).incarnation();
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
                writes.for_each(|write| write.dot = name(write.dot));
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

    #[inline]
    pub(crate) fn has_value(&self, wanted: &[u8]) -> bool {
        match self {
            Self::Simple { value, .. } => *value == wanted,
            Self::General(general) => decode::<S>(general).visible.value == wanted,
        }
    }

    #[inline]
    pub(crate) fn compare(&self, position: &S::Position) -> Ordering {
        match self {
            Self::Simple { at, .. } => at.compare(position),
            Self::General(general) => compare_general::<S>(general, position),
        }
    }

    /// Removes the values for which `keeps` is false.
    #[inline]
    pub(super) fn filtered(
        &self,
        keeps: &mut dyn FnMut(&S::Position, Write<'_>) -> bool,
    ) -> Filtered<S> {
        match *self {
            Self::Simple {
                incarnation,
                at,
                value,
            } => {
                let stays = keeps(&at.into(), simple_write(incarnation, at, value));
                if stays {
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
                writes.retain(|write| keeps(&at, *write));
                if writes.len() == count {
                    return Filtered::Unchanged;
                }
                Filtered::Replaced(Element::of_several(at, writes))
            }
        }
    }

    /// Returns all values.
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

    /// Returns the values with their times, if the element is a part of a chunk.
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

    /// Returns the value that readers see, if the element is a part of a chunk.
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
            postcard::to_allocvec(general).expect("an element has no part that cannot be encoded");
        Self::General(Cow::Owned(bytes))
    }
}

#[inline]
fn simple_write<S: SimplePosition>(incarnation: Incarnation, at: S, value: &[u8]) -> Write<'_> {
    let (number, time) = at.change();
    Write {
        time,
        value: Bytes::new(value),
        dot: Dot::new(incarnation, number.clamp(1, Dot::PENDING)),
    }
}

#[cold]
fn decode<S: SimplePosition>(bytes: &[u8]) -> GeneralElement<'_, S::Position> {
    postcard::from_bytes(bytes).expect("chunks contain only valid elements")
}

#[cold]
fn compare_general<S: SimplePosition>(bytes: &[u8], position: &S::Position) -> Ordering {
    decode::<S>(bytes).at.cmp(position)
}

/// A place in a chunk at which decoding can resume. It stays valid until an element before it changes.
#[derive(Clone, Copy)]
pub(super) struct ChunkCursor<S: SimplePosition> {
    /// The number of elements before the place.
    pub(super) index: usize,
    /// The number of bytes before the place.
    offset: usize,
    /// The state to which the next element is compared.
    pub(super) last: S::Last,
}

impl<S: SimplePosition> ChunkCursor<S> {
    /// Returns the place before the first element.
    pub(super) fn start() -> Self {
        Self {
            index: 0,
            offset: 0,
            last: S::Last::default(),
        }
    }

    /// Returns the number of elements in the chunk.
    pub(super) fn count(self, chunk: &[u8]) -> usize {
        let mut elements = Elements::at(chunk, self);
        self.index + std::iter::from_fn(|| elements.decode()).count()
    }

    /// Returns the place `count` elements further, or the end of the chunk.
    pub(super) fn advanced(self, chunk: &[u8], count: usize) -> Self {
        let mut elements = Elements::at(chunk, self);
        for _ in 0..count {
            if elements.decode().is_none() {
                break;
            }
        }
        elements.cursor()
    }

    /// Returns the place before the first element that is not before a position, and whether it is at it.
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

/// An [`Element`] in a form that needs no drop: the parts of a simple one, or the bytes of a general one.
type Decoded<'a, S> = (Option<(Incarnation, S)>, &'a [u8]);

/// Decodes the elements of a chunk. Ends at invalid bytes.
#[derive(Clone)]
pub(super) struct Elements<'a, S: SimplePosition> {
    rest: &'a [u8],
    last: S::Last,
    /// The number of decoded elements, and the size of the whole chunk.
    index: usize,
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

    /// Returns the place before the next element.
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

    #[expect(
        clippy::inline_always,
        reason = "the loops that skip elements keep the position in registers"
    )]
    #[inline(always)]
    fn decode(&mut self) -> Option<Decoded<'a, S>> {
        let head = self.rest.split_off_first()?;
        let form = head & ((1 << FORM_BITS) - 1);
        let mut length = usize::from(head >> FORM_BITS);
        if length == usize::from(LONG) {
            length = length.checked_add(usize::try_from(read(&mut self.rest)?).ok()?)?;
        }
        self.index += 1;
        if form == GENERAL {
            self.last = S::Last::default();
            return Some((None, self.take_bytes(length)?));
        }
        let simple = S::unpack(form, &mut self.last, &mut self.rest)?;
        Some((Some(simple), self.take_bytes(length)?))
    }

    #[inline]
    fn take_bytes(&mut self, length: usize) -> Option<&'a [u8]> {
        let bytes;
        (bytes, self.rest) = self.rest.split_at_checked(length)?;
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

    /// Returns what the next element is compared to.
    pub(crate) const fn last(&self) -> S::Last {
        self.last
    }

    pub(crate) fn add(&mut self, element: &Element<'_, S>) {
        let value = match element {
            Element::Simple { value, .. } => *value,
            Element::General(general) => &general[..],
        };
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

    /// Begins an element. Its form is still to be added to the first byte.
    #[inline]
    fn add_length(&mut self, length: usize) {
        let short = u8::try_from(length).map_or(LONG, |length| length.min(LONG));
        self.bytes.push(short << FORM_BITS);
        if short == LONG {
            write(&mut self.bytes, (length - usize::from(LONG)) as u64);
        }
    }
}

/// Replaces the elements between two places of a chunk.
pub(super) fn splice<S: SimplePosition>(
    chunk: &mut Vec<u8>,
    old: &Range<ChunkCursor<S>>,
    new: &[Element<'_, S>],
) {
    if new.is_empty() && old.end.offset == chunk.len() {
        return chunk.truncate(old.start.offset);
    }
    let size: usize = new.iter().map(Element::size).sum();
    let mut writer = Encoder::after(Vec::with_capacity(size + 4 * POSITION), old.start.last);
    for element in new {
        writer.add(element);
    }
    // The next positions can be differences to elements that are gone.
    let mut rest = Elements::at(chunk, old.end);
    while rest.last != writer.last
        && let Some(next) = rest.next()
    {
        writer.add(&next);
    }
    let end = rest.cursor().offset;
    overwrite(chunk, old.start.offset..end, &writer.bytes);
}

fn overwrite(bytes: &mut Vec<u8>, range: Range<usize>, new: &[u8]) {
    let old = bytes.len();
    let end = range.start + new.len();
    if end > range.end {
        let more = end - range.end;
        if old + more > bytes.capacity() {
            // A small list stays small.
            bytes.reserve_exact(more + if old < SMALL { 0 } else { old / 8 });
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
    fn elements_come_back_as_they_were() {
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
    fn damaged_bytes_end_the_elements() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..10_000 {
            let bytes: Vec<u8> = (0..rng.usize(..40)).map(|_| rng.u8(..)).collect();
            assert!(Elements::<Step>::new(&bytes).take(100).count() <= 40);
        }
    }
}
