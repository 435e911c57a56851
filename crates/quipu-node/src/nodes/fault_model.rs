//! The faults that each built-in node tolerates, and the place of its state.
//!
//! The harness's test `fault_models` checks every declaration in both directions, and generates the manual's table.

use super::built_in::BuiltIn;
use super::counters::Fence;
use super::kind::NodeKind;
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
        if settings.without.is_some() || settings.blind_retry || !settings.fencing {
            return None;
        }

        Some(match self {
            Self::Kind(kind) => fault_model(kind, settings),
            Self::LeaderLossy => FaultModel::Broken("loses adds"),
            Self::Leader
            | Self::LeaderCas
            | Self::LeaderLock
            | Self::Quorum
            | Self::FullState
            | Self::ReplicatedKafka
            | Self::Versioned => FaultModel::AllExcept(Vec::new()),
        })
    }

    /// The consistency model to which the fault model refers, for a node whose transactions are not strictly
    /// serializable.
    pub const fn consistency_model(self) -> Option<&'static str> {
        match self {
            Self::Kind(NodeKind::StaleTxn) => Some("serializable"),
            Self::Kind(NodeKind::Txn) => Some("read-atomic"),
            Self::Kind(NodeKind::DirtyTxn) => Some("read-committed"),
            _ => None,
        }
    }

    /// The place of the node's state with these settings.
    pub fn storage(self, settings: &Settings) -> Storage {
        match self {
            Self::Kind(kind) => storage(kind, settings),
            Self::Versioned => Storage::Service,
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

fn fault_model(kind: NodeKind, settings: &Settings) -> FaultModel {
    use FaultKind::{Adversary, Delay, Duplicate, Kill};
    use FaultModel::{AllExcept, Broken};

    let stale = "reads are stale";
    let undone = "a late write undoes adds";
    let is_fenced = settings.fence == Fence::Fresh;

    match kind {
        NodeKind::Broadcast | NodeKind::GSet | NodeKind::Gossip if !settings.durable => {
            AllExcept(vec![(Kill, "loses changes that only killed nodes had")])
        }
        NodeKind::Cas if is_fenced => {
            AllExcept(vec![(Duplicate, "counts an add twice"), (Adversary, stale)])
        }
        NodeKind::Keys if is_fenced => AllExcept(vec![
            (Delay, undone),
            (Duplicate, undone),
            (Adversary, stale),
        ]),
        NodeKind::Locked | NodeKind::Slots => AllExcept(vec![(Adversary, stale)]),

        NodeKind::Cas | NodeKind::Keys | NodeKind::StaleKv => Broken(stale),
        NodeKind::Lossy => Broken("loses adds"),
        NodeKind::LossyKafka => Broken("loses messages"),
        NodeKind::OwnedKafka => {
            Broken("does not share committed offsets, which `--strict` requires")
        }
        NodeKind::DirtyTxn => Broken("shows the writes of aborted transactions"),

        NodeKind::Echo
        | NodeKind::UniqueIds
        | NodeKind::Broadcast
        | NodeKind::GSet
        | NodeKind::OrSet
        | NodeKind::MvRegister
        | NodeKind::Cart
        | NodeKind::BoundedCounter
        | NodeKind::Text
        | NodeKind::LinKv
        | NodeKind::Kafka
        | NodeKind::LinTxn
        | NodeKind::StaleTxn
        | NodeKind::Txn
        | NodeKind::Chain
        | NodeKind::Gossip
        | NodeKind::Store
        | NodeKind::StoreSet => AllExcept(Vec::new()),
    }
}

fn storage(kind: NodeKind, settings: &Settings) -> Storage {
    let disk_if = |persists| {
        if persists {
            Storage::Disk
        } else {
            Storage::Memory
        }
    };

    match kind {
        NodeKind::Echo | NodeKind::UniqueIds => Storage::Stateless,
        NodeKind::Broadcast | NodeKind::GSet | NodeKind::Gossip => disk_if(settings.durable),
        NodeKind::OrSet
        | NodeKind::MvRegister
        | NodeKind::Cart
        | NodeKind::BoundedCounter
        | NodeKind::Text
        | NodeKind::OwnedKafka
        | NodeKind::Txn
        | NodeKind::DirtyTxn
        | NodeKind::Store
        | NodeKind::StoreSet => disk_if(settings.has(Safeguard::Incarnation)),
        NodeKind::LinKv
        | NodeKind::StaleKv
        | NodeKind::Kafka
        | NodeKind::LossyKafka
        | NodeKind::LinTxn
        | NodeKind::StaleTxn
        | NodeKind::Lossy
        | NodeKind::Cas
        | NodeKind::Keys
        | NodeKind::Locked
        | NodeKind::Slots
        | NodeKind::Chain => Storage::Service,
    }
}
