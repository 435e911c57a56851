//! Local edits, and the splitting and merging of spans that local and remote edits share.
//!
//! A deletion only marks its spans as deleted. They stay in the tree as tombstones, with a visible size of zero.
//!
//! The spans are in the leaves of a B-tree. A [`Gap`] is a position between two characters, and the *cursor* is the
//! span of the last edit. The *index of ids* maps each character to its leaf.

use core::ops::Range;

use smallvec::{Array, SmallVec};

use super::change::{Change, Id, IdRange, Ranges, Run, Snippet};
use super::offset::{Offset, OffsetUnit, TextError};
use super::sequence::{Gap, Sequence};
use super::span::{Local, Measure, Span, narrow};
use super::tree::{Cursor, LEAF, NONE};
use crate::ReplicaId;

/// Consecutive characters of one replica: the first one, and their number.
type LocalRange = (Local, u32);

/// The characters that a deletion removed.
pub(super) type Deleted = SmallVec<[LocalRange; 4]>;

/// Appends a range. Merges it with the last one if they touch, because sorting many ranges is slow.
#[inline]
fn push_merged(parts: &mut SmallVec<impl Array<Item = LocalRange>>, part: LocalRange) {
    if !parts.last_mut().is_some_and(|last| try_merge(last, part)) {
        parts.push(part);
    }
}

/// Sorts ranges by their ids, and merges those that touch.
fn sort_and_merge(parts: &mut SmallVec<impl Array<Item = LocalRange>>) {
    // The key is a function, so all sizes of vector share one copy of the sort.
    fn id((first, _): &LocalRange) -> u64 {
        u64::from(first.replica) << 32 | u64::from(first.seq)
    }
    parts.sort_unstable_by_key(id);
    parts.dedup_by(|next, last| try_merge(last, *next));
}

/// Merges `next` into `last` if it starts right after `last`, and returns whether it does.
#[inline]
fn try_merge((last, whole): &mut LocalRange, (next, count): LocalRange) -> bool {
    let touch = last.replica == next.replica && last.seq + *whole == next.seq;
    if touch {
        *whole += count;
    }
    touch
}

/// The ids and origins of a local insertion. [`Sequence::insertion_delta`] builds the delta from them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Inserted {
    /// Its first character.
    id: Local,
    chars: u32,
    left: Local,
    right: Local,
}

impl Sequence {
    /// Inserts `text` for `replica`. Returns `None` if the text is empty.
    pub(super) fn insert(
        &mut self,
        replica: ReplicaId,
        at: Offset,
        text: &str,
    ) -> Result<Option<Inserted>, TextError> {
        match self.continue_typing(replica, at, text) {
            None => self.insert_anywhere(replica, at, text),
            typed => Ok(typed),
        }
    }

    /// The fast path of an insertion: appends to the text that the same replica typed last. Returns `None` and changes
    /// nothing for any other insertion.
    #[inline]
    fn continue_typing(&mut self, replica: ReplicaId, at: Offset, text: &str) -> Option<Inserted> {
        let Cursor { leaf, index, start } = self.cursor;
        let span = self.tree.leaf(leaf).spans.get(index)?;
        let unit = at.unit();
        let next = span.at(span.chars);
        let right = span.right;
        let is_at_end = start.in_unit(unit) + span.measure().in_unit(unit) == at.count();
        if !is_at_end
            || span.deleted
            || text.is_empty()
            || text.len() > Span::MAX_BYTES - span.bytes as usize
        {
            return None;
        }

        // The span can grow only if its right origin still follows it, and nothing was written since its text.
        let stored = span.text + span.bytes as usize;
        if self.char_after(Gap {
            leaf,
            index,
            offset: span.chars,
        }) != right
        {
            return None;
        }
        let author = self.replicas.get_mut(next.replica);
        if author.id != replica || author.next != next.seq || author.text.len() != stored {
            return None;
        }

        let size = Measure::of(text);
        let end = next.seq.checked_add(narrow(size.chars))?;
        author.push_text(text);
        author.next = end;
        author.leaves.set(next.seq, end, leaf);
        self.tree.spans_mut(leaf)[index].grow(size);
        self.tree.resize(leaf, size);

        let left = Local {
            seq: next.seq - 1,
            ..next
        };
        Some(Inserted {
            id: next,
            chars: narrow(size.chars),
            left,
            right,
        })
    }

