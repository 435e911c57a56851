//! The flags that select a built-in node and its settings.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser};
use quipu_harness::history::Workload;
use quipu_harness::world::MakeNode;
use quipu_maelstrom::{ServeOptions, serve_with};
use quipu_node::Overlay;
use quipu_node::nodes::{BuiltIn, Fence, Safeguard, Settings, Storage};

use crate::exit::{Exit, clap_message};
use crate::record_directory;
use crate::server;
use crate::test_flags::push_option;

/// A parser for the names of nodes. The help shows a summary of each.
pub(crate) fn node_parser() -> impl TypedValueParser<Value = BuiltIn> {
    let values = BuiltIn::ALL.map(|kind| PossibleValue::new(kind.name()).help(kind.summary()));
    PossibleValuesParser::new(values).map(|name| {
        name.parse()
            .expect("clap has checked the name against the same list")
    })
}

/// The node of a test.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Built-in node (virtual time)")]
pub struct NodeFlags {
    /// Built-in node to test [default: chain for g-counter and pn-counter, gossip for counters, lin-txn
    /// for transactions, otherwise the node with the workload's name]
    #[arg(long, value_parser = node_parser())]
    node: Option<BuiltIn>,
    #[command(flatten)]
    settings: SettingFlags,
}

/// Settings of built-in nodes. A missing flag keeps the default.
#[derive(Args, Clone, Debug, Default, PartialEq)]
#[command(next_help_heading = "Settings of built-in nodes")]
pub(crate) struct SettingFlags {
    /// lossy, cas, keys: operation before each read, against stale reads [default: none]
    ///
    /// Possible values: none, fresh, identity, constant, random. Only `fresh` prevents stale reads on Maelstrom's store.
    #[arg(long, value_name = "HOW")]
    fence: Option<Fence>,
    /// cas: retry after a lost reply, which may count an add twice
    #[arg(long)]
    blind_retry: bool,
    /// locked, leader-lock: omit the fencing token
    #[arg(long)]
    no_fencing: bool,
    /// locked, leader-lock: time after which other nodes may take a lock, in milliseconds [default: 2000]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=3_600_000))]
    lease: Option<u64>,
    /// Part of the node to leave out, to show the failure that it prevents
    ///
    /// chain: settling, barrier, incarnation, helping; slots: settling, barrier, incarnation, floors; or-set: context,
    /// incarnation; mv-register: siblings, incarnation; cart: additions, incarnation; bounded-counter: escrow, incarnation;
    /// text: origins, incarnation; store, store-set: incarnation
    ///
    /// The parts of chain and slots: `settling` checks whether a write without a reply took effect before it is retried.
    /// `barrier` writes before each read. `incarnation` gives each start of a node a new identity. `helping` lets one
    /// node write for all. `floors` ignores values that are older than one already read.
    #[arg(long, value_name = "PART")]
    without: Option<Safeguard>,
    /// Timeout for requests to a service, in milliseconds [default: 2200]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=4000))]
    question_timeout: Option<u64>,
    /// Write each change to disk before acknowledging it; refused by nodes that keep no state of their own
    ///
    /// In virtual time the disk is simulated, and only broadcast, g-set and gossip need this flag to use it. A node that
    /// runs as a process uses a real disk only with this flag: it writes NAME.records in its working directory, and
    /// reads it at the next start. Under Maelstrom, each test gets a directory of its own.
    #[arg(long)]
    durable: bool,
    /// Gossiping nodes: overlay topology for pushing changes: star, given, tree2, tree3, ... [default: star]
    #[arg(long, value_name = "SHAPE")]
    overlay: Option<Overlay>,
    /// Gossiping nodes: minimum time between two pushes, in milliseconds [default: 50]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(0..=60_000))]
    flush: Option<u64>,
    /// Gossiping nodes: interval between anti-entropy rounds, in milliseconds [default: 2000]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=3_600_000))]
    gossip_interval: Option<u64>,
    /// Gossiping nodes: number of peers that receive a digest in each round [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    fanout: Option<u16>,
}

impl SettingFlags {
    /// Returns the default settings, overridden by the given flags.
    pub(crate) fn settings(&self) -> Settings {
        let mut settings = Settings::default();
        settings.fence = self.fence.unwrap_or(settings.fence);
        settings.blind_retry = self.blind_retry;
        settings.fencing = !self.no_fencing;
        settings.without = self.without;
        settings.durable = self.durable;

        let set = |target: &mut Duration, millis: Option<u64>| {
            if let Some(millis) = millis {
                *target = Duration::from_millis(millis);
            }
        };
        set(&mut settings.lease, self.lease);
        set(&mut settings.question_timeout, self.question_timeout);
        set(&mut settings.gossip.flush, self.flush);
        set(&mut settings.gossip.interval, self.gossip_interval);

        if let Some(overlay) = self.overlay {
            settings.gossip.overlay = overlay;
        }
        if let Some(fanout) = self.fanout {
            settings.gossip.fanout = usize::from(fanout);
        }
        settings
    }

