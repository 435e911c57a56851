//! One edit of a string: what `APPEND`, `SETRANGE` or `BITFIELD` does to any value, and how to undo it.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use super::field::BitField;
use super::value::{MAX_STRING_LEN, grow};

/// A change of a part of a string. `B` holds bytes. Frames contain it since format 7.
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

/// The state of a string before an edit, as far as the edit has changed it.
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
    /// Returns the bytes that the edit writes in a string of a length.
    pub(crate) fn range(&self, length: usize) -> Range<usize> {
        let at = |from: usize, bytes: &B| from..from.saturating_add(bytes.as_ref().len());
        match self {
            Self::Append(bytes) => at(length, bytes),
            Self::Overwrite { from, bytes } => at(*from as usize, bytes),
            Self::Field(field) => field.bytes(),
        }
    }

    /// Applies the edit. Does nothing if concurrent edits have left no room for it.
    pub(super) fn apply(&self, string: &mut Vec<u8>) -> Undo {
        let length = string.len();
        let range = self.range(length);
        // A number can begin in the last byte of the longest string.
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

    /// Reverts the edit, which was the last one that was applied.
    pub(super) fn undo(&self, string: &mut Vec<u8>, Undo { length, replaced }: &Undo) {
        string.truncate(*length);
        let part = string.iter_mut().skip(self.range(*length).start);
        for (byte, old) in part.zip(replaced) {
            *byte = *old;
        }
    }
}
