//! Readers for legacy formats, which occur in stored data and are never written. Each converts to the current
//! format, so the other modules know only that one.
//!
//! | data | difference from the current format |
//! |---|---|
//! | a document | [`Kind::Document`](crate::wire::Kind) is 14. A list item has its whole path: see [`Positions`] |
//! | an anchor | It has no field `before`: see [`anchor`] |
//! | live dots | Self-describing binary formats list them as replicas with their entries: see [`DotOrRow`] |
//!
//! The *position* of a list item in a document is a path of *segments*, each with a run and its *rank* among the
//! neighbouring runs. `document/position/` describes them.
//!
//! A reader must tell the formats apart by the bytes themselves, because postcard has no field names, and users may
//! store a state without the header of `wire::encode`.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::num::NonZeroU64;

use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::document::wire::{Written, WrittenSegment};
use crate::encoding;
use crate::encoding::untrusted_vec::UntrustedVec;
use crate::text::{Anchor, Bias};
use crate::{Dot, NodeName, ReplicaId};

/// The legacy number of a kind, if it differs from the current number.
#[cfg(feature = "wire")]
pub(crate) const fn kind_number(kind: crate::wire::Kind) -> Option<u8> {
    match kind {
        crate::wire::Kind::Document => Some(14),
        _ => None,
    }
}

/// Reads the positions of a list in order, in either format.
///
/// The current format begins with the number of segments shared with the previous position, which is 0 for the
/// first. The format of c777c60 is the list of all segments, which is never empty. So the first number of a list
/// tells them apart where the serializer does not.
#[derive(Default)]
pub(crate) struct Positions {
    /// The segments of the previous position, if the list is in the legacy format.
    before: Option<Vec<WrittenSegment>>,
    /// True once the first position of the list was read.
    has_begun: bool,
}

impl<'de> DeserializeSeed<'de> for &mut Positions {
    type Value = Written;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Written, D::Error> {
        deserializer.deserialize_tuple(2, self)
    }
}

impl<'de> Visitor<'de> for &mut Positions {
    type Value = Written;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "a position: the number of segments shared with the one before, and the other segments",
        )
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Written, A::Error> {
        let first = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(0, &self))?;
        let is_first = !core::mem::replace(&mut self.has_begun, true);

        let segments = match first {
            First::Number(shared) if self.before.is_none() && (shared == 0 || !is_first) => {
                let segments: Option<UntrustedVec<WrittenSegment>> = seq.next_element()?;
                let UntrustedVec(segments) =
                    segments.ok_or_else(|| A::Error::invalid_length(1, &self))?;
                return Ok(Written(shared, segments));
            }
            First::Number(len) => seq
                .next_element_seed(Segments(len as usize))?
                .unwrap_or_default(),
            First::Segment(first) => {
                let mut segments = Vec::from([first]);
                while let Some(segment) = seq.next_element()? {
                    segments.push(segment);
                }
                segments
            }
        };
        self.convert_path(segments).map_err(A::Error::custom)
    }
}

/// The reason why a position of c777c60 cannot be converted.
#[derive(Debug, PartialEq, Eq)]
enum InvalidLegacyPosition {
    TooLong,
    TrailingZero,
    RankOutOfRange,
    IndexOutOfRange,
}

impl fmt::Display for InvalidLegacyPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLong => "a path is too long",
            Self::TrailingZero => "the digits of a rank end in 0",
            Self::RankOutOfRange => "a rank is out of range",
            Self::IndexOutOfRange => "an item is too far from the first of its run",
        })
    }
}

impl Positions {
    /// Converts a full legacy path to its prefix-compressed encoding.
    fn convert_path(&mut self, segments: Vec<Segment>) -> Result<Written, InvalidLegacyPosition> {
        let mut path = Vec::new();
        for segment in segments {
            segment.convert(&mut path)?;
        }

        let before = self.before.take().unwrap_or_default();
        let shared = before
            .iter()
            .zip(&path)
            .take_while(|(before, new)| before == new)
            .count();

        let written = Written(
            u32::try_from(shared).map_err(|_| InvalidLegacyPosition::TooLong)?,
            path[shared..].into(),
        );
        self.before = Some(path);
        Ok(written)
    }
}