    /// Checks that the node is in this build, can honour `--durable`, and has the safeguard that `--without` names.
    pub(crate) fn check(&self, kind: BuiltIn) -> Result<(), Exit> {
        if matches!(kind, BuiltIn::Store | BuiltIn::StoreSet) {
            server::require(&format!("--node {kind}"))?;
        }

        if self.durable
            && let Some(reason) = self.reason_for_no_disk(kind)
        {
            return Err(Exit::usage(format!(
                "--durable: {kind} {reason}, so it writes nothing to disk; omit --durable"
            )));
        }

        let Some(part) = self.without else {
            return Ok(());
        };
        if kind.safeguards().contains(&part) {
            return Ok(());
        }

        let parts: Vec<_> = kind.safeguards().iter().map(|part| part.name()).collect();
        let parts = if parts.is_empty() {
            "none".to_owned()
        } else {
            parts.join(", ")
        };
        Err(Exit::usage(format!(
            "--without: {kind} has no part `{part}`; its parts: {parts}"
        )))
    }

    /// The reason why the node writes no records with these settings, or `None` if it writes some.
    fn reason_for_no_disk(&self, kind: BuiltIn) -> Option<&'static str> {
        match kind.storage(&self.settings()) {
            Storage::Disk => None,
            Storage::Stateless => Some("has no state"),
            Storage::Service => Some("keeps its state in a key-value service"),
            _ => Some("keeps its state in memory with these settings"),
        }
    }

    /// A short name for a node with these settings: `cas --fence identity`.
    pub(crate) fn label(&self, kind: BuiltIn) -> String {
        [vec![kind.to_string()], self.to_args()].concat().join(" ")
    }

    /// The command-line arguments for these settings.
    fn to_args(&self) -> Vec<String> {
        let mut args = Vec::new();
        let mut option = |name, value| push_option(&mut args, name, value);
        option("fence", self.fence.map(|fence| fence.to_string()));
        option("lease", self.lease.map(|millis| millis.to_string()));
        option(
            "without",
            self.without.map(|safeguard| safeguard.to_string()),
        );
        option(
            "question-timeout",
            self.question_timeout.map(|millis| millis.to_string()),
        );
        option("overlay", self.overlay.map(|overlay| overlay.to_string()));
        option("flush", self.flush.map(|millis| millis.to_string()));
        option(
            "gossip-interval",
            self.gossip_interval.map(|millis| millis.to_string()),
        );
        option("fanout", self.fanout.map(|peers| peers.to_string()));

        for (on, name) in [
            (self.blind_retry, "--blind-retry"),
            (self.no_fencing, "--no-fencing"),
            (self.durable, "--durable"),
        ] {
            if on {
                args.push(name.into());
            }
        }
        args
    }
}

/// The node flags of a saved run.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct SavedNodeArgs {
    #[command(flatten)]
    flags: NodeFlags,
}

/// The node flags of a saved run cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[error("the saved run has an invalid node (`{}`): {}", args.join(" "), clap_message(source))]
pub(crate) struct InvalidNode {
    args: Vec<String>,
    source: clap::Error,
}

impl NodeFlags {
    /// Parses command-line arguments such as `--node cas --fence fresh`, without a program name.
    pub(crate) fn from_args(args: &[String]) -> Result<Self, InvalidNode> {
        match SavedNodeArgs::try_parse_from(args) {
            // A saved run may have `--durable` for a node that ignores it.
            Ok(SavedNodeArgs { flags }) => Ok(match flags.node {
                Some(kind) => flags.with_node(kind),
                None => flags,
            }),
            Err(source) => Err(InvalidNode {
                args: args.to_vec(),
                source,
            }),
        }
    }

    /// Selects a node. Keeps the settings, except `--durable` if the node has no use for a disk.
    pub(crate) fn with_node(mut self, kind: BuiltIn) -> Self {
        self.node = Some(kind);
        self.settings.durable &= self.settings.reason_for_no_disk(kind).is_none();
        self
    }

    /// The command-line arguments that select the same node for `workload`.
    pub(crate) fn to_args(&self, workload: Workload) -> Vec<String> {
        let mut args = vec!["--node".to_owned(), self.kind(workload).to_string()];
        args.extend(self.settings.to_args());
        args
    }

