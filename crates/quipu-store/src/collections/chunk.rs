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

use crate::causal::{Dot, Incarnation};
use crate::ordered;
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

/// An element of a chunk.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Element<'a, S> {
    /// An element with one value. The incarnation made the change.
    Simple { incarnation: Incarnation, at: S, value: &'a [u8] },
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

impl<'a, S: SimplePosition> Element<'a, S> {
    pub(crate) fn of(at: S::Position, write: Write<'a>) -> Self {
        match S::of(&at, &write) {
            Some(at) => Self::Simple { incarnation: write.dot.incarnation(), at, value: write.value },
            None => Element::of_general(&GeneralElement { at, visible: write, others: Vec::new() }),
        }
    }

    /// Returns the number of bytes that the element takes at most, apart from its position.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Simple { value, .. } => value.len() + 1,
            Self::General(general) => general.len() + 1,
        }
    }

    /// Converts the dots into those of another store. Returns `None` if the bytes are damaged.
    pub(crate) fn renamed(self, name: &impl Fn(Dot) -> Dot) -> Option<Self> {
        match self {
            Self::Simple { incarnation, at, value } => {
                let incarnation = name(Dot::new(incarnation, 1)).incarnation();
                Some(Self::Simple { incarnation, at, value })
            }
            Self::General(general) => {
                let mut general: GeneralElement<'_, S::Position> = postcard::from_bytes(&general).ok()?;
                let writes = std::iter::once(&mut general.visible).chain(&mut general.others);
                writes.for_each(|write| write.dot = name(write.dot));
                Some(Element::of_general(&general))
            }
        }
    }

    pub(crate) fn position(&self) -> S::Position {
        match self {
            Self::Simple { at, .. } => (*at).into(),
            Self::General(general) => decode::<S>(general).at,
        }
    }

    pub(crate) fn has_value(&self, wanted: &[u8]) -> bool {
        match self {
            Self::Simple { value, .. } => *value == wanted,
            Self::General(general) => decode::<S>(general).visible.value == wanted,
        }
    }

    pub(crate) fn compare(&self, position: &S::Position) -> Ordering {
        match self {
            Self::Simple { at, .. } => at.compare(position),
            Self::General(_) => self.position().cmp(position),
        }
    }

    /// Returns all values.
    pub(crate) fn writes(&self) -> impl Iterator<Item = Write<'_>> {
        let (visible, others) = match self {
            Self::Simple { incarnation, at, value } => {
                let (number, time) = at.change();
                let dot = Dot::new(*incarnation, number.clamp(1, Dot::PENDING));
                (Write { time, value: Bytes::new(value), dot }, Vec::new())
            }
            Self::General(general) => {
                let GeneralElement { visible, others, .. } = decode::<S>(general);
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
        let several =
            several.into_iter().flat_map(|general| std::iter::once(general.visible).chain(general.others));
        one.into_iter().chain(several.map(|write| (write.time, &write.value[..])))
    }

    /// Returns the value that readers see, if the element is a part of a chunk.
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
        ordered::sort(&mut writes);
        let visible = writes.pop()?;
        Some(Self::of_general(&GeneralElement { at, visible, others: writes }))
    }

    fn of_general(general: &GeneralElement<'_, S::Position>) -> Self {
        let bytes = postcard::to_allocvec(general).expect("an element has no part that cannot be encoded");
        Self::General(Cow::Owned(bytes))
    }
}

fn decode<S: SimplePosition>(bytes: &[u8]) -> GeneralElement<'_, S::Position> {
    postcard::from_bytes(bytes).expect("chunks contain only valid elements")
}

/// Decodes the elements of a chunk. Ends at invalid bytes.
#[derive(Clone)]
pub(crate) struct Elements<'a, S: SimplePosition> {
    rest: &'a [u8],
    last: S::Last,
}

impl<'a, S: SimplePosition> Elements<'a, S> {
    pub(crate) fn new(chunk: &'a [u8]) -> Self {
        Self { rest: chunk, last: S::Last::default() }
    }

    /// Returns what the next element is compared to.
    pub(crate) const fn end(&self) -> S::Last {
        self.last
    }
}

impl<'a, S: SimplePosition> Iterator for Elements<'a, S> {
    type Item = Element<'a, S>;

    #[inline]
    fn next(&mut self) -> Option<Element<'a, S>> {
        let head = self.rest.split_off_first()?;
        let form = head & ((1 << FORM_BITS) - 1);
        let mut length = usize::from(head >> FORM_BITS);
        if length == usize::from(LONG) {
            length = length.checked_add(usize::try_from(read(&mut self.rest)?).ok()?)?;
        }
        if form == GENERAL {
            self.last = S::Last::default();
            return Some(Element::General(Cow::Borrowed(self.rest.split_off(..length)?)));
        }
        let (incarnation, at) = S::unpack(form, &mut self.last, &mut self.rest)?;
        Some(Element::Simple { incarnation, at, value: self.rest.split_off(..length)? })
    }
}

/// Encodes elements one after the other.
pub(crate) struct Encoder<S: SimplePosition> {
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
        let short = u8::try_from(value.len()).map_or(LONG, |length| length.min(LONG));
        self.bytes.push(short << FORM_BITS);
        if short == LONG {
            write(&mut self.bytes, (value.len() - usize::from(LONG)) as u64);
        }
        self.bytes[head] |= if let Element::Simple { incarnation, at, .. } = element {
            at.pack(*incarnation, &mut self.last, &mut self.bytes)
        } else {
            self.last = S::Last::default();
            GENERAL
        };
        self.bytes.extend_from_slice(value);
    }
}

pub(crate) fn replace<S: SimplePosition>(chunk: &mut Vec<u8>, range: &Range<usize>, new: &[Element<'_, S>]) {
    let mut old = Elements::<S>::new(chunk);
    (0..range.start).for_each(|_| _ = old.next());
    let from = chunk.len() - old.rest.len();
    let mut writer = Encoder::after(Vec::new(), old.last);
    range.clone().for_each(|_| _ = old.next());
    for element in new {
        writer.add(element);
    }
    // The next positions can be differences to elements that are gone.
    while old.last != writer.last
        && let Some(next) = old.next()
    {
        writer.add(&next);
    }
    let until = chunk.len() - old.rest.len();
    overwrite(chunk, from..until, &writer.bytes);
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

    fn elements(rng: &mut fastrand::Rng, count: usize) -> Vec<Element<'static, Step>> {
        let mut step = Step { time: -9, author: 1, number: 1, index: 0 };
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
                    let write = |time| Write { time, value: Bytes::new(b"set"), dot: Dot::new(1, time + 1) };
                    step.time += 1;
                    let writes = (1..rng.u64(2..4)).map(write).collect();
                    return Element::of_several(step.into(), writes).unwrap();
                }
            }
            let value = &[b'x'; 300][..*rng.choice(&[0, 5, 30, 31, 32, 300]).unwrap()];
            Element::Simple { incarnation, at: step, value }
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
        let step = |number| Step { time: number / 3, author: 1 << 30, number, index: 0 };
        let value = b"20 bytes, and 20 here";
        let element = |number| Element::Simple { incarnation: 0, at: step(number), value };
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