/// The first part of a position.
enum First {
    Number(u32),
    /// A legacy segment, in a self-describing format.
    Segment(Segment),
}

impl<'de> Deserialize<'de> for First {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        encoding::read(deserializer, FirstVisitor, D::deserialize_u32)
    }
}

struct FirstVisitor;

impl<'de> Visitor<'de> for FirstVisitor {
    type Value = First;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number of segments")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<First, E> {
        u32::try_from(number)
            .map(First::Number)
            .map_err(|_| E::custom(InvalidLegacyPosition::TooLong))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<First, A::Error> {
        Segment::deserialize(SeqAccessDeserializer::new(seq)).map(First::Segment)
    }
}

/// Reads this many segments.
struct Segments(usize);

impl<'de> DeserializeSeed<'de> for Segments {
    type Value = Vec<Segment>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Vec<Segment>, D::Error> {
        deserializer.deserialize_tuple(self.0, self)
    }
}

impl<'de> Visitor<'de> for Segments {
    type Value = Vec<Segment>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} segments", self.0)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Vec<Segment>, A::Error> {
        UntrustedVec::deserialize(SeqAccessDeserializer::new(seq))
            .map(|UntrustedVec(segments)| segments)
    }
}

/// A segment of c777c60: its rank, a whole number and digits after the point to the base 256; the run; and the item's
/// number in the run, which is negative in front of the first.
#[derive(Deserialize)]
struct Segment(
    i64,
    #[serde(deserialize_with = "crate::encoding::untrusted_vec::list")] Vec<u8>,
    Dot,
    i64,
);

impl Segment {
    /// Appends segments in the current format that sort as this legacy segment does. The result depends on nothing
    /// else, so all replicas convert a position in the same way.
    ///
    /// An even rank has no more digits. An odd one continues in the next segment.
    fn convert(self, path: &mut Vec<WrittenSegment>) -> Result<(), InvalidLegacyPosition> {
        let Self(whole, digits, run, index) = self;
        if digits.last() == Some(&0) {
            return Err(InvalidLegacyPosition::TrailingZero);
        }

        let mut rank = whole
            .checked_mul(2)
            .ok_or(InvalidLegacyPosition::RankOutOfRange)?;
        for chunk in digits.chunks(7) {
            path.push((Some((rank + 1, placeholder_run())), 0, 0));
            let mut bytes = [0; 8];
            bytes[1..=chunk.len()].copy_from_slice(chunk);
            rank = i64::from_be_bytes(bytes) * 2;
        }

        let steps = index.unsigned_abs();
        // The *way* leads from the run's first item to this one, in steps to the left or right. It is encoded as four
        // times the steps, plus one bit each for the side of the odd and of the even steps, if there are any.
        let sides = if index > 0 {
            [0, 2, 3][steps.min(2) as usize]
        } else {
            0
        };
        let way = steps
            .checked_mul(4)
            .ok_or(InvalidLegacyPosition::IndexOutOfRange)?
            + sides;
        path.push((Some((rank, run)), way, steps));
        Ok(())
    }
}

/// The name of the run in segments that only hold digits of a legacy rank. No item belongs to it.
fn placeholder_run() -> Dot {
    Dot::new(ReplicaId::new(NodeName::new(""), 0), NonZeroU64::MIN)
}

/// The first part of an entry in a list of live dots: today's dot, as in `["n0@1f", 3]`, or a replica of c777c60, as in
/// `["n0", 31]`, whose entries follow.
///
/// The legacy list reaches this reader from formats such as `rmp-serde`, and from `ciborium` if serde buffers the
/// input, as for `#[serde(untagged)]`.
pub(crate) enum DotOrRow {
    Dot(Dot),
    Row(ReplicaId),
}

