//! The options of a test: Maelstrom's under their own names, and additional ones.

use std::str::FromStr;
use std::time::Duration;

use quipu_node::Rng;
use serde::{Deserialize, Serialize};

use super::{
    Challenge, ConsistencyModels, ExtraRun, ScriptedFault, TimedFault, Topology, Workload,
};

/// The parameters of a test. [`Options::validate`] reports options that cannot work before anything runs.
///
/// Equal options and equal seeds give equal runs in virtual time. Defaults are Maelstrom's where Maelstrom has the
/// option.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct Options {
    /// The workload, which determines the operations and the checks.
    pub workload: Workload,
    /// Number of nodes, named n0, n1, ...
    pub node_count: u16,
    /// Number of workers, each with its own client. They are assigned round-robin to the nodes that are not idle.
    pub concurrency: u32,
    /// Target operations per second, over all clients; 0 sends none.
    pub rate: f64,
    /// Seconds of load; recovery and final reads come on top.
    pub time_limit: u64,
    /// Share of the time limit by which the load may be shorter or longer. The seed determines the actual duration, so
    /// that a node cannot predict the end of the load.
    pub time_spread: f64,
    /// Mean latency between nodes, and between nodes and services, in milliseconds.
    pub latency: u64,
    /// The distribution of that latency.
    pub latency_dist: LatencyDistribution,
    /// Faults to inject.
    pub nemesis: Vec<NemesisKind>,
    /// Mean seconds between two steps of the nemesis.
    pub nemesis_interval: f64,
    /// Faults at fixed times, in place of the nemesis. They do not end with the load.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<TimedFault>,
    /// The topology sent to broadcast nodes.
    pub topology: Topology,
    /// Minimum fraction of operations that must succeed.
    pub availability: Option<f64>,
    /// Minimum fraction of the operations of each kind that each node must serve within a second while it runs.
    pub node_availability: Option<f64>,
    /// The models that transactions must satisfy.
    pub consistency_models: ConsistencyModels,
    /// The number of keys that transactions or logs use at the same time.
    pub key_count: u64,
    /// The maximum number of operations in a transaction.
    pub max_txn_length: u64,
    /// The number of writes to a key, after which another one replaces it.
    pub max_writes_per_key: u64,
    /// Counters: clients add numbers below this one, and subtract up to it.
    pub max_delta: u64,
    /// Seed of every random choice.
    pub seed: u64,
    /// Probability that a message on a node-node or node-service link is lost.
    pub loss: f64,
    /// Probability that such a message is delivered twice.
    pub duplicate: f64,
    /// Seconds without operations between the healing of all faults and the final reads, so that replicas can converge.
    pub quiet_time: f64,
    /// Consistency model of the simulated `seq-kv`.
    pub seq_kv: SeqKv,
    /// True if the checks of every read, and missing final reads, also decide the verdict.
    pub strict: bool,
    /// Mean time to handle a message, in milliseconds. Used in virtual time only.
    pub hop: f64,
    /// Workload `counters`: the exponent of Zipf's law for the choice among them; 0 is uniform.
    pub skew: f64,
    /// Workload `counters`: the share of reads.
    pub read_share: f64,
    /// The number of nodes without clients, from n0 on.
    pub idle_nodes: u16,
    /// The load ends early after this many operations.
    pub max_operations: Option<u64>,
    /// Queues: the number of times that each job may be done.
    pub delivery: Delivery,
    /// True if the run leaves less to chance than Maelstrom's: the first partition splits the cluster for a while, and
    /// final reads examine committed offsets and the replication of transactions.
    ///
    /// `--strict` and challenges set it. It is separate from `strict`, so that saved strict runs that lack it replay
    /// unchanged.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub thorough: bool,
    /// True if a partition splits the cluster for the last quarter of the load, so that no later write repairs a loss.
    /// It has no effect without the nemesis `partition`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ends_partitioned: bool,
    /// The kind of a challenge's run, unless it is an official one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extra_run: Option<ExtraRun>,
    /// True if an extra run of a counter also has the rounds that stand in for the search: requests that must be
    /// answered, and reads of idle nodes from their oldest states.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaces_search: bool,
    /// The challenge whose goals count in the verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub challenge: Option<Challenge>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            workload: Workload::GCounter,
            node_count: 5,
            concurrency: 5,
            rate: 5.0,
            time_limit: 60,
            time_spread: 0.0,
            latency: 0,
            latency_dist: LatencyDistribution::Constant,
            nemesis: Vec::new(),
            nemesis_interval: 10.0,
            faults: Vec::new(),
            topology: Topology::Grid,
            availability: None,
            node_availability: None,
            consistency_models: ConsistencyModels::default(),
            key_count: 10,
            max_txn_length: 4,
            max_writes_per_key: 16,
            max_delta: 5,
            seed: 0,
            loss: 0.0,
            duplicate: 0.0,
            quiet_time: 10.0,
            seq_kv: SeqKv::Maelstrom,
            strict: false,
            hop: 1.0,
            skew: 1.0,
            read_share: 0.5,
            idle_nodes: 0,
            max_operations: None,
            delivery: Delivery::ExactlyOnce,
            thorough: false,
            ends_partitioned: false,
            extra_run: None,
            replaces_search: false,
            challenge: None,
        }
    }
}

