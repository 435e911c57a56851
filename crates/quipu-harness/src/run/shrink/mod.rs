//! Reduces a failing run to a shorter one that still fails, with fewer faults, operations, final reads and nodes.
//!
//! Most failures among many operations also occur among few, and a short run is cheap. Shrinking therefore first looks
//! for a short run that fails in the same way (`draws`), and then removes what it can from that one (`reductions`).
//!
//! A shorter run consumes the world's random numbers differently. A candidate therefore counts as failing if it fails
//! under any of a few world seeds, and that seed is kept. The first pass tries one seed per candidate, which is cheap
//! and favours reductions that fail often. Each later pass tries more. A small budget only ends the same search sooner.

mod amounts;
mod draws;
mod nodes;
mod reductions;

use std::ops::ControlFlow;

use quipu_sim::Fault;

use super::simulate;
use crate::check::{Checked, Validity};
use crate::history::{Operation, Options, Plan, Run, Script};
use crate::workload::same_kind;
use crate::world::MakeNode;

/// A scripted run, with everything that determines its simulation. Shrinking takes and returns runs that fail.
#[derive(Clone, Debug, PartialEq)]
pub struct ScriptedRun {
    /// The test's options.
    pub options: Options,
    /// The operations and faults.
    pub script: Script,
    /// The seed of the world.
    pub world_seed: u64,
    /// The kind of failure to preserve. A shorter run may show a more specific kind.
    pub kind: &'static str,
}

impl ScriptedRun {
    /// True for at most two operations and a final read, on two nodes without faults. A smaller run seldom fails.
    fn is_tiny(&self) -> bool {
        let Self {
            options, script, ..
        } = self;
        script.operations.len() <= 2
            && script.final_reads.len() <= 1
            && script.faults.is_empty()
            && options.node_count <= 2
            && options.loss + options.duplicate <= 0.0
    }
}

/// The effort spent on shrinking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effort {
    /// Number of runs.
    pub runs: u64,
    /// True if the budget or `watch` ended the search early, false if no smaller run fails.
    pub exhausted: bool,
}

/// The limits of shrinking. It ends after the run that reaches one of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// Number of runs.
    pub runs: u64,
    /// Number of starts and restarts of nodes.
    pub starts: u64,
    /// Number of messages sent. Each costs about one step of a node.
    pub messages: u64,
}

impl Budget {
    /// The budget for a program whose author is waiting. With it, shrinking also ends at a run of two operations.
    pub const QUICK: Self = Self {
        runs: 150,
        starts: 250,
        messages: 10_000,
    };

    /// A budget that limits only the number of runs.
    pub const fn of_runs(runs: u64) -> Self {
        Self {
            runs,
            starts: u64::MAX,
            messages: u64::MAX,
        }
    }

    /// The budget without a twentieth, which is kept for simplifying the amounts of the result.
    const fn without_reserve(self) -> Self {
        Self {
            runs: self.runs - self.runs / 20,
            starts: self.starts - self.starts / 20,
            messages: self.messages - self.messages / 20,
        }
    }
}

/// World seeds tried per candidate in each pass. With 60 seeds, a failure of probability 0.1 is found with probability
/// 0.998.
const TRIES: [u32; 5] = [1, 2, 5, 15, 60];

/// Runs and checks a candidate with a world seed. Returns `None` if the run has no verdict.
pub type Attempt<'a> = &'a dyn Fn(&Options, &Plan, u64) -> Option<(Run, Checked)>;

/// Shrinks `failing` until no smaller run fails, `budget` runs are used up, or `watch` breaks. `watch` is called before
/// each run, with the smallest failing run so far.
pub fn shrink(
    failing: ScriptedRun,
    make: &MakeNode,
    budget: u64,
    watch: &mut dyn FnMut(&ScriptedRun, Effort) -> ControlFlow<()>,
) -> (ScriptedRun, Effort) {
    let attempt =
        |options: &Options, plan: &Plan, seed| simulate(options, plan, seed, make, false).ok();
    shrink_program(failing, &attempt, Budget::of_runs(budget), watch)
}

