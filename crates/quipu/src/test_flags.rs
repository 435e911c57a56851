//! The flags of a test, with Maelstrom's names and defaults, and their conversion to [`Options`].
//!
//! [`option_args`] converts the other way, and [`shell_command`] formats the commands that reports suggest.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::hash::{BuildHasher, RandomState};

use clap::builder::PossibleValuesParser;
use clap::{Args, builder::TypedValueParser};
use quipu_harness::history::{
    Concurrency, ConsistencyModels, Delivery, LatencyDistribution, Named, NemesisKind, Options,
    SeqKv, Topology, Workload,
};

use crate::exit::Exit;

/// A parser for a fixed set of names, which are listed in the help and in errors.
pub(crate) fn name_parser<T: Named + Send + Sync>() -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(T::NAMES.iter().map(|(name, _)| *name))
        .map(|name| T::from_name(&name).expect("clap has checked the name against the same list"))
}

/// The options of a test, shared by all commands that run tests.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Test")]
pub(crate) struct TestFlags {
    /// Workload: the requests that clients send, and the checks on the replies
    #[arg(short, long, default_value = "g-counter", value_parser = name_parser::<Workload>())]
    pub workload: Workload,
    /// Number of nodes, named n0, n1, ... [default: 5; explore: 3]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub node_count: Option<u16>,
    /// Number of concurrent clients; 3n means 3 per node [default: 1n; with --strict: 2n]
    ///
    /// A node that confuses its clients fails only if it has at least two. The final reads cover every node, even if there
    /// are fewer clients than nodes.
    #[arg(long, value_name = "N|Nn", allow_negative_numbers = true)]
    pub concurrency: Option<Concurrency>,
    /// Operations per second, for all clients together; 0 sends none [default: 5; explore: 100]
    #[arg(long, value_parser = parse_number, value_name = "PER_SECOND", allow_negative_numbers = true)]
    pub rate: Option<f64>,
    /// Duration of the load in seconds, without recovery and final reads [default: 60; explore: 20]
    #[arg(long, value_name = "SECONDS", allow_negative_numbers = true)]
    pub time_limit: Option<u64>,
    /// Fraction from 0 to 1 by which each seed may shorten or lengthen --time-limit
    #[arg(
        long,
        default_value_t = 0.0,
        value_parser = parse_number,
        value_name = "SHARE",
        allow_negative_numbers = true
    )]
    pub time_spread: f64,
    /// Mean latency in milliseconds, between nodes and between nodes and services
    #[arg(
        long,
        default_value_t = 0,
        value_name = "MS",
        allow_negative_numbers = true
    )]
    pub latency: u64,
    /// Distribution of the latency
    #[arg(long, default_value = "constant", value_parser = name_parser::<LatencyDistribution>())]
    pub latency_dist: LatencyDistribution,
    /// Faults to inject, separated by commas; also spelled --faults
    #[arg(long, value_delimiter = ',', value_parser = name_parser::<NemesisKind>())]
    pub nemesis: Vec<NemesisKind>,
    /// Mean time between two fault events, in seconds
    #[arg(
        long,
        default_value_t = 10.0,
        value_parser = parse_number,
        value_name = "SECONDS",
        allow_negative_numbers = true
    )]
    pub nemesis_interval: f64,
    /// Topology that broadcast nodes receive
    #[arg(long, default_value = "grid", value_parser = name_parser::<Topology>())]
    pub topology: Topology,
    /// Minimum fraction of operations that must succeed: `total`, or a number from 0 to 1
    #[arg(long, value_parser = parse_availability, value_name = "SHARE", allow_negative_numbers = true)]
    pub availability: Option<f64>,
    /// Minimum fraction of each kind of operation that every running node must serve within a second
    #[arg(long, value_parser = parse_availability, value_name = "SHARE", allow_negative_numbers = true)]
    pub node_availability: Option<f64>,
    /// Consistency models that transactions must satisfy, separated by commas
    ///
    /// All of Maelstrom's names are accepted. Some of them, from weak to strong: read-uncommitted, read-committed,
    /// read-atomic, snapshot-isolation, serializable, strict-serializable.
    #[arg(long, default_value_t, value_name = "MODELS")]
    pub consistency_models: ConsistencyModels,
    /// Number of counters, or of keys that transactions or logs use at the same time
    #[arg(
        long,
        default_value_t = 10,
        value_name = "N",
        allow_negative_numbers = true
    )]
    pub key_count: u64,
    /// Maximum number of operations in a transaction
    #[arg(
        long,
        default_value_t = 4,
        value_name = "N",
        allow_negative_numbers = true
    )]
    pub max_txn_length: u64,
    /// Maximum number of writes to a key before a new key replaces it
    #[arg(
        long,
        default_value_t = 16,
        value_name = "N",
        allow_negative_numbers = true
    )]
    pub max_writes_per_key: u64,
    /// Counters: clients add numbers below N, and subtract up to N
    #[arg(
        long,
        default_value_t = 5,
        value_name = "N",
        allow_negative_numbers = true
    )]
    pub max_delta: u64,
    /// Seed of all random choices [default: random; explore: 0]
    #[arg(long, allow_negative_numbers = true)]
    pub seed: Option<u64>,
    /// Probability from 0 to 1 that a message between nodes, or between a node and a service, is lost
    #[arg(
        long,
        default_value_t = 0.0,
        value_parser = parse_number,
        value_name = "P",
        allow_negative_numbers = true
    )]
    pub loss: f64,
    /// Probability from 0 to 1 that such a message arrives twice
    #[arg(
        long,
        default_value_t = 0.0,
        value_parser = parse_number,
        value_name = "P",
        allow_negative_numbers = true
    )]
    pub duplicate: f64,
    /// Time without load between the last fault and the final reads, in seconds
    #[arg(
        long,
        default_value_t = 10.0,
        value_parser = parse_number,
        value_name = "SECONDS",
        allow_negative_numbers = true
    )]
    pub quiet_time: f64,
    /// Behaviour of the store seq-kv
    ///
    /// `maelstrom` behaves like Maelstrom's store. `strict` returns old values at random, as far as sequential consistency
    /// allows. `adversary` always returns the worst value that sequential consistency allows. `lazy` never advances a node
    /// that only reads.
    #[arg(long, default_value = "maelstrom", value_parser = name_parser::<SeqKv>())]
    pub seq_kv: SeqKv,
    /// Also fail on a wrong read during the load, or a missing final read; uses two clients per node
    #[arg(long)]
    pub strict: bool,
    /// Mean time to handle one message, in milliseconds of virtual time
    #[arg(
        long,
        default_value_t = 1.0,
        value_parser = parse_number,
        value_name = "MS",
        allow_negative_numbers = true
    )]
    pub hop: f64,
    /// counters: Zipf exponent for choosing a counter; 0 is uniform, and higher values mean more contention
    #[arg(
        long,
        default_value_t = 1.0,
        value_parser = parse_number,
        value_name = "EXPONENT",
        allow_negative_numbers = true
    )]
    pub skew: f64,
    /// counters: fraction of reads, from 0 to 1
    #[arg(
        long,
        default_value_t = 0.5,
        value_parser = parse_number,
        value_name = "SHARE",
        allow_negative_numbers = true
    )]
    pub read_share: f64,
    /// queue: delivery guarantee; determines how clients take jobs, and which anomalies are errors
    #[arg(long, default_value = "exactly-once", value_parser = name_parser::<Delivery>())]
    pub delivery: Delivery,
    /// Number of nodes without clients, starting at n0
    #[arg(
        long,
        default_value_t = 0,
        value_name = "N",
        allow_negative_numbers = true
    )]
    pub idle_nodes: u16,
    /// End the load early after this many operations
    #[arg(long, value_name = "N")]
    pub max_operations: Option<u64>,
}

