//! Anchors: positions that move with the text.

use core::num::NonZeroU64;

use super::change::Id;
use super::offset::{Offset, OffsetUnit, TextError};
use super::sequence::{Gap, Sequence};
use super::span::Measure;
use crate::Dot;

/// The side on which an anchor stays when text is inserted at its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Bias {
    /// Before the inserted text: the anchor is right after the character on its left. Use it for the end of a
    /// selection.
    Left,
    /// After the inserted text: the anchor is right before the character on its right. Use it for the start
    /// of a selection, or a cursor.
    Right,
}

/// A position in a text that moves with the text while others edit, such as a cursor. It refers to a
/// character by its id.
///
/// ```
/// use quipu_crdt::text::{Bias, Offset, OffsetUnit};
/// use quipu_crdt::{Text, fresh_replica_id};
///
/// let alice = fresh_replica_id!("alice");
/// let mut text = Text::default();
/// text.insert(alice, Offset::Chars(0), "milk, tea")?;
/// let end = text.anchor(Offset::Chars(4), Bias::Left)?;
/// text.insert(alice, Offset::Chars(0), "oat ")?;
/// assert_eq!(text.resolve(end, OffsetUnit::Chars), Some(8));
/// # Ok::<(), quipu_crdt::text::TextError>(())
/// ```
///
/// An anchor means the same in every copy of the text. If its character is deleted, the anchor stays on its side of
/// text that is inserted there. There is one exception, since a text does not record when a character was deleted: if
/// both the character of a [`Bias::Left`] anchor and the preceding character are deleted, the anchor ends up after the
/// text that replaces them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Anchor {
    /// The character next to the anchor. `None` is the beginning of the text for [`Bias::Left`], and its end
    /// for [`Bias::Right`].
    pub character: Option<Dot>,
    /// The side of the anchor on which the character is.
    pub bias: Bias,
    /// For [`Bias::Left`], the character before `character`, used as a fallback if `character` is deleted; `None` for
    /// the beginning. Anchors that were stored without this field repeat `character` here, so they stay at its
    /// position if it is deleted.
    pub before: Option<Dot>,
}

impl Sequence {
    pub(super) fn anchor(&self, at: Offset, bias: Bias) -> Result<Anchor, TextError> {
        let (gap, cursor) = self.gap_at(at)?;
        let chars = cursor.start.chars + gap.offset as usize;
        let (character, before) = match bias {
            Bias::Left => (
                self.visible_char(chars),
                self.visible_char(chars.saturating_sub(1)),
            ),
            Bias::Right => (self.visible_char(chars + 1), None),
        };
        Ok(Anchor {
            character,
            bias,
            before,
        })
    }

    /// The id of the visible character with this number, counted from 1; `None` for 0 or beyond the end.
    fn visible_char(&self, number: usize) -> Option<Dot> {
        let (gap, _) = self.gap_at(Offset::Chars(number)).ok()?;
        if number == 0 {
            return None;
        }

        let id = self.replicas.global_id(self.char_before(gap))?;
        Some(Dot::new(id.replica, NonZeroU64::new(id.seq.into())?))
    }

    pub(super) fn resolve(&self, anchor: Anchor, unit: OffsetUnit) -> Option<usize> {
        let Some(character) = anchor.character else {
            let end = if anchor.bias == Bias::Left {
                Measure::default()
            } else {
                self.tree.total()
            };
            return Some(end.in_unit(unit));
        };

        let (start, size) = self.start_and_size(character)?;
        let position = match (size, anchor.bias, anchor.before) {
            (Some(size), Bias::Left, _) => start.plus(size),
            (None, Bias::Left, None) => Measure::default(),
            (None, Bias::Left, Some(before)) => match self.start_and_size(before) {
                Some((start, Some(size))) => start.plus(size),
                _ => start,
            },
            (_, Bias::Right, _) => start,
        };
        Some(position.in_unit(unit))
    }

    /// The size of the visible text before a character, and the character's own size, which is `None` if it is deleted.
    /// Returns `None` if the character has no position in this text yet.
    fn start_and_size(&self, character: Dot) -> Option<(Measure, Option<Measure>)> {
        let id = Id {
            replica: character.replica,
            seq: u32::try_from(character.counter.get()).ok()?,
        };
        let (local, _) = self.replicas.locate(id)?;
        let Gap {
            leaf,
            index,
            offset,
        } = self.gap_before(local)?;

        let span = self.tree.span(leaf, index);
        let start = self.start_of(leaf, index);
        if span.deleted {
            return Some((start, None));
        }

        let before = self.measure(span, offset);
        Some((
            start.plus(before),
            Some(self.measure(span, offset + 1).minus(before)),
        ))
    }
}
