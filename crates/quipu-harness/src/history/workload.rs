//! The names of the workloads, and the consistency models of transactions.

use std::fmt;
use std::str::FromStr;

use quipu_histories::transaction::{ConsistencyModel, UnknownModel};
use serde::{Deserialize, Serialize};

use super::named;

/// A workload: one of Maelstrom's, or one for a data type that Maelstrom lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// Nodes return the text that they receive.
    Echo,
    /// Nodes generate unique identifiers.
    UniqueIds,
    /// Messages that reach every node.
    Broadcast,
    /// A set that only grows.
    GSet,
    /// A counter that only grows.
    GCounter,
    /// A counter that grows and shrinks.
    PnCounter,
    /// Many counters, some of which are used more often than others.
    Counters,
    /// A set with removal, in which a concurrent add wins.
    OrSet,
    /// A register that keeps concurrent writes side by side.
    MvRegister,
    /// A shopping cart.
    Cart,
    /// A stock that is sold but never falls below zero.
    BoundedCounter,
    /// A text that all clients edit.
    Text,
    /// Registers by key, which must be linearizable.
    LinKv,
    /// Logs by key, to which clients append messages.
    Kafka,
    /// Transactions over lists.
    TxnListAppend,
    /// Transactions over registers.
    TxnRwRegister,
    /// A queue of jobs, for Redis-compatible servers only.
    Queue,
    /// A lock that expires, for Redis-compatible servers only.
    Lock,
}

named!(Workload {
    "echo" => Self::Echo,
    "unique-ids" => Self::UniqueIds,
    "broadcast" => Self::Broadcast,
    "g-set" => Self::GSet,
    "g-counter" => Self::GCounter,
    "pn-counter" => Self::PnCounter,
    "counters" => Self::Counters,
    "or-set" => Self::OrSet,
    "mv-register" => Self::MvRegister,
    "cart" => Self::Cart,
    "bounded-counter" => Self::BoundedCounter,
    "text" => Self::Text,
    "lin-kv" => Self::LinKv,
    "kafka" => Self::Kafka,
    "txn-list-append" => Self::TxnListAppend,
    "txn-rw-register" => Self::TxnRwRegister,
    "queue" => Self::Queue,
    "lock" => Self::Lock,
});

impl Workload {
    /// True if its operations are transactions, which are checked against consistency models.
    pub fn has_transactions(self) -> bool {
        matches!(self, Self::TxnListAppend | Self::TxnRwRegister)
    }

    /// True if only Redis-compatible servers can be tested with it, not nodes.
    pub const fn needs_servers(self) -> bool {
        matches!(self, Self::Queue | Self::Lock)
    }
}

/// The consistency models that transactions must satisfy, separated by commas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ConsistencyModels(Vec<ConsistencyModel>);

impl ConsistencyModels {
    /// The models, at least one.
    pub(crate) fn list(&self) -> &[ConsistencyModel] {
        &self.0
    }
}

impl Default for ConsistencyModels {
    fn default() -> Self {
        Self(vec![ConsistencyModel::STRICT_SERIALIZABLE])
    }
}

impl FromStr for ConsistencyModels {
    type Err = UnknownModel;

    fn from_str(names: &str) -> Result<Self, UnknownModel> {
        names
            .split(',')
            .map(|name| name.trim().parse())
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl TryFrom<String> for ConsistencyModels {
    type Error = UnknownModel;

    fn try_from(names: String) -> Result<Self, UnknownModel> {
        names.parse()
    }
}

impl From<ConsistencyModels> for String {
    fn from(models: ConsistencyModels) -> Self {
        models.to_string()
    }
}

impl fmt::Display for ConsistencyModels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.0.iter().map(ConsistencyModel::name).collect();
        f.write_str(&names.join(","))
    }
}
