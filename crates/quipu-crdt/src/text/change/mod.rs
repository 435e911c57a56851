//! Runs and deletions with global ids, which mean the same in every copy of a text. [`Change`] combines them into the
//! delta of one edit. Inside a sequence, characters have shorter local ids: see [`super::span`].

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::span::Span;
use crate::ReplicaId;

/// The global id of a character.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) replica: ReplicaId,
    pub(super) seq: u32,
}

impl Id {
    pub(super) fn plus(self, count: u32) -> Self {
        Self {
            replica: self.replica,
            seq: self.seq + count,
        }
    }
}

/// Consecutive characters of one replica: `start..end`, never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct IdRange {
    pub(super) replica: ReplicaId,
    pub(super) start: u32,
    pub(super) end: u32,
}

/// An origin of a run. Most are characters of the run's own replica, whose id is not repeated: a delta is
/// built for every keystroke.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The edge of the text: its start for a left origin, and its end for a right origin.
    Edge,
    /// The character of the run's own replica with this sequence number.
    Own(u32),
    Other(ReplicaId, u32),
}

impl Origin {
    fn new(id: Option<Id>, own: ReplicaId) -> Self {
        match id {
            None => Self::Edge,
            Some(Id { replica, seq }) if replica == own => Self::Own(seq),
            Some(Id { replica, seq }) => Self::Other(replica, seq),
        }
    }

    fn id(self, own: ReplicaId) -> Option<Id> {
        match self {
            Self::Edge => None,
            Self::Own(seq) => Some(Id { replica: own, seq }),
            Self::Other(replica, seq) => Some(Id { replica, seq }),
        }
    }
}

/// Consecutive characters of one replica. The left origin of each character but the first is its predecessor, and all
/// characters have the same right origin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) id: Id,
    pub(super) chars: u32,
    /// The left and the right origin.
    pub(super) origins: [Origin; 2],
    /// `None` if the text was dropped. All the characters are then deleted.
    pub(super) text: Option<Snippet>,
}

impl Run {
    /// Sorts runs by id. Callers use this function so that the generic sort is instantiated only once.
    pub(super) fn sort(runs: &mut [Self]) {
        runs.sort_unstable_by_key(|run| run.id);
    }

    /// The left origin of the first character; `None` for the start of the text.
    pub(super) fn left(&self) -> Option<Id> {
        self.origins[0].id(self.id.replica)
    }

    /// The right origin of all characters; `None` for the end of the text.
    pub(super) fn right(&self) -> Option<Id> {
        self.origins[1].id(self.id.replica)
    }

    /// One more than the sequence number of the last character.
    pub(super) fn end(&self) -> u32 {
        self.id.seq + self.chars
    }

    /// Appends `next` and returns true, if `next` continues this run and the result fits into a span. Both must have
    /// their text, or both must have dropped it. Otherwise returns false and changes nothing.
    pub(super) fn try_append(&mut self, next: &Self) -> bool {
        let follows = next.id == self.id.plus(self.chars)
            && next.origins == [Origin::Own(self.end() - 1), self.origins[1]];
        if !follows {
            return false;
        }

        match (&mut self.text, &next.text) {
            (None, None) => {}
            (Some(text), Some(more))
                if text.as_str().len() + more.as_str().len() <= Span::MAX_BYTES =>
            {
                text.push_str(more.as_str());
            }
            _ => return false,
        }
        self.chars += next.chars;
        true
    }

    /// Borrows the whole run as a [`Part`].
    pub(super) fn part(&self) -> Part<'_> {
        let text = self.text.as_ref().map(Snippet::as_str);
        Part {
            id: self.id,
            left: self.left(),
            right: self.right(),
            chars: self.chars,
            text,
        }
    }

    /// Copies the characters at the offsets `from..to` into a new run.
    pub(super) fn slice(&self, from: u32, to: u32) -> Self {
        let (_, rest) = self.part().split(from);
        let (slice, _) = rest.split(to - from);
        slice.to_run()
    }
}

/// A run, or a part of one, whose text is borrowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part<'a> {
    pub(super) id: Id,
    pub(super) left: Option<Id>,
    pub(super) right: Option<Id>,
    pub(super) chars: u32,
    pub(super) text: Option<&'a str>,
}

impl Part<'_> {
    /// One more than the sequence number of the last character.
    pub(super) fn end(&self) -> u32 {
        self.id.seq + self.chars
    }

    /// Splits the part after `chars` characters, or at its end if it is shorter. The second part may be empty.
    pub(super) fn split(self, chars: u32) -> (Self, Self) {
        let chars = chars.min(self.chars);

        let texts = self
            .text
            .map(|text| text.split_at(byte_of_char(text, chars as usize)));
        let head = Self {
            chars,
            text: texts.map(|(head, _)| head),
            ..self
        };

        let left = if chars == 0 {
            self.left
        } else {
            Some(self.id.plus(chars - 1))
        };
        let tail = Self {
            id: self.id.plus(chars),
            left,
            chars: self.chars - chars,
            text: texts.map(|(_, tail)| tail),
            ..self
        };
        (head, tail)
    }

    pub(super) fn to_run(self) -> Run {
        let Self {
            id,
            left,
            right,
            chars,
            text,
        } = self;
        let origins = [left, right].map(|origin| Origin::new(origin, id.replica));
        Run {
            id,
            chars,
            origins,
            text: text.map(Snippet::new),
        }
    }
}

