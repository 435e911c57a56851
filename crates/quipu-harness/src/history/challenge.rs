//! The challenges of Fly.io's Gossip Glomers, and their official options.
//!
//! A node that replicates each write separately exposes the intermediate values of a transaction. The official network
//! of 6c has no latency, so hardly any read falls between two such messages. Its extra run therefore has one register,
//! and latencies that reorder messages.

use quipu_node::Rng;
use quipu_node::nodes::BuiltIn;
use serde::{Deserialize, Serialize};

use super::{
    LatencyDistribution, Named, NemesisKind, Options, ShortRun, UnknownName, Workload, named,
};

/// A challenge of Gossip Glomers. It is stored under its number, such as `3d`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[expect(missing_docs, reason = "`Challenge::title` describes each variant")]
pub enum Challenge {
    Echo,
    UniqueIds,
    SingleNodeBroadcast,
    MultiNodeBroadcast,
    FaultTolerantBroadcast,
    LowLatencyBroadcast,
    LowTrafficBroadcast,
    Counter,
    SingleNodeLog,
    MultiNodeLog,
    EfficientLog,
    SingleNodeTransactions,
    ReadUncommitted,
    ReadCommitted,
}

named!(Challenge {
    "1" => Self::Echo,
    "2" => Self::UniqueIds,
    "3a" => Self::SingleNodeBroadcast,
    "3b" => Self::MultiNodeBroadcast,
    "3c" => Self::FaultTolerantBroadcast,
    "3d" => Self::LowLatencyBroadcast,
    "3e" => Self::LowTrafficBroadcast,
    "4" => Self::Counter,
    "5a" => Self::SingleNodeLog,
    "5b" => Self::MultiNodeLog,
    "5c" => Self::EfficientLog,
    "6a" => Self::SingleNodeTransactions,
    "6b" => Self::ReadUncommitted,
    "6c" => Self::ReadCommitted,
});

/// An additional run of a challenge, beyond the official ones. It provokes a bug that the official run finds only by
/// luck.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExtraRun {
    /// Counters: all nodes restart between adds, without their memory and their files.
    Restarts,
    /// Counters: in rounds, one node adds while the others are idle, and then each node is read once.
    StaleReads,
    /// Transactions: all use one register, and messages overtake each other.
    DirtyReads,
    /// Counters: in rounds, one node adds and another one is read. It shows which stores the counter is correct on.
    IdleReader,
    /// A few updates with at most one fault. The course's tasks have such runs too.
    Short(ShortRun),
}

