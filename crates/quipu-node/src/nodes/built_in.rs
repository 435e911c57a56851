//! The built-in nodes by name.

use std::fmt;
use std::str::FromStr;

use super::broadcast::Broadcast;
use super::cart::CartNode;
use super::counters::{
    BoundedCounterNode, Chain, Conversation, FullState, GossipCounter, GossipCounterSettings, Keys,
    Leader, LeaderSettings, Locked, Quorum, Slots, Unguarded, cas, lossy, versioned,
};
use super::echo::Echo;
use super::g_set::GSetNode;
use super::mv_register::MvRegisterNode;
use super::or_set::OrSetNode;
use super::owned_logs::OwnedLogs;
use super::per_request::PerRequest;
use super::settings::{Safeguard, Settings, UnknownName};
use super::text::TextNode;
use super::text_by_index::TextByIndex;
use super::transaction_log::TransactionLog;
use super::unique_ids::UniqueIds;
use super::{logs, registers, transactions};
use crate::{ErrorKind, Node, Reply, Service};

/// A built-in node, by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BuiltIn {
    /// [`Echo`]
    Echo,
    /// [`UniqueIds`]
    UniqueIds,
    /// [`Broadcast`]
    Broadcast,
    /// [`GSetNode`]
    GSet,
    /// [`OrSetNode`]
    OrSet,
    /// [`MvRegisterNode`]
    MvRegister,
    /// [`CartNode`]
    Cart,
    /// [`BoundedCounterNode`]
    BoundedCounter,
    /// [`TextNode`]
    Text,
    /// [`registers`](super::registers()) in the linearizable store
    LinKv,
    /// [`registers`](super::registers()) in the sequentially consistent store
    StaleKv,
    /// [`logs`](super::logs()) changed by compare-and-swap
    Kafka,
    /// [`OwnedLogs`]
    OwnedKafka,
    /// [`logs`](super::logs()) changed by plain writes
    LossyKafka,
    /// [`transactions`](super::transactions()) in the linearizable store
    LinTxn,
    /// [`transactions`](super::transactions()) in the sequentially consistent store
    StaleTxn,
    /// [`TransactionLog`]
    Txn,
    /// [`TransactionLog`] that checks for conflicts too late, so that the writes of refused transactions stay visible
    DirtyTxn,
    /// [`lossy`](super::lossy())
    Lossy,
    /// [`cas`](super::cas())
    Cas,
    /// [`Keys`]
    Keys,
    /// [`Locked`]
    Locked,
    /// [`Slots`]
    Slots,
    /// [`Chain`]
    Chain,
    /// [`GossipCounter`]
    Gossip,
    /// A counter in the server's keyspace. Only the program `quipu` has this node.
    Store,
    /// A set in the server's keyspace. Only the program `quipu` has this node.
    StoreSet,
    /// [`Leader`]
    Leader,
    /// [`Leader`] with [`Conversation::Swap`]
    LeaderCas,
    /// [`Leader`] with [`Conversation::Lock`]
    LeaderLock,
    /// [`Leader`] with [`Conversation::Write`]
    LeaderLossy,
    /// [`Quorum`]
    Quorum,
    /// [`FullState`]
    FullState,
    /// [`OwnedLogs::sharing_commits`]
    ReplicatedKafka,
    /// [`versioned()`]
    Versioned,
}