/// The defaults that differ between a single test and an exploration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TestDefaults {
    pub node_count: u16,
    pub rate: f64,
    pub time_limit: u64,
}

impl TestDefaults {
    /// Maelstrom's defaults.
    pub(crate) const MAELSTROM: Self = Self {
        node_count: 5,
        rate: 5.0,
        time_limit: 60,
    };
    /// The settings of the official test of challenge 4. `quipu explore` uses them as its defaults.
    pub(crate) const CHALLENGE: Self = Self {
        node_count: 3,
        rate: 100.0,
        time_limit: 20,
    };
}

impl TestFlags {
    /// Returns the options, or an error if a value is invalid. Without `--seed`, each call draws a new random seed.
    pub(crate) fn options(&self, defaults: TestDefaults) -> Result<Options, Exit> {
        let node_count = self.node_count.unwrap_or(defaults.node_count);
        let mut nemesis = self.nemesis.clone();
        let mut seen = BTreeSet::new();
        nemesis.retain(|kind| seen.insert(*kind));

        let options = Options {
            workload: self.workload,
            node_count,
            concurrency: self
                .concurrency
                .unwrap_or(Concurrency::by_default(self.strict))
                .workers(node_count),
            rate: self.rate.unwrap_or(defaults.rate),
            time_limit: self.time_limit.unwrap_or(defaults.time_limit),
            time_spread: self.time_spread,
            latency: self.latency,
            latency_dist: self.latency_dist,
            nemesis,
            nemesis_interval: self.nemesis_interval,
            topology: self.topology,
            availability: self.availability,
            node_availability: self.node_availability,
            consistency_models: self.consistency_models.clone(),
            key_count: self.key_count,
            max_txn_length: self.max_txn_length,
            max_writes_per_key: self.max_writes_per_key,
            max_delta: self.max_delta,
            seed: self.seed.unwrap_or_else(random_seed),
            loss: self.loss,
            duplicate: self.duplicate,
            quiet_time: self.quiet_time,
            seq_kv: self.seq_kv,
            strict: self.strict,
            hop: self.hop,
            skew: self.skew,
            read_share: self.read_share,
            idle_nodes: self.idle_nodes,
            max_operations: self.max_operations,
            delivery: self.delivery,
            thorough: self.strict,
            ..Options::default()
        };

        options.validate().map_err(Exit::usage)?;
        Ok(options)
    }
}

