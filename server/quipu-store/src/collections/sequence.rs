//! Elements in the order of their positions, in [chunks](super::chunk): the content of lists and streams.
//! A *position* is the sort key of an element, such as a stream id. A *write* is one value with its dot.
//!
//! There are two kinds of change. A [*put*](Sequence::put) writes a value at a position, and replaces the values
//! that its author had seen there. A *cut* [removes](Sequence::retain) the values that its author had seen between
//! two positions.
//!
//! A small sequence is one chunk. In a large one, both ends are found at once, a position in O(log n), and an
//! index by counting the elements of all chunks before it.

use std::cmp::Ordering;
use std::ops::Range;

use serde_bytes::Bytes;
use smallvec::SmallVec;

use super::block::{MAX_PACKED_BYTES, MAX_PACKED_ENTRIES, OVERHEAD};
use super::chunk::{ChunkCursor, Element, Elements, Filtered, SimplePosition, Write, splice};
use super::chunk_list::{ChunkList, has_room};
use super::container::Container;
use super::lazy_free::LARGE;
use crate::buffer::SharedBytes;
use crate::causal::{Dot, History, Sides};

/// Elements sorted by position. Each element has one value, or several concurrent ones.
#[derive(Clone)]
pub(crate) enum Sequence<S: SimplePosition> {
    /// One chunk.
    Small(Box<[u8]>),
    Large(Box<ChunkList<S>>),
}

impl<S: SimplePosition> Default for Sequence<S> {
    fn default() -> Self {
        Self::Small(Box::default())
    }
}

/// An iterator over the elements of a sequence, from a cursor on.
pub(crate) struct Walk<'a, S: SimplePosition> {
    sequence: &'a Sequence<S>,
    chunk: usize,
    /// The rest of that chunk.
    elements: Elements<'a, S>,
}

impl<'a, S: SimplePosition> Walk<'a, S> {
    /// Passes the values of the next `count` elements to `visit`.
    pub(crate) fn visit_values(self, mut count: usize, mut visit: impl FnMut(&'a [u8])) {
        let Self {
            sequence,
            mut chunk,
            mut elements,
        } = self;
        while count > 0 && chunk < sequence.chunks() {
            count -= elements.visit_values(count, &mut visit);
            chunk += 1;
            elements = Elements::new(sequence.chunk(chunk));
        }
    }
}

impl<'a, S: SimplePosition> Iterator for Walk<'a, S> {
    type Item = Element<'a, S>;

    #[inline]
    fn next(&mut self) -> Option<Element<'a, S>> {
        loop {
            if let Some(element) = self.elements.next() {
                return Some(element);
            }
            self.chunk += 1;
            if self.chunk >= self.sequence.chunks() {
                return None;
            }
            self.elements = Elements::new(self.sequence.chunk(self.chunk));
        }
    }
}

