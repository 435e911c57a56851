//! The sites that have begun a session without a cluster, and are not members yet.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::Store;

use crate::protocol::MonotonicTime;
use crate::replica::members;
use crate::replication::JOIN_TIMEOUT;

/// The joining sites, each with the time at which its latest message was read.
#[derive(Default)]
pub(super) struct Joins(BTreeMap<NodeName, MonotonicTime>);

impl Joins {
    pub(super) fn record(&mut self, name: NodeName, now: MonotonicTime) {
        self.0.insert(name, now);
    }

    /// Forgets the sites that have become members, or have timed out.
    pub(super) fn tick(&mut self, store: &Store, now: MonotonicTime) {
        if self.is_empty() {
            return;
        }

        let members = members::names(store);
        self.0
            .retain(|name, since| !members.contains(name) && now < *since + JOIN_TIMEOUT);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
