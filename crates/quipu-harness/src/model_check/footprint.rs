//! The keys that nodes read and write. They show which requests commute with all others.

use std::collections::BTreeSet;

use quipu_node::{KvRequest, Value};
use quipu_sim::key_of;

/// The keys in all requests that a search has seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Footprint {
    read: BTreeSet<Value>,
    written: BTreeSet<Value>,
}

impl Footprint {
    pub(super) fn record(&mut self, request: &KvRequest) {
        let Some(key) = key_of(request) else { return };
        if !matches!(request, KvRequest::Write { .. }) {
            self.read.insert(key.clone());
        }
        if !matches!(request, KvRequest::Read { .. }) {
            self.written.insert(key.clone());
        }
    }

    /// True for a read of a key that nobody writes, and for a write of a key that nobody reads.
    pub(super) fn commutes(&self, request: &KvRequest) -> bool {
        key_of(request).is_some_and(|key| !self.read.contains(key) || !self.written.contains(key))
    }
}
