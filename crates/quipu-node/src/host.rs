//! The data that a runtime keeps for each node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::node::{Cx, Effect, Event, Identity, Node, RpcId};
use crate::rng::Rng;
use crate::time::Time;

/// A node with the data that its runtime keeps between events (identity, randomness, number of RPCs).
///
/// Both runtimes (the simulator and stdin/stdout) run nodes through this type, so a node behaves the same in both.
pub struct NodeHost {
    node: Box<dyn Node>,
    identity: Identity,
    rng: Rng,
    rpc_count: u64,
}

impl NodeHost {
    /// Creates a host. The first [`NodeHost::step`] must be [`Event::Start`].
    pub fn new(node: Box<dyn Node>, identity: Identity, rng: Rng) -> Self {
        Self {
            node,
            identity,
            rng,
            rpc_count: 0,
        }
    }

    /// Passes one event to the node and appends its effects to `effects` in order.
    pub fn step(&mut self, now: Time, event: Event, effects: &mut Vec<Effect>) {
        let mut cx = Cx {
            now,
            identity: &self.identity,
            rng: &mut self.rng,
            rpc_count: &mut self.rpc_count,
            effects,
        };
        self.node.step(&mut cx, event);
    }

    /// Calls [`Node::note_error_text`].
    pub fn note_error_text(&mut self, text: &dyn fmt::Display) {
        self.node.note_error_text(text);
    }

    /// The node's identity.
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }
}

/// The pending RPCs of a node, each with its deadline.
///
/// A runtime inserts an RPC on [`Effect::Ask`], removes it when the answer arrives, and takes out expired ones.
/// Duplicate and late answers find no open RPC and are dropped. So each RPC gets exactly one answer.
#[derive(Debug, Default)]
pub struct PendingRpcs {
    deadlines: BTreeMap<RpcId, Time>,
    by_deadline: BTreeSet<(Time, RpcId)>,
}

impl PendingRpcs {
    /// Opens an RPC until `deadline`.
    pub fn insert(&mut self, rpc: RpcId, deadline: Time) {
        self.deadlines.insert(rpc, deadline);
        self.by_deadline.insert((deadline, rpc));
    }

    /// Closes an RPC. Returns false if it was not open: the answer is a duplicate, late, or was never asked for.
    pub fn remove(&mut self, rpc: RpcId) -> bool {
        match self.deadlines.remove(&rpc) {
            Some(deadline) => self.by_deadline.remove(&(deadline, rpc)),
            None => false,
        }
    }

    /// Returns true if the RPC has neither been answered nor expired.
    pub fn is_open(&self, rpc: RpcId) -> bool {
        self.deadlines.contains_key(&rpc)
    }

    /// Closes and returns the next RPC whose deadline has passed at `now`.
    pub fn pop_expired(&mut self, now: Time) -> Option<RpcId> {
        let &(deadline, rpc) = self.by_deadline.first()?;
        if deadline > now {
            return None;
        }
        self.remove(rpc);
        Some(rpc)
    }

    /// The earliest deadline of all open RPCs.
    pub fn next_deadline(&self) -> Option<Time> {
        self.by_deadline.first().map(|(deadline, _)| *deadline)
    }
}