    /// The delta of an insertion.
    #[inline]
    pub(super) fn insertion_delta(
        &self,
        inserted: &Inserted,
        replica: ReplicaId,
        text: &str,
    ) -> Change {
        // Reading the fields one by one is faster than copying them together right after they were written.
        let Inserted {
            id,
            chars,
            left,
            right,
        } = *inserted;
        let change = |text| {
            let origins = [left, right].map(|origin| self.replicas.origin(origin, id.replica));
            let run = Run {
                id: Id {
                    replica,
                    seq: id.seq,
                },
                chars,
                origins,
                text: Some(text),
            };
            Change::Insert(run)
        };
        // With two calls, the text is written where the delta is returned, and not copied there.
        match *text.as_bytes() {
            [byte] => change(Snippet::of_byte(byte)),
            _ => change(Snippet::new(text)),
        }
    }

    /// The general case of [`Sequence::insert`].
    #[inline(never)]
    fn insert_anywhere(
        &mut self,
        replica: ReplicaId,
        at: Offset,
        text: &str,
    ) -> Result<Option<Inserted>, TextError> {
        let (gap, cursor) = self.gap_at(at)?;
        if text.len() > Span::MAX_BYTES {
            return Err(TextError::TooLong { bytes: text.len() });
        }
        if text.is_empty() {
            return Ok(None);
        }

        let size = Measure::of(text);
        let next = self
            .replicas
            .find_and_remember(replica)
            .map_or(1, |number| self.replicas.get(number).next);
        if next.checked_add(narrow(size.chars)).is_none() {
            return Err(TextError::Exhausted { replica });
        }

        let id = Local {
            replica: self.replicas.number_or_new(replica),
            seq: next,
        };
        let left = self.char_before(gap);
        let right = self.char_after(gap);
        let span = self.store_text(id, left, right, text, size);
        self.insert_span_at(gap, cursor.start, span);
        Ok(Some(Inserted {
            id,
            chars: narrow(size.chars),
            left,
            right,
        }))
    }

    /// Marks the visible text between two offsets as deleted, and returns its ids.
    pub(super) fn delete(&mut self, range: Range<Offset>) -> Result<Deleted, TextError> {
        let chars = |this: &Self, at: Offset| -> Result<usize, TextError> {
            if let Offset::Chars(count) = at
                && count <= this.tree.total().chars
            {
                return Ok(count);
            }
            let (gap, cursor) = this.gap_at(at)?;
            Ok(cursor.start.chars + gap.offset as usize)
        };
        let start = chars(self, range.start)?;
        let end = chars(self, range.end)?;
        if start > end {
            return Err(TextError::Reversed {
                start: range.start,
                end: range.end,
            });
        }

        let final_len = self.tree.total().chars - (end - start);
        let mut deleted = Deleted::new();
        while let remaining @ 1.. = self.tree.total().chars - final_len {
            let cursor = self.find(OffsetUnit::Chars, start + 1);
            let span = self.tree.span(cursor.leaf, cursor.index);
            let from = narrow(start - cursor.start.chars);
            // Whole spans are deleted together. A part of a span needs a split.
            if from == 0 && span.chars as usize <= remaining {
                let index =
                    self.delete_whole_spans(cursor.leaf, cursor.index, remaining, &mut deleted);
                self.cursor = Cursor { index, ..cursor };
                continue;
            }
            let count = (span.chars - from).min(narrow(remaining.min(span.chars as usize)));
            push_merged(&mut deleted, (span.at(from), count));
            self.delete_in_span(cursor, from, from + count);
        }
        Ok(deleted)
    }

    /// The delta of a deletion.
    #[inline]
    pub(super) fn deletion_delta(&self, deleted: Deleted) -> Change {
        if let [(first, count)] = *deleted {
            return Change::Delete(Ranges::One(self.id_range(first, count)));
        }
        self.deletion_delta_slow(deleted)
    }

    /// The slow path of [`Sequence::deletion_delta`], for any number of ranges but one.
    #[inline(never)]
    fn deletion_delta_slow(&self, mut deleted: Deleted) -> Change {
        // Comparing global ids is slow, and usually all are of one replica.
        sort_and_merge(&mut deleted);
        let ranges = || {
            deleted
                .iter()
                .map(|(first, count)| self.id_range(*first, *count))
                .collect()
        };
        Change::Delete(match *deleted {
            [(first, count)] => Ranges::One(self.id_range(first, count)),
            [(first, _), .., (last, _)] if first.replica == last.replica => Ranges::Many(ranges()),
            _ => Ranges::of(ranges()),
        })
    }

    fn id_range(&self, first: Local, count: u32) -> IdRange {
        IdRange {
            replica: self.replicas.get(first.replica).id,
            start: first.seq,
            end: first.seq + count,
        }
    }

