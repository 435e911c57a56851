//! An ordered set of ids for a stream's indexes. Ids are delta-encoded, so most take a few bytes. The set is never
//! stored or sent.

use std::cmp::Ordering;

use super::id::Id;
use crate::causal::Incarnation;
use crate::collections::{Container, Element, Sequence, SimplePosition, Write};
use crate::varint::{read, write};

#[derive(Clone, Default)]
pub(super) struct IdSet(Sequence<Id>);

impl IdSet {
    /// Makes the set copy-on-write, so that the following clones are cheap.
    pub(super) fn share(&mut self) {
        self.0.share();
    }

    /// Adds ids. A sorted run that falls into one gap takes little more time than a single id.
    pub(super) fn extend(&mut self, ids: impl IntoIterator<Item = Id>) {
        let elements = ids.into_iter().map(|at| Element::Simple {
            incarnation: 0,
            at,
            value: &[],
        });
        self.0.add(&elements.collect::<Vec<_>>());
    }

    pub(super) fn remove(&mut self, id: Id) {
        self.0.retain(Some((&id, &id)), &mut |_, _| false);
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the ids that are at least `id`, in ascending order.
    pub(super) fn from(&self, id: Id) -> impl Iterator<Item = Id> {
        self.0.from(&id).map(|element| element.position())
    }

    /// Returns the number of ids in `from..until`.
    pub(super) fn count(&self, from: Id, until: Id) -> usize {
        self.0.count(&from, &until, usize::MAX)
    }

    pub(super) fn memory(&self, samples: usize) -> usize {
        self.0.chunk_memory(samples)
    }
}

/// A flag of an id's encoding: the time differs from that of the previous id. The difference follows.
const LATER: u8 = 1;
/// A flag of an id's encoding: the count (its sequence number) is not the expected one, which is the previous count
/// plus 1, or 0 if the time has changed. The difference follows.
const COUNT: u8 = 2;

impl SimplePosition for Id {
    type Position = Self;
    type Last = Self;

    fn of(id: &Self, _: &Write<'_>) -> Option<Self> {
        Some(*id)
    }

    fn compare(&self, other: &Self) -> Ordering {
        self.cmp(other)
    }

    /// Returns a placeholder: the ids of an index belong to no change.
    fn change(&self) -> (u64, u64) {
        (1, 0)
    }

    fn pack(self, _: Incarnation, last: &mut Self, bytes: &mut Vec<u8>) -> u8 {
        let mut encoding = 0;
        let mut next = last.count.wrapping_add(1);
        if self.ms != last.ms {
            write(bytes, self.ms.wrapping_sub(last.ms));
            encoding = LATER;
            next = 0;
        }
        if self.count != next {
            write(bytes, self.count.wrapping_sub(next));
            encoding |= COUNT;
        }
        *last = self;
        encoding
    }

    fn unpack(encoding: u8, last: &mut Self, rest: &mut &[u8]) -> Option<(Incarnation, Self)> {
        last.count = last.count.wrapping_add(1);
        if encoding & LATER > 0 {
            *last = Self {
                ms: last.ms.wrapping_add(read(rest)?),
                count: 0,
            };
        }
        if encoding & COUNT > 0 {
            last.count = last.count.wrapping_add(read(rest)?);
        }
        Some((0, *last))
    }
}
