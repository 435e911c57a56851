//! The demands on a node, and the limits of a search.

use std::time::Duration;

use crate::history::{Challenge, NemesisKind, Options, Workload};

/// The demands on a node.
#[derive(Clone, Debug)]
pub struct Spec {
    /// The workload, the number of nodes, `strict`, and the nemesis `no-store`. A search ignores the other options.
    pub(super) options: Options,
    /// The faults that the nodes must tolerate. Stale answers of `seq-kv` are always among them.
    pub faults: Faults,
    /// True if a read of a counter must include every add that any node has acknowledged. Otherwise only the final
    /// reads must, and `seq-kv` gives those its newest state.
    pub current_reads: bool,
    /// The longest time that nodes get to recover and converge.
    pub convergence_timeout: Duration,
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
    /// The maximum depth of a level: about its number of updates and faults together.
    pub depth: usize,
    /// The maximum number of starts of nodes. Most of the time of a search goes into them.
    pub starts: u64,
    /// The maximum number of states.
    pub states: u64,
}

impl Limits {
    /// The limits of the course and of the challenges, which check a program after each save.
    pub const QUICK: Self = Self {
        operations: 4,
        faults: 2,
        depth: 4,
        starts: 450,
        states: 30_000,
    };
}

impl Spec {
    /// The workloads that can be searched.
    pub const WORKLOADS: [Workload; 6] = [
        Workload::GCounter,
        Workload::PnCounter,
        Workload::OrSet,
        Workload::MvRegister,
        Workload::Text,
        Workload::Cart,
    ];

    /// The demands of a test with these options, under these faults. `None` if its workload cannot be searched.
    pub fn new(options: &Options, faults: Faults) -> Option<Self> {
        let mut nemesis = options.nemesis.clone();
        nemesis.retain(|kind| *kind == NemesisKind::NoStore);

        Self::WORKLOADS.contains(&options.workload).then(|| Self {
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
            // This is enough for a long lease to expire.
            convergence_timeout: Duration::from_secs(30),
        })
    }

    /// The demands of the challenge that has this official run. `None` if it cannot be searched.
    pub fn of_challenge(official: &Options) -> Option<Self> {
        let faults = Faults {
            kills: true,
            loss: true,
            ..Faults::default()
        };
        Self::new(official, faults).filter(|_| official.challenge == Some(Challenge::Counter))
    }

    pub(super) fn has_stores(&self) -> bool {
        !self.options.nemesis.contains(&NemesisKind::NoStore)
    }

    pub(super) const fn is_counter(&self) -> bool {
        matches!(
            self.options.workload,
            Workload::GCounter | Workload::PnCounter
        )
    }
}