    /// Appends a text to the buffer of its replica, marks its sequence numbers as used, and returns a visible span for
    /// it. The span is not in the tree yet.
    #[inline]
    pub(super) fn store_text(
        &mut self,
        id: Local,
        left: Local,
        right: Local,
        text: &str,
        size: Measure,
    ) -> Span {
        let replica = self.replicas.get_mut(id.replica);
        let start = replica.text.len();
        replica.push_text(text);
        replica.next = replica.next.max(id.seq + narrow(size.chars));
        Span {
            id,
            left,
            right,
            text: start,
            chars: narrow(size.chars),
            utf16: narrow(size.utf16),
            bytes: narrow(size.bytes),
            deleted: false,
        }
    }

    /// Inserts a new span into a gap, and moves the cursor there. The gap's span is split if the gap is inside it, and
    /// extended if the new span continues it. `start` is the visible size of the text before the gap's span.
    #[inline]
    pub(super) fn insert_span_at(&mut self, gap: Gap, start: Measure, span: Span) {
        let Gap {
            leaf,
            index,
            offset,
        } = gap;
        if offset == 0 {
            let (leaf, index) = self.insert_span(leaf, index, span, NONE);
            self.cursor = Cursor { leaf, index, start };
            return;
        }

        let here = &mut self.tree.spans_mut(leaf)[index];
        if offset == here.chars && here.can_merge(&span) {
            here.merge(&span);
            self.replicas
                .get_mut(span.id.replica)
                .leaves
                .set(span.id.seq, span.end(), leaf);
            self.tree.resize(leaf, span.visible_size());
            self.cursor = Cursor { leaf, index, start };
            return;
        }

        // Copying a span that has just changed is slow.
        let here = self.tree.span(leaf, index);
        let head = self.measure(here, offset);
        let start = if here.deleted {
            start
        } else {
            start.plus(head)
        };

        let (leaf, index) = if offset == here.chars {
            self.insert_span(leaf, index + 1, span, NONE)
        } else {
            let tail = self.tree.spans_mut(leaf)[index].split_off(head);
            self.shrink(leaf, tail.visible_size());
            self.insert_two_spans(leaf, index + 1, [span, tail], NONE)
        };
        self.cursor = Cursor { leaf, index, start };
    }

    /// Marks the characters `from..to` of the visible span at `cursor` as deleted, and moves the cursor there. Returns
    /// their size.
    #[inline]
    pub(super) fn delete_in_span(&mut self, cursor: Cursor, from: u32, to: u32) -> Measure {
        let Cursor { leaf, index, start } = cursor;
        // Copying a span that has just changed is slow.
        let span = self.tree.span(leaf, index);
        let before = self.measure(span, from);
        let after = self.measure(span, to);
        let at = match (from == 0, to == span.chars) {
            (true, true) => (
                leaf,
                self.delete_whole_spans(leaf, index, to as usize, &mut Deleted::new()),
            ),
            (true, false) => self.delete_prefix(leaf, index, after),
            (false, true) => self.delete_suffix(leaf, index, before),
            (false, false) => self.delete_middle(leaf, index, before, after),
        };

        // If the cursor moves to a later span, its start includes the characters before `from`.
        let start = if at == (leaf, index) {
            start
        } else {
            start.plus(before)
        };
        self.cursor = Cursor {
            leaf: at.0,
            index: at.1,
            start,
        };
        after.minus(before)
    }

    /// Deletes whole visible spans of a leaf from `index` on, up to `max_chars` characters in total, and adds them to
    /// `deleted`. Returns the index of a span that has no visible text between itself and the first deleted span.
    fn delete_whole_spans(
        &mut self,
        leaf: u32,
        index: usize,
        max_chars: usize,
        deleted: &mut Deleted,
    ) -> usize {
        let spans = self.tree.spans_mut(leaf);
        let mut gone = Measure::default();
        let mut end = index;
        for span in &mut spans[index..] {
            if !span.deleted {
                if gone.chars + span.chars as usize > max_chars {
                    break;
                }
                push_merged(deleted, (span.id, span.chars));
                gone = gone.plus(span.measure());
                span.deleted = true;
            }
            end += 1;
        }

        // Merge the deleted spans with each other and with their neighbours.
        let mut last = index.saturating_sub(1);
        end = spans.len().min(end + 1);
        for next in last + 1..end {
            if spans[last].can_merge(&spans[next]) {
                let size = spans[next].measure();
                spans[last].grow(size);
                continue;
            }
            last += 1;
            if last < next {
                spans[last] = spans[next];
            }
        }
        spans.drain(last + 1..end);
        self.shrink(leaf, gone);
        last
    }

    // The next three functions return the leaf and index of the span for the cursor: the span right after the deleted
    // characters, the span that contains them, or the span that was passed in.