/// The byte at which the character number `chars` begins, or the length of the text.
pub(super) fn byte_of_char(text: &str, chars: usize) -> usize {
    if text.as_bytes().get(..chars).is_some_and(<[u8]>::is_ascii) {
        return chars;
    }
    text.char_indices()
        .nth(chars)
        .map_or(text.len(), |(byte, _)| byte)
}

/// At most one inserted run, and any deletions. Most changes only insert or only delete, and those variants are small,
/// which matters because every keystroke creates a delta.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Insert(Run),
    Delete(Ranges),
    /// Neither is empty.
    Both(Box<(Run, Ranges)>),
}

impl Default for Change {
    fn default() -> Self {
        Self::Delete(Ranges::None)
    }
}

impl Change {
    pub(super) fn new(insert: Option<Run>, deleted: Ranges) -> Self {
        match (insert, deleted) {
            (None, deleted) => Self::Delete(deleted),
            (Some(run), Ranges::None) => Self::Insert(run),
            (Some(run), deleted) => Self::Both(Box::new((run, deleted))),
        }
    }

    pub(super) fn inserted_run(&self) -> Option<&Run> {
        match self {
            Self::Insert(run) => Some(run),
            Self::Delete(_) => None,
            Self::Both(both) => Some(&both.0),
        }
    }

    pub(super) fn deleted(&self) -> &[IdRange] {
        match self {
            Self::Insert(_) => &[],
            Self::Delete(ranges) => ranges.as_slice(),
            Self::Both(both) => both.1.as_slice(),
        }
    }
}

/// Deleted characters, as ascending ranges that do not touch.
#[derive(Clone, Debug, Default)]
pub(super) enum Ranges {
    #[default]
    None,
    One(IdRange),
    Many(Vec<IdRange>),
}

impl Ranges {
    pub(super) fn as_slice(&self) -> &[IdRange] {
        match self {
            Self::None => &[],
            Self::One(range) => core::slice::from_ref(range),
            Self::Many(ranges) => ranges,
        }
    }

    /// True if these ranges contain all characters of `run`.
    #[cfg(feature = "serde")]
    pub(super) fn covers(&self, run: &Run) -> bool {
        let ranges = self.as_slice();
        let first = ranges
            .partition_point(|range| (range.replica, range.end) <= (run.id.replica, run.id.seq));
        ranges.get(first).is_some_and(|range| {
            range.replica == run.id.replica && range.start <= run.id.seq && range.end >= run.end()
        })
    }

    /// Merges ranges, which may come in any order, touch and overlap.
    pub(super) fn of(mut ranges: Vec<IdRange>) -> Self {
        ranges.sort_unstable();
        ranges.dedup_by(|next, last| {
            let touch = last.replica == next.replica && last.end >= next.start;
            if touch {
                last.end = last.end.max(next.end);
            }
            touch
        });
        match *ranges {
            [] => Self::None,
            [range] => Self::One(range),
            _ => Self::Many(ranges),
        }
    }
}

impl PartialEq for Ranges {
    fn eq(&self, other: &Self) -> bool {
        self.as_slice() == other.as_slice()
    }
}

impl Eq for Ranges {}

/// The number of bytes that are stored inline.
const INLINE: usize = 15;

/// A text that is stored inline while it is short, such as the text of one keystroke.
#[derive(Clone, Debug)]
pub(super) enum Snippet {
    Inline(Inline),
    Heap(String),
}

const _: () = assert!(
    size_of::<Change>() <= 128,
    "a larger delta is moved with a call"
);

/// The bytes of a short text, with its length in the last byte. The alignment lets it be copied word by word.
#[derive(Clone, Copy, Debug)]
#[repr(align(8))]
pub(super) struct Inline([u8; INLINE + 1]);

impl Snippet {
    /// A text of one ASCII character.
    #[inline]
    pub(super) fn of_byte(byte: u8) -> Self {
        // Bytes that are written one by one and read together would stall the CPU.
        Self::Inline(Inline((u128::from(byte) | 1 << (8 * INLINE)).to_le_bytes()))
    }

    #[inline(never)]
    pub(super) fn new(text: &str) -> Self {
        Self::concat_inline(text, "").unwrap_or_else(|| Self::Heap(text.into()))
    }

    /// Concatenates two texts. Returns `None` if the result is too long to be stored inline.
    fn concat_inline(text: &str, more: &str) -> Option<Self> {
        let mut bytes = [0; INLINE + 1];
        let (kept, rest) = bytes[..INLINE].split_at_mut_checked(text.len())?;
        kept.copy_from_slice(text.as_bytes());
        rest.get_mut(..more.len())?.copy_from_slice(more.as_bytes());
        bytes[INLINE] = u8::try_from(text.len() + more.len()).ok()?;
        Some(Self::Inline(Inline(bytes)))
    }

    #[inline]
    pub(super) fn as_str(&self) -> &str {
        match self {
            Self::Inline(Inline(bytes)) => core::str::from_utf8(&bytes[..bytes[INLINE] as usize])
                .expect("made of a whole `str`"),
            Self::Heap(text) => text,
        }
    }

    fn push_str(&mut self, more: &str) {
        if let Self::Heap(text) = self {
            text.push_str(more);
            return;
        }
        let text = self.as_str();
        *self = Self::concat_inline(text, more).unwrap_or_else(|| {
            let mut whole = String::with_capacity(2 * INLINE + more.len());
            whole.push_str(text);
            whole.push_str(more);
            Self::Heap(whole)
        });
    }
}

impl PartialEq for Snippet {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Snippet {}

#[cfg(test)]
mod tests;