/// A random seed. It is short, because people may type it again.
pub(crate) fn random_seed() -> u64 {
    RandomState::new().hash_one("seed") % 1_000_000_000
}

/// Text that is not a number.
#[derive(Debug, thiserror::Error)]
#[error("expected a number such as 2, 0.5 or 1/2")]
struct InvalidNumber;

/// Parses a decimal number or a fraction. Ignores the type suffixes of Java and Clojure, as in `0.5d` and `2N`.
fn parse_number(text: &str) -> Result<f64, InvalidNumber> {
    let text = text.trim();
    let number = if let Some((numerator, denominator)) = text.split_once('/') {
        let parts = numerator
            .parse::<f64>()
            .ok()
            .zip(denominator.parse::<f64>().ok());
        parts
            .map(|(numerator, denominator)| numerator / denominator)
            .filter(|quotient| quotient.is_finite())
    } else {
        let without_suffix = || {
            text.strip_suffix(['d', 'D', 'f', 'F', 'M', 'N'])?
                .parse()
                .ok()
        };
        text.parse().ok().or_else(without_suffix)
    };
    number.ok_or(InvalidNumber)
}

/// An invalid value of `--availability`.
#[derive(Debug, thiserror::Error)]
#[error("`{value}` is neither `total` nor a number from 0 to 1")]
pub(crate) struct InvalidAvailability {
    value: String,
}

/// Parses a number, `total` for 1, or Clojure's `nil` for 0. Does not check that it is between 0 and 1.
pub(crate) fn parse_availability(text: &str) -> Result<f64, InvalidAvailability> {
    match text.trim() {
        "total" | ":total" => Ok(1.0),
        "nil" => Ok(0.0),
        number => parse_number(number).map_err(|_| InvalidAvailability {
            value: text.to_owned(),
        }),
    }
}

