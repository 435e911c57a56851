//! The encodings of a text: readable as JSON, compact otherwise.
//!
//! A compact text is a sequence of bytes. Its first byte distinguishes these encodings:
//! - The *delta* encoding has at most one run of at most 256 bytes, and deletions. Edits make such changes. A
//!   typed character takes about 10 bytes and the replica's id.
//! - The *full* encoding has everything, in the order of the text, in columns of small numbers. Each column
//!   is compressed separately. Loading it builds the tree from left to right, without searching for any
//!   position.
//! - The *saved* encoding has the same columns, not compressed, behind a digest. Only [`Text::save`] writes it.
//!
//! The *short* encoding is the delta encoding without the format version, the type tag and the length. Only
//! [`Text::encode_short`] writes it.
//!
//! Apart from that, the content determines the choice, so each state has one encoding. No encoding has the content of
//! deleted characters. The decoders accept it, because earlier releases wrote it.
//!
//! Decoding validates its input. Memory grows only as data arrives. A compressed column may expand only by a limited
//! factor ([`columns::NUMBERS`], [`columns::TEXT`]), and the encoder stays within it. Each id may be used only once,
//! and every character must be between its origins. One thing is *not* checked in the full encoding: that concurrent
//! insertions between the same origins are in `FugueMax` order. If a sender orders them differently, the text differs
//! from everybody else's until it is rebuilt from deltas.

mod columns;
mod delta;
mod full;
mod number;
mod readable;
#[cfg(feature = "wire")]
mod saved;
#[cfg(feature = "wire")]
mod short;

#[cfg(feature = "wire")]
pub(super) use saved::Saved;

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::change::{Change, IdRange, Ranges};
use super::sequence::Sequence;
use super::{Repr, Text};
use crate::{Lattice, encoding};

/// The largest text of a delta encoding, in bytes.
const DELTA_MAX_BYTES: usize = 256;

/// The initial capacity of an encoding, which holds the delta of a keystroke without reallocation.
const KEYSTROKE_BYTES: usize = 64;

impl Serialize for Text {
    /// Human-readable formats get
    /// `{"runs": [{"id": ["n0@1f", 1], "text": "abc"}], "deleted": [["n1@2e", 2, 3]]}`. A run may also have
    /// the ids `left` and `right` of its origins. If it is deleted, it has the number of its
    /// characters, `dropped`, instead of `text`. A deletion has the first number and the one after the last.
    /// Binary formats get a sequence of bytes.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if encoding::is_readable(&serializer) {
            let text = self.without_deleted_text();
            return readable::ReadableText::of(&text.to_sequence()).serialize(serializer);
        }

        let text = self.to_encodable();
        let mut bytes = Vec::with_capacity(KEYSTROKE_BYTES);
        match text.as_delta() {
            Some(change) => delta::write(&change, &mut bytes),
            None => full::write(&text.to_sequence(), columns::write, &mut bytes),
        }
        serializer.serialize_bytes(&bytes)
    }
}

impl Text {
    /// This text in a form whose binary encoding has no deleted content.
    fn to_encodable(&self) -> Cow<'_, Self> {
        let needs_copy = match &self.repr {
            Repr::Delta(change) => change.inserted_run().is_some_and(|run| {
                let overlaps = |range: &IdRange| {
                    range.replica == run.id.replica
                        && range.start < run.end()
                        && run.id.seq < range.end
                };
                change.deleted().iter().any(overlaps)
            }),
            Repr::Full(sequence) => !is_written_as_pieces(sequence) && self.has_deleted_text(),
        };

        if needs_copy {
            Cow::Owned(self.without_deleted_text())
        } else {
            Cow::Borrowed(self)
        }
    }

    /// The text as one change, if that fits into the delta encoding.
    fn as_delta(&self) -> Option<Cow<'_, Change>> {
        match &self.repr {
            Repr::Delta(change) if fits_delta_encoding(change) => Some(Cow::Borrowed(change)),
            _ => self
                .to_sequence()
                .as_change()
                .filter(fits_delta_encoding)
                .map(Cow::Owned),
        }
    }
}

