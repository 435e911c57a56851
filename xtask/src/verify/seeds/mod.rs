//! `cargo xtask seeds`: runs the searches of the server's simulator on new, random seeds.

mod options;
mod simulator;
#[cfg(test)]
mod tests;

use std::fmt::Write;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;

use crate::command::in_parallel;
pub(crate) use options::{HELP, SeedOptions};
use simulator::{SeedSearch, SimulatorProgram};

/// The seeds to draw from. They lie above all fixed seeds, and every reader of JSON holds them exactly.
const NEW_SEEDS: Range<u64> = 1_000_000_000..1_000_000_000_000_000;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// The runs so far.
struct SeedReport {
    searches: Vec<SeedSearch>,
    /// The number of runs that each search has begun.
    runs: Vec<u64>,
    failures: Vec<FailedSeed>,
    started: Instant,
    /// The time since the start at which progress was last printed.
    printed_at: Duration,
    /// True after an error of the search itself, as opposed to a failed run.
    is_aborted: bool,
}

struct FailedSeed {
    search: String,
    seed: u64,
    reason: String,
    replay: String,
}

/// Runs the searches, and prints the result. Fails if a run has failed.
pub(crate) fn check(root: &Path, options: &SeedOptions) -> Result<()> {
    let simulator = match &options.simulator {
        Some(path) => SimulatorProgram::at(path),
        None => SimulatorProgram::build(root)?,
    };

    let report = search(&simulator, options)?;
    if options.is_json {
        println!("{:#}", report.to_json());
    } else {
        println!("{}", report.to_text());
    }
    ensure!(
        report.failures.is_empty(),
        "FAILED: keep each failure as a scripted scenario, because seeds drift when the code changes"
    );
    Ok(())
}

#[expect(
    clippy::disallowed_methods,
    reason = "the search lasts for a wall time"
)]
fn search(simulator: &SimulatorProgram, options: &SeedOptions) -> Result<SeedReport> {
    let searches = simulator.searches(&options.filters, options.jobs)?;
    ensure!(
        !searches.is_empty(),
        "the simulator has no such search; a filter is a part of a test's name, such as `class::kills`"
    );
    eprintln!("{} searches, {} at a time", searches.len(), options.jobs);

    let report = Mutex::new(SeedReport {
        runs: vec![0; searches.len()],
        searches,
        failures: Vec::new(),
        started: Instant::now(),
        printed_at: Duration::ZERO,
        is_aborted: false,
    });
    let results = in_parallel(&vec![(); options.jobs], options.jobs, |()| {
        work(simulator, options, &report).inspect_err(|_| lock(&report).is_aborted = true)
    });

    results.into_iter().collect::<Result<()>>()?;
    Ok(report.into_inner().unwrap_or_else(PoisonError::into_inner))
}

/// Runs one seed after another, until a limit is reached.
fn work(
    simulator: &SimulatorProgram,
    options: &SeedOptions,
    report: &Mutex<SeedReport>,
) -> Result<()> {
    loop {
        let Some(search) = lock(report).begin_run(options) else {
            return Ok(());
        };

        let seed = new_seed();
        if let Some(reason) = simulator.run(&search, seed, options.timeout)? {
            let failure = FailedSeed {
                replay: simulator.replay_command(&search, seed),
                search,
                seed,
                reason,
            };
            eprint!("{}", failure.to_text());
            lock(report).failures.push(failure);
        }
    }
}

fn lock(report: &Mutex<SeedReport>) -> MutexGuard<'_, SeedReport> {
    report.lock().unwrap_or_else(PoisonError::into_inner)
}

fn new_seed() -> u64 {
    // The standard library draws the keys of its hashers from the operating system.
    let random = RandomState::new().hash_one(0_u8);
    NEW_SEEDS.start + random % (NEW_SEEDS.end - NEW_SEEDS.start)
}

impl SeedReport {
    /// Counts a run for the search that is furthest behind its share, and returns its name. Returns `None` at the end.
    fn begin_run(&mut self, options: &SeedOptions) -> Option<String> {
        let elapsed = self.started.elapsed();
        let is_late = elapsed >= options.duration && self.total_runs() > 0;
        if self.is_aborted || is_late || self.total_runs() >= options.runs {
            return None;
        }
        if elapsed >= self.printed_at + PROGRESS_INTERVAL {
            self.printed_at = elapsed;
            eprintln!("so far: {}", self.totals());
        }

        let progress = |index: usize| self.runs[index] as f64 / self.searches[index].weight as f64;
        let index = (0..self.runs.len()).min_by(|a, b| progress(*a).total_cmp(&progress(*b)))?;
        self.runs[index] += 1;
        Some(self.searches[index].name.clone())
    }

    fn total_runs(&self) -> u64 {
        self.runs.iter().sum()
    }

    fn totals(&self) -> String {
        format!(
            "{} runs of {} searches in {} s, {} failed",
            self.total_runs(),
            self.runs.iter().filter(|runs| **runs > 0).count(),
            self.started.elapsed().as_secs(),
            self.failures.len(),
        )
    }

    /// Returns the name, the runs and the failures of each search.
    fn rows(&self) -> impl Iterator<Item = (&str, u64, usize)> {
        self.searches.iter().zip(&self.runs).map(|(search, runs)| {
            let failures = self.failures.iter().filter(|it| it.search == search.name);
            (search.name.as_str(), *runs, failures.count())
        })
    }

    fn to_text(&self) -> String {
        let mut text = "    runs  failed  search\n".to_owned();
        for (name, runs, failures) in self.rows() {
            let _ = writeln!(text, "{runs:>8}{failures:>8}  {name}");
        }

        text.extend(self.failures.iter().map(FailedSeed::to_text));
        text + &self.totals()
    }

    fn to_json(&self) -> serde_json::Value {
        let searches = self
            .rows()
            .map(|(name, runs, failed)| json!({ "name": name, "runs": runs, "failed": failed }));
        json!({
            "runs": self.total_runs(),
            "failed": self.failures.len(),
            "seconds": self.started.elapsed().as_secs(),
            "searches": searches.collect::<Vec<_>>(),
            "failures": self.failures.iter().map(FailedSeed::to_json).collect::<Vec<_>>(),
        })
    }
}

impl FailedSeed {
    fn to_text(&self) -> String {
        format!(
            "FAILED {}, seed {}: {}\n    {}\n",
            self.search, self.seed, self.reason, self.replay
        )
    }

    fn to_json(&self) -> serde_json::Value {
        json!({
            "search": self.search,
            "seed": self.seed,
            "reason": self.reason,
            "replay": self.replay,
        })
    }
}
