//! Elements in the order of their positions, in [chunks](super::chunk): the content of lists and streams.
//!
//! There are two kinds of change. A *put* writes a value at a position, in place of what its author had seen
//! there. A *cut* removes what its author had seen between two positions.
//!
//! A small sequence is one chunk. In a large one, both ends are found at once, a position in O(log n), and an
//! index by counting the elements of all chunks before it.

use std::collections::VecDeque;
use std::ops::Range;

use serde_bytes::Bytes;

use super::block::{BYTES, ENTRIES, OVERHEAD};
use super::chunk::{Element, Elements, Encoder, SimplePosition, Write, replace};
use super::container::Container;
use super::lazy_free::LARGE;
use super::slab::Slab;
use crate::causal::{Dot, History, Sides};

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

/// Reading.
impl<S: SimplePosition> Sequence<S> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Small(chunk) => Elements::<S>::new(chunk).count(),
            Self::Large(large) => large.len,
        }
    }

    pub(crate) fn elements(&self, from: usize) -> impl Iterator<Item = Element<'_, S>> {
        let (chunk, before) = self.chunk_with(from);
        self.elements_in(chunk..self.chunks()).skip(from - before)
    }

    pub(crate) fn from(&self, position: S::Position) -> impl Iterator<Item = Element<'_, S>> {
        self.seek(move |element| element.compare(&position).is_lt())
    }

    pub(crate) fn at(&self, position: &S::Position) -> Option<Element<'_, S>> {
        let element = self.seek(|element| element.compare(position).is_lt()).next();
        element.filter(|element| element.compare(position).is_eq())
    }

    /// Returns the elements from the first one for which `is_before` is false.
    pub(crate) fn seek(
        &self,
        is_before: impl Fn(&Element<'_, S>) -> bool,
    ) -> impl Iterator<Item = Element<'_, S>> {
        self.elements_in(self.chunk_by(&is_before)..self.chunks()).skip_while(is_before)
    }

    /// Returns the elements up to a position, beginning with the last one.
    pub(crate) fn back_from(&self, position: S::Position) -> impl Iterator<Item = Element<'_, S>> {
        let elements = self.elements_back_in(0..self.chunk_of(&position) + 1);
        elements.skip_while(move |element| element.compare(&position).is_gt())
    }

    /// Returns the number of elements from one position up to another, exclusive, but at most `max`.
    pub(crate) fn count(&self, from: &S::Position, until: &S::Position, max: usize) -> usize {
        let ((first, before, _), (last, mut count, _)) = (self.find(from), self.find(until));
        if let Self::Large(large) = self {
            for (_, len) in large.order.iter().take(last).skip(first) {
                count += len;
                if count.saturating_sub(before) >= max {
                    break;
                }
            }
        }
        count.saturating_sub(before).min(max)
    }

    pub(crate) fn last(&self) -> Option<S::Position> {
        if let Self::Large(large) = self
            && let Some((last, _)) = large.last
        {
            return Some(last.into());
        }
        let last = Elements::<S>::new(self.chunk(self.chunks().saturating_sub(1))).last();
        last.map(|last| last.position())
    }

    pub(crate) fn elements_in(&self, chunks: Range<usize>) -> impl Iterator<Item = Element<'_, S>> {
        chunks.flat_map(|chunk| Elements::new(self.chunk(chunk)))
    }

    pub(crate) fn elements_back_in(&self, chunks: Range<usize>) -> impl Iterator<Item = Element<'_, S>> {
        chunks.rev().flat_map(|chunk| Elements::new(self.chunk(chunk)).collect::<Vec<_>>().into_iter().rev())
    }

    pub(crate) fn chunks(&self) -> usize {
        match self {
            Self::Small(_) => 1,
            Self::Large(large) => large.order.len(),
        }
    }

    pub(crate) fn chunk(&self, at: usize) -> &[u8] {
        match self {
            Self::Small(chunk) => chunk,
            Self::Large(large) => {
                let chunk = large.order.get(at).and_then(|(cell, _)| large.cells.get(*cell));
                chunk.map_or(&[], Vec::as_slice)
            }
        }
    }

    /// Returns the chunk that has the element at an index, and the number of elements before this chunk.
    fn chunk_with(&self, index: usize) -> (usize, usize) {
        let Self::Large(large) = self else { return (0, 0) };
        let (mut chunk, mut before) = (0, 0);
        if index < large.len / 2 {
            while let Some((_, count)) = large.order.get(chunk).filter(|(_, count)| before + count <= index) {
                (chunk, before) = (chunk + 1, before + count);
            }
        } else {
            (chunk, before) = (large.order.len(), large.len);
            while before > index {
                chunk -= 1;
                before -= large.order[chunk].1;
            }
        }
        (chunk, before)
    }

    /// Returns the last chunk that begins at a position or before it, or the first one.
    fn chunk_of(&self, position: &S::Position) -> usize {
        self.chunk_by(|first| first.compare(position).is_le())
    }

    /// Returns the last chunk whose first element passes a test, or the first chunk.
    fn chunk_by(&self, test: impl Fn(&Element<'_, S>) -> bool) -> usize {
        let Self::Large(large) = self else { return 0 };
        let passes = |(cell, _): &(u32, usize)| {
            let first = large.cells.get(*cell).and_then(|chunk| Elements::new(chunk).next());
            first.is_some_and(|first| test(&first))
        };
        // Most changes are at an end.
        let later = match (large.order.get(1), large.order.back()) {
            (Some(second), _) if !passes(second) => 1,
            (_, Some(last)) if passes(last) => large.order.len(),
            _ => large.order.partition_point(passes),
        };
        later.saturating_sub(1)
    }

    /// Returns the chunk and the place for a position, and whether there is an element.
    fn find(&self, position: &S::Position) -> (usize, usize, bool) {
        let chunk = self.chunk_of(position);
        let mut place = 0;
        for element in Elements::<S>::new(self.chunk(chunk)) {
            let order = element.compare(position);
            if order.is_ge() {
                return (chunk, place, order.is_eq());
            }
            place += 1;
        }
        (chunk, place, false)
    }
}

