//! Offsets in a text in the units of its users, edits, and errors.

use alloc::string::String;
use core::fmt;

use crate::ReplicaId;
use crate::padded::padded;

/// The unit in which a text is counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum OffsetUnit {
    /// Unicode scalar values: `char` in Rust, characters of strings in Python.
    #[default]
    Chars,
    /// UTF-16 code units: strings in JavaScript, Java, C#, and the Language Server Protocol.
    Utf16,
    /// Bytes of UTF-8: strings in Rust and Go.
    Bytes,
}

/// A position between two characters, counted from the start of the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Offset {
    /// After that many characters.
    Chars(usize),
    /// After that many UTF-16 code units.
    Utf16(usize),
    /// After that many bytes.
    Bytes(usize),
}

impl Offset {
    /// The offset after `count` of these units.
    pub const fn new(unit: OffsetUnit, count: usize) -> Self {
        match unit {
            OffsetUnit::Chars => Self::Chars(count),
            OffsetUnit::Utf16 => Self::Utf16(count),
            OffsetUnit::Bytes => Self::Bytes(count),
        }
    }

    /// The unit of the offset.
    pub const fn unit(self) -> OffsetUnit {
        match self {
            Self::Chars(_) => OffsetUnit::Chars,
            Self::Utf16(_) => OffsetUnit::Utf16,
            Self::Bytes(_) => OffsetUnit::Bytes,
        }
    }

    /// The number of units before the position.
    pub const fn count(self) -> usize {
        match self {
            Self::Chars(count) | Self::Utf16(count) | Self::Bytes(count) => count,
        }
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chars(count) => padded!(f, "character {count}"),
            Self::Utf16(count) => padded!(f, "UTF-16 unit {count}"),
            Self::Bytes(count) => padded!(f, "byte {count}"),
        }
    }
}

/// An edit with which an editor makes a change in a plain string. Offsets and lengths are in the unit that
/// was requested.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Edit {
    /// Insert `text` at `at`.
    Insert {
        /// The offset in the text, after the edits before this one.
        at: usize,
        /// The text to insert.
        text: String,
    },
    /// Delete `len` units from `at` on.
    Delete {
        /// The offset in the text, after the edits before this one.
        at: usize,
        /// The number of units.
        len: usize,
    },
}

/// The reason why a text was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextError {
    /// The offset is beyond the end.
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The length of the text in the same unit.
        len: usize,
    },
    /// The offset is within one character, between its bytes or its two UTF-16 units.
    InsideCharacter {
        /// The requested offset.
        offset: Offset,
    },
    /// The range ends before it starts.
    Reversed {
        /// The start of the range.
        start: Offset,
        /// The end of the range.
        end: Offset,
    },
    /// The text to insert has more than 2^28 bytes.
    TooLong {
        /// The number of bytes.
        bytes: usize,
    },
    /// The replica would have inserted 2^32 - 1 characters or more.
    Exhausted {
        /// The replica.
        replica: ReplicaId,
    },
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange { offset, len } => {
                padded!(
                    f,
                    "{offset} is beyond the end at {len}; ask `len` before editing"
                )
            }
            Self::InsideCharacter { offset } => {
                padded!(
                    f,
                    "{offset} is inside a character; use the position before or after it"
                )
            }
            Self::Reversed { start, end } => {
                padded!(f, "the range ends at {end}, before its start at {start}")
            }
            Self::TooLong { bytes } => {
                padded!(
                    f,
                    "{bytes} bytes at once; insert at most 2^28 bytes at a time"
                )
            }
            Self::Exhausted { replica } => {
                padded!(
                    f,
                    "{replica} has no numbers left for these characters; go on under a new incarnation"
                )
            }
        }
    }
}

impl core::error::Error for TextError {}
