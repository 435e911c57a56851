//! The full data structure of a text: the tree of spans, their replicas, the runs that wait for others, and
//! the position of the last edit.
//!
//! A character is *placed* once it is in the tree, even if it is deleted. The *edge* is the id that stands for both
//! ends of the text.

use alloc::vec::Vec;

use super::change::{Id, Part, Run, byte_of_char};
use super::offset::{Edit, Offset, OffsetUnit, TextError};
use super::pending::Pending;
use super::replicas::Replicas;
use super::span::{Local, Measure, Span};
use super::tree::{Builder, Cursor, Tree};

/// An offset within this distance of the last edit, in any unit, is searched from the cursor and not from the root.
const NEAR: usize = 128;

/// A whole text: all placed characters in order, and the pending changes.
#[derive(Clone, Debug)]
pub(super) struct Sequence {
    pub(super) tree: Tree,
    pub(super) replicas: Replicas,
    pub(super) pending: Pending,
    /// The position of the last edit. The next edit is usually near it. It is a span that exists, or index 0 of
    /// the empty sequence.
    pub(super) cursor: Cursor,
    /// True if some characters have origins that no single author can have given them (see [`super::order`]).
    pub(super) has_inconsistent_origins: bool,
    /// The number of runs that were scanned to place concurrent insertions. It measures the extra cost of joins.
    pub(super) runs_scanned: u64,
}

/// A position between two characters: before the character at `offset` of the span at `index` of `leaf`. If `offset` is
/// the length of the span, the gap is after its last character.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gap {
    pub(super) leaf: u32,
    pub(super) index: usize,
    pub(super) offset: u32,
}

/// Collects the edits for an editor, if one requested them.
#[derive(Debug, Default)]
pub(super) struct Log {
    /// The unit of the offsets in `edits`. Nothing is recorded if it is `None`.
    pub(super) unit: Option<OffsetUnit>,
    pub(super) edits: Vec<Edit>,
}

impl Log {
    pub(super) fn record_insert(&mut self, at: Measure, text: &str) {
        let Some(unit) = self.unit else { return };
        let at = at.in_unit(unit);
        self.edits.push(Edit::Insert {
            at,
            text: text.into(),
        });
    }

    /// Records the deletion of text of the size `gone`. Merges it with a preceding deletion at the same offset.
    pub(super) fn record_delete(&mut self, at: Measure, gone: Measure) {
        let Some(unit) = self.unit else { return };
        let at = at.in_unit(unit);
        let len = gone.in_unit(unit);
        match self.edits.last_mut() {
            Some(Edit::Delete {
                at: before,
                len: more,
            }) if *before == at => *more += len,
            _ => self.edits.push(Edit::Delete { at, len }),
        }
    }

    /// Records that `old` was replaced by `new`. Leaves out their common prefix and suffix.
    pub(super) fn record_rewrite(&mut self, old: &str, new: &str) {
        let common = |pairs: &mut dyn Iterator<Item = (char, char)>| -> usize {
            pairs
                .take_while(|(old, new)| old == new)
                .map(|(old, _)| old.len_utf8())
                .sum()
        };

        let (head, old) = old.split_at(common(&mut old.chars().zip(new.chars())));
        let new = &new[head.len()..];
        let tail = common(&mut old.chars().rev().zip(new.chars().rev()));
        let old = &old[..old.len() - tail];
        let new = &new[..new.len() - tail];

        let at = Measure::of(head);
        if !old.is_empty() {
            self.record_delete(at, Measure::of(old));
        }
        if !new.is_empty() {
            self.record_insert(at, new);
        }
    }
}

impl Default for Sequence {
    fn default() -> Self {
        Self::from_tree(Tree::new(), Replicas::default())
    }
}

impl Sequence {
    /// Creates a sequence from a finished tree. `replicas` must already have the leaf of each character.
    pub(super) fn from_tree(tree: Tree, replicas: Replicas) -> Self {
        let cursor = Cursor {
            leaf: 0,
            index: 0,
            start: Measure::default(),
        };
        Self {
            tree,
            replicas,
            pending: Pending::default(),
            cursor,
            has_inconsistent_origins: false,
            runs_scanned: 0,
        }
    }

    pub(super) fn is_bottom(&self) -> bool {
        self.tree.leaf(0).spans.is_empty() && self.pending.is_empty()
    }

    /// Returns the gap right after the visible character before an offset, and a cursor at the span of that gap.
    #[inline]
    pub(super) fn gap_at(&self, at: Offset) -> Result<(Gap, Cursor), TextError> {
        let unit = at.unit();
        let count = at.count();
        if count == 0 {
            let found = Cursor {
                leaf: 0,
                index: 0,
                start: Measure::default(),
            };
            let gap = Gap {
                leaf: 0,
                index: 0,
                offset: 0,
            };
            return Ok((gap, found));
        }

        let len = self.tree.total().in_unit(unit);
        if count > len {
            return Err(TextError::OutOfRange { offset: at, len });
        }

        let found = self.find(unit, count);
        let span = self.tree.span(found.leaf, found.index);
        let within = count - found.start.in_unit(unit);
        let units = span.measure().in_unit(unit);
        let offset = if units == span.chars as usize {
            // Each character is one unit. In UTF-16, that holds for most scripts.
            super::span::narrow(within)
        } else if within == units {
            span.chars
        } else {
            self.chars_before(span, unit, within)
                .ok_or(TextError::InsideCharacter { offset: at })?
        };
        let gap = Gap {
            leaf: found.leaf,
            index: found.index,
            offset,
        };
        Ok((gap, found))
    }