/// Reading.
impl<S: SimplePosition> Sequence<S> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Small(chunk) => ChunkCursor::<S>::start().count(chunk),
            Self::Large(large) => large.len(),
        }
    }

    /// Returns the elements from an index on.
    pub(crate) fn elements(&self, from: usize) -> Walk<'_, S> {
        let (chunk, cursor) = match self {
            _ if from == 0 => (0, ChunkCursor::start()),
            Self::Small(chunk) => (0, ChunkCursor::start().advanced(chunk, from)),
            Self::Large(large) => large.find_index(from),
        };
        self.walk(chunk, cursor)
    }

    /// Returns the elements from a position on.
    pub(crate) fn from(&self, position: &S::Position) -> Walk<'_, S> {
        let (chunk, cursor, _) = self.find(position);
        self.walk(chunk, cursor)
    }

    /// Returns the element at exactly this position.
    pub(crate) fn at(&self, position: &S::Position) -> Option<Element<'_, S>> {
        let (chunk, cursor, is_found) = self.find(position);
        if is_found {
            self.walk(chunk, cursor).next()
        } else {
            None
        }
    }

    /// Returns the elements from the first one for which `is_before` is false. It must be false for all later ones too.
    pub(crate) fn seek(
        &self,
        is_before: impl Fn(&Element<'_, S>) -> bool,
    ) -> impl Iterator<Item = Element<'_, S>> {
        let chunk = if let Self::Large(large) = self {
            large.chunk_by(&is_before)
        } else {
            0
        };
        self.walk(chunk, ChunkCursor::start()).skip_while(is_before)
    }

    /// Returns all elements, beginning with the last one.
    pub(crate) fn back(&self) -> impl Iterator<Item = Element<'_, S>> {
        self.back_from_chunk(self.chunks().saturating_sub(1))
    }

    /// Returns the elements up to a position, beginning with the last one.
    pub(crate) fn back_from(&self, position: S::Position) -> impl Iterator<Item = Element<'_, S>> {
        let chunk = if let Self::Large(large) = self {
            large.chunk_of(&position)
        } else {
            0
        };
        self.back_from_chunk(chunk)
            .skip_while(move |element| element.compare(&position).is_gt())
    }

    /// Returns the number of elements with a position in `from..until`, but at most `max`.
    pub(crate) fn count(&self, from: &S::Position, until: &S::Position, max: usize) -> usize {
        let (first, start, _) = self.find(from);
        let (last, end, _) = self.find(until);

        let mut count = end.index;
        if let Self::Large(large) = self {
            for len in large.lengths().take(last).skip(first) {
                count += len;
                if count.saturating_sub(start.index) >= max {
                    break;
                }
            }
        }
        count.saturating_sub(start.index).min(max)
    }

    /// Returns the position of the last element.
    pub(crate) fn last(&self) -> Option<S::Position> {
        if let Self::Large(large) = self
            && let Some(last) = large.cached_last()
        {
            return Some(last.into());
        }
        self.last_element().map(|last| last.position())
    }

    pub(crate) fn last_element(&self) -> Option<Element<'_, S>> {
        self.elements(self.len().checked_sub(1)?).next()
    }

    /// Returns the elements of the chunks up to and including `last`, in reverse order.
    fn back_from_chunk(&self, last: usize) -> impl Iterator<Item = Element<'_, S>> {
        (0..=last).rev().flat_map(|chunk| {
            let mut elements = Vec::with_capacity(MAX_PACKED_ENTRIES);
            elements.extend(Elements::new(self.chunk(chunk)));
            elements.into_iter().rev()
        })
    }

    #[inline]
    fn walk(&self, chunk: usize, cursor: ChunkCursor<S>) -> Walk<'_, S> {
        Walk {
            sequence: self,
            chunk,
            elements: Elements::at(self.chunk(chunk), cursor),
        }
    }

    /// Returns the number of chunks.
    fn chunks(&self) -> usize {
        match self {
            Self::Small(_) => 1,
            Self::Large(large) => large.chunks(),
        }
    }

    fn chunk(&self, at: usize) -> &[u8] {
        match self {
            Self::Small(chunk) => chunk,
            Self::Large(large) => large.chunk(at),
        }
    }

    /// Returns the chunk and the cursor at which an element with this position is or would be inserted, and true if
    /// it exists.
    fn find(&self, position: &S::Position) -> (usize, ChunkCursor<S>, bool) {
        match self {
            Self::Small(chunk) => {
                let (cursor, is_found) = ChunkCursor::start().advanced_to(chunk, position);
                (0, cursor, is_found)
            }
            Self::Large(large) => large.find(position),
        }
    }

    /// Returns the memory outside of this value, estimated from at most `samples` chunks.
    pub(crate) fn chunk_memory(&self, samples: usize) -> usize {
        match self {
            Self::Small(chunk) => chunk.len(),
            Self::Large(large) => large.memory(samples),
        }
    }
}

