//! The elements of a sequence's tree: spans of characters, their local ids, and their sizes.
//!
//! A *span* is a stretch of a run that is contiguous in the text. Insertions into a run, and deletions of a part of
//! it, split the run into several spans.

use super::OffsetUnit;

/// Converts a size within a span. It fits into 32 bits because of [`Span::MAX_BYTES`] and the width of the
/// numbers.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "sizes within a span fit")]
pub(super) fn narrow(size: usize) -> u32 {
    debug_assert!(u32::try_from(size).is_ok());
    size as u32
}

/// The local id of a character: the local number of its replica, and its sequence number at that replica, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Local {
    pub(super) replica: u32,
    pub(super) seq: u32,
}

impl Local {
    /// The edge of the text, left of the first and right of the last character.
    pub(super) const EDGE: Self = Self {
        replica: u32::MAX,
        seq: 0,
    };

    pub(super) fn is_edge(self) -> bool {
        self == Self::EDGE
    }
}

/// A size or an offset in all three units. Intermediate sums may wrap; the final ones are exact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Measure {
    pub(super) chars: usize,
    pub(super) utf16: usize,
    pub(super) bytes: usize,
}

impl Measure {
    #[inline]
    pub(super) fn of(text: &str) -> Self {
        let bytes = text.len();
        let is_ascii = bytes == 1 || text.is_ascii();
        let (chars, utf16) = if is_ascii {
            (bytes, bytes)
        } else {
            Self::count(text)
        };
        Self {
            chars,
            utf16,
            bytes,
        }
    }

    /// The size of a text of this many ASCII characters.
    #[inline]
    pub(super) fn of_ascii(chars: usize) -> Self {
        Self {
            chars,
            utf16: chars,
            bytes: chars,
        }
    }

    /// The numbers of characters and of UTF-16 units.
    #[inline(never)]
    fn count(text: &str) -> (usize, usize) {
        (
            text.chars().count(),
            text.chars().map(char::len_utf16).sum(),
        )
    }

    #[inline]
    pub(super) fn in_unit(self, unit: OffsetUnit) -> usize {
        match unit {
            OffsetUnit::Chars => self.chars,
            OffsetUnit::Utf16 => self.utf16,
            OffsetUnit::Bytes => self.bytes,
        }
    }

    #[inline]
    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            chars: self.chars.wrapping_add(other.chars),
            utf16: self.utf16.wrapping_add(other.utf16),
            bytes: self.bytes.wrapping_add(other.bytes),
        }
    }

    #[inline]
    pub(super) fn minus(self, other: Self) -> Self {
        Self {
            chars: self.chars.wrapping_sub(other.chars),
            utf16: self.utf16.wrapping_sub(other.utf16),
            bytes: self.bytes.wrapping_sub(other.bytes),
        }
    }
}

/// Adjacent characters of one replica with consecutive numbers. Each but the first has the one before it as
/// its left origin. All have the same right origin, and all are visible or all deleted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    /// The first character.
    pub(super) id: Local,
    /// The left origin of the first character.
    pub(super) left: Local,
    /// The right origin of every character.
    pub(super) right: Local,
    /// The start of the text in the replica's buffer; [`Span::DROPPED`] if the text was dropped.
    pub(super) text: usize,
    pub(super) chars: u32,
    /// Sizes of the text; 0 if it was dropped.
    pub(super) utf16: u32,
    pub(super) bytes: u32,
    pub(super) deleted: bool,
}

impl Span {
    /// The value of `text` in a deleted span whose text was dropped. The span keeps its ids and origins.
    pub(super) const DROPPED: usize = usize::MAX;

    /// The maximum number of bytes in a span, so that its sizes fit.
    pub(super) const MAX_BYTES: usize = 1 << 28;

    /// The size of the span, or zero if it is deleted.
    #[inline]
    pub(super) fn visible_size(&self) -> Measure {
        // Deleted and visible spans alternate without a pattern, so a branch would be slow.
        let mask = usize::from(self.deleted).wrapping_sub(1);
        let Measure {
            chars,
            utf16,
            bytes,
        } = self.measure();
        Measure {
            chars: chars & mask,
            utf16: utf16 & mask,
            bytes: bytes & mask,
        }
    }

    /// The size of the span, whether it is visible or deleted.
    #[inline]
    pub(super) fn measure(&self) -> Measure {
        Measure {
            chars: self.chars as usize,
            utf16: self.utf16 as usize,
            bytes: self.bytes as usize,
        }
    }

    /// One more than the sequence number of the last character.
    #[inline]
    pub(super) fn end(&self) -> u32 {
        self.id.seq + self.chars
    }

    /// The character at `offset`.
    #[inline]
    pub(super) fn at(&self, offset: u32) -> Local {
        Local {
            replica: self.id.replica,
            seq: self.id.seq + offset,
        }
    }

    #[inline]
    pub(super) fn last(&self) -> Local {
        self.at(self.chars - 1)
    }

    #[inline]
    pub(super) fn contains(&self, id: Local) -> bool {
        self.id.replica == id.replica && id.seq >= self.id.seq && id.seq - self.id.seq < self.chars
    }

    /// The left origin of the character at `offset`.
    pub(super) fn left_origin_at(&self, offset: u32) -> Local {
        if offset == 0 {
            self.left
        } else {
            self.at(offset - 1)
        }
    }

    /// True if the text is ASCII. False if it was dropped.
    #[inline]
    pub(super) fn is_ascii(&self) -> bool {
        self.bytes == self.chars
    }

    /// True if `next`, right after this span, continues the same run. Either of them may be deleted.
    pub(super) fn is_continued_by(&self, next: &Self) -> bool {
        next.left == self.last() && next.id == self.at(self.chars) && self.right == next.right
    }

    /// True if `next`, right after this span, can be merged into it.
    #[inline]
    pub(super) fn can_merge(&self, next: &Self) -> bool {
        let together = if self.text == Self::DROPPED {
            next.text == Self::DROPPED
        } else {
            self.text + self.bytes as usize == next.text
        };
        together
            && self.deleted == next.deleted
            && self.is_continued_by(next)
            && self.bytes as usize + next.bytes as usize <= Self::MAX_BYTES
    }

    /// Merges a span for which [`Span::can_merge`] is true.
    #[inline]
    pub(super) fn merge(&mut self, next: &Self) {
        self.grow(next.measure());
    }

    /// Extends the span by characters of this size. Their text must directly follow the span's text in the buffer.
    #[inline]
    pub(super) fn grow(&mut self, size: Measure) {
        self.chars += narrow(size.chars);
        self.utf16 += narrow(size.utf16);
        self.bytes += narrow(size.bytes);
    }

    /// Cuts the span after the first `head.chars` characters, whose size is `head`, and returns the rest.
    pub(super) fn split_off(&mut self, head: Measure) -> Self {
        let chars = narrow(head.chars);
        let utf16 = narrow(head.utf16);
        let bytes = narrow(head.bytes);
        let tail = Self {
            id: self.at(chars),
            left: self.at(chars - 1),
            right: self.right,
            text: if self.text == Self::DROPPED {
                Self::DROPPED
            } else {
                self.text + head.bytes
            },
            chars: self.chars - chars,
            utf16: self.utf16 - utf16,
            bytes: self.bytes - bytes,
            deleted: self.deleted,
        };

        self.chars = chars;
        self.utf16 = utf16;
        self.bytes = bytes;
        tail
    }
}
