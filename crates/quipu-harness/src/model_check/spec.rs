//! The demands on a node, and the limits of a search.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use super::property::Property;
use crate::history::{Challenge, NemesisKind, Options, Workload};
use crate::text::counted;

/// The quiet time of the official tests.
pub(super) const QUIET_TIME: Duration = Duration::from_secs(10);

/// The demands on a node.
#[derive(Clone, Debug)]
pub struct Spec {
    /// The workload, the number of nodes, `strict`, and the nemesis `no-store`. A search ignores the other options.
    pub(super) options: Options,
    /// The faults that the nodes must tolerate. Stale answers of `seq-kv` are always among them.
    pub faults: Faults,
    /// True if a read of a counter must include every add that any node has acknowledged. Otherwise only the final
    /// reads must.
    pub current_reads: bool,
    /// True if a counter that has not asked `seq-kv` during the quiet time may get stale answers in its final read.
    /// Otherwise the final reads get the newest state.
    pub stale_final_reads: bool,
    /// True if a counter that passes also runs with answers that outlast its timeouts.
    pub tries_slow_store: bool,
    /// The property of a search that assumes nothing about time. A node's clock then advances only with its timers.
    pub(super) untimed: Option<Property>,
    /// The longest time that nodes get to recover and converge.
    pub convergence_timeout: Duration,
    /// The time that nodes get to catch up with an unlucky store, while nothing else fails.
    pub quiet_time: Duration,
}

/// The kinds of faults in a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the faults are independent")]
pub struct Faults {
    /// Nodes restart without their memory and their files.
    pub kills: bool,
    /// Messages between nodes are lost.
    pub loss: bool,
    /// Messages between nodes arrive again, at any later time.
    pub duplicates: bool,
    /// Messages between nodes arrive after much newer ones.
    pub reordering: bool,
    /// Requests to a store, or their answers, are lost.
    pub store_loss: bool,
}

/// The limits of a search. They are counts, so that the result does not depend on the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of client operations in an execution, without the final reads.
    pub operations: usize,
    /// The maximum number of faults in an execution. A stale answer counts as one, and so does a round of idle timers.
    pub faults: u8,
    /// The depth that the search must reach: about the number of operations, faults and delays in an execution.
    pub depth: usize,
    /// The maximum number of starts of nodes. Most of the time of a search goes into them.
    pub starts: u64,
    /// The number of starts up to which the search goes beyond `depth`.
    pub spare_starts: u64,
    /// True if all scenarios may use the spare starts, and not only the shortest ones.
    pub deepens_all: bool,
    /// The maximum number of states.
    pub states: u64,
}

impl Limits {
    /// The limits of the course and of the challenges, which check a program after each save.
    pub const QUICK: Self = Self {
        operations: 4,
        faults: 2,
        depth: 4,
        starts: 1500,
        spare_starts: 300,
        deepens_all: false,
        states: 100_000,
    };
}

impl Spec {
    /// The workloads that can be searched.
    pub const WORKLOADS: [Workload; 7] = [
        Workload::GCounter,
        Workload::PnCounter,
        Workload::OrSet,
        Workload::MvRegister,
        Workload::Text,
        Workload::Cart,
        Workload::Kafka,
    ];

    /// The demands of a test with these options, under these faults. `None` if its workload cannot be searched.
    pub fn new(options: &Options, faults: Faults) -> Option<Self> {
        let is_searchable = Self::WORKLOADS.contains(&options.workload);
        is_searchable.then(|| Self::of_any_workload(options, faults))
    }

    fn of_any_workload(options: &Options, faults: Faults) -> Self {
        let mut nemesis = options.nemesis.clone();
        nemesis.retain(|kind| *kind == NemesisKind::NoStore);

        Self {
            options: Options {
                workload: options.workload,
                node_count: options.node_count,
                concurrency: options.node_count.into(),
                strict: options.strict,
                seed: options.seed,
                time_limit: 0,
                nemesis,
                ..Options::default()
            },
            faults,
            current_reads: false,
            stale_final_reads: true,
            tries_slow_store: false,
            untimed: None,
            // This is enough for a long lease to expire.
            convergence_timeout: Duration::from_secs(30),
            quiet_time: QUIET_TIME,
        }
    }

    /// The demands of the challenge that has this official run. `None` if it cannot be searched.
    pub fn of_challenge(official: &Options) -> Option<Self> {
        let mut spec = Self::new(official, Faults::default())?;
        if official.challenge? == Challenge::Counter {
            spec.faults.kills = true;
            spec.faults.loss = true;
            spec.tries_slow_store = true;
        }
        Some(spec)
    }

    /// The demands on a counter in a search that assumes nothing about time.
    pub(super) fn untimed(node_count: u16, property: Property) -> Self {
        let options = Options {
            workload: Workload::GCounter,
            node_count,
            ..Options::default()
        };
        Self {
            untimed: Some(property),
            ..Self::of_any_workload(&options, Faults::default())
        }
    }

    pub(super) fn has_stores(&self) -> bool {
        !self.options.nemesis.contains(&NemesisKind::NoStore)
    }

    /// True if nodes may get stale answers at the end. Where all reads must be current, the scenarios have their own.
    pub(super) const fn may_lag(&self) -> bool {
        self.stale_final_reads && self.is_counter() && !self.current_reads
    }

    pub(super) const fn is_log(&self) -> bool {
        matches!(self.options.workload, Workload::Kafka)
    }

    pub(super) const fn is_counter(&self) -> bool {
        matches!(
            self.options.workload,
            Workload::GCounter | Workload::PnCounter
        )
    }
}

/// The demands of an exhaustive search on a counter.
#[derive(Clone, Copy, Debug)]
pub struct Demands {
    /// The property that the counter must have.
    pub property: Property,
    /// The rule for the store's answers.
    pub rule: Rule,
    /// The initial value of every key, if any.
    pub held: Option<i64>,
}

/// The rule that defines the allowed answers of `seq-kv`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Every answer that the definition of sequential consistency allows.
    Definition,
    /// Every answer that Maelstrom's store may give to callers fewer than 32 changes behind. Operations that change the
    /// store run on the newest state.
    Maelstrom,
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Definition => "definition",
            Self::Maelstrom => "maelstrom",
        })
    }
}

/// A name that is not that of a [`Rule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{name}` is not a rule of seq-kv: definition or maelstrom")]
pub struct UnknownRule {
    name: String,
}

impl FromStr for Rule {
    type Err = UnknownRule;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = [Self::Definition, Self::Maelstrom]
            .into_iter()
            .find(|rule| rule.to_string() == name);
        found.ok_or_else(|| UnknownRule {
            name: name.to_owned(),
        })
    }
}

/// The limits of an exhaustive search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of nodes, each with one client: 1 to 3.
    pub nodes: u16,
    /// The maximum number of client operations: 2 to 8.
    pub operations: usize,
    /// The maximum number of RPCs in an execution whose answer is lost, so that the node gives up waiting.
    pub lose: u8,
    /// The maximum number of timers that fire in an execution. A node that waits for a further one waits forever.
    pub timers: u8,
    /// The maximum number of states. Beyond it, the search gives up.
    pub states: u64,
}

impl Bounds {
    pub(super) const fn are_supported(self) -> bool {
        matches!((self.nodes, self.operations), (1..=3, 2..=8))
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            nodes,
            operations,
            lose,
            timers,
            ..
        } = self;
        write!(
            f,
            "{}, up to {operations} client operations; in each execution at most {} lost and {} fired",
            counted(nodes, "node"),
            counted(lose, "answer"),
            counted(timers, "timer"),
        )
    }
}