/// An invalid option or combination of options.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("--{option}: {kind}")]
pub struct OptionError {
    /// The option's name on the command line.
    pub option: &'static str,
    /// The reason.
    pub kind: OptionErrorKind,
}

/// The reason for an [`OptionError`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionErrorKind {
    /// The value violates this requirement.
    #[error("{0}")]
    Requirement(&'static str),
    /// A scripted fault is scheduled after the end of the load.
    #[error("`{0}` comes after the load: raise --time-limit")]
    FaultAfterLoad(ScriptedFault),
    /// A scripted fault names a node that does not exist.
    #[error("there is no n{0}: raise --node-count")]
    NoSuchNode(u16),
}

impl Options {
    /// Checks the options and their combinations, except `faults`, which `ScriptedFault::schedule` checks.
    pub fn validate(&self) -> Result<(), OptionError> {
        let check = |is_valid: bool, option: &'static str, requirement: &'static str| {
            if is_valid {
                Ok(())
            } else {
                Err(OptionError {
                    option,
                    kind: OptionErrorKind::Requirement(requirement),
                })
            }
        };

        check(self.node_count > 0, "node-count", "must be at least 1")?;
        check(
            self.node_count <= 1000,
            "node-count",
            "must be at most 1000",
        )?;
        check(self.concurrency > 0, "concurrency", "must be at least 1")?;
        check(
            self.concurrency <= 100_000,
            "concurrency",
            "must be at most 100000",
        )?;

        check(
            self.rate.is_finite() && self.rate >= 0.0,
            "rate",
            "must be 0 or more operations per second",
        )?;
        check(self.rate <= 1e6, "rate", "must be at most 1000000")?;
        check(
            self.rate == 0.0 || self.rate >= 1e-6,
            "rate",
            "must be 0, which sends nothing, or at least 0.000001",
        )?;
        check(
            self.time_limit <= 86_400,
            "time-limit",
            "must be at most 86400 seconds",
        )?;
        check(
            (0.0..=1.0).contains(&self.time_spread),
            "time-spread",
            "must be a share from 0 to 1",
        )?;

        check(
            self.latency <= 3_600_000,
            "latency",
            "must be at most 3600000 milliseconds",
        )?;
        check(
            self.latency > 0 || self.latency_dist == LatencyDistribution::Constant,
            "latency-dist",
            "uniform and exponential need a mean: give --latency above 0",
        )?;

        let kinds = self.nemesis.iter().enumerate();
        let mut repeated = kinds.filter(|(index, kind)| self.nemesis[..*index].contains(kind));
        check(
            repeated.next().is_none(),
            "nemesis",
            "lists a kind of fault twice",
        )?;
        check(
            (0.001..=86_400.0).contains(&self.nemesis_interval),
            "nemesis-interval",
            "must be from 0.001 to 86400 seconds",
        )?;

        check(
            (1..=10_000).contains(&self.key_count),
            "key-count",
            "must be from 1 to 10000",
        )?;
        check(
            (1..=1000).contains(&self.max_txn_length),
            "max-txn-length",
            "must be from 1 to 1000",
        )?;
        check(
            self.max_writes_per_key > 0,
            "max-writes-per-key",
            "must be at least 1",
        )?;
        check(
            (1..=1 << 50).contains(&self.max_delta),
            "max-delta",
            "must be from 1 to 2^50",
        )?;

        check(
            (0.0..=1.0).contains(&self.loss),
            "loss",
            "must be a probability from 0 to 1",
        )?;
        check(
            (0.0..=1.0).contains(&self.duplicate),
            "duplicate",
            "must be a probability from 0 to 1",
        )?;
        check(
            (0.0..=86_400.0).contains(&self.quiet_time),
            "quiet-time",
            "must be from 0 to 86400 seconds",
        )?;
        check(
            (0.0..=1000.0).contains(&self.hop),
            "hop",
            "must be from 0 to 1000 milliseconds",
        )?;

        check(
            (0.0..=10.0).contains(&self.skew),
            "skew",
            "must be from 0 to 10",
        )?;
        check(
            (0.0..=1.0).contains(&self.read_share),
            "read-share",
            "must be from 0 to 1",
        )?;
        check(
            self.idle_nodes < self.node_count,
            "idle-nodes",
            "must be less than the number of nodes",
        )?;

        let is_counter = matches!(self.workload, Workload::GCounter | Workload::PnCounter);
        let has_rounds = matches!(
            self.extra_run,
            Some(ExtraRun::Restarts | ExtraRun::StaleReads | ExtraRun::IdleReader)
        );
        check(
            is_counter || !has_rounds,
            "workload",
            "must be a counter in a run with rounds",
        )?;

        let is_short = matches!(self.extra_run, Some(ExtraRun::Short(_)));
        check(
            !is_short
                || (self.idle_nodes == 0 && self.concurrency == 2 * u32::from(self.node_count)),
            "concurrency",
            "must be 2n in a short run, without idle nodes",
        )?;

        let is_share = |share: Option<f64>| share.is_none_or(|share| (0.0..=1.0).contains(&share));
        let share = "must be `total` or a number from 0 to 1";
        check(is_share(self.availability), "availability", share)?;
        check(is_share(self.node_availability), "node-availability", share)
    }