impl<'de> Deserialize<'de> for DotOrRow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (name, encoding::Number(number)) =
            <(String, encoding::Number<u64>)>::deserialize(deserializer)?;
        if let Ok(replica) = name.parse() {
            let counter = NonZeroU64::new(number);
            return counter
                .map(|counter| Self::Dot(Dot::new(replica, counter)))
                .ok_or_else(|| D::Error::custom("changes are numbered from 1"));
        }

        let node = NodeName::from_canonical(&name)
            .ok_or_else(|| D::Error::custom("not the name of a node"))?;
        Ok(Self::Row(ReplicaId::new(node, number)))
    }
}

/// Creates an anchor from its decoded fields. Legacy anchors have no `before`, and stay at the position of
/// their character if it is deleted. Setting `before` to the character itself keeps that behaviour.
fn anchor(character: Option<Dot>, bias: Bias, before: Option<Neighbour>) -> Anchor {
    let before = match before {
        Some(Neighbour(before)) => before,
        None if bias == Bias::Left => character,
        None => None,
    };
    Anchor {
        character,
        bias,
        before,
    }
}

/// The value of the field `before`. Wrapping it distinguishes a missing field from a field that is `None`.
#[derive(Clone, Copy, Deserialize)]
struct Neighbour(Option<Dot>);

/// Reads an [`Anchor`] without the field `before`, for `#[serde(deserialize_with)]`.
///
/// Stored anchors can lack this field. They are read without this function, unless other values follow
/// them in a format without names, such as postcard. Use it only for such formats: it expects a tuple, not a map.
///
/// # Errors
/// Those of the format.
pub fn anchor_without_before<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Anchor, D::Error> {
    let (character, bias) = Deserialize::deserialize(deserializer)?;
    Ok(anchor(character, bias, None))
}

impl<'de> Deserialize<'de> for Anchor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The last field is never written. It lets the visitor see whether anything follows.
        deserializer.deserialize_struct(
            "Anchor",
            &["character", "bias", "before", "end"],
            AnchorVisitor,
        )
    }
}

/// The fields of an anchor in a format with names.
#[derive(Deserialize)]
struct AnchorFields {
    character: Option<Dot>,
    bias: Bias,
    #[serde(default, deserialize_with = "present")]
    before: Option<Neighbour>,
}

/// Wraps a field that is present in `Some`, even if its value is `None`.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Neighbour>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

struct AnchorVisitor;

impl<'de> Visitor<'de> for AnchorVisitor {
    type Value = Anchor;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an anchor: a character, a bias, and the character before")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Anchor, A::Error> {
        let AnchorFields {
            character,
            bias,
            before,
        } = Deserialize::deserialize(MapAccessDeserializer::new(map))?;
        Ok(anchor(character, bias, before))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Anchor, A::Error> {
        let character = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(0, &self))?;
        let bias = seq
            .next_element()?
            .ok_or_else(|| A::Error::invalid_length(1, &self))?;

        let mut has_begun = false;
        let before = match seq.next_element_seed(Before {
            has_begun: &mut has_begun,
        }) {
            // The bytes end before the field.
            Err(_) if !has_begun && !matches!(seq.next_element::<u8>(), Ok(Some(_))) => None,
            before => before?.map(Neighbour),
        };
        Ok(anchor(character, bias, before))
    }
}

/// Reads the field `before`, and records whether there was anything to read.
struct Before<'a> {
    has_begun: &'a mut bool,
}

impl<'de> DeserializeSeed<'de> for Before<'_> {
    type Value = Option<Dot>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<Dot>, D::Error> {
        deserializer.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Before<'_> {
    type Value = Option<Dot>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the change that inserted a character, if there is one")
    }

    fn visit_none<E: Error>(self) -> Result<Option<Dot>, E> {
        *self.has_begun = true;
        Ok(None)
    }

    fn visit_unit<E: Error>(self) -> Result<Option<Dot>, E> {
        self.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<Dot>, D::Error> {
        *self.has_begun = true;
        Dot::deserialize(deserializer).map(Some)
    }
}