impl Challenge {
    /// All challenges, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::NAMES.iter().map(|(_, challenge)| *challenge)
    }

    /// The subject, in a few words.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Echo => "Echo",
            Self::UniqueIds => "Unique ID generation",
            Self::SingleNodeBroadcast => "Single-node broadcast",
            Self::MultiNodeBroadcast => "Multi-node broadcast",
            Self::FaultTolerantBroadcast => "Fault-tolerant broadcast",
            Self::LowLatencyBroadcast => "Efficient broadcast, part I",
            Self::LowTrafficBroadcast => "Efficient broadcast, part II",
            Self::Counter => "Grow-only counter",
            Self::SingleNodeLog => "Single-node Kafka-style log",
            Self::MultiNodeLog => "Multi-node Kafka-style log",
            Self::EfficientLog => "Efficient Kafka-style log",
            Self::SingleNodeTransactions => "Single-node transactions",
            Self::ReadUncommitted => "Read-uncommitted transactions",
            Self::ReadCommitted => "Read-committed transactions",
        }
    }

    /// The built-in node that solves it.
    pub const fn solution(self) -> BuiltIn {
        match self {
            Self::Echo => BuiltIn::Echo,
            Self::UniqueIds => BuiltIn::UniqueIds,
            Self::SingleNodeBroadcast
            | Self::MultiNodeBroadcast
            | Self::FaultTolerantBroadcast
            | Self::LowLatencyBroadcast
            | Self::LowTrafficBroadcast => BuiltIn::Broadcast,
            Self::Counter => BuiltIn::Chain,
            Self::SingleNodeLog | Self::MultiNodeLog => BuiltIn::Kafka,
            Self::EfficientLog => BuiltIn::ReplicatedKafka,
            Self::SingleNodeTransactions | Self::ReadUncommitted | Self::ReadCommitted => {
                BuiltIn::Txn
            }
        }
    }

    /// The options of the challenge's runs. Challenges 3d, 3e and 6b have two: without partitions, and with them.
    /// Challenges 4 and 6c have the official one, and each [`ExtraRun`] of their workload.
    pub fn runs(self, seed: u64) -> Vec<Options> {
        let load = |workload, node_count: u16, clients_per_node: u32, rate| Options {
            workload,
            node_count,
            concurrency: clients_per_node * u32::from(node_count),
            rate,
            time_limit: 20,
            seed,
            thorough: true,
            challenge: Some(self),
            ..Options::default()
        };
        let transactions = |node_count, model: &str| Options {
            consistency_models: model.parse().expect("the challenges name known models"),
            ..load(Workload::TxnRwRegister, node_count, 2, 1000.0)
        };
        let partitioned = |options: Options| Options {
            nemesis: vec![NemesisKind::Partition],
            ends_partitioned: options.workload == Workload::Broadcast,
            ..options
        };
        let available = |options| Options {
            availability: Some(1.0),
            ..options
        };

        match self {
            Self::Echo => vec![Options {
                time_limit: 10,
                ..load(Workload::Echo, 1, 1, 5.0)
            }],
            Self::UniqueIds => {
                vec![available(partitioned(Options {
                    time_limit: 30,
                    ..load(Workload::UniqueIds, 3, 1, 1000.0)
                }))]
            }
            Self::SingleNodeBroadcast => vec![load(Workload::Broadcast, 1, 1, 10.0)],
            Self::MultiNodeBroadcast => vec![load(Workload::Broadcast, 5, 1, 10.0)],
            Self::FaultTolerantBroadcast => {
                vec![partitioned(load(Workload::Broadcast, 5, 1, 10.0))]
            }
            Self::LowLatencyBroadcast | Self::LowTrafficBroadcast => {
                let options = Options {
                    latency: 100,
                    ..load(Workload::Broadcast, 25, 1, 100.0)
                };
                vec![options.clone(), partitioned(options)]
            }
            Self::Counter => {
                let counter =
                    |clients_per_node| load(Workload::GCounter, 3, clients_per_node, 100.0);
                let restarts = Options {
                    time_limit: 0,
                    extra_run: Some(ExtraRun::Restarts),
                    ..counter(1)
                };
                // The network is slow during the load, so that requests overlap, and fast again for the rounds.
                let stale_reads = Options {
                    time_limit: 2,
                    latency: 1,
                    nemesis: vec![NemesisKind::Slow],
                    nemesis_interval: 86_400.0,
                    extra_run: Some(ExtraRun::StaleReads),
                    ..counter(2)
                };
                vec![partitioned(counter(1)), restarts, stale_reads]
            }
            Self::SingleNodeLog => vec![load(Workload::Kafka, 1, 2, 1000.0)],
            Self::MultiNodeLog | Self::EfficientLog => vec![load(Workload::Kafka, 2, 2, 1000.0)],
            Self::SingleNodeTransactions => vec![available(transactions(1, "read-uncommitted"))],
            Self::ReadUncommitted => {
                let options = transactions(2, "read-uncommitted");
                vec![options.clone(), available(partitioned(options))]
            }
            Self::ReadCommitted => {
                let options = transactions(2, "read-committed");
                vec![
                    available(partitioned(options.clone())),
                    with_dirty_reads(options),
                ]
            }
        }
    }
}

/// The seconds of load and the requests per second of the seeded runs. The longer ones let slow timers fire under load.
const SEEDED_LOADS: [(u64, f64); 3] = [(2, 100.0), (6, 30.0), (11, 15.0)];

/// The number of seeded runs.
const SEEDED_RUNS: usize = 12;

impl Options {
    /// Short versions of this official run with other seeds, if its challenge has them. Whether a counter passes one
    /// run depends on the luck of its store, and these give it more chances to fail.
    pub fn seeded_runs(&self) -> Vec<Self> {
        if self.challenge != Some(Challenge::Counter) {
            return Vec::new();
        }

        let mut seeds = Rng::new(self.seed);
        let run = |&(time_limit, rate): &(u64, f64)| Self {
            time_limit,
            rate,
            nemesis_interval: time_limit as f64 / 2.0,
            seed: seeds.below(1_000_000),
            ..self.clone()
        };
        SEEDED_LOADS
            .iter()
            .cycle()
            .take(SEEDED_RUNS)
            .map(run)
            .collect()
    }
}

/// Turns a run of transactions into [`ExtraRun::DirtyReads`]. The run is not thorough, so it skips the final reads that
/// check replication, and the quiet time before them.
fn with_dirty_reads(options: Options) -> Options {
    Options {
        time_limit: 10,
        rate: 100.0,
        key_count: 1,
        latency: 10,
        latency_dist: LatencyDistribution::Exponential,
        thorough: false,
        extra_run: Some(ExtraRun::DirtyReads),
        ..options
    }
}

impl TryFrom<String> for Challenge {
    type Error = UnknownName;

    fn try_from(number: String) -> Result<Self, UnknownName> {
        number.parse()
    }
}

impl From<Challenge> for String {
    fn from(challenge: Challenge) -> Self {
        challenge.to_string()
    }
}