    /// The title of a run of a challenge, such as `Challenge 4: Grow-only counter, with restarts`. `None` for other
    /// runs.
    pub fn run_title(&self) -> Option<String> {
        let challenge = self.challenge?;
        let variant = match self.extra_run {
            Some(ExtraRun::Restarts) => ", with restarts",
            Some(ExtraRun::StaleReads) => ", with overlapping requests and stale reads",
            Some(ExtraRun::DirtyReads) => ", with one register and reordered messages",
            Some(ExtraRun::Short(_)) => ", with a fault at each step in turn",
            Some(ExtraRun::IdleReader) => ", with a node that only reads",
            None if challenge.runs(0).len() == 1 => "",
            None if self.nemesis.contains(&NemesisKind::Partition) => ", with partitions",
            None => ", without partitions",
        };
        Some(format!(
            "Challenge {challenge}: {}{variant}",
            challenge.title()
        ))
    }

    /// The duration of the load: the time limit, or up to `time_spread` less or more.
    pub fn load_span(&self) -> Duration {
        let limit = Duration::from_secs(self.time_limit);
        if self.time_spread == 0.0 {
            return limit;
        }

        let spread = limit.mul_f64(self.time_spread);
        // The seed is complemented because the generators of operations and faults use it unchanged.
        (limit + Rng::new(!self.seed).uniform(spread)).saturating_sub(spread)
    }

    /// The quiet time as a duration.
    pub fn quiet_span(&self) -> Duration {
        Duration::from_secs_f64(self.quiet_time)
    }

    /// Number of workers, at least one per node with clients. Workers beyond `concurrency` only do a final read, so
    /// that every such node is read.
    pub fn workers(&self) -> u32 {
        self.concurrency.max(self.nodes_with_clients())
    }

    /// The node that a worker's clients talk to.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "below node_count, which is 16 bits"
    )]
    pub fn node_of(&self, worker: u32) -> u16 {
        self.idle_nodes + (worker % self.nodes_with_clients()) as u16
    }

    /// The number of nodes with clients.
    fn nodes_with_clients(&self) -> u32 {
        (self.node_count - self.idle_nodes).into()
    }
}

/// Distribution of latencies around their mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LatencyDistribution {
    /// Always the mean.
    Constant,
    /// Uniform from 0 to twice the mean.
    Uniform,
    /// Exponential.
    Exponential,
}

/// Consistency model of the simulated `seq-kv`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SeqKv {
    /// Maelstrom's behaviour, including its quirks.
    Maelstrom,
    /// Sequential consistency, with random staleness within its limits.
    Strict,
    /// The most inconvenient answer that sequential consistency allows.
    Adversary,
    /// Maelstrom's store without luck: a node that only reads never advances.
    Lazy,
}

/// The delivery guarantee of a queue. It determines how workers take jobs, and which anomalies are errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// No job is lost or done twice. Workers take jobs as with `AtLeastOnce`.
    ExactlyOnce,
    /// No job is lost. A worker moves a job to a list of its own, and removes it there after the work.
    AtLeastOnce,
    /// No job is done twice. A worker removes a job when it takes it.
    AtMostOnce,
}

