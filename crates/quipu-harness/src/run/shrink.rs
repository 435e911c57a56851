//! Reduces a failing run to a shorter one that still fails, with fewer faults, operations, final reads and nodes.
//!
//! A shorter run consumes the world's random numbers differently. A candidate therefore counts as failing if it fails
//! under any of a few world seeds, and that seed is kept. Each attempt runs the real node in the simulator.
//!
//! Some runs fail only under a rare world seed. Removing a part can make the failure rarer still, until nothing more
//! can be removed. Shrinking therefore starts with few seeds per candidate, which accepts only reductions that fail
//! often. It tries more seeds when nothing more can be removed that way. A run that is still long after many attempts
//! is replaced by runs drawn at ever lower rates, because most failures among many operations also occur among few.
//!
//! A run of an external program costs a hundred times more, mostly for its operations. Its shrinking therefore begins
//! with very short runs, and draws longer ones only if none of them fails.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use super::fault_nodes::{self, nodes_of};
use super::{simulate, world_seed};
use crate::check::{Checked, Validity};
use crate::history::{Action, Options, Plan, Run, Script, Workload};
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

/// The effort spent on shrinking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effort {
    /// Number of runs.
    pub runs: u64,
    /// True if the budget or `watch` ended the search early, false if no smaller run fails.
    pub exhausted: bool,
}

/// World seeds tried per candidate in each pass. With 60 seeds, a failure of probability 0.1 is found with probability
/// 0.998.
const TRIES: [u64; 3] = [5, 15, 60];

/// Number of runs after which a run that is still long is replaced by a sparser one.
const RUNS_BEFORE_REDRAW: u64 = 2500;

/// Number of random runs that are tried at each rate.
const DRAWS: u64 = 60;
/// Number of operations up to which a run is not replaced by a sparser one.
const SHORT_ENOUGH: usize = 10;

/// The numbers of operations in the first runs drawn for a program, and the number of draws for each.
const SHORT_LENGTHS: [u32; 4] = [4, 16, 64, 256];
const SHORT_DRAWS: u64 = 12;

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
    let first_budget = budget.min(RUNS_BEFORE_REDRAW);
    let attempt =
        |options: &Options, plan: &Plan, seed| simulate(options, plan, seed, make, false).ok();

    let mut search = Search::new(failing, &attempt, first_budget, watch);
    search.minimize();

    if search.is_exhausted() {
        search.budget = budget;
        search.draw_sparser();
        search.minimize();
    }

    search.budget = budget;
    for tries in &TRIES[1..] {
        search.tries = *tries;
        search.minimize();
    }

    let effort = search.effort();
    (search.best, effort)
}

/// Like [`shrink`], for an external program, which `attempt` runs.
pub fn shrink_program(
    failing: ScriptedRun,
    attempt: Attempt<'_>,
    budget: u64,
    watch: &mut dyn FnMut(&ScriptedRun, Effort) -> ControlFlow<()>,
) -> (ScriptedRun, Effort) {
    let mut search = Search::new(failing, attempt, budget, watch);
    search.draw_short();
    search.minimize();
    let effort = search.effort();
    (search.best, effort)
}

/// The state of shrinking. `best` is the smallest failing run so far.
struct Search<'a> {
    best: ScriptedRun,
    attempt: Attempt<'a>,
    budget: u64,
    runs: u64,
    stopped: bool,
    /// World seeds tried per candidate.
    tries: u64,
    watch: &'a mut dyn FnMut(&ScriptedRun, Effort) -> ControlFlow<()>,
}

impl<'a> Search<'a> {
    fn new(
        best: ScriptedRun,
        attempt: Attempt<'a>,
        budget: u64,
        watch: &'a mut dyn FnMut(&ScriptedRun, Effort) -> ControlFlow<()>,
    ) -> Self {
        Self {
            best,
            attempt,
            budget,
            runs: 0,
            stopped: false,
            tries: TRIES[0],
            watch,
        }
    }

    /// Replaces the run by the first short one that fails in the same way. Draws alternate between a low rate, which
    /// leaves time for faults, and a short burst at the full rate, which keeps operations concurrent.
    fn draw_short(&mut self) {
        let options = self.best.options.clone();
        let half = self.best.script.operations.len() / 2;
        for length in SHORT_LENGTHS
            .into_iter()
            .filter(|length| *length as usize <= half)
        {
            let rate = f64::from(length) / options.time_limit.max(1) as f64;
            let sparse = Options {
                rate,
                ..options.clone()
            };
            let burst = Options {
                max_operations: Some(length.into()),
                ..options.clone()
            };

            if (1..=SHORT_DRAWS)
                .any(|draw| self.try_random_run(if draw % 2 == 0 { &sparse } else { &burst }, draw))
            {
                return;
            }
        }
    }