    /// The span with the visible character before `offset`, which must be neither 0 nor beyond the end.
    #[inline]
    pub(super) fn find(&self, unit: OffsetUnit, offset: usize) -> Cursor {
        let near = match unit {
            OffsetUnit::Chars => self.find_near_cursor(offset, |size| size.chars),
            OffsetUnit::Utf16 => self.find_near_cursor(offset, |size| size.utf16),
            OffsetUnit::Bytes => self.find_near_cursor(offset, |size| size.bytes),
        };
        near.unwrap_or_else(|| self.tree.find(unit, offset))
    }

    /// The fast path of [`Sequence::find`]. Returns `None` unless the span is in the leaf of the last edit and within
    /// [`NEAR`] units of it. `count` selects the unit of `offset` from a size.
    #[inline]
    fn find_near_cursor(&self, offset: usize, count: impl Fn(Measure) -> usize) -> Option<Cursor> {
        let Cursor {
            leaf,
            mut index,
            start,
        } = self.cursor;
        let spans = &self.tree.leaf(leaf).spans;
        let mut start = count(start);
        let end = start + count(spans.get(index)?.visible_size());
        if offset + NEAR < start || end + NEAR < offset {
            return None;
        }

        // Walk left or right from the cursor, span by span.
        while offset <= start {
            index = index.checked_sub(1)?;
            start -= count(spans.get(index)?.visible_size());
        }
        loop {
            let end = start + count(spans.get(index)?.visible_size());
            if offset <= end {
                break;
            }
            start = end;
            index += 1;
        }

        // In a text of ASCII, the other units need no sums.
        let start = if self.tree.is_ascii() {
            Measure::of_ascii(start)
        } else {
            self.start_of(leaf, index)
        };
        Some(Cursor { leaf, index, start })
    }

    /// The number of characters in the first `within` units of a span; `None` if that is inside a character.
    fn chars_before(&self, span: &Span, unit: OffsetUnit, within: usize) -> Option<u32> {
        let mut chars = 0;
        let mut units = 0;
        for char in self.replicas.text(span).chars() {
            if units >= within {
                break;
            }
            units += if unit == OffsetUnit::Utf16 {
                char.len_utf16()
            } else {
                char.len_utf8()
            };
            chars += 1;
        }
        (units == within).then_some(chars)
    }

    /// The size of the first `chars` characters of a span.
    #[inline]
    pub(super) fn measure(&self, span: &Span, chars: u32) -> Measure {
        let chars = chars as usize;
        let (utf16, bytes) = if span.is_ascii() {
            (chars, chars)
        } else {
            self.encoded_lengths(span, chars)
        };
        Measure {
            chars,
            utf16,
            bytes,
        }
    }

    /// The numbers of UTF-16 units and bytes of the first `chars` characters of a span.
    #[inline(never)]
    fn encoded_lengths(&self, span: &Span, chars: usize) -> (usize, usize) {
        if chars == span.chars as usize {
            return (span.utf16 as usize, span.bytes as usize);
        }
        // The text is empty if `drop_deleted_text` has dropped it.
        let text = self.replicas.text(span);

        // A pasted span can be long. Counting from its nearer end keeps a backspace there cheap.
        let rest = (span.chars as usize).saturating_sub(chars);
        let size = if rest < chars {
            let start = text
                .char_indices()
                .rev()
                .take(rest)
                .last()
                .map_or(text.len(), |(byte, _)| byte);
            span.measure().minus(Measure::of(&text[start..]))
        } else {
            Measure::of(&text[..byte_of_char(text, chars)])
        };
        (size.utf16, size.bytes)
    }

    /// The gap right before a character; `None` if `id` is the edge or is not placed.
    pub(super) fn gap_before(&self, id: Local) -> Option<Gap> {
        // The character is often in the span of the last edit.
        let cursor = self.cursor;
        if let Some(span) = self.tree.leaf(cursor.leaf).spans.get(cursor.index)
            && span.contains(id)
        {
            return Some(Gap {
                leaf: cursor.leaf,
                index: cursor.index,
                offset: id.seq - span.id.seq,
            });
        }

        if id.is_edge() {
            return None;
        }
        let leaf = self.replicas.leaf_of(id)?;
        let spans = &self.tree.leaf(leaf).spans;
        let index = spans.iter().position(|span| span.contains(id))?;
        Some(Gap {
            leaf,
            index,
            offset: id.seq - spans[index].id.seq,
        })
    }