    /// A short name for the node and its settings: `cas --fence identity`.
    pub(crate) fn label(&self, workload: Workload) -> String {
        self.settings.label(self.kind(workload))
    }

    /// Returns the node of `--node` and its settings, or `None` without that flag.
    pub(crate) fn kind_and_settings(&self) -> Option<(BuiltIn, Settings)> {
        Some((self.node?, self.settings.settings()))
    }

    /// Returns a constructor for the node.
    pub(crate) fn constructor(&self, workload: Workload) -> MakeNode {
        let kind = self.kind(workload);
        let settings = self.settings.settings();
        Arc::new(move || server::build_node(kind, &settings))
    }

    /// Checks that the node serves the workload and has the safeguard that `--without` names.
    pub(crate) fn check(&self, workload: Workload) -> Result<(), Exit> {
        check_node_workload(workload)?;

        let kind = self.kind(workload);
        let suitable: Vec<_> = BuiltIn::serving(&workload.to_string()).collect();
        if suitable.contains(&kind) {
            return self.settings.check(kind);
        }

        let suitable: Vec<_> = suitable.into_iter().map(BuiltIn::name).collect();
        Err(Exit::usage(format!(
            "--node: {kind} does not serve {workload}; these do: {}",
            suitable.join(", ")
        )))
    }

    /// Fails if any flag of built-in nodes is set. `flag` is the conflicting flag, for the message.
    pub(crate) fn ensure_unset(&self, flag: &str) -> Result<(), Exit> {
        if self.node.is_some() || self.settings != SettingFlags::default() {
            return Err(Exit::usage(format!(
                "{flag} cannot be used with flags of built-in nodes"
            )));
        }
        Ok(())
    }

    /// Returns the node of `--node`, or else the workload's default node. Without that flag, panics for a workload that
    /// `check_node_workload` rejects.
    pub(crate) fn kind(&self, workload: Workload) -> BuiltIn {
        let by_default = || BuiltIn::by_default(&workload.to_string());
        self.node
            .or_else(by_default)
            .expect("a built-in node serves each workload")
    }
}

/// Fails for a workload that only Redis-compatible servers can run.
pub(crate) fn check_node_workload(workload: Workload) -> Result<(), Exit> {
    if workload.needs_servers() {
        return Err(Exit::usage(format!(
            "--workload: {workload} tests Redis-compatible servers: give `quipu test` --redis or --start"
        )));
    }
    Ok(())
}

/// Flags of a node that runs as a process.
#[derive(Args, Clone, Debug)]
pub(crate) struct ServeFlags {
    /// Seed of the node's random choices [default: random]
    #[arg(long)]
    seed: Option<u64>,
}

impl ServeFlags {
    /// Serves on stdin and stdout until stdin ends.
    pub(crate) fn run(&self, kind: BuiltIn, settings: &Settings) -> Result<ExitCode, Exit> {
        let records_in = settings.durable.then(record_directory::create).transpose();
        let records_in = records_in.map_err(|error| {
            Exit::crash(format!(
                "--durable: cannot create a directory for the records: {error}"
            ))
        })?;

        let options = ServeOptions {
            seed: self.seed,
            records_in,
        };
        Ok(serve_with(&options, |_| server::build_node(kind, settings)))
    }
}

/// Run a counter node for Maelstrom's g-counter and pn-counter workloads.
///
/// Reads requests from stdin and writes replies to stdout, one JSON message per line.
#[derive(Debug, Parser)]
#[command(name = "maelstrom-counter", version, after_help = COUNTER_EXAMPLES)]
pub struct CounterFlags {
    /// Node to run [default: chain]
    #[arg(value_parser = node_parser(), value_name = "NODE")]
    kind: Option<BuiltIn>,
    /// Node to run, as an alternative to the argument
    #[arg(long = "node", value_parser = node_parser(), value_name = "NODE", conflicts_with = "kind")]
    node: Option<BuiltIn>,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    serve: ServeFlags,
}

const COUNTER_EXAMPLES: &str = "\
Examples:
  maelstrom test -w g-counter --bin maelstrom-counter --node-count 3 --rate 100 --time-limit 20 --nemesis partition
  maelstrom test -w pn-counter --bin maelstrom-counter --node-count 5 -- gossip
  quipu test -w g-counter --bin maelstrom-counter --node-count 3 -- --node slots";

impl CounterFlags {
    /// Serves on stdin and stdout until stdin ends.
    pub fn serve(self) -> Result<ExitCode, Exit> {
        let kind = self.kind.or(self.node).unwrap_or(BuiltIn::Chain);
        self.settings.check(kind)?;
        self.serve.run(kind, &self.settings.settings())
    }
}