    /// Replaces the run by one of half the rate that fails in the same way, as long as one is found.
    fn draw_sparser(&mut self) {
        while self.best.script.operations.len() > SHORT_ENOUGH
            && self.draw_at(self.best.options.rate / 2.0)
        {}
    }

    /// Tries up to [`DRAWS`] random runs at this rate. Returns true if one has replaced the best run.
    fn draw_at(&mut self, rate: f64) -> bool {
        let options = Options {
            rate,
            ..self.best.options.clone()
        };
        (1..=DRAWS).any(|draw| self.try_random_run(&options, draw))
    }

    /// Runs a random run whose seed is offset by `draw`. If it fails in the same way, makes it the best run and returns
    /// true.
    fn try_random_run(&mut self, options: &Options, draw: u64) -> bool {
        let drawn = Options {
            seed: options.seed.wrapping_add(draw),
            ..options.clone()
        };
        let world_seed = world_seed(drawn.seed);
        let Some((run, kind)) = self.run_candidate(&drawn, &Plan::Random, world_seed) else {
            return false;
        };

        // `options` has the original test seed, not the drawn one. The script and `world_seed` reproduce the run.
        self.best = ScriptedRun {
            options: options.clone(),
            script: run.script(),
            world_seed,
            kind,
        };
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

        self.count_run();
        let (run, checked) = (self.attempt)(options, plan, world_seed)?;
        if checked.verdict != Validity::Invalid {
            return None;
        }
        let kind = same_kind(&checked.kinds, self.best.kind)?;
        Some((run, kind))
    }

    /// Applies all reductions until none of them makes the run smaller.
    fn minimize(&mut self) {
        loop {
            let before = self.best.clone();
            self.drop_network_faults();
            self.drop_faults();
            self.drop_final_reads();
            self.drop_operations();
            self.replace_last_poll();
            self.shorten_operations();
            self.drop_nodes();
            self.simplify();
            if self.best == before || self.is_exhausted() {
                break;
            }
        }
    }

    /// Runs a candidate under up to `tries` world seeds. If it fails in the same way, makes it the best run and returns
    /// true.
    fn try_candidate(&mut self, options: Options, script: Script) -> bool {
        if (&options, &script) == (&self.best.options, &self.best.script) {
            return false;
        }

        let plan = Plan::Script(script.clone());
        for attempt in 0..self.tries {
            let world_seed = self.best.world_seed.wrapping_add(attempt);
            if let Some((_, kind)) = self.run_candidate(&options, &plan, world_seed) {
                self.best = ScriptedRun {
                    options,
                    script,
                    world_seed,
                    kind,
                };
                return true;
            }
        }
        false
    }

    /// Counts a run and calls `watch`, which may stop the shrinking.
    fn count_run(&mut self) {
        self.runs += 1;
        let effort = self.effort();
        self.stopped |= (self.watch)(&self.best, effort).is_break();
    }

    const fn is_exhausted(&self) -> bool {
        self.stopped || self.runs >= self.budget
    }

    const fn effort(&self) -> Effort {
        Effort {
            runs: self.runs,
            exhausted: self.is_exhausted(),
        }
    }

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

    /// Turns off message loss, duplication and latency.
    fn drop_network_faults(&mut self) {
        self.try_options_change(|options| (options.loss, options.duplicate) = (0.0, 0.0));
        self.try_options_change(|options| options.loss = 0.0);
        self.try_options_change(|options| options.duplicate = 0.0);
        self.try_options_change(|options| {
            options.latency = 0;
            options.latency_dist = crate::history::LatencyDistribution::Constant;
        });
    }

    fn drop_faults(&mut self) {
        self.drop_from(
            |script| script.faults.len(),
            |script, from, to| drop(script.faults.drain(from..to)),
        );
    }

    /// Drops final reads. Sets and broadcasts keep one, because their last read decides the verdict, and a read during
    /// the load may come too early to show everything.
    fn drop_final_reads(&mut self) {
        if matches!(
            self.best.options.workload,
            Workload::GSet | Workload::Broadcast
        ) {
            return self.drop_from(
                |script| script.final_reads.len().saturating_sub(1),
                |script, from, to| drop(script.final_reads.drain(from + 1..=to)),
            );
        }

        self.drop_from(
            |script| script.final_reads.len(),
            |script, from, to| drop(script.final_reads.drain(from..to)),
        );
    }

    fn drop_operations(&mut self) {
        self.drop_from(
            |script| script.operations.len(),
            |script, from, to| drop(script.operations.drain(from..to)),
        );
    }

