//! The site as Raft's host: its WAL holds the log, and its links carry the messages.

use std::collections::BTreeSet;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Frame, Rope};

use crate::consensus::{RaftEntry, RaftHost};
use crate::home::readiness::Handover;
use crate::protocol::{Message, Now, RaftMessage, WalOffset};
use crate::replica::Cx;

/// The state of the host between steps.
#[derive(Default)]
pub(super) struct HostState {
    /// The offset up to which Raft needs the WAL on disk.
    pub(super) needs_synced: WalOffset,
    /// The sites whose links should be woken to send at once.
    pub(super) links_to_wake: BTreeSet<NodeName>,
    /// True while the WAL cannot be written, or its fsync hangs.
    pub(super) is_unwritable: bool,
    /// The handover from a fixed home that the leader cannot confirm yet, with the first measurement of its clock
    /// lag.
    pub(super) handover: Option<Handover>,
    /// The sites that were linked since Raft last ran.
    pub(super) linked: BTreeSet<NodeName>,
    /// The sites that have shown signs of life other than Raft heartbeats since Raft last ran.
    pub(super) alive: BTreeSet<NodeName>,
}

/// The host during one step.
pub(super) struct Environment<'a, 'b> {
    pub(super) group: ReplicaId,
    pub(super) state: &'a mut HostState,
    pub(super) cx: &'a mut Cx<'b>,
}

impl RaftHost for Environment<'_, '_> {
    fn now(&self) -> Now {
        self.cx.now
    }

    fn random(&mut self, below: u64) -> u64 {
        self.cx.random(..below.max(1))
    }

    fn append(&mut self, record: Rope) {
        append(&record, self.cx);
    }

    fn sync(&mut self) -> WalOffset {
        self.state.needs_synced = self.cx.wal.end();
        self.state.needs_synced
    }

    fn synced(&self) -> WalOffset {
        self.cx.wal.synced()
    }

    fn has_past(&self, entry: &RaftEntry) -> bool {
        let seen = Frame::seen_by(&entry.frame);
        seen.is_ok_and(|seen| {
            seen.into_iter()
                .all(|change| self.cx.store.knows_change(change))
        })
    }

    fn is_loading(&self) -> bool {
        let replica = &self.cx.replica;
        self.state.is_unwritable
            || !replica.is_witness() && (replica.is_loading() || replica.clock().is_unverified())
    }

    fn send(&mut self, to: NodeName, message: RaftMessage<'_>) {
        let group = self.group;
        let message = if message.is_entries() {
            Message::Entries { group, message }
        } else {
            Message::Raft { group, message }
        };
        self.cx.send(to, &message);
    }

    fn wake(&mut self, to: NodeName) {
        self.state.links_to_wake.insert(to);
    }
}

/// Appends a record of Raft's log to the WAL, after all frames that the site has applied or made.
pub(super) fn append(record: &Rope, cx: &mut Cx<'_>) {
    cx.commit();
    cx.append_consensus(Frame::local(cx.store.id(), record));
}
