//! The [chunks](super::chunk) of a large list or stream, in order.
//!
//! A chunk can only be decoded from its start, so the list caches two cursors: the end, for pushes,
//! and a bookmark. Pops at the tail keep the bookmark a few elements before the end, and a reader
//! can set it.
//!
//! A *position* is the sort key of an element, such as a stream id. An element is *simple* if it has one value, and
//! its position is a [`SimplePosition`].

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::Range;

use super::block::{MAX_PACKED_BYTES, MAX_PACKED_ENTRIES};
use super::chunk::{ChunkCursor, Element, Elements, Encoder, SimplePosition, splice};
use super::chunk_bytes::ChunkBytes;
use super::memory;
use super::slab::Slab;

/// The number of pops after which the last chunk is decoded again to set a new bookmark. The square root of
/// the chunk length balances the cost of that full decode against the cost of decoding from the bookmark.
const STRIDE: usize = MAX_PACKED_ENTRIES.isqrt();

/// The number of chunks that the slab allocates together. Changing a [shared](ChunkList::share) list copies one such
/// allocation.
const BLOCK: usize = 32;

/// A sequence of non-empty chunks. A `chunk` argument is an index in their order, and a `cell` is the slot in which
/// a chunk is stored.
#[derive(Clone)]
pub(crate) struct ChunkList<S: SimplePosition> {
    /// The chunks. Elements only move to higher cells, so a snapshot that walks the cells during changes misses
    /// none.
    cells: Slab<ChunkBytes, BLOCK>,
    /// The cells of the chunks, each with the number of its elements, in order.
    order: VecDeque<(u32, usize)>,
    /// The number of elements in all chunks.
    len: usize,
    /// The last position, if cached, and the state that the next element is encoded against.
    last: Option<(S, S::Last)>,
    /// The index of a chunk and a cursor in it, close to where the next search probably ends.
    bookmark: (usize, ChunkCursor<S>),
}

