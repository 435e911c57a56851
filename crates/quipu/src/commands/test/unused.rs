//! Warns about options that have no effect on a test, and accepts those of Jepsen, which never have one.

use std::collections::BTreeSet;

use clap::builder::Resettable;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::BuiltIn;

use super::NodeUnderTest;
use crate::terminal::eprint_line;

const NO_SSH: &str = "Quipu does not use SSH";

/// The options that Maelstrom inherits from Jepsen: the name, that of the value, and the reason why it has no effect.
const JEPSEN: [(&str, Option<&str>, &str); 7] = [
    ("username", Some("USER"), NO_SSH),
    ("password", Some("PASSWORD"), NO_SSH),
    ("ssh-private-key", Some("FILE"), NO_SSH),
    ("strict-host-key-checking", None, NO_SSH),
    ("no-ssh", None, NO_SSH),
    (
        "leave-db-running",
        None,
        "the nodes end with the test; their logs and files stay",
    ),
    (
        "logging-json",
        None,
        "there is no Jepsen log; --json prints the results as JSON",
    ),
];

/// The flags for those options.
pub(crate) fn jepsen_flags() -> [Arg; JEPSEN.len()] {
    JEPSEN.map(|(name, value, reason)| {
        let flag = Arg::new(name)
            .long(name)
            .help(format!("No effect, because {reason}"))
            .help_heading("Accepted for compatibility with Maelstrom")
            .hide_short_help(true);
        match value {
            Some(value) => flag.value_name(value).allow_hyphen_values(true),
            None => flag.action(ArgAction::SetTrue),
        }
    })
}

/// The ids of the flags that name nodes.
const NAME_FLAGS: [&str; 3] = ["nodes", "another_node", "nodes_file"];

/// Lets a command accept Maelstrom's flags for programs without `--bin` too.
pub(crate) fn allow_without_program(flag: Arg) -> Arg {
    let id = flag.get_id().as_str();
    if NAME_FLAGS.contains(&id) || id == "log_stderr" {
        flag.requires(Resettable::Reset)
    } else {
        flag
    }
}

/// The flags on the command line, as opposed to defaults.
#[derive(Debug)]
pub(crate) struct GivenFlags(BTreeSet<String>);

impl GivenFlags {
    /// True if the user gave the flag with this long name.
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains(name)
    }

    /// Warns that a flag has no effect, if the user gave it.
    pub(crate) fn warn(&self, name: &str, reason: &str) {
        if self.contains(name) {
            eprint_line(format!("warning: --{name} has no effect, because {reason}"));
        }
    }

    /// Warns about the flags that the options leave without effect, whatever is tested.
    pub(crate) fn warn_for_options(&self, options: &Options) {
        for (name, _, reason) in JEPSEN {
            self.warn(name, reason);
        }

        let reason = format!("the workload {} does not use it", options.workload);
        for name in self.0.iter().filter(|name| !is_used(name, options)) {
            self.warn(name, &reason);
        }

        if options
            .nemesis
            .iter()
            .all(|kind| *kind == NemesisKind::NoStore)
        {
            self.warn("nemesis-interval", "--nemesis names no recurring fault");
        }
    }

    /// Warns about the flags that a built-in node or a program does not use.
    pub(crate) fn warn_for_node(&self, options: &Options, subject: NodeUnderTest<'_>) {
        if subject.program.bin.is_none() {
            self.warn_without_program();

            let node = subject.node.kind(options.workload);
            for name in self.0.iter().filter(|name| !is_used_by_node(name, node)) {
                self.warn(name, &format!("the node {node} does not use it"));
            }
        } else if subject.program.ignores_names(options) {
            self.warn_about_names("--node-count differs from their number");
        }
        self.warn_about_count_as_name(options, subject);

        if subject.is_real_time() {
            self.warn("hop", "the program runs in real time");
        }
    }

    /// Warns about the flags that servers do not use.
    pub(crate) fn warn_for_servers(&self) {
        self.warn_without_program();
        self.warn("hop", "servers run in real time");
        self.warn("seq-kv", "servers do not use that store");
    }

    /// Warns if `-n 5` has given the only node the name 5. It looks like a count, but Jepsen reads it as a name.
    fn warn_about_count_as_name(&self, options: &Options, subject: NodeUnderTest<'_>) {
        if let [name] = &subject.program.another_node[..]
            && options.node_count == 1
            && !self.contains("node-count")
            && name.trim().parse::<u16>().is_ok_and(|count| count > 1)
        {
            eprint_line(format!(
                "warning: -n {name} runs one node with the name {name}, as in Maelstrom; for {name} nodes, use --node-count {name}"
            ));
        }
    }

    fn warn_without_program(&self) {
        self.warn("log-stderr", "it needs --bin");
        self.warn_about_names("they need --bin; their number is the default of --node-count");
    }

    fn warn_about_names(&self, reason: &str) {
        if NAME_FLAGS.iter().any(|id| self.contains(&long_name(id))) {
            eprint_line(format!(
                "warning: the names of the nodes have no effect, because {reason}"
            ));
        }
    }
}

