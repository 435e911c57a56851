//! The [chunks](super::chunk) of a large list or stream.

use std::collections::VecDeque;
use std::ops::Range;

use super::block::{BYTES, ENTRIES};
use super::chunk::{Element, Elements, Spot, Writer, replace};
use super::slab::Slab;

/// The chunks of a large list or stream.
#[derive(Clone)]
pub(crate) struct Many<S: Spot> {
    /// Elements only move to higher cells, so that a snapshot that is being made contains all of them.
    pub(super) chunks: Slab<Vec<u8>>,
    /// The cells of the chunks, each with the number of its elements, in order.
    pub(super) order: VecDeque<(u32, usize)>,
    pub(super) len: usize,
    /// The last element, unless it has to be read from the last chunk, and what the next one is compared to. Many pushes follow
    /// each other.
    pub(super) last: Option<(S, S::Last)>,
}

/// Returns true if a chunk with `left` elements can take further ones. A long one has a chunk of its own.
pub(super) fn has_room<S: Spot>(chunk: &[u8], left: usize, new: &[Element<'_, S>]) -> bool {
    let size = chunk.len() + new.iter().map(Element::size).sum::<usize>();
    new.len() <= usize::from(left == 0) || left + new.len() <= ENTRIES && size <= BYTES
}

impl<S: Spot> Many<S> {
    pub(super) fn of(chunk: Vec<u8>, count: usize) -> Self {
        let mut many = Self { chunks: Slab::default(), order: VecDeque::new(), len: 0, last: None };
        if count > 0 {
            many.order.push_back((many.chunks.insert(chunk), count));
            many.len = count;
        }
        many
    }

    pub(super) fn replace(&mut self, chunk: usize, places: &Range<usize>, new: &[Element<'_, S>]) {
        let Some(&(cell, count)) = self.order.get(chunk) else { return self.insert(chunk, new) };
        let Some(bytes) = self.chunks.get_mut(cell) else { return };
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

    /// Adds elements after the last one. Returns false if that is not their place, or the last chunk has no room.
    pub(super) fn append(&mut self, elements: &[Element<'_, S>]) -> bool {
        let Some((cell, count)) = self.order.back_mut() else { return false };
        let Some(chunk) = self.chunks.get_mut(*cell) else { return false };
        let last = self.last.or_else(|| {
            let mut elements = Elements::new(chunk);
            match elements.by_ref().last() {
                Some(Element::Plain { spot, .. }) => Some((spot, elements.end())),
                _ => None,
            }
        });
        let Some((spot, last)) = last.filter(|_| has_room(chunk, *count, elements)) else { return false };
        if elements[0].compare(&spot.into()).is_le() {
            return false;
        }
        let mut writer = Writer::after(std::mem::take(chunk), last);
        for element in elements {
            writer.add(element);
        }
        self.last = match elements.last() {
            Some(Element::Plain { spot, .. }) => Some((*spot, writer.last())),
            _ => None,
        };
        *chunk = writer.bytes;
        *count += elements.len();
        self.len += elements.len();
        true
    }

    /// Replaces elements of a chunk. If it becomes empty, [`Many::drop_empty`] must follow.
    pub(super) fn replace_here(&mut self, chunk: usize, places: &Range<usize>, new: &[Element<'_, S>]) {
        self.last = None;
        let (cell, count) = &mut self.order[chunk];
        let Some(bytes) = self.chunks.get_mut(*cell) else { return };
        *count = *count + new.len() - places.len();
        self.len = self.len + new.len() - places.len();
        if *count == 0 {
            self.chunks.take(*cell);
        } else {
            replace(bytes, places, new);
        }
    }

    /// Drops the empty ones of some chunks. This takes constant time for each of them at the ends of the list.
    pub(super) fn drop_empty(&mut self, chunks: Range<usize>) {
        if self.order.range(chunks.clone()).any(|(_, count)| *count == 0) {
            let left: Vec<_> = self.order.drain(chunks.clone()).filter(|(_, count)| *count > 0).collect();
            left.into_iter().rev().for_each(|chunk| self.order.insert(chunks.start, chunk));
        }
    }

    /// Inserts chunks of these elements before a chunk.
    fn insert(&mut self, mut chunk: usize, elements: &[Element<'_, S>]) {
        self.last = None;
        let (mut writer, mut count) = (Writer::new(), 0);
        for (at, element) in elements.iter().enumerate() {
            writer.add(element);
            count += 1;
            let next = elements.get(at + 1..at + 2);
            if next.is_none_or(|next| !has_room(&writer.bytes, count, next)) {
                let mut bytes = std::mem::replace(&mut writer, Writer::new()).bytes;
                bytes.shrink_to_fit();
                self.order.insert(chunk, (self.chunks.insert(bytes), count));
                (chunk, count) = (chunk + 1, 0);
            }
        }
        self.len += elements.len();
    }

    /// Moves the elements of a chunk from a place on to a chunk of their own.
    fn split(&mut self, chunk: usize, at: usize) {
        let (cell, count) = self.order[chunk];
        let Some(bytes) = self.chunks.get_mut(cell) else { return };
        let mut writer = Writer::new();
        Elements::<S>::new(bytes).skip(at).for_each(|element| writer.add(&element));
        replace::<S>(bytes, &(at..count), &[]);
        bytes.shrink_to_fit();
        writer.bytes.shrink_to_fit();
        self.order[chunk].1 = at;
        self.order.insert(chunk + 1, (self.chunks.insert_above(cell, writer.bytes), count - at));
    }
}