/// Changes.
impl<S: SimplePosition> Sequence<S> {
    /// Speeds up the next searches for a position or the elements just after it.
    pub(crate) fn set_bookmark(&mut self, position: &S::Position) {
        if let Self::Large(large) = self {
            large.set_bookmark(position);
        }
    }

    /// Inserts elements at their positions. Existing values at these positions stay, as concurrent ones.
    pub(crate) fn add(&mut self, elements: &[Element<'_, S>]) {
        let (Some(first), Some(last)) = (elements.first(), elements.last()) else {
            return;
        };

        // Fast path: sorted elements that all go to the end, or into one gap.
        let are_short = elements
            .iter()
            .all(|element| element.size() < SharedBytes::MIN);
        if are_short && elements.is_sorted_by(|one, next| one.compare(&next.position()).is_lt()) {
            if let Self::Large(large) = self
                && large.append(elements)
            {
                return;
            }

            let (chunk, cursor, is_found) = self.find(&first.position());
            let is_same_gap = |(other_chunk, other, is_found): (usize, ChunkCursor<S>, bool)| {
                (other_chunk, other.index, is_found) == (chunk, cursor.index, false)
            };
            if !is_found && (elements.len() == 1 || is_same_gap(self.find(&last.position()))) {
                return self.replace(chunk, &(cursor..cursor), elements);
            }
        }

        for element in elements {
            let position = element.position();
            for write in element.writes() {
                self.put(&position, write, |_| false);
            }
        }
    }

    /// Writes a value at a position. Removes the values there that have the same dot, or a dot for which `replaces`
    /// is true.
    pub(crate) fn put(
        &mut self,
        at: &S::Position,
        write: Write<'_>,
        replaces: impl Fn(Dot) -> bool,
    ) {
        let (chunk, start, is_found) = self.find(at);
        let mut elements = Elements::at(self.chunk(chunk), start);
        let old = if is_found { elements.next() } else { None };

        let writes = old.iter().flat_map(Element::writes);
        let kept: Vec<_> = writes
            .filter(|old| old.dot != write.dot && !replaces(old.dot))
            .collect();
        if kept.is_empty() && write.value.len() >= SharedBytes::MIN {
            return self.put_long(at, write);
        }

        let new = if kept.is_empty() {
            Some(Element::of(at.clone(), write))
        } else {
            Element::of_several(at.clone(), [&kept[..], &[write]].concat())
        };
        let end = elements.cursor();
        self.replace(chunk, &(start..end), new.as_slice());
    }

    /// Makes a very long value the only one at a position. Copies it once, after the old one is freed.
    #[cold]
    fn put_long(&mut self, at: &S::Position, write: Write<'_>) {
        self.retain(Some((at, at)), &mut |_, _| false);
        // This placeholder is just long enough to get a chunk of its own.
        let placeholder = Write {
            value: Bytes::new(&write.value[..=MAX_PACKED_BYTES]),
            ..write
        };
        self.add(&[Element::of(at.clone(), placeholder)]);

        if let Self::Small(bytes) = self {
            *self = Self::Large(ChunkList::of(std::mem::take(bytes).into_vec(), 1).into());
        }
        if let Self::Large(large) = self {
            large.set_long(large.find(at).0, Element::of(at.clone(), write));
        }
    }

    /// Removes the writes for which `keep` is false, and the elements that have none left. `range` limits this to
    /// the positions from its first to its second, inclusive.
    pub(crate) fn retain(
        &mut self,
        range: Option<(&S::Position, &S::Position)>,
        keep: &mut dyn FnMut(&S::Position, Write<'_>) -> bool,
    ) {
        if self.is_empty() {
            return;
        }

        let (first, mut start, _) = match range {
            Some((from, until)) if from == until => return self.retain_at(from, keep),
            Some((from, _)) => self.find(from),
            None => (0, ChunkCursor::start(), false),
        };

        let until = range.map(|(_, until)| until);
        let mut chunk = first;
        while !self.retain_in(chunk, start, until, keep) && chunk + 1 < self.chunks() {
            chunk += 1;
            start = ChunkCursor::start();
        }
        if let Self::Large(large) = self {
            large.drop_empty(first..chunk + 1);
        }
    }

    /// [`Self::retain`] for a single position: the fast path of pops and acknowledgements.
    fn retain_at(
        &mut self,
        position: &S::Position,
        keep: &mut dyn FnMut(&S::Position, Write<'_>) -> bool,
    ) {
        let (chunk, start, true) = self.find(position) else {
            return;
        };
        let mut elements = Elements::at(self.chunk(chunk), start);
        let Some(Filtered::Replaced(new)) = elements.next().map(|old| old.filtered(keep)) else {
            return;
        };

        let end = elements.cursor();
        self.replace_in_place(chunk, &(start..end), new.as_slice());
        if let Self::Large(large) = self {
            large.drop_empty(chunk..chunk + 1);
        }
    }

    /// [`Self::retain`] within one chunk. Returns true if it reached `until`.
    fn retain_in(
        &mut self,
        chunk: usize,
        mut start: ChunkCursor<S>,
        until: Option<&S::Position>,
        keep: &mut dyn FnMut(&S::Position, Write<'_>) -> bool,
    ) -> bool {
        let mut edits =
            SmallVec::<[(Range<ChunkCursor<S>>, Option<Element<'static, S>>); 1]>::new();
        let mut elements = Elements::at(self.chunk(chunk), start);
        let mut is_done = false;

        // Collect the replacements. Consecutive removals become one.
        while !is_done && let Some(element) = elements.next() {
            let order = until.map_or(Ordering::Less, |until| element.compare(until));
            is_done = order.is_ge();
            let end = elements.cursor();
            if order.is_le()
                && let Filtered::Replaced(new) = element.filtered(keep)
            {
                match edits.last_mut() {
                    Some((run, None)) if new.is_none() && run.end.index == start.index => {
                        run.end = end;
                    }
                    _ => edits.push((start..end, new)),
                }
            }
            start = end;
        }

        // Apply back to front: a replacement leaves only the cursors before it valid.
        for (old, new) in edits.iter().rev() {
            self.replace_in_place(chunk, old, new.as_slice());
        }
        is_done
    }

    /// Replaces the elements between two cursors of a chunk. If it has no room, other chunks are added.
    fn replace(&mut self, chunk: usize, old: &Range<ChunkCursor<S>>, new: &[Element<'_, S>]) {
        if let Self::Small(bytes) = self {
            let count = old.end.count(bytes);
            if has_room(bytes, count - (old.end.index - old.start.index), new) {
                return self.replace_in_place(chunk, old, new);
            }
            *self = Self::Large(ChunkList::of(std::mem::take(bytes).into_vec(), count).into());
        }
        if let Self::Large(large) = self {
            large.replace(chunk, old, new);
        }
    }

    /// Replaces the elements between two cursors of a chunk that has room for the new ones.
    fn replace_in_place(
        &mut self,
        chunk: usize,
        old: &Range<ChunkCursor<S>>,
        new: &[Element<'_, S>],
    ) {
        match self {
            Self::Small(bytes) => {
                let mut chunk = std::mem::take(bytes).into_vec();
                splice(&mut chunk, old, new);
                *bytes = chunk.into();
            }
            Self::Large(large) => large.replace_in_place(chunk, old, new),
        }
    }

    /// Removes the writes whose dot fails `test`, in the whole sequence.
    pub(crate) fn keep(&mut self, test: &dyn Fn(Dot) -> bool) {
        if !self.has(test) {
            *self = Self::default();
        } else if self.has(&|dot| !test(dot)) {
            self.retain(None, &mut |_, write| test(write.dot));
        }
    }

    /// Returns the elements of a chunk in a snapshot, without corrupt ones. `translate` maps their dots to the
    /// incarnation indexes of this store.
    pub(crate) fn translated_elements<'a>(
        chunk: &'a [u8],
        translate: &impl Fn(Dot) -> Dot,
    ) -> Vec<Element<'a, S>> {
        Elements::new(chunk)
            .filter_map(|element| element.translated(translate))
            .collect()
    }

    /// Returns the chunk in a cell, or `None` if the cell is free.
    fn cell(&self, cell: u32) -> Option<&[u8]> {
        let chunk = match self {
            Self::Small(chunk) if cell == 0 => &chunk[..],
            Self::Small(_) => return None,
            Self::Large(large) => large.cell(cell),
        };
        (!chunk.is_empty()).then_some(chunk)
    }

    /// Returns the merge of this sequence with that of another store.
    pub(crate) fn merged(&self, other: &Self, sides: &Sides) -> Self {
        // Drop our writes that the other store has seen and removed.
        let mut all = self.clone();
        all.retain(None, &mut |position, write| {
            !sides.theirs.has(write.dot)
                || other
                    .at(position)
                    .is_some_and(|same| same.writes().any(|same| same.dot == write.dot))
        });

        // Add its writes that we have never seen.
        let mut new = other.clone();
        new.keep(&|dot| !sides.ours.has(dot));
        all.join(new);
        all
    }
}

impl<S: SimplePosition> Container for Sequence<S> {
    /// Chunks.
    type Snapshot<'a> = Vec<&'a Bytes>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn share(&mut self) {
        if let Self::Large(large) = self {
            large.share();
        }
    }

    fn is_large(&self) -> bool {
        self.end() >= LARGE / MAX_PACKED_ENTRIES
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        *self = self.merged(other, sides);
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Small(chunk) => chunk.is_empty(),
            Self::Large(large) => large.len() == 0,
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.elements(0)
            .any(|element| element.writes().any(|write| test(write.dot)))
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        let mut older = Self::default();
        self.retain(None, &mut |position, write| {
            let is_old = is_old(write.dot);
            if is_old {
                older.put(position, write, |_| false);
            }
            !is_old
        });
        older
    }

    fn join(&mut self, other: Self) {
        let mut elements = other.elements(0).peekable();
        let mut batch = Vec::new();
        while elements.peek().is_some() {
            batch.clear();
            batch.extend(elements.by_ref().take(MAX_PACKED_ENTRIES));
            self.add(&batch);
        }
    }

    fn compact(&mut self) {
        if let Self::Large(large) = self
            && let Some(chunk) = large.take_only_chunk()
        {
            *self = Self::Small(chunk.into());
        }
    }

    fn end(&self) -> usize {
        match self {
            Self::Small(chunk) => usize::from(!chunk.is_empty()),
            Self::Large(large) => large.end(),
        }
    }

    fn size_at(&self, cell: u32) -> usize {
        self.cell(cell).map_or(0, |chunk| OVERHEAD + chunk.len())
    }

    fn snapshot(&self, cells: Range<u32>) -> Vec<&Bytes> {
        let end = u32::try_from(self.end()).unwrap_or(u32::MAX);
        (cells.start..cells.end.min(end))
            .filter_map(|cell| self.cell(cell).map(Bytes::new))
            .collect()
    }

    fn restore(&mut self, snapshot: Vec<&Bytes>, translate: &impl Fn(Dot) -> Dot, _: u64) {
        for chunk in snapshot {
            // A very long value is put directly, because translating its element would copy it once more.
            if let Some((at, write)) = Elements::<S>::new(chunk)
                .next()
                .and_then(|long| long.long_write())
                && self.at(&at).is_none()
            {
                let dot = translate(write.dot);
                self.put_long(&at, Write { dot, ..write });
            } else {
                self.add(&Self::translated_elements(chunk, translate));
            }
        }
    }
}
