//! The mechanisms by name.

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
    /// Replicated, joined, spread by gossip of full states.
    CrdtFull,
    /// Replicated, joined, spread as deltas.
    CrdtDelta,
    /// Replicated, with rights to take: never below zero.
    Escrow,
    /// Read, compute, compare-and-swap at a store, with capped exponential back-off and jitter.
    Optimistic,
    /// A lease lock at a store. The write of a late holder is refused.
    LockFenced,
    /// A lease lock at a store, without fencing token.
    LockUnfenced,
    /// One operation, carried out at the leader.
    Leader,
    /// The leader acknowledges a change once a majority has it.
    Quorum,
    /// Read, compute, write at a store. This is the control, which must lose updates.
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

    /// The mechanisms drawn in pictures. The others differ only in what they send or omit.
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
        let at_home =
            |conversation, fencing| Box::new(Leader::new(setup.leader(conversation, fencing)));
        match self {
            Self::CrdtFull => Box::new(FullState::new(setup.gossip_interval, setup.fanout)),
            Self::CrdtDelta => {
                let settings = GossipCounterSettings {
                    gossip: setup.gossip(),
                    durable: false,
                };
                Box::new(GossipCounter::new(settings))
            }
            Self::Escrow => Box::new(BoundedCounterNode::new(&setup.settings())),
            Self::Optimistic => at_home(Conversation::Swap, true),
            Self::LockFenced => at_home(Conversation::Lock, true),
            Self::LockUnfenced => at_home(Conversation::Lock, false),
            Self::Leader => at_home(Conversation::Add, true),
            Self::Quorum => Box::new(Quorum::new(&setup.settings())),
            Self::Blind => at_home(Conversation::Write, true),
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
