//! The replicas that have written in a sequence: their numbers, their texts, and the leaves of the [`Tree`] that hold
//! their characters.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::change::{Id, Origin};
use super::leaves::Leaves;
use super::span::{Local, Span};
use super::tree::Tree;
use crate::ReplicaId;

/// The replicas of one sequence. Their numbers are local to the sequence.
#[derive(Clone, Debug, Default)]
pub(super) struct Replicas {
    all: Vec<Replica>,
    numbers: BTreeMap<ReplicaId, u32>,
    /// The replica that was looked up last. The next change is usually by the same one.
    recent: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) id: ReplicaId,
    /// One more than the highest known sequence number, whether its character is in the sequence, waits for its
    /// origins, or is only known as deleted.
    pub(super) next: u32,
    /// The inserted text, in the order of arrival. Spans refer to slices of it.
    pub(super) text: String,
    pub(super) leaves: Leaves,
}

impl Replica {
    /// Appends inserted text.
    #[inline]
    pub(super) fn push_text(&mut self, text: &str) {
        // Most texts are one keystroke.
        match *text.as_bytes() {
            [byte] if byte.is_ascii() => self.text.push(char::from(byte)),
            _ => self.text.push_str(text),
        }
    }
}

impl Replicas {
    /// Like [`Replicas::find`], and remembers the replica for the next look-up.
    #[inline]
    pub(super) fn find_and_remember(&mut self, id: ReplicaId) -> Option<u32> {
        let number = self.find(id)?;
        self.recent = number as usize;
        Some(number)
    }

    /// The number of a replica, or `None` if it has none.
    #[inline]
    pub(super) fn find(&self, id: ReplicaId) -> Option<u32> {
        match self.all.get(self.recent) {
            Some(replica) if replica.id == id => u32::try_from(self.recent).ok(),
            _ => self.numbers.get(&id).copied(),
        }
    }

    /// The number of a replica. A replica without a number gets a new one.
    #[inline]
    pub(super) fn number_or_new(&mut self, id: ReplicaId) -> u32 {
        if let Some(number) = self.find_and_remember(id) {
            return number;
        }

        let number = u32::try_from(self.all.len()).expect("2^32 replicas do not fit in memory");
        self.all.push(Replica {
            id,
            next: 1,
            text: String::new(),
            leaves: Leaves::default(),
        });
        self.numbers.insert(id, number);
        number
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> &Replica {
        &self.all[number as usize]
    }

    #[inline]
    pub(super) fn get_mut(&mut self, number: u32) -> &mut Replica {
        &mut self.all[number as usize]
    }

    /// All replicas in the order of their ids, each with its number.
    pub(super) fn in_order(&self) -> impl Iterator<Item = (u32, &Replica)> {
        self.numbers
            .values()
            .map(|number| (*number, self.get(*number)))
    }

    /// The text of a span; empty if the span is deleted and its text was dropped.
    #[inline]
    pub(super) fn text(&self, span: &Span) -> &str {
        if span.text == Span::DROPPED {
            return "";
        }
        &self.get(span.id.replica).text[span.text..span.text + span.bytes as usize]
    }

    /// Copies the replicas with their numbers and `next`, but with empty buffers and empty indexes of leaves.
    pub(super) fn without_text(&self) -> Self {
        let empty = |replica: &Replica| Replica {
            id: replica.id,
            next: replica.next,
            text: String::new(),
            leaves: Leaves::default(),
        };
        Self {
            all: self.all.iter().map(empty).collect(),
            numbers: self.numbers.clone(),
            recent: self.recent,
        }
    }

    /// Creates these replicas, numbered in this order, without any text.
    #[cfg(feature = "serde")]
    pub(super) fn of(ids: &[ReplicaId]) -> Self {
        let mut replicas = Self::default();
        for id in ids {
            replicas.number_or_new(*id);
        }
        replicas
    }

    /// Maps the number of each replica to its index in `ids`, which must be sorted and contain them all.
    #[cfg(feature = "serde")]
    pub(super) fn indexes_in(&self, ids: &[ReplicaId]) -> Vec<u32> {
        let index = |replica: &Replica| {
            ids.binary_search(&replica.id)
                .ok()
                .and_then(|index| u32::try_from(index).ok())
        };
        self.all
            .iter()
            .map(|replica| index(replica).expect("the list has all replicas"))
            .collect()
    }

    /// Appends a text to the buffer of a replica and returns its start.
    pub(super) fn append_text(&mut self, number: u32, text: &str) -> usize {
        let buffer = &mut self.get_mut(number).text;
        buffer.push_str(text);
        buffer.len() - text.len()
    }

    /// Records the leaf of every character of a finished tree.
    pub(super) fn record_leaves(&mut self, tree: &Tree) {
        for leaf in tree.leaves_in_order() {
            for span in &tree.leaf(leaf).spans {
                self.get_mut(span.id.replica)
                    .leaves
                    .set(span.id.seq, span.end(), leaf);
            }
        }
    }

    /// The global id of a character, or `None` for the edge of the text.
    #[inline]
    pub(super) fn global_id(&self, id: Local) -> Option<Id> {
        (!id.is_edge()).then(|| Id {
            replica: self.get(id.replica).id,
            seq: id.seq,
        })
    }

    /// Converts a local id to an [`Origin`] of a run that belongs to the replica with the number `own`.
    #[inline]
    pub(super) fn origin(&self, id: Local, own: u32) -> Origin {
        if id.replica == own {
            return Origin::Own(id.seq);
        }
        // The edge has no replica.
        let replica = self.all.get(id.replica as usize);
        replica.map_or(Origin::Edge, |replica| Origin::Other(replica.id, id.seq))
    }

    /// The leaf of a character, if it has a position in the text.
    #[inline]
    pub(super) fn leaf_of(&self, id: Local) -> Option<u32> {
        self.get(id.replica).leaves.get(id.seq)
    }

    /// The local id and leaf of a character, if it has a position in the text.
    pub(super) fn locate(&self, id: Id) -> Option<(Local, u32)> {
        let local = Local {
            replica: self.find(id.replica)?,
            seq: id.seq,
        };
        Some((local, self.leaf_of(local)?))
    }
}