/// Returns true if a chunk has room for `new` besides the `kept` elements that stay in it. If none stays, one
/// element of any size fits.
pub(super) fn has_room<S: SimplePosition>(
    chunk: &[u8],
    kept: usize,
    new: &[Element<'_, S>],
) -> bool {
    let size = chunk.len() + new.iter().map(Element::size).sum::<usize>();
    new.len() <= usize::from(kept == 0)
        || kept + new.len() <= MAX_PACKED_ENTRIES && size <= MAX_PACKED_BYTES
}

/// Reading.
impl<S: SimplePosition> ChunkList<S> {
    /// Returns the number of elements.
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of chunks.
    pub(super) fn chunks(&self) -> usize {
        self.order.len()
    }

    /// Returns the number of elements of each chunk.
    pub(super) fn lengths(&self) -> impl Iterator<Item = usize> {
        self.order.iter().map(|(_, count)| *count)
    }

    /// Returns an exclusive upper bound of the cells in use.
    pub(super) fn end(&self) -> usize {
        self.cells.end()
    }

    /// Returns the bytes of the chunk in a cell. They are empty if the cell is free.
    #[inline]
    pub(super) fn cell(&self, cell: u32) -> &[u8] {
        self.cells.get(cell).map_or(&[], |chunk| chunk)
    }

    /// Returns the bytes of the chunk at an index. They are empty beyond the last chunk.
    #[inline]
    pub(super) fn chunk(&self, at: usize) -> &[u8] {
        self.order.get(at).map_or(&[], |(cell, _)| self.cell(*cell))
    }

    /// Returns the position of the last element, if it is cached.
    pub(super) fn cached_last(&self) -> Option<S> {
        self.last.map(|(last, _)| last)
    }

    /// Returns the chunk and the cursor of the element at an index.
    pub(super) fn find_index(&self, index: usize) -> (usize, ChunkCursor<S>) {
        // Count from the nearer end. `before` is the number of elements before `chunk`.
        let mut chunk = 0;
        let mut before = 0;
        if index < self.len / 2 {
            for count in self.lengths() {
                if before + count > index {
                    break;
                }
                chunk += 1;
                before += count;
            }
        } else {
            chunk = self.order.len();
            before = self.len;
            for (_, count) in self.order.iter().rev() {
                if before <= index {
                    break;
                }
                chunk -= 1;
                before -= count;
            }
        }

        let index = index - before;
        let start = self.start_for(chunk, index);
        let cursor = start.advanced(self.chunk(chunk), index - start.index);
        (chunk, cursor)
    }

    /// Returns the chunk and the cursor at which an element with this position is or would be inserted, and true if
    /// it exists.
    pub(super) fn find(&self, position: &S::Position) -> (usize, ChunkCursor<S>, bool) {
        // Try the bookmark first.
        let (marked, mark) = self.bookmark;
        if (marked, mark.index) != (0, 0) && self.compare_first(marked + 1, position).is_gt() {
            let (cursor, is_found) = mark.advanced_to(self.chunk(marked), position);
            if is_found || cursor.index > mark.index {
                return (marked, cursor, is_found);
            }
        }

        let order = self.compare_first(0, position);
        if order.is_ge() {
            return (0, ChunkCursor::start(), order.is_eq());
        }

        let chunk = self.chunk_of(position);
        let (cursor, is_found) = ChunkCursor::start().advanced_to(self.chunk(chunk), position);
        (chunk, cursor, is_found)
    }

    /// Returns the last chunk that begins at or before `position`, or the first chunk if there is none.
    pub(super) fn chunk_of(&self, position: &S::Position) -> usize {
        self.chunk_by(&|first| first.compare(position).is_le())
    }

    /// Returns the last chunk whose first element passes a test, or the first chunk. It is a binary search, so all
    /// chunks that pass must precede those that fail.
    pub(super) fn chunk_by(&self, test: &dyn Fn(&Element<'_, S>) -> bool) -> usize {
        let passes = |(cell, _): &(u32, usize)| {
            Elements::new(self.cell(*cell))
                .next()
                .is_some_and(|first| test(&first))
        };

        // Most searches end in the last or the first chunk.
        let later = match (self.order.back(), self.order.get(1)) {
            (Some(last), Some(_)) if passes(last) => self.order.len(),
            (_, Some(second)) if passes(second) => self.order.partition_point(passes),
            _ => 1,
        };
        later.saturating_sub(1)
    }

    /// Compares the first element of a chunk with a position. A chunk beyond the end is greater.
    fn compare_first(&self, chunk: usize, position: &S::Position) -> Ordering {
        Elements::<S>::new(self.chunk(chunk))
            .next()
            .map_or(Ordering::Greater, |first| first.compare(position))
    }

    /// Returns the nearest cached cursor that is not after an index of a chunk.
    fn start_for(&self, chunk: usize, index: usize) -> ChunkCursor<S> {
        let (marked, mark) = self.bookmark;
        if marked == chunk && mark.index <= index {
            mark
        } else {
            ChunkCursor::start()
        }
    }

    fn is_last(&self, chunk: usize) -> bool {
        chunk + 1 == self.order.len()
    }

    /// Returns the memory of the list, estimated from the chunks of about `samples` elements or more.
    pub(super) fn memory(&self, samples: usize) -> usize {
        /// A low estimate, so that a partly filled first chunk has little weight.
        const ELEMENTS_PER_CHUNK: usize = 4;

        let chunks = self
            .order
            .iter()
            .filter_map(|(cell, _)| self.cells.get(*cell));
        let chunks = memory::extrapolate(
            self.order.len(),
            chunks
                .take(samples.div_ceil(ELEMENTS_PER_CHUNK))
                .map(ChunkBytes::memory),
        );
        size_of::<Self>()
            + self.cells.memory()
            + self.order.capacity() * size_of::<(u32, usize)>()
            + chunks
    }
}

/// Changes.
impl<S: SimplePosition> ChunkList<S> {
    /// Creates a list of one chunk with `count` elements.
    pub(super) fn of(chunk: Vec<u8>, count: usize) -> Self {
        let mut cells = Slab::default();
        let mut order = VecDeque::new();
        if count > 0 {
            order = VecDeque::from([(cells.insert(ChunkBytes::Owned(chunk)), count)]);
        }

        Self {
            cells,
            order,
            len: count,
            last: None,
            bookmark: (0, ChunkCursor::start()),
        }
    }

    /// Makes the chunks copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        self.cells.share();
    }

    /// Caches the cursor of a position, so that searches at or just after it need not decode the whole chunk.
    pub(super) fn set_bookmark(&mut self, position: &S::Position) {
        let (chunk, cursor, _) = self.find(position);
        self.bookmark = (chunk, cursor);
    }

    /// Takes the only chunk, if there is just one and it is small enough. The list is then invalid and must be
    /// dropped.
    pub(super) fn take_only_chunk(&mut self) -> Option<Vec<u8>> {
        let &(cell, count) = self.order.front()?;
        if count != self.len || count > MAX_PACKED_ENTRIES {
            return None;
        }

        let chunk = self.cells.get_mut(cell)?;
        if chunk.len() > MAX_PACKED_BYTES {
            return None;
        }
        Some(std::mem::take(chunk.to_mut()))
    }

    /// Replaces the elements between two cursors of a chunk. If it has no room, other chunks are added. If `new` is
    /// empty, the chunk may become empty, and is not dropped.
    pub(super) fn replace(
        &mut self,
        chunk: usize,
        old: &Range<ChunkCursor<S>>,
        new: &[Element<'_, S>],
    ) {
        let Some(&(cell, count)) = self.order.get(chunk) else {
            return self.insert(chunk, new);
        };
        let Some(bytes) = self.cells.get_mut(cell) else {
            return;
        };

        let removed = old.end.index - old.start.index;
        if has_room(bytes, count - removed, new) {
            if chunk == 0 && old.end.index == 0 {
                // More pushes to the head will follow. The chunk is shrunk when it is full.
                bytes.to_mut().reserve(new.iter().map(Element::size).sum());
            }
            return self.replace_in_place(chunk, old, new);
        }

        if removed > 0 {
            self.replace_in_place(chunk, old, &[]);
            self.drop_empty(chunk..chunk + 1);
            return self.replace(chunk, &(old.start..old.start), new);
        }

        bytes.shrink_to_fit();
        match old.start.index {
            0 => self.insert(chunk, new),
            at if at == count => self.insert(chunk + 1, new),
            at => {
                // Split in half, because more inserts often follow at the same position.
                let half = count / 2;
                self.split(chunk, half);
                let (chunk, at) = if at > half {
                    (chunk + 1, at - half)
                } else {
                    (chunk, at)
                };
                let cursor = ChunkCursor::start().advanced(self.chunk(chunk), at);
                self.replace(chunk, &(cursor..cursor), new);
            }
        }
    }

    /// Appends sorted elements, of which there must be at least one. Returns false and adds nothing if the list is
    /// empty, if its last element is not simple, or if they do not sort after that.
    pub(super) fn append(&mut self, elements: &[Element<'_, S>]) -> bool {
        if self.last.is_none()
            && let Some(index) = self.len.checked_sub(1)
        {
            let (chunk, cursor) = self.find_index(index);
            let mut rest = Elements::at(self.chunk(chunk), cursor);
            if let Some(Element::Simple { at, .. }) = rest.next() {
                self.last = Some((at, rest.cursor().last));
            }
        }

        let Some((cell, count)) = self.order.back_mut() else {
            return false;
        };
        let Some(chunk) = self.cells.get_mut(*cell) else {
            return false;
        };
        let Some((last_position, last)) = self.last else {
            return false;
        };
        if elements[0].compare(&last_position.into()).is_le() {
            return false;
        }

        if !has_room(chunk, *count, elements) {
            chunk.shrink_to_fit();
            self.insert(self.order.len(), elements);
            return true;
        }

        let mut encoder = Encoder::after(std::mem::take(chunk.to_mut()), last);
        for element in elements {
            encoder.add(element);
        }

        self.last = match elements.last() {
            Some(Element::Simple { at, .. }) => Some((*at, encoder.last())),
            _ => None,
        };
        *chunk.to_mut() = encoder.bytes;
        *count += elements.len();
        self.len += elements.len();
        true
    }

    /// Replaces the elements between two cursors of a chunk, without checking that it has room. If it becomes
    /// empty, [`ChunkList::drop_empty`] must follow.
    pub(super) fn replace_in_place(
        &mut self,
        chunk: usize,
        old: &Range<ChunkCursor<S>>,
        new: &[Element<'_, S>],
    ) {
        let is_last = self.is_last(chunk);
        let (cell, count) = &mut self.order[chunk];
        let Some(bytes) = self.cells.get_mut(*cell) else {
            return;
        };

        let removed = old.end.index - old.start.index;
        let is_pop = is_last && new.is_empty() && old.end.index == *count;
        *count = *count + new.len() - removed;
        self.len = self.len + new.len() - removed;

        if *count == 0 {
            self.cells.take(*cell);
        } else if removed > 0 && matches!(bytes, ChunkBytes::Shared(_)) {
            // The only element is replaced, so it need not be copied first.
            *bytes = ChunkBytes::default();
            splice(bytes.to_mut(), &(old.start..old.start), new);
        } else {
            splice(bytes.to_mut(), old, new);
        }

        if is_last {
            self.last = None;
        }

        // Keep the bookmark valid, and after a pop, a little before the end.
        let (marked, mark) = self.bookmark;
        let behind = if marked == chunk {
            old.start.index.checked_sub(mark.index)
        } else {
            None
        };
        if is_pop && !behind.is_some_and(|behind| (1..=2 * STRIDE).contains(&behind)) {
            let index = old.start.index.saturating_sub(STRIDE);
            let cursor = ChunkCursor::start().advanced(self.chunk(chunk), index);
            self.bookmark = (chunk, cursor);
        } else if marked == chunk && behind.is_none() {
            self.reset_bookmark();
        }
    }

    /// Replaces the only element of a chunk by a very long one with the same position.
    pub(super) fn set_long(&mut self, chunk: usize, element: Element<'_, S>) {
        if let Some(bytes) = self.cells.get_mut(self.order[chunk].0) {
            *bytes = ChunkBytes::shared(element.into_chunk());
        }
    }

    /// Drops the empty chunks in a range. Takes constant time per chunk at either end of the list.
    pub(super) fn drop_empty(&mut self, chunks: Range<usize>) {
        if chunks.clone().any(|chunk| self.order[chunk].1 == 0) {
            self.reset_bookmark();
            let non_empty: Vec<_> = self
                .order
                .drain(chunks.clone())
                .filter(|(_, count)| *count > 0)
                .collect();
            for chunk in non_empty.into_iter().rev() {
                self.order.insert(chunks.start, chunk);
            }
        }
    }

    /// Encodes elements into as many new chunks as they need, and inserts these at the index `chunk`.
    fn insert(&mut self, mut chunk: usize, elements: &[Element<'_, S>]) {
        if chunk == self.order.len() {
            self.last = None;
        } else {
            self.reset_bookmark();
        }

        let mut encoder = Encoder::new();
        let mut count = 0;
        for (at, element) in elements.iter().enumerate() {
            encoder.add(element);
            count += 1;
            let next = elements.get(at + 1..at + 2);
            if next.is_none_or(|next| !has_room(&encoder.bytes, count, next)) {
                let mut bytes = std::mem::replace(&mut encoder, Encoder::new()).bytes;
                bytes.shrink_to_fit();
                let cell = self.cells.insert(ChunkBytes::Owned(bytes));
                self.order.insert(chunk, (cell, count));
                chunk += 1;
                count = 0;
            }
        }
        self.len += elements.len();
    }

    /// Moves the elements of a chunk from an index on to a chunk of their own.
    fn split(&mut self, chunk: usize, at: usize) {
        self.last = None;
        self.reset_bookmark();
        let (cell, count) = self.order[chunk];
        let Some(bytes) = self.cells.get_mut(cell) else {
            return;
        };

        let middle = ChunkCursor::<S>::start().advanced(bytes, at);
        let mut rest = Elements::at(bytes, middle);
        let mut encoder = Encoder::new();
        for element in rest.by_ref() {
            encoder.add(&element);
        }
        let end = rest.cursor();

        splice(bytes.to_mut(), &(middle..end), &[]);
        bytes.shrink_to_fit();
        encoder.bytes.shrink_to_fit();

        let new_cell = self
            .cells
            .insert_above(cell, ChunkBytes::Owned(encoder.bytes));
        self.order[chunk].1 = at;
        self.order.insert(chunk + 1, (new_cell, count - at));
    }

    fn reset_bookmark(&mut self) {
        self.bookmark = (0, ChunkCursor::start());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collections::Sequence;
    use crate::types::list::position::Step;

    #[test]
    #[ignore = "slow: many random cases"]
    fn the_cached_cursors_stay_valid_under_random_changes() {
        let step = |number: i64| Step {
            time: number / 5,
            author: 1,
            number,
            index: 0,
        };
        for seed in 0..12 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut sequence = Sequence::<Step>::default();
            let mut numbers = Vec::new();
            for round in 0..3000 {
                let first = *numbers.first().unwrap_or(&0);
                let last = *numbers.last().unwrap_or(&0);
                let is_added = rng.u8(..10) < if round / 500 % 2 == 0 { 8 } else { 3 };
                let beyond = if is_added { rng.i64(1..4) } else { 0 };
                let number = match rng.u8(..8) {
                    0 | 1 => first - beyond,
                    2..=4 => last + beyond,
                    5 => last - rng.i64(0..30),
                    _ => rng.i64(first..=last),
                };

                let position = step(number).into();
                match numbers.binary_search(&number) {
                    _ if rng.u8(..10) == 0 => sequence.set_bookmark(&position),
                    Err(at) if is_added => {
                        sequence.add(&[Element::Simple {
                            incarnation: 0,
                            at: step(number),
                            value: b"v",
                        }]);
                        numbers.insert(at, number);
                    }
                    _ if !is_added => {
                        let more = if rng.u8(..30) == 0 {
                            rng.i64(0..200)
                        } else {
                            0
                        };
                        let until = number + more;
                        sequence.retain(Some((&position, &step(until).into())), &mut |_, _| false);
                        numbers.retain(|other| !(number..=until).contains(other));
                    }
                    _ => {}
                }

                let position_at = |at: usize| numbers.get(at).map(|number| step(*number).into());
                let at = numbers.partition_point(|other| *other < number);
                assert_eq!(
                    sequence.from(&position).next().map(|next| next.position()),
                    position_at(at)
                );
                assert_eq!(
                    sequence.elements(at).next().map(|next| next.position()),
                    position_at(at)
                );
                assert_eq!(
                    sequence.last(),
                    position_at(numbers.len().wrapping_sub(1)),
                    "seed {seed}"
                );
                assert_eq!(sequence.len(), numbers.len());
            }
        }
    }
}