    /// Delta debugging: drops ever smaller pieces of a list, from its end, while the rest still fails.
    fn drop_from(&mut self, len: fn(&Script) -> usize, drop_range: fn(&mut Script, usize, usize)) {
        let mut piece = len(&self.best.script);
        while piece > 0 && !self.is_exhausted() {
            let mut end = len(&self.best.script);
            while end > 0 {
                let start = end.saturating_sub(piece);
                self.try_script_change(|script| drop_range(script, start, end));
                end = start;
            }
            piece /= 2;
        }
    }

    /// Removes the nodes that no operation, final read or fault names, and renumbers the rest.
    fn drop_nodes(&mut self) {
        let ScriptedRun {
            options, script, ..
        } = &self.best;
        let workers = || {
            script
                .operations
                .iter()
                .map(|op| op.worker)
                .chain(script.final_reads.iter().copied())
        };

        let idle = options.idle_nodes;
        let mut used: Vec<u16> = workers()
            .map(|worker| options.node_of(worker))
            .chain(0..idle)
            .collect();
        used.extend(
            script
                .faults
                .iter()
                .flat_map(|timed| nodes_of(&timed.fault)),
        );
        used.sort_unstable();
        used.dedup();
        let renumbered: BTreeMap<u16, u16> = used.iter().copied().zip(0..).collect();
        let count = u16::try_from(used.len()).unwrap_or(u16::MAX).max(idle + 1);
        if count >= options.node_count {
            return;
        }

        // The j-th worker of a node becomes the j-th worker of the renumbered node.
        let [old_count, new_count] =
            [options.node_count, count].map(|nodes| u32::from(nodes - idle));
        let worker = |old: u32| {
            u32::from(renumbered[&options.node_of(old)] - idle) + old / old_count * new_count
        };
        let mut smaller = script.clone();
        smaller
            .operations
            .iter_mut()
            .for_each(|op| op.worker = worker(op.worker));
        smaller
            .final_reads
            .iter_mut()
            .for_each(|reader| *reader = worker(*reader));
        smaller
            .faults
            .iter_mut()
            .for_each(|timed| timed.fault = fault_nodes::renumbered(&timed.fault, &renumbered));

        let concurrency = workers()
            .map(worker)
            .max()
            .map_or(1, |last| last + 1)
            .max(new_count);
        let options = Options {
            node_count: count,
            concurrency,
            ..options.clone()
        };
        self.try_candidate(options, smaller);
    }

    /// Replaces the last operation by a final read, if it is a poll of Kafka-style logs. A final read needs no
    /// assigned logs, so earlier operations may become unnecessary.
    fn replace_last_poll(&mut self) {
        let last = self.best.script.operations.last();
        if let Some(worker) = last
            .filter(|last| last.action == Action::Poll)
            .map(|last| last.worker)
        {
            self.try_script_change(|script| {
                script.operations.pop();
                script.final_reads = vec![worker];
            });
        }
    }

    /// Drops single operations of transactions, and single logs that a client reads.
    fn shorten_operations(&mut self) {
        for index in 0..self.best.script.operations.len() {
            let parts = match &self.best.script.operations[index].action {
                Action::Transact(parts) => parts.len(),
                Action::Assign { keys, .. } => keys.len(),
                _ => continue,
            };
            for part in (0..parts).rev() {
                self.try_script_change(|script| match &mut script.operations[index].action {
                    Action::Transact(parts) if parts.len() > 1 => drop(parts.remove(part)),
                    Action::Assign { keys, .. } if keys.len() > 1 => drop(keys.remove(part)),
                    _ => {}
                });
            }
        }
    }

    /// Simplifies values: equal intervals between operations, deltas of 1, a shorter time limit.
    fn simplify(&mut self) {
        if self.best.script.faults.is_empty() {
            self.try_script_change(|script| {
                for (index, operation) in script.operations.iter_mut().enumerate() {
                    operation.at = Duration::from_millis(20 * index as u64);
                }
            });
        }

        for index in 0..self.best.script.operations.len() {
            if matches!(self.best.script.operations[index].action, Action::Add(delta) if delta != 1)
            {
                self.try_script_change(|script| script.operations[index].action = Action::Add(1));
            }
        }

        let end = self
            .best
            .script
            .operations
            .last()
            .map_or(Duration::ZERO, |last| last.at);
        let last_fault = self
            .best
            .script
            .faults
            .last()
            .map_or(Duration::ZERO, |last| last.at);
        let seconds = end.max(last_fault).as_secs() + 1;
        if seconds < self.best.options.time_limit {
            self.try_options_change(|options| options.time_limit = seconds);
        }
    }
}
