//! Runs many seeds to find out how often and how a node fails.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::check::{Cause, Checked, Validity};
use crate::history::{MistakeKind, Run, fault_window};
use crate::workload::is_unavailability;

/// The result of an exploration.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Exploration {
    /// Seeds run.
    pub seeds: u64,
    /// Runs whose verdict is invalid.
    pub failures: u64,
    /// Runs whose verdict is unknown.
    pub unknown: u64,
    /// The lowest seed of those runs, and the reason for its verdict.
    pub first_unknown: Option<(u64, String)>,
    /// Runs that violated a check of `Checked::reads`, even if that did not decide the verdict. Some of these checks
    /// are about other operations than reads.
    pub read_violations: u64,
    /// The lowest seed of those runs.
    pub first_read_violation: Option<u64>,
    /// Failed runs by kind. A run can have several kinds.
    pub kinds: BTreeMap<&'static str, u64>,
    /// The lowest seed of each of those kinds.
    pub first_of_kind: BTreeMap<&'static str, u64>,
    /// The lowest seed that fails by more than unavailability.
    pub first_wrong_answer: Option<u64>,
    /// The lowest failing seed.
    pub first_failure: Option<u64>,
    /// The lowest seed in which a node exited by itself.
    pub first_crash: Option<u64>,
    /// Final reads with an answer, and the number of them that were wrong.
    pub final_reads: (u64, u64),
    /// Operations, summed over all runs.
    pub operations: u64,
    /// Messages between nodes, and between nodes and services, summed over all runs.
    pub server_messages: u64,
    /// Operations that succeeded, summed over all runs.
    pub ok_operations: u64,
    /// Runs in which a node made a mistake, by kind.
    pub mistakes: BTreeMap<MistakeKind, u64>,
    /// The lowest seed of each of those kinds.
    pub first_of_mistake: BTreeMap<MistakeKind, u64>,
    /// Runs in which a fault had an effect, by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// The shortest failing run whose cause was found. Runs with a wrong answer take precedence.
    pub shortest: Option<ShortestFailure>,
}

/// A failing run and its causes.
#[derive(Clone, Debug, PartialEq)]
pub struct ShortestFailure {
    /// True if it fails only by unavailability.
    pub is_unavailability: bool,
    /// The number of its operations.
    pub operations: u64,
    /// Its seed.
    pub seed: u64,
    /// The causes of the failure.
    pub causes: Vec<Cause>,
}

/// The results of one seed's run.
#[derive(Clone, Debug)]
pub struct SeedResult {
    /// The results of the checks.
    pub checked: Checked,
    /// The number of operations.
    pub operations: u64,
    /// Messages between nodes, and between nodes and services.
    pub server_messages: u64,
    /// Final reads with an answer, and the number of them that were wrong.
    pub final_reads: (u64, u64),
    /// The kinds of mistakes that nodes made.
    pub mistakes: BTreeSet<MistakeKind>,
    /// The kinds of faults that had an effect.
    pub faults: Vec<&'static str>,
    /// True if the run was interrupted. Such a run is not counted.
    pub interrupted: bool,
}

impl SeedResult {
    /// Extracts the results that an exploration needs.
    pub fn of(run: &Run, checked: Checked) -> Self {
        let finding = checked.workload();
        let final_reads = (
            finding.final_reads as u64,
            finding.wrong_finals.len() as u64,
        );
        Self {
            operations: run.history.len() as u64,
            server_messages: run.network.servers.msg_count,
            final_reads,
            mistakes: run.mistakes.iter().map(|mistake| mistake.kind).collect(),
            faults: fault_window::occurred(run)
                .iter()
                .map(|faults| faults.kind)
                .collect(),
            interrupted: run.interrupted,
            checked,
        }
    }
}

/// Runs the seeds `first..first + seeds` on `jobs` threads. `run_seed` runs one seed. `watch` is called after each
/// seed; if it breaks, the exploration returns the results so far.
///
/// With one job, no thread is started: WebAssembly has none.
///
/// The result of a complete exploration does not depend on the number of threads. The first error of `run_seed` ends
/// the exploration.
pub fn explore<E: Send>(
    first: u64,
    seeds: u64,
    jobs: usize,
    run_seed: &(dyn Fn(u64) -> Result<SeedResult, E> + Sync),
    watch: &(dyn Fn(&Exploration) -> ControlFlow<()> + Sync),
) -> Result<Exploration, E> {
    let next = AtomicU64::new(0);
    let stop = AtomicBool::new(false);
    // The results so far, and the first error.
    let total = Mutex::new((Exploration::default(), None));

    let run_seeds = || {
        while !stop.load(Ordering::Relaxed) {
            let offset = next.fetch_add(1, Ordering::Relaxed);
            if offset >= seeds {
                break;
            }
            let seed = first.wrapping_add(offset);
            let result = run_seed(seed);

            let mut total = total
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner);
            let (exploration, first_error) = &mut *total;
            match result {
                Ok(result) if result.interrupted => {}
                Ok(result) => exploration.add(seed, &result),
                Err(error) => {
                    stop.store(true, Ordering::Relaxed);
                    first_error.get_or_insert(error);
                }
            }
            if watch(exploration).is_break() {
                stop.store(true, Ordering::Relaxed);
            }
        }
    };

    if jobs > 1 {
        std::thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(run_seeds))));
    } else {
        run_seeds();
    }

    let (exploration, error) = total
        .into_inner()
        .unwrap_or_else(std::sync::PoisonError::into_inner);
    error.map_or(Ok(exploration), Err)
}

