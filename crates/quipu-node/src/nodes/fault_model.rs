//! The faults that each built-in node tolerates, and the place of its state.
//!
//! The test `fault_models` of `quipu` checks every declaration in both directions, and generates the manual's table.

use super::built_in::BuiltIn;
use super::counters::Fence;
use super::settings::{Safeguard, Settings};

/// A kind of fault that a node may have to tolerate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultKind {
    /// Nodes cannot reach each other.
    Partition,
    /// Nodes cannot reach the services.
    StorePartition,
    /// Nodes crash, and restart with their durable records.
    Kill,
    /// Nodes stop for a while.
    Pause,
    /// Messages are reordered, and may arrive after a timeout.
    Delay,
    /// Messages are lost.
    Loss,
    /// Messages arrive twice.
    Duplicate,
    /// `seq-kv` uses all the freedom of sequential consistency, unlike Maelstrom's.
    Adversary,
}

impl FaultKind {
    /// All kinds.
    pub const ALL: &[Self] = &[
        Self::Partition,
        Self::StorePartition,
        Self::Kill,
        Self::Pause,
        Self::Delay,
        Self::Loss,
        Self::Duplicate,
        Self::Adversary,
    ];

    /// The name in the manual.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::StorePartition => "store-partition",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Delay => "delay",
            Self::Loss => "loss",
            Self::Duplicate => "duplicate",
            Self::Adversary => "adversary",
        }
    }
}

/// The conditions under which a node gives no wrong answer. Requests may fail or time out even under a tolerated fault.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultModel {
    /// The node tolerates every combination of faults other than these. Each comes with its consequence.
    AllExcept(Vec<(FaultKind, &'static str)>),
    /// The node is wrong even without faults, in this way.
    Broken(&'static str),
}

/// The place where a node keeps acknowledged changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Storage {
    /// The node has nothing to keep.
    Stateless,
    /// A key-value service.
    Service,
    /// The node's memory, which a crash erases.
    Memory,
    /// The node's records.
    Disk,
}

impl BuiltIn {
    /// The node's fault model with these settings. `None` if they remove a safeguard: [`Settings::without`],
    /// [`Settings::blind_retry`], or no [`Settings::fencing`].
    pub fn fault_model(self, settings: &Settings) -> Option<FaultModel> {
        use FaultKind::{Adversary, Delay, Duplicate, Kill};
        use FaultModel::{AllExcept, Broken};

        if settings.without.is_some() || settings.blind_retry || !settings.fencing {
            return None;
        }

        let stale = "reads are stale";
        let undone = "a late write undoes adds";
        let is_fenced = settings.fence == Fence::Fresh;

        Some(match self {
            Self::Broadcast | Self::GSet | Self::Gossip if !settings.durable => {
                AllExcept(vec![(Kill, "loses changes that only killed nodes had")])
            }
            Self::Cas if is_fenced => {
                AllExcept(vec![(Duplicate, "counts an add twice"), (Adversary, stale)])
            }
            Self::Keys if is_fenced => AllExcept(vec![
                (Delay, undone),
                (Duplicate, undone),
                (Adversary, stale),
            ]),
            Self::Locked | Self::Slots => AllExcept(vec![(Adversary, stale)]),

            Self::Cas | Self::Keys | Self::StaleKv => Broken(stale),
            Self::Lossy | Self::LeaderLossy => Broken("loses adds"),
            Self::LossyKafka => Broken("loses messages"),
            Self::OwnedKafka => {
                Broken("does not share committed offsets, which `--strict` requires")
            }
            Self::DirtyTxn => Broken("shows the writes of aborted transactions"),

            Self::Echo
            | Self::UniqueIds
            | Self::Broadcast
            | Self::GSet
            | Self::OrSet
            | Self::MvRegister
            | Self::Cart
            | Self::BoundedCounter
            | Self::Text
            | Self::LinKv
            | Self::Kafka
            | Self::LinTxn
            | Self::StaleTxn
            | Self::Txn
            | Self::Chain
            | Self::Gossip
            | Self::Store
            | Self::StoreSet
            | Self::Leader
            | Self::LeaderCas
            | Self::LeaderLock
            | Self::Quorum
            | Self::FullState
            | Self::ReplicatedKafka
            | Self::Versioned => AllExcept(Vec::new()),
        })
    }

    /// The consistency model to which the fault model refers, for a node whose transactions are not strictly
    /// serializable.
    pub const fn consistency_model(self) -> Option<&'static str> {
        match self {
            Self::StaleTxn => Some("serializable"),
            Self::Txn => Some("read-atomic"),
            Self::DirtyTxn => Some("read-committed"),
            _ => None,
        }
    }

    /// The place of the node's state with these settings.
    pub fn storage(self, settings: &Settings) -> Storage {
        let disk_if = |persists| {
            if persists {
                Storage::Disk
            } else {
                Storage::Memory
            }
        };

        match self {
            Self::Echo | Self::UniqueIds => Storage::Stateless,
            Self::Broadcast | Self::GSet | Self::Gossip => disk_if(settings.durable),
            Self::OrSet
            | Self::MvRegister
            | Self::Cart
            | Self::BoundedCounter
            | Self::Text
            | Self::OwnedKafka
            | Self::Txn
            | Self::DirtyTxn
            | Self::Store
            | Self::StoreSet => disk_if(settings.has(Safeguard::Incarnation)),
            Self::LinKv
            | Self::StaleKv
            | Self::Kafka
            | Self::LossyKafka
            | Self::LinTxn
            | Self::StaleTxn
            | Self::Lossy
            | Self::Cas
            | Self::Keys
            | Self::Locked
            | Self::Slots
            | Self::Chain
            | Self::Versioned => Storage::Service,
            Self::Leader
            | Self::LeaderCas
            | Self::LeaderLock
            | Self::LeaderLossy
            | Self::Quorum
            | Self::FullState
            | Self::ReplicatedKafka => Storage::Disk,
        }
    }
}