named!(Delivery {
    "exactly-once" => Self::ExactlyOnce,
    "at-least-once" => Self::AtLeastOnce,
    "at-most-once" => Self::AtMostOnce,
});

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NemesisKind {
    /// Links between nodes are cut and healed; clients and services stay reachable.
    Partition,
    /// Nodes lose the connection to the key-value services; clients and other nodes stay reachable.
    StorePartition,
    /// No node reaches the key-value services, from the beginning of the load to the end of the run.
    NoStore,
    /// Nodes are killed and started again.
    Kill,
    /// Nodes are stopped and resumed. Messages that arrive meanwhile wait.
    Pause,
    /// All latencies are ten times as long for a while.
    Slow,
}

/// An option with a fixed set of named values, used for parsing, help and error messages.
pub trait Named: Copy + Sized + 'static {
    /// Every value with its name.
    const NAMES: &'static [(&'static str, Self)];

    /// Returns the value called `name`, or an error that lists the known names.
    fn from_name(name: &str) -> Result<Self, UnknownName> {
        match Self::NAMES.iter().find(|(known, _)| *known == name) {
            Some((_, value)) => Ok(*value),
            None => Err(UnknownName {
                name: name.to_owned(),
                known: Self::NAMES.iter().map(|(known, _)| *known).collect(),
            }),
        }
    }
}

/// A name that is not among the [`Named::NAMES`] of a type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no `{name}`; choose one of {}", known.join(", "))]
pub struct UnknownName {
    name: String,
    known: Vec<&'static str>,
}

/// Implements [`Named`], `Display` and `FromStr` from a table of names.
macro_rules! named {
    ($type:ty { $($name:literal => $value:expr),+ $(,)? }) => {
        impl $crate::history::Named for $type {
            const NAMES: &'static [(&'static str, Self)] = &[$(($name, $value)),+];
        }

        impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let known = <Self as $crate::history::Named>::NAMES.iter().find(|(_, value)| value == self);
                f.write_str(known.map_or("?", |(name, _)| *name))
            }
        }

        impl std::str::FromStr for $type {
            type Err = $crate::history::UnknownName;

            fn from_str(name: &str) -> Result<Self, Self::Err> {
                <Self as $crate::history::Named>::from_name(name)
            }
        }
    };
}
pub(crate) use named;

named!(LatencyDistribution { "constant" => Self::Constant, "uniform" => Self::Uniform, "exponential" => Self::Exponential });
named!(SeqKv { "maelstrom" => Self::Maelstrom, "strict" => Self::Strict, "adversary" => Self::Adversary, "lazy" => Self::Lazy });

named!(NemesisKind {
    "partition" => Self::Partition,
    "store-partition" => Self::StorePartition,
    "no-store" => Self::NoStore,
    "kill" => Self::Kill,
    "pause" => Self::Pause,
    "slow" => Self::Slow,
});

/// A number of workers: absolute, or a multiple of the number of nodes (`3n`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concurrency {
    /// That many workers.
    Workers(u32),
    /// That many workers for each node.
    PerNode(u32),
}

impl Concurrency {
    /// Returns the default: one worker per node, as in Maelstrom, or two in strict tests, so that requests overlap at a
    /// node.
    pub const fn by_default(strict: bool) -> Self {
        Self::PerNode(if strict { 2 } else { 1 })
    }

    /// The number of workers for a cluster of `node_count`.
    pub fn workers(self, node_count: u16) -> u32 {
        match self {
            Self::Workers(workers) => workers,
            Self::PerNode(each) => each.saturating_mul(u32::from(node_count)),
        }
    }
}

/// Text that is not a [`Concurrency`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a number of workers: give e.g. 10, or 3n for 3 per node")]
pub struct ParseConcurrencyError {
    text: String,
}

impl FromStr for Concurrency {
    type Err = ParseConcurrencyError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (digits, make): (_, fn(u32) -> Self) = match text.strip_suffix('n') {
            Some(digits) => (digits, Self::PerNode),
            None => (text, Self::Workers),
        };
        match digits.parse::<u32>() {
            Ok(number) if number > 0 => Ok(make(number)),
            _ => Err(ParseConcurrencyError {
                text: text.to_owned(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_determines_the_duration_of_the_load() {
        let span = |seed, time_spread| {
            Options {
                seed,
                time_spread,
                time_limit: 4,
                ..Options::default()
            }
            .load_span()
        };
        assert_eq!([span(1, 0.0), span(2, 0.0)], [Duration::from_secs(4); 2]);
        let spans: Vec<_> = (0..100).map(|seed| span(seed, 0.5).as_millis()).collect();
        assert!(spans.iter().all(|span| (2000..=6000).contains(span)));
        assert!(spans.iter().any(|span| *span < 2500) && spans.iter().any(|span| *span > 5500));
        assert_eq!(span(7, 0.5), span(7, 0.5));
    }
}
