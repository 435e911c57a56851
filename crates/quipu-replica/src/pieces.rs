//! The receiving side of a catch-up: its pieces wait beside the state until the last one has arrived.
//!
//! Only all pieces together are a state that their sender has had. A part of them may have a new quantity without the removal
//! of the old one. So each sender's pieces are kept apart, and only that sender can complete them.

use quipu_crdt::wire;

use crate::cache::Cache;
use crate::delta_log::{Position, Session};
use crate::limits::MAX_MESSAGE_BYTES;
use crate::state::{Delta, State};

/// Changes of one peer that are stored and published together.
#[derive(Default)]
pub(crate) struct Batch<T> {
    pub(crate) value: T,
    /// Encoded deltas whose join is `value`.
    pub(crate) deltas: Vec<Vec<u8>>,
    /// The peer had all these changes at this position.
    pub(crate) head: Position,
}

impl<T: State> Batch<T> {
    pub(crate) fn add(&mut self, delta: Delta<T>, head: Position) {
        if self.deltas.is_empty() {
            self.value = delta.value;
        } else if self.value.includes(&delta.value) {
            return;
        } else {
            self.value.join(&delta.value);
        }
        self.deltas.push(delta.bytes);
        self.head = self.head.max(head);
    }

    /// Encodes `value` again, after a part of it was removed.
    pub(crate) fn encode(&mut self) {
        self.deltas = vec![wire::encode(&self.value)];
    }

    pub(crate) fn bytes(&self) -> usize {
        self.deltas.iter().map(Vec::len).sum()
    }
}

/// The unfinished catch-ups, by sender.
pub(crate) struct Pieces<T>(Cache<Session, Batch<T>>);

impl<T: State> Pieces<T> {
    pub(crate) fn new(max_senders: usize) -> Self {
        Self(Cache::new(max_senders, MAX_MESSAGE_BYTES))
    }

    /// Keeps the pieces of a peer. Returns false if those of another peer had to be dropped.
    #[must_use]
    pub(crate) fn keep(&mut self, peer: Session, batch: Batch<T>) -> bool {
        // The newest catch-up stays at any size, because a state has no limit.
        let bytes = batch.bytes().min(MAX_MESSAGE_BYTES);
        let others = self.0.len();
        self.0.insert(peer, batch, bytes);
        self.0.len() > others
    }

    pub(crate) fn take(&mut self, peer: Session) -> Option<Batch<T>> {
        self.0.remove(peer)
    }

    /// Frees the changes that the state has received from elsewhere.
    pub(crate) fn trim(&mut self, state: &T) {
        self.0.retain(|batch| {
            batch.value = batch.value.difference(state);
            batch.encode();
            (!batch.value.is_bottom()).then(|| batch.bytes().min(MAX_MESSAGE_BYTES))
        });
    }

    pub(crate) fn of(&self, peer: Session) -> Option<&Batch<T>> {
        self.0.get(peer)
    }

    /// The version from which a peer continues its catch-up.
    pub(crate) fn version(&self, state: &T, peer: Session) -> T::Version {
        match self.of(peer) {
            None => state.version(),
            Some(batch) if state.is_bottom() => batch.value.version(),
            Some(batch) => state.clone().joined(&batch.value).version(),
        }
    }
}