impl Exploration {
    /// Adds the results of one seed.
    pub fn add(&mut self, seed: u64, result: &SeedResult) {
        self.seeds += 1;
        match result.checked.verdict {
            Validity::Valid => {}
            Validity::Unknown => {
                self.unknown += 1;
                if self
                    .first_unknown
                    .as_ref()
                    .is_none_or(|(first, _)| seed < *first)
                {
                    self.first_unknown = Some((seed, result.checked.unknown_reason().to_owned()));
                }
            }
            Validity::Invalid => self.add_failure(seed, result),
        }

        if result.mistakes.contains(&MistakeKind::Exited) {
            lower(self.first_crash.get_or_insert(seed), seed);
        }
        if result
            .checked
            .reads
            .iter()
            .any(|check| check.violations > 0)
        {
            self.read_violations += 1;
            lower(self.first_read_violation.get_or_insert(seed), seed);
        }

        self.final_reads.0 += result.final_reads.0;
        self.final_reads.1 += result.final_reads.1;
        self.operations += result.operations;
        self.server_messages += result.server_messages;
        self.ok_operations += result.checked.stats.all.ok;
        for kind in &result.faults {
            *self.faults.entry(kind).or_default() += 1;
        }
        for kind in &result.mistakes {
            *self.mistakes.entry(*kind).or_default() += 1;
            lower(self.first_of_mistake.entry(*kind).or_insert(seed), seed);
        }
    }

    fn add_failure(&mut self, seed: u64, result: &SeedResult) {
        let Checked { kinds, causes, .. } = &result.checked;
        self.failures += 1;
        lower(self.first_failure.get_or_insert(seed), seed);
        for kind in kinds {
            *self.kinds.entry(kind).or_default() += 1;
            lower(self.first_of_kind.entry(kind).or_insert(seed), seed);
        }

        let is_unavailability = kinds.iter().copied().all(is_unavailability);
        if !is_unavailability {
            lower(self.first_wrong_answer.get_or_insert(seed), seed);
        }

        let precedes = |known: &ShortestFailure| {
            (is_unavailability, result.operations, seed)
                < (known.is_unavailability, known.operations, known.seed)
        };
        if !causes.is_empty() && self.shortest.as_ref().is_none_or(precedes) {
            self.shortest = Some(ShortestFailure {
                is_unavailability,
                operations: result.operations,
                seed,
                causes: causes.clone(),
            });
        }
    }

    /// The seed to examine first: the lowest with a wrong answer, or else the lowest that fails.
    pub fn worst_failure(&self) -> Option<u64> {
        self.first_wrong_answer.or(self.first_failure)
    }

    /// Each kind of failure with its number of runs and its lowest seed: wrong answers first, and then by frequency.
    pub fn ranked_kinds(&self) -> Vec<(&'static str, u64, u64)> {
        let mut kinds: Vec<_> = self
            .kinds
            .iter()
            .map(|(kind, runs)| (*kind, *runs, self.first_of_kind[kind]))
            .collect();
        kinds.sort_by_key(|(kind, runs, _)| (is_unavailability(kind), Reverse(*runs)));
        kinds
    }

    /// The share of failed runs.
    pub fn failure_rate(&self) -> f64 {
        if self.seeds == 0 {
            0.0
        } else {
            self.failures as f64 / self.seeds as f64
        }
    }

    /// The share of operations that succeeded, over all runs; 1 if there were none.
    pub fn availability(&self) -> f64 {
        if self.operations == 0 {
            1.0
        } else {
            self.ok_operations as f64 / self.operations as f64
        }
    }

    /// Messages per operation, over all runs. It counts those between nodes, and those between nodes and services.
    pub fn messages_per_operation(&self) -> f64 {
        if self.operations == 0 {
            0.0
        } else {
            self.server_messages as f64 / self.operations as f64
        }
    }
}

/// Keeps the lower of two seeds. Threads finish their seeds in any order.
fn lower(lowest: &mut u64, seed: u64) {
    *lowest = seed.min(*lowest);
}
