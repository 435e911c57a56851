//! Replicas and their values, as two lists. Empty and one-entry lists are stored inline, so returning a delta
//! is cheap.

use alloc::vec;
use alloc::vec::Vec;
use core::slice;

use super::Slot;
use crate::ReplicaId;

/// The entries of a map, in ascending order of their ids.
#[derive(Clone)]
pub(super) enum Lists<V: Slot> {
    Empty,
    One(ReplicaId, V),
    /// At least two entries, except right after [`Lists::make_many`].
    Any(Many<V>),
}

/// Two lists of the same length.
#[derive(Clone, Default)]
pub(super) struct Many<V: Slot> {
    pub(super) ids: Vec<ReplicaId>,
    pub(super) values: Vec<V>,
    /// The index of the slot that was changed last here. The next change is probably to the same slot,
    /// because a replica only changes its own. The index is a guess: each use checks it, and comparisons
    /// ignore it.
    pub(super) hint: usize,
    /// The sum of the values.
    pub(super) total: V::Total,
}

impl<V: Slot> Lists<V> {
    #[inline]
    pub(super) fn ids(&self) -> &[ReplicaId] {
        match self {
            Self::Empty => &[],
            Self::One(id, _) => slice::from_ref(id),
            Self::Any(lists) => &lists.ids,
        }
    }

    #[inline]
    pub(super) fn values(&self) -> &[V] {
        match self {
            Self::Empty => &[],
            Self::One(_, value) => slice::from_ref(value),
            Self::Any(lists) => &lists.values,
        }
    }

    /// Inserts an entry at the index where its id belongs. The hint keeps pointing to the same slot.
    pub(super) fn insert(&mut self, at: usize, replica: ReplicaId, value: V) {
        match self {
            Self::Empty => *self = Self::One(replica, value),
            lists => {
                let lists = lists.make_many();
                lists.ids.insert(at, replica);
                lists.values.insert(at, value);
                lists.total += value.gain(V::default());
                lists.hint += usize::from(at <= lists.hint);
            }
        }
    }

    /// Converts to vectors, so that entries can be added.
    pub(super) fn make_many(&mut self) -> &mut Many<V> {
        if let Self::Empty = self {
            *self = Self::Any(Many::default());
        } else if let Self::One(id, value) = self {
            let total = value.gain(V::default());
            *self = Self::Any(Many {
                ids: vec![*id],
                values: vec![*value],
                hint: 0,
                total,
            });
        }

        match self {
            Self::Any(lists) => lists,
            Self::Empty | Self::One(..) => unreachable!("made lists just now"),
        }
    }
}