/// Like [`shrink`], for any node that `attempt` runs, such as an external program.
pub fn shrink_program(
    failing: ScriptedRun,
    attempt: Attempt<'_>,
    budget: Budget,
    watch: &mut dyn FnMut(&ScriptedRun, Effort) -> ControlFlow<()>,
) -> (ScriptedRun, Effort) {
    let original = failing.options.clone();
    let mut search = Search {
        best: failing,
        history: Vec::new(),
        passed: Vec::new(),
        attempt,
        budget: budget.without_reserve(),
        spent: Budget::default(),
        stopped: false,
        tries: 1,
        watch,
    };

    search.isolate_large_amount();
    for tries in TRIES {
        search.tries = tries;
        search.draw_shorter(&original);
        search.minimize();
        if budget == Budget::QUICK && search.best.is_tiny() {
            break;
        }
    }

    let exhausted = search.is_exhausted();
    search.budget = budget;
    search.tries = 2;
    search.simplify_amounts();

    let runs = search.spent.runs;
    (search.best, Effort { runs, exhausted })
}

/// The state of shrinking.
struct Search<'a> {
    /// The smallest failing run so far.
    best: ScriptedRun,
    /// The history of `best`. Empty until a candidate has failed.
    history: Vec<Operation>,
    /// The candidates that have passed since `best` last changed, each with the number of world seeds tried.
    passed: Vec<((Options, Script), u32)>,
    attempt: Attempt<'a>,
    budget: Budget,
    spent: Budget,
    stopped: bool,
    /// World seeds tried per candidate.
    tries: u32,
    watch: &'a mut dyn FnMut(&ScriptedRun, Effort) -> ControlFlow<()>,
}

/// Maximum number of passed candidates that are remembered.
const MAX_PASSED: usize = 128;

impl Search<'_> {
    /// Tries the best run with a changed script. Returns true if the change was kept.
    fn try_script_change(&mut self, change: impl FnOnce(&mut Script)) -> bool {
        let mut script = self.best.script.clone();
        change(&mut script);
        self.try_candidate(self.best.options.clone(), script)
    }

    /// Tries the best run with changed options. Returns true if the change was kept.
    fn try_options_change(&mut self, change: impl FnOnce(&mut Options)) -> bool {
        let mut options = self.best.options.clone();
        change(&mut options);
        self.try_candidate(options, self.best.script.clone())
    }

    /// Runs a candidate under up to `tries` world seeds. If it fails in the same way, makes it the best run and returns
    /// true.
    fn try_candidate(&mut self, options: Options, script: Script) -> bool {
        if self.is_exhausted() || (&options, &script) == (&self.best.options, &self.best.script) {
            return false;
        }

        let candidate = (options, script);
        let known = self.passed.iter().position(|(it, _)| *it == candidate);
        let tried = known.map_or(0, |index| self.passed.swap_remove(index).1);
        for offset in tried..self.tries {
            let world_seed = self.best.world_seed.wrapping_add(offset.into());
            if self.try_seed(&candidate.0, &candidate.1, world_seed) {
                return true;
            }
        }

        if !self.is_exhausted() && self.passed.len() < MAX_PASSED {
            self.passed.push((candidate, tried.max(self.tries)));
        }
        false
    }

    /// Like [`Self::try_candidate`], under one world seed.
    fn try_seed(&mut self, options: &Options, script: &Script, world_seed: u64) -> bool {
        let plan = Plan::Script(script.clone());
        let Some((run, kind)) = self.run_candidate(options, &plan, world_seed) else {
            return false;
        };

        self.best = ScriptedRun {
            options: options.clone(),
            script: script.clone(),
            world_seed,
            kind,
        };
        self.history = run.history;
        self.passed.clear();
        true
    }

    /// Runs a candidate, unless shrinking is exhausted. Returns the run and its kind of failure if that is the best
    /// run's kind, or a more specific one.
    fn run_candidate(
        &mut self,
        options: &Options,
        plan: &Plan,
        world_seed: u64,
    ) -> Option<(Run, &'static str)> {
        if self.is_exhausted() {
            return None;
        }

        self.spent.runs += 1;
        self.spent.starts += u64::from(options.node_count);
        let effort = Effort {
            runs: self.spent.runs,
            exhausted: self.is_exhausted(),
        };
        self.stopped |= (self.watch)(&self.best, effort).is_break();

        let (run, checked) = (self.attempt)(options, plan, world_seed)?;
        self.spent.messages += run.network.all.send_count;
        for (_, fault) in &run.faults {
            if let Fault::Kill(nodes) = fault {
                self.spent.starts += nodes.len() as u64;
            }
        }

        if checked.verdict != Validity::Invalid {
            return None;
        }
        let kind = same_kind(&checked.kinds, self.best.kind)?;
        Some((run, kind))
    }

    const fn is_exhausted(&self) -> bool {
        self.stopped
            || self.spent.runs >= self.budget.runs
            || self.spent.starts >= self.budget.starts
            || self.spent.messages >= self.budget.messages
    }
}
