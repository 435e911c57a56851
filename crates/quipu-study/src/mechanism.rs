//! The mechanisms that the study compares, and the built-in node that implements each.
//!
//! The *store* of a mechanism is the leader node, which holds the counters and the locks.

use std::fmt;
use std::str::FromStr;

use quipu_node::Node;
use quipu_node::nodes::{
    BoundedCounterNode, Conversation, FullState, GossipCounter, GossipCounterSettings, Leader,
    Quorum,
};

use crate::setup::Setup;
use crate::unknown_name::UnknownName;

/// The mechanism that keeps the counters of many nodes consistent. It is the only variable of the study.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// A PN-Counter, replicated by gossip of full states.
    CrdtFull,
    /// A PN-Counter, replicated by gossip of deltas.
    CrdtDelta,
    /// A bounded counter, which escrow keeps at or above zero.
    Escrow,
    /// Read, compute, compare-and-swap at a store, with capped exponential back-off and jitter.
    Optimistic,
    /// A lock with a lease and a fencing token. The store refuses a write after the lease has expired.
    LockFenced,
    /// A lease lock at a store, without fencing token.
    LockUnfenced,
    /// An atomic add at the leader, without replication.
    Leader,
    /// The leader acknowledges a change once a majority has it.
    Quorum,
    /// Read, compute and write at a store, without concurrency control. This is the study's control: it must lose
    /// updates.
    Blind,
}

impl Mechanism {
    /// All mechanisms, the control last.
    pub const ALL: [Self; 9] = [
        Self::CrdtFull,
        Self::CrdtDelta,
        Self::Escrow,
        Self::Optimistic,
        Self::LockFenced,
        Self::LockUnfenced,
        Self::Leader,
        Self::Quorum,
        Self::Blind,
    ];

    /// The mechanisms that appear in charts and in the summary. The others are variants of these, or the control.
    pub const DRAWN: [Self; 6] = [
        Self::CrdtDelta,
        Self::Escrow,
        Self::Optimistic,
        Self::LockFenced,
        Self::Leader,
        Self::Quorum,
    ];

    /// The name in files and on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CrdtFull => "crdt-full",
            Self::CrdtDelta => "crdt-delta",
            Self::Escrow => "escrow",
            Self::Optimistic => "optimistic",
            Self::LockFenced => "lock-fenced",
            Self::LockUnfenced => "lock-unfenced",
            Self::Leader => "leader",
            Self::Quorum => "quorum",
            Self::Blind => "blind",
        }
    }

    /// The name in a sentence or a legend.
    pub const fn title(self) -> &'static str {
        match self {
            Self::CrdtFull => "CRDT, full state",
            Self::CrdtDelta => "CRDT, deltas",
            Self::Escrow => "CRDT, escrow",
            Self::Optimistic => "optimistic (CAS)",
            Self::LockFenced => "lock, fenced",
            Self::LockUnfenced => "lock, unfenced",
            Self::Leader => "atomic at leader",
            Self::Quorum => "majority quorum",
            Self::Blind => "read, then write",
        }
    }

    /// True if users are answered from their own node's state.
    pub const fn is_local(self) -> bool {
        matches!(self, Self::CrdtFull | Self::CrdtDelta | Self::Escrow)
    }

    /// Builds a node of this mechanism.
    pub(crate) fn node(self, setup: &Setup) -> Box<dyn Node> {
        let client_of_home = |conversation, fencing| {
            Box::new(Leader::new(setup.leader_settings(conversation, fencing)))
        };
        match self {
            Self::CrdtFull => Box::new(FullState::new(setup.gossip_interval, setup.fanout)),
            Self::CrdtDelta => {
                let settings = GossipCounterSettings {
                    gossip: setup.gossip_settings(),
                    durable: false,
                };
                Box::new(GossipCounter::new(settings))
            }
            Self::Escrow => Box::new(BoundedCounterNode::new(&setup.settings())),
            Self::Optimistic => client_of_home(Conversation::Swap, true),
            Self::LockFenced => client_of_home(Conversation::Lock, true),
            Self::LockUnfenced => client_of_home(Conversation::Lock, false),
            Self::Leader => client_of_home(Conversation::Add, true),
            Self::Quorum => Box::new(Quorum::new(&setup.settings())),
            Self::Blind => client_of_home(Conversation::Write, true),
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Mechanism {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        Self::ALL
            .into_iter()
            .find(|mechanism| mechanism.name() == name)
            .ok_or_else(|| UnknownName {
                kind: "mechanism",
                name: name.to_owned(),
                known: Self::ALL.map(Self::name).to_vec(),
            })
    }
}