    /// The visible size of the text before a span.
    pub(super) fn start_of(&self, leaf: u32, index: usize) -> Measure {
        let cursor = self.cursor;
        if cursor.leaf != leaf {
            return self.tree.start_of(leaf, index);
        }

        let spans = &self.tree.leaf(leaf).spans;
        let sum = |spans: &[Span]| {
            spans.iter().fold(Measure::default(), |sum, span| {
                sum.plus(span.visible_size())
            })
        };
        if index < cursor.index {
            cursor.start.minus(sum(&spans[index..cursor.index]))
        } else {
            cursor.start.plus(sum(&spans[cursor.index..index]))
        }
    }

    /// The character right after a gap, visible or not; [`Local::EDGE`] at the end of the text.
    #[inline]
    pub(super) fn char_after(&self, gap: Gap) -> Local {
        let spans = &self.tree.leaf(gap.leaf).spans;
        match spans.get(gap.index) {
            Some(span) if gap.offset < span.chars => span.at(gap.offset),
            _ => self
                .tree
                .next_span(gap.leaf, gap.index)
                .map_or(Local::EDGE, |(leaf, index)| self.tree.span(leaf, index).id),
        }
    }

    /// The character right before a gap, visible or not; [`Local::EDGE`] at the start of the text.
    #[inline]
    pub(super) fn char_before(&self, gap: Gap) -> Local {
        if gap.offset > 0 {
            return self.tree.span(gap.leaf, gap.index).at(gap.offset - 1);
        }
        let before = self.tree.previous_span(gap.leaf, gap.index);
        before.map_or(Local::EDGE, |(leaf, index)| {
            self.tree.span(leaf, index).last()
        })
    }

    /// The visible text, slice by slice.
    pub(super) fn slices(&self) -> impl Iterator<Item = &str> {
        self.tree
            .iter()
            .filter(|span| !span.deleted)
            .map(|span| self.replicas.text(span))
    }

    /// Rebuilds the sequence without the content of deleted text.
    pub(super) fn drop_deleted_text(&mut self) {
        let mut tree = Builder::default();
        let mut replicas = self.replicas.without_text();
        for span in self.tree.iter() {
            let mut span = *span;
            if span.deleted {
                span.text = Span::DROPPED;
                span.utf16 = 0;
                span.bytes = 0;
            } else {
                span.text = replicas.append_text(span.id.replica, self.replicas.text(&span));
            }
            // Only deleted spans are merged. Visible spans that could be one may stay apart.
            match tree.last_mut() {
                Some(last) if last.deleted && last.can_merge(&span) => last.merge(&span),
                _ => {
                    tree.push(span);
                }
            }
        }

        let tree = tree.finish();
        replicas.record_leaves(&tree);
        let waiting = core::mem::take(&mut self.pending);
        let has_inconsistent_origins = self.has_inconsistent_origins;
        *self = Self {
            has_inconsistent_origins,
            ..Self::from_tree(tree, replicas)
        };

        // Pending runs lose their deleted text too. A delta consists mostly of such runs.
        for range in waiting.deleted() {
            self.pending.insert_deleted(range);
        }
        for mut rest in waiting.runs().map(Run::part) {
            while rest.chars > 0 {
                let (deleted, until) = waiting.deleted_until(rest.id, rest.end());
                let (part, tail) = rest.split(until - rest.id.seq);
                let text = if deleted { None } else { part.text };
                let run = Part { text, ..part }.to_run();
                self.join_unknown(&run, &mut Log::default());
                rest = tail;
            }
        }
    }

    /// Returns whether the character `id` is placed or buffered, and the sequence number, at most `end`, up to which
    /// the following characters have the same status.
    pub(super) fn known_until(&self, id: Id, end: u32) -> (bool, u32) {
        let Some(number) = self.replicas.find(id.replica) else {
            return (false, end);
        };

        let replica = self.replicas.get(number);
        if id.seq >= replica.next {
            return (false, end);
        }
        if replica.leaves.get(id.seq).is_some() {
            return (true, replica.leaves.placed_until(id.seq, end));
        }
        if let Some(run) = self.pending.run_at(id) {
            return (true, run.end().min(end));
        }

        let mut unknown = end.min(replica.leaves.first_from(id.seq).unwrap_or(end));
        if let Some(run) = self.pending.run_from(id) {
            unknown = unknown.min(run.id.seq);
        }
        (false, unknown)
    }

    /// Returns whether the character `id` is deleted, and the sequence number, at most `end`, up to which the following
    /// characters have the same status.
    pub(super) fn deleted_until(&self, id: Id, end: u32) -> (bool, u32) {
        let Some(number) = self.replicas.find(id.replica) else {
            return (false, end);
        };

        let local = Local {
            replica: number,
            seq: id.seq,
        };
        if let Some(gap) = self.gap_before(local) {
            let span = self.tree.span(gap.leaf, gap.index);
            return (span.deleted, span.end().min(end));
        }

        let end = self
            .replicas
            .get(number)
            .leaves
            .first_from(id.seq)
            .map_or(end, |start| start.min(end));
        self.pending.deleted_until(id, end)
    }
}