/// Appends `--name value` to a command line, if there is a value.
pub(crate) fn push_option(args: &mut Vec<String>, name: &str, value: Option<String>) {
    if let Some(value) = value {
        args.extend([format!("--{name}"), value]);
    }
}

/// The command that starts this program. The alias `cargo quipu` sets `$QUIPU_COMMAND`, because its build is not on
/// the `PATH`.
pub(crate) fn program_name() -> String {
    std::env::var("QUIPU_COMMAND").unwrap_or_else(|_| "quipu".to_owned())
}

/// Formats arguments as a shell command, quoted where necessary. A leading `quipu` becomes [`program_name`].
pub(crate) fn shell_command(args: &[String]) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./,:=+@%".contains(c);
    let quoted = args.iter().map(|arg| {
        if !arg.is_empty() && arg.chars().all(is_plain) {
            arg.clone()
        } else {
            format!("'{}'", arg.replace('\'', r"'\''"))
        }
    });
    let command = quoted.collect::<Vec<_>>().join(" ");

    match command.strip_prefix("quipu ") {
        Some(arguments) => format!("{} {arguments}", program_name()),
        None => command,
    }
}

/// Returns the command-line arguments for these options. Omits default values, except for the workload and the seed.
/// Options without a flag, such as `challenge` and `ends_partitioned`, are lost.
pub(crate) fn option_args(options: &Options, defaults: TestDefaults) -> Vec<String> {
    let default = Options::default();
    let mut args = vec!["-w".into(), options.workload.to_string()];
    let mut add = |name: &str, value: &dyn Display, default: &dyn Display| {
        let value = value.to_string();
        if value != default.to_string() {
            push_option(&mut args, name, Some(value));
        }
    };

    let concurrency = Concurrency::by_default(options.strict).workers(options.node_count);
    add("node-count", &options.node_count, &defaults.node_count);
    add("concurrency", &options.concurrency, &concurrency);
    add("rate", &options.rate, &defaults.rate);
    add("time-limit", &options.time_limit, &defaults.time_limit);
    add("time-spread", &options.time_spread, &0);

    let faults: Vec<_> = options.nemesis.iter().map(ToString::to_string).collect();
    add("latency", &options.latency, &0);
    add("latency-dist", &options.latency_dist, &default.latency_dist);
    add("nemesis", &faults.join(","), &"");
    add(
        "nemesis-interval",
        &options.nemesis_interval,
        &default.nemesis_interval,
    );
    add("topology", &options.topology, &default.topology);

    if let Some(share) = options.availability {
        add("availability", &share, &"");
    }
    if let Some(share) = options.node_availability {
        add("node-availability", &share, &"");
    }
    add(
        "consistency-models",
        &options.consistency_models,
        &default.consistency_models,
    );

    add("key-count", &options.key_count, &default.key_count);
    add(
        "max-txn-length",
        &options.max_txn_length,
        &default.max_txn_length,
    );
    add(
        "max-writes-per-key",
        &options.max_writes_per_key,
        &default.max_writes_per_key,
    );
    add("max-delta", &options.max_delta, &default.max_delta);

    add("loss", &options.loss, &0);
    add("duplicate", &options.duplicate, &0);
    add("quiet-time", &options.quiet_time, &default.quiet_time);
    add("seq-kv", &options.seq_kv, &default.seq_kv);
    add("hop", &options.hop, &default.hop);

    add("skew", &options.skew, &default.skew);
    add("read-share", &options.read_share, &default.read_share);
    add("delivery", &options.delivery, &default.delivery);
    add("idle-nodes", &options.idle_nodes, &0);
    if let Some(count) = options.max_operations {
        add("max-operations", &count, &"");
    }

    add("seed", &options.seed, &"");
    if options.strict {
        args.push("--strict".into());
    }
    args
}
