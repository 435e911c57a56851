//! One edit of a string: what `APPEND`, `SETRANGE` or `BITFIELD` does to any value, and how to undo it.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use super::field::BitField;
use super::value::{MAX_STRING_LEN, grow};

/// A change of a part of a string. `B` is the type of the bytes, owned or borrowed. Frames contain it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Edit<B> {
    Append(B),
    /// Writes bytes from a position on. Zeros fill a gap before them.
    Overwrite {
        from: u32,
        bytes: B,
    },
    Field(BitField),
}

/// The data that reverts an edit: the previous length of the string, and the bytes that were overwritten.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Undo {
    length: usize,
    replaced: ByteBuf,
}

impl Edit<&Bytes> {
    pub(super) fn to_owned(&self) -> Edit<ByteBuf> {
        match *self {
            Self::Append(bytes) => Edit::Append(bytes.to_owned()),
            Self::Overwrite { from, bytes } => Edit::Overwrite {
                from,
                bytes: bytes.to_owned(),
            },
            Self::Field(field) => Edit::Field(field),
        }
    }
}

impl<B: AsRef<[u8]>> Edit<B> {
    /// Returns the byte range that the edit writes, if the string has `length` bytes before it.
    pub(crate) fn range(&self, length: usize) -> Range<usize> {
        let at = |from: usize, bytes: &B| from..from.saturating_add(bytes.as_ref().len());
        match self {
            Self::Append(bytes) => at(length, bytes),
            Self::Overwrite { from, bytes } => at(*from as usize, bytes),
            Self::Field(field) => field.bytes(),
        }
    }

    /// Applies the edit, and returns its undo record. Does nothing if the string would exceed the maximum length by
    /// more than 8 bytes, which concurrent edits can cause.
    pub(super) fn apply(&self, string: &mut Vec<u8>) -> Undo {
        let length = string.len();
        let range = self.range(length);
        // A `BITFIELD` integer can begin in the last byte of the longest string.
        if range.end > MAX_STRING_LEN + size_of::<u64>() {
            return Undo {
                length,
                replaced: ByteBuf::new(),
            };
        }

        let replaced = ByteBuf::from(&string[range.start.min(length)..range.end.min(length)]);
        grow(string, range.end);
        match self {
            Self::Append(bytes) | Self::Overwrite { bytes, .. } => {
                string[range].copy_from_slice(bytes.as_ref());
            }
            Self::Field(field) => _ = field.run(&mut string[range]),
        }
        Undo { length, replaced }
    }

    /// Reverts the edit, which must be the last one that was applied to `string`.
    pub(super) fn undo(&self, string: &mut Vec<u8>, Undo { length, replaced }: &Undo) {
        string.truncate(*length);
        let part = string.iter_mut().skip(self.range(*length).start);
        for (byte, old) in part.zip(replaced) {
            *byte = *old;
        }
    }
}