    /// Deletes the first characters of a span. `gone` is their size.
    fn delete_prefix(&mut self, leaf: u32, index: usize, gone: Measure) -> (u32, usize) {
        let spans = self.tree.spans_mut(leaf);
        let tail = spans[index].split_off(gone);
        spans[index].deleted = true;
        if index > 0 && spans[index - 1].can_merge(&spans[index]) {
            spans[index - 1].grow(gone);
            spans[index] = tail;
            self.shrink(leaf, gone);
            return (leaf, index);
        }
        self.shrink(leaf, gone.plus(tail.visible_size()));
        self.insert_span(leaf, index + 1, tail, leaf)
    }

    /// Deletes the last characters of a span. `before` is the size of the characters that stay.
    fn delete_suffix(&mut self, leaf: u32, index: usize, before: Measure) -> (u32, usize) {
        let spans = self.tree.spans_mut(leaf);
        let mut tail = spans[index].split_off(before);
        let gone = tail.measure();
        tail.deleted = true;
        if index + 1 < spans.len() && tail.can_merge(&spans[index + 1]) {
            tail.merge(&spans[index + 1]);
            spans[index + 1] = tail;
            self.shrink(leaf, gone);
            return (leaf, index);
        }
        self.shrink(leaf, gone);
        self.insert_span(leaf, index + 1, tail, leaf)
    }

    /// Deletes the characters between the offsets `before` and `after` of a span, which becomes three spans.
    fn delete_middle(
        &mut self,
        leaf: u32,
        index: usize,
        before: Measure,
        after: Measure,
    ) -> (u32, usize) {
        let here = &mut self.tree.spans_mut(leaf)[index];
        let mut middle = here.split_off(before);
        let tail = middle.split_off(after.minus(before));
        middle.deleted = true;
        self.shrink(leaf, middle.measure().plus(tail.measure()));
        self.insert_two_spans(leaf, index + 1, [middle, tail], leaf)
    }

    /// Subtracts from the visible size of a leaf.
    #[inline]
    fn shrink(&mut self, leaf: u32, by: Measure) {
        self.tree.resize(leaf, Measure::default().minus(by));
    }

    /// Inserts a span before the one at `index`, and returns its leaf and index, which differ if the leaf was split.
    /// `was_in` is the leaf that the index of ids has for its characters, or [`NONE`] if they are new.
    fn insert_span(&mut self, leaf: u32, index: usize, span: Span, was_in: u32) -> (u32, usize) {
        let (leaf, index) = self.make_room(leaf, index, 1);
        self.tree.insert(leaf, index, span);
        if leaf != was_in {
            self.record_leaf(&span, leaf);
        }
        (leaf, index)
    }

    /// Inserts two spans, like [`Sequence::insert_span`], and returns the leaf and index of the first. The characters
    /// of the second span are already recorded as being in `leaf`.
    fn insert_two_spans(
        &mut self,
        leaf: u32,
        index: usize,
        spans: [Span; 2],
        first_was_in: u32,
    ) -> (u32, usize) {
        let (new_leaf, index) = self.make_room(leaf, index, 2);
        self.tree.insert_two(new_leaf, index, spans);
        for (span, was_in) in spans.iter().zip([first_was_in, leaf]) {
            if new_leaf != was_in {
                self.record_leaf(span, new_leaf);
            }
        }
        (new_leaf, index)
    }

    /// Records that the characters of a span are in this leaf.
    #[inline]
    fn record_leaf(&mut self, span: &Span, leaf: u32) {
        self.replicas
            .get_mut(span.id.replica)
            .leaves
            .set(span.id.seq, span.end(), leaf);
    }

    /// Splits a leaf that has no room for `more` spans, and returns the new location of `index`.
    #[inline]
    fn make_room(&mut self, leaf: u32, index: usize, more: usize) -> (u32, usize) {
        let count = self.tree.leaf(leaf).spans.len();
        if count + more <= LEAF {
            (leaf, index)
        } else {
            self.split_leaf(leaf, index, count)
        }
    }

    /// Splits a leaf with `count` spans, and updates the index of ids. Returns the new leaf and index of `index`.
    #[inline(never)]
    fn split_leaf(&mut self, leaf: u32, index: usize, count: usize) -> (u32, usize) {
        // Typing continues after the new span. So few spans move, and the leaves before it stay full.
        let at = if index == count {
            count
        } else {
            index.clamp(LEAF / 2, LEAF * 3 / 4)
        };
        let new = self.tree.split(leaf, at);

        // Text that was typed together usually moves together, though other text may be within it.
        let mut moved = SmallVec::<[LocalRange; LEAF / 2]>::new();
        for span in &self.tree.leaf(new).spans {
            push_merged(&mut moved, (span.id, span.chars));
        }
        sort_and_merge(&mut moved);
        for (first, count) in moved {
            self.replicas
                .get_mut(first.replica)
                .leaves
                .set(first.seq, first.seq + count, new);
        }

        if index > at || index == count {
            (new, index - at)
        } else {
            (leaf, index)
        }
    }
}