impl BuiltIn {
    /// All built-in nodes.
    pub const ALL: [Self; 35] = [
        Self::Echo,
        Self::UniqueIds,
        Self::Broadcast,
        Self::GSet,
        Self::OrSet,
        Self::MvRegister,
        Self::Cart,
        Self::BoundedCounter,
        Self::Text,
        Self::LinKv,
        Self::StaleKv,
        Self::Kafka,
        Self::OwnedKafka,
        Self::LossyKafka,
        Self::LinTxn,
        Self::StaleTxn,
        Self::Txn,
        Self::DirtyTxn,
        Self::Lossy,
        Self::Cas,
        Self::Keys,
        Self::Locked,
        Self::Slots,
        Self::Chain,
        Self::Gossip,
        Self::Store,
        Self::StoreSet,
        Self::Leader,
        Self::LeaderCas,
        Self::LeaderLock,
        Self::LeaderLossy,
        Self::Quorum,
        Self::FullState,
        Self::ReplicatedKafka,
        Self::Versioned,
    ];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Echo => "echo",
            Self::UniqueIds => "unique-ids",
            Self::Broadcast => "broadcast",
            Self::GSet => "g-set",
            Self::OrSet => "or-set",
            Self::MvRegister => "mv-register",
            Self::Cart => "cart",
            Self::BoundedCounter => "bounded-counter",
            Self::Text => "text",
            Self::LinKv => "lin-kv",
            Self::StaleKv => "stale-kv",
            Self::Kafka => "kafka",
            Self::OwnedKafka => "owned-kafka",
            Self::LossyKafka => "lossy-kafka",
            Self::LinTxn => "lin-txn",
            Self::StaleTxn => "stale-txn",
            Self::Txn => "txn",
            Self::DirtyTxn => "dirty-txn",
            Self::Lossy => "lossy",
            Self::Cas => "cas",
            Self::Keys => "keys",
            Self::Locked => "locked",
            Self::Slots => "slots",
            Self::Chain => "chain",
            Self::Gossip => "gossip",
            Self::Store => "store",
            Self::StoreSet => "store-set",
            Self::Leader => "leader",
            Self::LeaderCas => "leader-cas",
            Self::LeaderLock => "leader-lock",
            Self::LeaderLossy => "leader-lossy",
            Self::Quorum => "quorum",
            Self::FullState => "full-state",
            Self::ReplicatedKafka => "replicated-kafka",
            Self::Versioned => "versioned",
        }
    }

    /// A summary in one line: the behaviour and, for a faulty counter, the failure rate in Maelstrom's default
    /// g-counter test.
    pub const fn summary(self) -> &'static str {
        match self {
            Self::Echo => "returns the payload of each request",
            Self::UniqueIds => "unique identifiers, made without communication",
            Self::Broadcast => {
                "messages gossiped to all nodes over a star, a tree or the given topology"
            }
            Self::GSet => "a gossiped grow-only set",
            Self::OrSet => "a gossiped set with removal: an add wins over a concurrent remove",
            Self::MvRegister => {
                "a gossiped register: concurrent writes are all kept until a later one replaces them"
            }
            Self::Cart => {
                "a gossiped shopping cart: additions add up, and removals affect only what they saw"
            }
            Self::BoundedCounter => {
                "a gossiped stock that every node sells from and that never goes below zero"
            }
            Self::Text => "a gossiped text that every node can edit",
            Self::LinKv => "registers by key in the linearizable store",
            Self::StaleKv => {
                "registers by key in the sequentially consistent store: reads may be stale"
            }
            Self::Kafka => "logs in the linearizable store, extended by compare-and-swap",
            Self::OwnedKafka => {
                "logs with one owner each, which alone extends them; spread by gossip: fewer messages"
            }
            Self::LossyKafka => {
                "logs in the linearizable store, read and written back: loses messages"
            }
            Self::LinTxn => {
                "strictly serializable transactions over a log in the linearizable store"
            }
            Self::StaleTxn => {
                "transactions over a log in the sequentially consistent store: serializable, but reads may be stale"
            }
            Self::Txn => "gossiped registers: transactions are read committed, even in partitions",
            Self::DirtyTxn => "the same, but the writes of a refused transaction remain visible",
            Self::Lossy => "read, add, write: loses updates; wrong in 100 % of default tests",
            Self::Cas => {
                "compare-and-swap loop, plain reads: stale final reads in about 66 % of default tests"
            }
            Self::Keys => {
                "a key per node, plain reads summed: stale in about 34 % of default tests"
            }
            Self::Locked => {
                "a lock with lease and fencing token in the store: correct on Maelstrom's store, but slow"
            }
            Self::Slots => {
                "a key per node, changed by compare-and-swap: correct on Maelstrom's store, no contention"
            }
            Self::Chain => {
                "one key whose values never repeat: linearizable on every sequentially consistent store"
            }
            Self::Gossip => {
                "a gossiped PN-counter: needs no store, and stays available in partitions"
            }
            Self::Store => "a counter in the replicated keyspace that `quipu serve` runs",
            Self::StoreSet => {
                "a set with removal in the replicated keyspace that `quipu serve` runs"
            }
            Self::Leader => "a counter at the first node, which adds for all others",
            Self::LeaderCas => {
                "a counter at the first node, changed by compare-and-swap with back-off"
            }
            Self::LeaderLock => {
                "a counter at the first node, changed under a lock with lease and fencing token"
            }
            Self::LeaderLossy => {
                "a counter at the first node, read and written back: loses updates"
            }
            Self::Quorum => {
                "a counter at the first node, which acknowledges an add once a majority has it"
            }
            Self::FullState => {
                "a gossiped counter whose nodes send their full state to random peers"
            }
            Self::ReplicatedKafka => {
                "logs with one owner each; messages and committed offsets spread by gossip"
            }
            Self::Versioned => "the short solution of challenge 4: as correct as chain, but slower",
        }
    }

    /// The workloads that the node serves.
    pub const fn serves(self) -> &'static [&'static str] {
        match self {
            Self::Echo => &["echo"],
            Self::UniqueIds => &["unique-ids"],
            Self::Broadcast => &["broadcast"],
            Self::GSet => &["g-set"],
            Self::OrSet | Self::StoreSet => &["or-set"],
            Self::MvRegister => &["mv-register"],
            Self::Cart => &["cart"],
            Self::BoundedCounter => &["bounded-counter", "counters"],
            Self::Text => &["text"],
            Self::LinKv | Self::StaleKv => &["lin-kv"],
            Self::Kafka | Self::OwnedKafka | Self::LossyKafka | Self::ReplicatedKafka => &["kafka"],
            Self::LinTxn | Self::StaleTxn => &["txn-list-append", "txn-rw-register"],
            Self::Txn | Self::DirtyTxn => &["txn-rw-register"],
            Self::Lossy
            | Self::Cas
            | Self::Keys
            | Self::Locked
            | Self::Slots
            | Self::Chain
            | Self::Store
            | Self::Versioned => &["g-counter", "pn-counter"],
            Self::Gossip
            | Self::Leader
            | Self::LeaderCas
            | Self::LeaderLock
            | Self::LeaderLossy
            | Self::Quorum
            | Self::FullState => &["g-counter", "pn-counter", "counters"],
        }
    }

    /// The nodes that serve a workload.
    pub fn serving(workload: &str) -> impl Iterator<Item = Self> {
        Self::ALL
            .into_iter()
            .filter(move |kind| kind.serves().contains(&workload))
    }

    /// The default node for a workload, or `None` if no node serves it.
    pub fn by_default(workload: &str) -> Option<Self> {
        match workload {
            // It is correct on every sequentially consistent store.
            "g-counter" | "pn-counter" => Some(Self::Chain),
            "counters" => Some(Self::Gossip),
            _ => Self::serving(workload).next(),
        }
    }

    /// The safeguards that can be left out with [`Settings::without`].
    pub const fn safeguards(self) -> &'static [Safeguard] {
        use super::settings::Safeguard::{
            Additions, Barrier, Context, Escrow, Floors, Helping, Incarnation, Origins, Settling,
            Siblings,
        };
        match self {
            Self::Chain => &[Settling, Barrier, Incarnation, Helping],
            Self::Slots => &[Settling, Barrier, Incarnation, Floors],
            Self::OrSet => &[Context, Incarnation],
            Self::MvRegister => &[Siblings, Incarnation],
            Self::Cart => &[Additions, Incarnation],
            Self::BoundedCounter => &[Escrow, Incarnation],
            Self::Text => &[Origins, Incarnation],
            Self::Store | Self::StoreSet => &[Incarnation],
            Self::Echo
            | Self::UniqueIds
            | Self::Broadcast
            | Self::GSet
            | Self::LinKv
            | Self::StaleKv
            | Self::Kafka
            | Self::OwnedKafka
            | Self::LossyKafka
            | Self::LinTxn
            | Self::StaleTxn
            | Self::Txn
            | Self::DirtyTxn
            | Self::Lossy
            | Self::Cas
            | Self::Keys
            | Self::Locked
            | Self::Gossip
            | Self::Leader
            | Self::LeaderCas
            | Self::LeaderLock
            | Self::LeaderLossy
            | Self::Quorum
            | Self::FullState
            | Self::ReplicatedKafka
            | Self::Versioned => &[],
        }
    }

    /// Creates the node. This crate lacks the server's keyspace, so [`Store`](Self::Store) and
    /// [`StoreSet`](Self::StoreSet) refuse every request.
    pub fn build(self, settings: &Settings) -> Box<dyn Node> {
        let leader =
            |conversation| Box::new(Leader::new(LeaderSettings::new(conversation, settings)));
        match self {
            Self::Echo => Box::new(Echo),
            Self::UniqueIds => Box::new(UniqueIds::default()),
            Self::Broadcast if settings.durable => Box::new(Broadcast::durable(settings.gossip)),
            Self::Broadcast => Box::new(Broadcast::new(settings.gossip)),
            Self::GSet if settings.durable => Box::new(GSetNode::durable(settings.gossip)),
            Self::GSet => Box::new(GSetNode::new(settings.gossip)),
            Self::OrSet => Box::new(OrSetNode::new(settings)),
            Self::MvRegister => Box::new(MvRegisterNode::new(settings)),
            Self::Cart => Box::new(CartNode::new(settings)),
            Self::BoundedCounter if settings.has(Safeguard::Escrow) => {
                Box::new(BoundedCounterNode::new(settings))
            }
            Self::BoundedCounter => Box::new(Unguarded::new(settings)),
            Self::Text if settings.has(Safeguard::Origins) => Box::new(TextNode::new(settings)),
            Self::Text => Box::new(TextByIndex::new(settings)),
            Self::LinKv => Box::new(registers(settings, Service::LinKv)),
            Self::StaleKv => Box::new(registers(settings, Service::SeqKv)),
            Self::Kafka => Box::new(logs(settings, true)),
            Self::OwnedKafka => Box::new(OwnedLogs::new(settings)),
            Self::LossyKafka => Box::new(logs(settings, false)),
            Self::LinTxn => Box::new(transactions(settings, Service::LinKv)),
            Self::StaleTxn => Box::new(transactions(settings, Service::SeqKv)),
            Self::Txn => Box::new(TransactionLog::new(settings, false)),
            Self::DirtyTxn => Box::new(TransactionLog::new(settings, true)),
            Self::Lossy => Box::new(lossy(settings)),
            Self::Cas => Box::new(cas(settings)),
            Self::Keys => Box::new(Keys::new(settings)),
            Self::Locked => Box::new(Locked::new(settings)),
            Self::Slots => Box::new(Slots::new(settings)),
            Self::Chain => Box::new(Chain::new(settings)),
            Self::Gossip => Box::new(GossipCounter::new(GossipCounterSettings {
                gossip: settings.gossip,
                durable: settings.durable,
            })),
            Self::Store | Self::StoreSet => Box::new(PerRequest::new(|_, _| async {
                Reply::error(
                    ErrorKind::NotSupported,
                    "only the program `quipu` has this node",
                )
            })),
            Self::Leader => leader(Conversation::Add),
            Self::LeaderCas => leader(Conversation::Swap),
            Self::LeaderLock => leader(Conversation::Lock),
            Self::LeaderLossy => leader(Conversation::Write),
            Self::Quorum => Box::new(Quorum::new(settings)),
            Self::FullState => Box::new(FullState::new(
                settings.gossip.flush,
                settings.gossip.fanout,
            )),
            Self::ReplicatedKafka => Box::new(OwnedLogs::sharing_commits(settings)),
            Self::Versioned => Box::new(versioned(settings)),
        }
    }
}

impl fmt::Display for BuiltIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for BuiltIn {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let found = Self::ALL.into_iter().find(|kind| kind.name() == name);
        found.ok_or_else(|| UnknownName::new("node", name, Self::ALL.map(Self::name)))
    }
}