/// True if all characters go into the columns of the full encoding, whose writer skips deleted content. Pending runs and
/// deltas are written whole, and a text without visible characters may become a delta.
fn is_written_as_pieces(sequence: &Sequence) -> bool {
    !sequence.has_inconsistent_origins
        && sequence.pending.is_empty()
        && sequence.slices().next().is_some()
        && sequence.as_change().is_none()
}

fn fits_delta_encoding(change: &Change) -> bool {
    let text = change.inserted_run().and_then(|run| run.text.as_ref());
    text.is_none_or(|text| text.as_str().len() <= DELTA_MAX_BYTES)
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        encoding::read(deserializer, TextVisitor, D::deserialize_bytes)
    }
}

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Text;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the runs and deletions of a text, or its bytes")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Text, A::Error> {
        readable::ReadableText::deserialize(MapAccessDeserializer::new(map))?
            .into_text()
            .map_err(A::Error::custom)
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Text, E> {
        read(bytes).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut sequence: A) -> Result<Text, A::Error> {
        let mut bytes = Vec::new();
        while let Some(byte) = sequence.next_element()? {
            bytes.push(byte);
        }
        read(&bytes).map_err(A::Error::custom)
    }
}

/// Decodes a compact text in the encoding that its first byte selects.
fn read(bytes: &[u8]) -> Result<Text, Malformed> {
    let mut input = number::Input::new(bytes);
    let first = input.byte()?;
    #[cfg(feature = "wire")]
    if first == saved::TAG {
        return Ok(Text {
            repr: Repr::Full(saved::read(bytes)?.into()),
        });
    }

    if first & delta::FULL == 0 {
        let change = delta::read(first, &mut input)?;
        input.finish()?;
        return Ok(Text::from_change(change));
    }

    let sequence = full::read(first, &mut input)?;
    input.finish()?;
    Ok(Text {
        repr: Repr::Full(sequence.into()),
    })
}

/// The reason why bytes are not a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Malformed {
    Truncated,
    Trailing,
    BadNumber,
    BadText,
    BadReplica,
    Compressed,
    UnknownEncoding,
    NoSuchReplica,
    BadRange,
    Twice,
    NoOrigin,
    Misplaced,
    TextLost,
    #[cfg(feature = "wire")]
    Corrupt,
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Truncated => "the bytes of the text end too early",
            Self::Trailing => "there are bytes after the end of the text",
            Self::BadNumber => "a number is longer than it needs to be or out of range",
            Self::BadText => "a run's text is not UTF-8, or shorter or longer than the runs say",
            Self::BadReplica => "a replica's name is invalid, or the replicas are not in order",
            Self::Compressed => {
                "a compressed column is damaged, or expands more than any encoder allows"
            }
            Self::UnknownEncoding => "the first byte does not stand for any encoding of a text",
            Self::NoSuchReplica => "an id names a replica that is not in the list",
            Self::BadRange => "a run or a deletion is empty, or its numbers are beyond 2^32 - 1",
            Self::Twice => "a character occurs twice",
            Self::NoOrigin => "a character with a position has an origin without one",
            Self::Misplaced => "a character is not between its origins",
            Self::TextLost => "a visible character has no text",
            #[cfg(feature = "wire")]
            Self::Corrupt => "the bytes have changed since the text was saved",
        })
    }
}

/// Sorts decoded deletions, and rejects ranges that overlap or touch. Their order is not checked.
fn disjoint_ranges(ranges: Vec<IdRange>) -> Result<Ranges, Malformed> {
    let count = ranges.len();
    let ranges = Ranges::of(ranges);
    if ranges.as_slice().len() == count {
        Ok(ranges)
    } else {
        Err(Malformed::Twice)
    }
}

#[cfg(test)]
mod tests;