/// False if the flag applies only to other workloads.
fn is_used(name: &str, options: &Options) -> bool {
    let workload = options.workload;
    let has_changing_keys = workload.has_transactions() || workload == Workload::Kafka;
    match name {
        "topology" => workload == Workload::Broadcast,
        "consistency-models" | "max-txn-length" => workload.has_transactions(),
        "max-writes-per-key" => has_changing_keys,
        "key-count" => has_changing_keys || workload == Workload::Counters,
        "max-delta" => matches!(workload, Workload::GCounter | Workload::PnCounter),
        "skew" | "read-share" => workload == Workload::Counters,
        "delivery" => workload == Workload::Queue,
        "quiet-time" if workload.has_transactions() => options.thorough,
        "quiet-time" => !matches!(
            workload,
            Workload::Echo | Workload::UniqueIds | Workload::LinKv
        ),
        _ => true,
    }
}

/// True if the node uses all settings of gossip.
const fn gossips(node: BuiltIn) -> bool {
    use BuiltIn::{
        BoundedCounter, Broadcast, Cart, DirtyTxn, GSet, Gossip, MvRegister, OrSet, OwnedKafka,
        ReplicatedKafka, Text, Txn,
    };
    matches!(
        node,
        Gossip
            | Broadcast
            | GSet
            | OrSet
            | MvRegister
            | Cart
            | BoundedCounter
            | Text
            | Txn
            | DirtyTxn
            | OwnedKafka
            | ReplicatedKafka
    )
}

/// False if the flag applies only to other built-in nodes.
fn is_used_by_node(name: &str, node: BuiltIn) -> bool {
    use BuiltIn::{
        Cas, Echo, FullState, Keys, LeaderLock, Locked, Lossy, Quorum, Store, StoreSet, UniqueIds,
    };
    match name {
        "fence" => matches!(node, Lossy | Cas | Keys),
        "blind-retry" => node == Cas,
        "lease" | "no-fencing" => matches!(node, Locked | LeaderLock),
        "overlay" | "gossip-interval" => gossips(node),
        "flush" | "fanout" => gossips(node) || node == FullState,
        "question-timeout" | "seq-kv" => {
            !gossips(node)
                && !matches!(
                    node,
                    Echo | UniqueIds | Store | StoreSet | FullState | Quorum
                )
        }
        _ => true,
    }
}

/// The long name that clap derives from the name of a field.
fn long_name(id: &str) -> String {
    id.replace('_', "-")
}

impl Args for GivenFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// Other fields remove their values from the matches, so this one must be the first of its command.
impl FromArgMatches for GivenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let ids = matches.ids().map(clap::Id::as_str);
        let given = ids.filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
        Ok(Self(given.map(long_name).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}