/// Changes.
impl<S: SimplePosition> Sequence<S> {
    /// Adds elements in the order of their positions.
    pub(crate) fn add(&mut self, elements: &[Element<'_, S>]) {
        let (Some(first), Some(last)) = (elements.first(), elements.last()) else { return };
        if elements.is_sorted_by(|one, next| one.compare(&next.position()).is_lt()) {
            if let Self::Large(large) = self
                && large.append(elements)
            {
                return;
            }
            let place = self.find(&first.position());
            if !place.2 && (elements.len() == 1 || self.find(&last.position()) == place) {
                return self.replace(place.0, &(place.1..place.1), elements);
            }
        }
        for element in elements {
            let position = element.position();
            element.writes().for_each(|write| self.put(&position, write, |_| false));
        }
    }

    /// Writes a value at a position, in place of those that it replaces.
    pub(crate) fn put(&mut self, at: &S::Position, write: Write<'_>, replaces: impl Fn(Dot) -> bool) {
        let (chunk, place, is_there) = self.find(at);
        let old = Elements::<S>::new(self.chunk(chunk)).nth(place).filter(|_| is_there);
        let writes = old.iter().flat_map(Element::writes);
        let kept: Vec<_> = writes.filter(|old| old.dot != write.dot && !replaces(old.dot)).collect();
        let new = if kept.is_empty() {
            Some(Element::of(at.clone(), write))
        } else {
            Element::of_several(at.clone(), [&kept[..], &[write]].concat())
        };
        self.replace(chunk, &(place..place + usize::from(is_there)), new.as_slice());
    }

    /// Removes the writes in a range of positions for which `keeps` is false.
    pub(crate) fn retain(
        &mut self,
        range: Option<(&S::Position, &S::Position)>,
        keeps: &mut dyn FnMut(&S::Position, Write<'_>) -> bool,
    ) {
        if self.is_empty() || range.is_some_and(|(from, until)| from > until) {
            return;
        }
        let chunks =
            range.map_or(0..self.chunks(), |(from, until)| self.chunk_of(from)..self.chunk_of(until) + 1);
        for chunk in chunks.clone() {
            let mut changes: Vec<(Range<usize>, Option<Element<'static, S>>)> = Vec::new();
            for (place, element) in Elements::<S>::new(self.chunk(chunk)).enumerate() {
                if range.is_some_and(|(from, _)| element.compare(from).is_lt()) {
                    continue;
                }
                if range.is_some_and(|(_, until)| element.compare(until).is_gt()) {
                    break;
                }
                let position = element.position();
                let mut left = Vec::new();
                let mut count = 0;
                for write in element.writes() {
                    count += 1;
                    if keeps(&position, write) {
                        left.push(write);
                    }
                }
                match changes.last_mut() {
                    _ if left.len() == count => {}
                    Some((places, None)) if left.is_empty() && places.end == place => places.end += 1,
                    _ => changes.push((place..place + 1, Element::of_several(position, left))),
                }
            }
            for (places, element) in changes.iter().rev() {
                self.replace_here(chunk, places, element.as_slice());
            }
        }
        if let Self::Large(large) = self {
            large.drop_empty(chunks);
        }
    }

    /// Replaces the elements in a range of places of a chunk. If it has no room, other chunks are added.
    fn replace(&mut self, chunk: usize, places: &Range<usize>, new: &[Element<'_, S>]) {
        if let Self::Small(bytes) = self {
            let count = Elements::<S>::new(bytes).count();
            if has_room(bytes, count - places.len(), new) {
                return self.replace_here(chunk, places, new);
            }
            *self = Self::Large(ChunkList::of(std::mem::take(bytes).into_vec(), count).into());
        }
        if let Self::Large(large) = self {
            large.replace(chunk, places, new);
        }
    }

    /// Replaces the elements in a range of places of a chunk that has room for the new ones.
    fn replace_here(&mut self, chunk: usize, places: &Range<usize>, new: &[Element<'_, S>]) {
        match self {
            Self::Small(bytes) => {
                let mut chunk = std::mem::take(bytes).into_vec();
                replace(&mut chunk, places, new);
                *bytes = chunk.into();
            }
            Self::Large(large) => large.replace_here(chunk, places, new),
        }
    }

    /// Removes the values for which `test` is false.
    pub(crate) fn keep(&mut self, test: &dyn Fn(Dot) -> bool) {
        if !self.has(test) {
            *self = Self::default();
        } else if self.has(&|dot| !test(dot)) {
            self.retain(None, &mut |_, write| test(write.dot));
        }
    }

    /// Returns the elements of a chunk in a snapshot. `name` converts their dots into those of this store.
    pub(crate) fn renamed<'a>(chunk: &'a [u8], name: &impl Fn(Dot) -> Dot) -> Vec<Element<'a, S>> {
        Elements::new(chunk).filter_map(|element| element.renamed(name)).collect()
    }

    fn cell(&self, cell: u32) -> Option<&[u8]> {
        match self {
            Self::Small(chunk) => Some(&chunk[..]).filter(|chunk| cell == 0 && !chunk.is_empty()),
            Self::Large(large) => large.cells.get(cell).map(Vec::as_slice).filter(|chunk| !chunk.is_empty()),
        }
    }

    /// Returns the elements that follow from the changes of both stores.
    pub(crate) fn merged(&self, other: &Self, sides: &Sides) -> Self {
        let (mut all, mut new) = (self.clone(), other.clone());
        all.retain(None, &mut |position, write| {
            !sides.theirs.has(write.dot)
                || other.at(position).is_some_and(|same| same.writes().any(|same| same.dot == write.dot))
        });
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

    fn is_large(&self) -> bool {
        self.end() >= LARGE / ENTRIES
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        *self = self.merged(other, sides);
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Small(chunk) => chunk.is_empty(),
            Self::Large(large) => large.len == 0,
        }
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.elements(0).any(|element| element.writes().any(|write| test(write.dot)))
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
            batch.extend(elements.by_ref().take(ENTRIES));
            self.add(&batch);
        }
    }

    fn compact(&mut self) {
        if let Self::Large(large) = self
            && let [(cell, count)] = *large.order.make_contiguous()
            && let Some(chunk) = large.cells.get_mut(cell)
            && count <= ENTRIES
            && chunk.len() <= BYTES
        {
            *self = Self::Small(std::mem::take(chunk).into());
        }
    }

    fn end(&self) -> usize {
        match self {
            Self::Small(chunk) => usize::from(!chunk.is_empty()),
            Self::Large(large) => large.cells.end(),
        }
    }

    fn size_at(&self, cell: u32) -> usize {
        self.cell(cell).map_or(0, |chunk| OVERHEAD + chunk.len())
    }

    fn snapshot(&self, cells: Range<u32>) -> Vec<&Bytes> {
        let end = u32::try_from(self.end()).unwrap_or(u32::MAX);
        (cells.start..cells.end.min(end)).filter_map(|cell| self.cell(cell).map(Bytes::new)).collect()
    }

    fn restore(&mut self, snapshot: Vec<&Bytes>, name: &impl Fn(Dot) -> Dot) {
        for chunk in snapshot {
            self.add(&Self::renamed(chunk, name));
        }
    }
}

/// The chunks of a large list or stream.
#[derive(Clone)]
pub(crate) struct ChunkList<S: SimplePosition> {
    /// Elements only move to higher cells, so that a snapshot that is being made contains all of them.
    cells: Slab<Vec<u8>>,
    /// The cells of the chunks, each with the number of its elements, in order.
    order: VecDeque<(u32, usize)>,
    len: usize,
    /// The last element, if cached, and what the next one is compared to. Many pushes follow each other.
    last: Option<(S, S::Last)>,
}

/// Returns true if a chunk with `left` elements can take further ones. A long one has a chunk of its own.
fn has_room<S: SimplePosition>(chunk: &[u8], left: usize, new: &[Element<'_, S>]) -> bool {
    let size = chunk.len() + new.iter().map(Element::size).sum::<usize>();
    new.len() <= usize::from(left == 0) || left + new.len() <= ENTRIES && size <= BYTES
}

impl<S: SimplePosition> ChunkList<S> {
    fn of(chunk: Vec<u8>, count: usize) -> Self {
        let mut large = Self { cells: Slab::default(), order: VecDeque::new(), len: 0, last: None };
        if count > 0 {
            large.order.push_back((large.cells.insert(chunk), count));
            large.len = count;
        }
        large
    }

    fn replace(&mut self, chunk: usize, places: &Range<usize>, new: &[Element<'_, S>]) {
        let Some(&(cell, count)) = self.order.get(chunk) else { return self.insert(chunk, new) };
        let Some(bytes) = self.cells.get_mut(cell) else { return };
        if has_room(bytes, count - places.len(), new) {
            return self.replace_here(chunk, places, new);
        }
        if !places.is_empty() {
            self.replace_here(chunk, places, &[]);
            self.drop_empty(chunk..chunk + 1);
            return self.replace(chunk, &(places.start..places.start), new);
        }
        bytes.shrink_to_fit();
        match places.start {
            0 => self.insert(chunk, new),
            at if at == count => self.insert(chunk + 1, new),
            at => {
                // Further elements often come to the same place.
                let half = count / 2;
                self.split(chunk, half);
                let (chunk, at) = if at > half { (chunk + 1, at - half) } else { (chunk, at) };
                self.replace(chunk, &(at..at), new);
            }
        }
    }

    /// Adds elements at the end. Returns false if that is not their place, or the last chunk is full.
    fn append(&mut self, elements: &[Element<'_, S>]) -> bool {
        let Some((cell, count)) = self.order.back_mut() else { return false };
        let Some(chunk) = self.cells.get_mut(*cell) else { return false };
        let last = self.last.or_else(|| {
            let mut elements = Elements::new(chunk);
            match elements.by_ref().last() {
                Some(Element::Simple { at, .. }) => Some((at, elements.end())),
                _ => None,
            }
        });
        let Some((at, last)) = last.filter(|_| has_room(chunk, *count, elements)) else { return false };
        if elements[0].compare(&at.into()).is_le() {
            return false;
        }
        let mut writer = Encoder::after(std::mem::take(chunk), last);
        for element in elements {
            writer.add(element);
        }
        self.last = match elements.last() {
            Some(Element::Simple { at, .. }) => Some((*at, writer.last())),
            _ => None,
        };
        *chunk = writer.bytes;
        *count += elements.len();
        self.len += elements.len();
        true
    }

    /// Replaces elements of a chunk. If it becomes empty, [`ChunkList::drop_empty`] must follow.
    fn replace_here(&mut self, chunk: usize, places: &Range<usize>, new: &[Element<'_, S>]) {
        self.last = None;
        let (cell, count) = &mut self.order[chunk];
        let Some(bytes) = self.cells.get_mut(*cell) else { return };
        *count = *count + new.len() - places.len();
        self.len = self.len + new.len() - places.len();
        if *count == 0 {
            self.cells.take(*cell);
        } else {
            replace(bytes, places, new);
        }
    }

    /// Drops the empty ones of some chunks. This takes constant time for each at the ends of the list.
    fn drop_empty(&mut self, chunks: Range<usize>) {
        if self.order.range(chunks.clone()).any(|(_, count)| *count == 0) {
            let left: Vec<_> = self.order.drain(chunks.clone()).filter(|(_, count)| *count > 0).collect();
            left.into_iter().rev().for_each(|chunk| self.order.insert(chunks.start, chunk));
        }
    }

    /// Inserts chunks of these elements before a chunk.
    fn insert(&mut self, mut chunk: usize, elements: &[Element<'_, S>]) {
        self.last = None;
        let mut writer = Encoder::new();
        let mut count = 0;
        for (at, element) in elements.iter().enumerate() {
            writer.add(element);
            count += 1;
            let next = elements.get(at + 1..at + 2);
            if next.is_none_or(|next| !has_room(&writer.bytes, count, next)) {
                let mut bytes = std::mem::replace(&mut writer, Encoder::new()).bytes;
                bytes.shrink_to_fit();
                self.order.insert(chunk, (self.cells.insert(bytes), count));
                (chunk, count) = (chunk + 1, 0);
            }
        }
        self.len += elements.len();
    }

    /// Moves the elements of a chunk from a place on to a chunk of their own.
    fn split(&mut self, chunk: usize, at: usize) {
        let (cell, count) = self.order[chunk];
        let Some(bytes) = self.cells.get_mut(cell) else { return };
        let mut writer = Encoder::new();
        Elements::<S>::new(bytes).skip(at).for_each(|element| writer.add(&element));
        replace::<S>(bytes, &(at..count), &[]);
        bytes.shrink_to_fit();
        writer.bytes.shrink_to_fit();
        self.order[chunk].1 = at;
        self.order.insert(chunk + 1, (self.cells.insert_above(cell, writer.bytes), count - at));
    }
}
