//! One attempt at a challenge: its runs with one seed, and the verdict on all of them.
//!
//! An *official* run has the options of the challenge's own Maelstrom test. An *extra* run ([`ExtraRun`]) provokes a
//! bug that those find only by luck. Short executions come before both, because they fail fast and explain best.
//!
//! The extra runs of `quipu challenge` leave the official one unchanged, so that Maelstrom's verdict can be printed
//! too. They provoke a failure instead of searching the messages for it, because a node may cache values, cope with
//! stale answers, or send intermediate writes that no read shows.
//!
//! Staleness is provoked on Maelstrom's own store, because the adversarial one would also fail a counter with a fence.
//! A flaky counter survives one round less than half of the time, so many rounds make luck negligible. The lazy and the
//! adversarial store only classify a counter.
//!
//! # Order
//!
//! The seed is 1 unless `--seed` is given. A program in virtual time runs these parts in order:
//!
//! 1. The short executions: the search in challenge 4, and targeted faults in the others. A failure here ends the
//!    challenge.
//! 2. The run that failed in the program's last attempt, unless `--seed` is given. In challenges with targeted faults,
//!    it comes before those.
//! 3. The official runs, and the further ones.
//!
//! With `--verbose`, `--json` or `--seeds`, and for a built-in node, the official runs follow a short failure too, so
//! that Maelstrom's verdict is known. A program that never answers a request is the exception. On a terminal, only the
//! runs that fail are printed in full. `--verbose` and a pipe get all of them.
//!
//! In real time, there is no search. The targeted faults come last.
//!
//! A counterexample is saved in the subdirectory `search`. With `--json`, it is in `search`, beside the coverage.

use std::fs;
use std::path::{Path, PathBuf};

use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{Challenge, ExtraRun, Options, Run};
use quipu_harness::run::placement::FaultSearch;
use quipu_lessons::grade::{Found, Searched};
use serde_json::{Value as Json, json};

use super::outcome::Outcome;
use super::{placement, search, shrink};
use crate::commands::report::{Style, run_dir_path};
use crate::commands::test::{CompletedTest, NodeUnderTest, Repeat};
use crate::exit::{Exit, Status};
use crate::terminal::{Paint, eprint_line, print_line};

/// The subdirectory of a short run with a placed fault.
const PLACED_FAULT: &str = "placed-fault";

/// The runs of a challenge with one seed.
pub(super) struct Attempt<'a> {
    pub challenge: Challenge,
    pub seed: u64,
    pub subject: NodeUnderTest<'a>,
    /// The shell command that repeats the attempt.
    pub command: String,
    pub runs: Vec<Options>,
    /// True if a short execution that fails ends the attempt. Otherwise the long runs follow, for Maelstrom's verdict.
    pub stops_early: bool,
    /// True if the search of all short executions replaces the short runs with placed faults.
    pub is_searched: bool,
    /// True if a failed official run is shrunk. A counterexample of the search makes that unnecessary.
    pub shrinks: bool,
}

/// The output of each run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// Its files and its summary.
    Summary,
    /// Its files, and its summary only if it has not passed.
    Failures,
    /// Its files, and a heading on stderr.
    Files,
    /// Nothing but the logs of its nodes.
    Nothing,
}

impl Output {
    /// The output of a run that has not passed.
    pub(super) const fn after_failure(self) -> Self {
        match self {
            Self::Failures => Self::Summary,
            output => output,
        }
    }
}

impl Attempt<'_> {
    /// Executes the runs, until one crashes or is interrupted. `out` replaces the default directory. `repeat` applies
    /// only to the last run: any run with a load shows whether a program is deterministic.
    pub(super) fn run(&self, out: Option<&Path>, output: Output, repeat: Repeat) -> Outcome {
        let mut outcome = self.begin(out);
        // In real time, short runs take longer than the official one.
        let places_faults_first = self.stops_early && !self.subject.is_real_time();

        if places_faults_first {
            outcome.attempt(|outcome| self.place_faults(output, outcome));
        }
        outcome.attempt(|outcome| self.run_long(out, output, repeat, outcome));
        if !places_faults_first {
            outcome.attempt(|outcome| self.place_faults(output, outcome));
        }
        outcome
    }

    /// Executes only the run with this index, and prints it only if it fails.
    pub(super) fn run_alone(&self, index: usize, out: Option<&Path>) -> Outcome {
        let mut outcome = self.begin(out);
        outcome.attempt(|outcome| {
            let tested = self.run_one(
                index,
                &self.directory(out, index),
                Output::Failures,
                Repeat::Once,
            )?;
            outcome.record_run(Some(index), &self.runs[index], &tested);
            shrink::print_shortest(self.subject, &tested, &outcome.directory.join("shrunk"));
            Ok(())
        });
        outcome
    }

    /// An outcome without runs. Removes the short failures of an earlier attempt, which would mislead.
    pub(super) fn begin(&self, out: Option<&Path>) -> Outcome {
        let directory = out.map_or_else(|| self.directory(None, 0), Path::to_owned);
        for name in [search::DIRECTORY, PLACED_FAULT] {
            let earlier = directory.join(name);
            if earlier.join("node-logs").is_dir() {
                let _ = fs::remove_dir_all(earlier);
            }
        }
        Outcome::new(directory)
    }

    /// Adds the result of the search to an outcome, and saves its counterexample.
    pub(super) fn add_search(
        &self,
        searched: &Searched,
        found: Option<&Found>,
        outcome: &mut Outcome,
    ) -> Result<(), Exit> {
        outcome.search = searched.coverage.to_json();
        outcome.search["counterexample"] = Json::Null;
        if self.is_searched {
            outcome.placed_faults =
                json!({ "tried": searched.coverage.faults, "skipped": 0, "failure": null });
        }
        let Some(found) = found else {
            outcome
                .searched
                .splice(0..0, search::coverage_lines(searched));
            return Ok(());
        };

        let (tested, report) =
            search::save(self, found, &outcome.directory.join(search::DIRECTORY))?;
        outcome.record_run(None, &found.counterexample.options, &tested);
        outcome.page = Some(tested.dir.path().join("index.html"));
        if let Some(fault) = found
            .counterexample
            .faults
            .last()
            .filter(|_| self.is_searched)
        {
            outcome.placed_faults["failure"] =
                json!({ "fault": fault, "command": report["command"] });
        }
        outcome.search["counterexample"] = report;
        Ok(())
    }

    /// Executes the official and the extra runs. Skips the extra runs once a history was not valid.
    fn run_long(
        &self,
        out: Option<&Path>,
        output: Output,
        repeat: Repeat,
        outcome: &mut Outcome,
    ) -> Result<(), Exit> {
        let mut has_invalid_history = false;
        for (index, options) in self.runs.iter().enumerate() {
            // An extra run would show the same failure again, under a misleading name.
            if options.extra_run.is_some() && has_invalid_history {
                break;
            }

            let is_last = index + 1 == self.runs.len();
            let repeat = if is_last { repeat } else { Repeat::Once };
            let tested = self.run_one(index, &self.directory(out, index), output, repeat)?;
            outcome.record_run(Some(index), options, &tested);
            if !outcome.status.is_finished() {
                break;
            }

            let checked = &tested.checked;
            if output.after_failure() == Output::Summary && !has_invalid_history && self.shrinks {
                shrink::print_shortest(self.subject, &tested, &outcome.directory.join("shrunk"));
            }
            has_invalid_history |=
                checked.workload().validity.max(checked.maelstrom) != Validity::Valid;
        }
        Ok(())
    }

    /// Places faults in short runs if the challenge has faults, and adds the result to `outcome`.
    fn place_faults(&self, output: Output, outcome: &mut Outcome) -> Result<(), Exit> {
        let plan = FaultSearch::of_challenge(&self.runs, self.subject.is_real_time());
        let Some(plan) = plan.filter(|_| !self.is_searched) else {
            return Ok(());
        };

        let found = placement::run(self, &plan, &outcome.directory.join(PLACED_FAULT), output)?;
        outcome.placed_faults = found.report;
        outcome.searched.extend(
            found
                .coverage
                .map(|clause| format!("short runs   {clause}")),
        );
        if let Some((options, tested)) = found.failure {
            outcome.record_run(None, &options, &tested);
        }
        Ok(())
    }

    /// Executes one of several short runs that share a directory. `last` keeps it for its report.
    pub(super) fn run_short(
        &self,
        options: &Options,
        directory: &Path,
        last: &mut Option<(Options, CompletedTest)>,
    ) -> Result<(Run, Checked), Exit> {
        let tested =
            self.subject
                .run_as(self.command.clone(), options, Some(directory), Repeat::Once)?;
        let result = (tested.run.clone(), tested.checked.clone());
        *last = Some((options.clone(), tested));
        Ok(result)
    }

    /// The report of the attempt, as `--json` prints it.
    pub(super) fn report(&self, outcome: &Outcome) -> Json {
        json!({
            "challenge": self.challenge.to_string(),
            "title": self.challenge.title(),
            "result": outcome.status.name(),
            "maelstrom-valid?": outcome.maelstrom.map(Validity::to_json),
            "node": self.label(),
            "built-in?": self.subject.program.bin.is_none(),
            "seed": self.seed,
            "command": self.command,
            "runs": outcome.results,
            "search": outcome.search,
            "placed-faults": outcome.placed_faults,
        })
    }

    /// The name of the node or the program.
    pub(super) fn label(&self) -> String {
        self.subject.label(self.runs[0].workload)
    }

    /// Executes the run with this index, and prints or writes its results as `output` says.
    fn run_one(
        &self,
        index: usize,
        directory: &Path,
        output: Output,
        repeat: Repeat,
    ) -> Result<CompletedTest, Exit> {
        let options = &self.runs[index];
        let mut heading = options.run_title().unwrap_or_default();
        if self.runs.len() > 1 {
            heading = format!("{heading} (run {} of {})", index + 1, self.runs.len());
        }

        let print_heading = || {
            let gap = if index > 0 { "\n" } else { "" };
            print_line(format!("{gap}{}", Paint::of_stdout().bold(&heading)));
            if let Some(text) = options.extra_run.and_then(description) {
                print_line(text);
            }
            print_line("");
        };
        match output {
            Output::Summary => print_heading(),
            Output::Files => eprint_line(&heading),
            Output::Failures | Output::Nothing => {}
        }

        let tested = self
            .subject
            .run_as(self.command.clone(), options, Some(directory), repeat)?;
        let report = tested.report(options);
        match output {
            Output::Summary => drop(report.write_and_print(Style::Goals)?),
            Output::Failures if report.status() != Status::Passed => {
                print_heading();
                report.write_and_print(Style::Goals)?;
            }
            Output::Failures | Output::Files => drop(report.write()?),
            Output::Nothing => {}
        }
        Ok(tested)
    }

    /// The directory of a run. By default it is beside those of `quipu test`, so that `store/WORKLOAD/latest`
    /// finds it.
    fn directory(&self, out: Option<&Path>, index: usize) -> PathBuf {
        let options = &self.runs[index];
        let variant = match options.extra_run {
            Some(ExtraRun::Restarts) => "restarts",
            Some(ExtraRun::StaleReads) => "stale-reads",
            Some(ExtraRun::DirtyReads) => "dirty-reads",
            None if index > 0 => "partition",
            Some(ExtraRun::IdleReader | ExtraRun::Short(_)) | None => "",
        };
        let official_count = self
            .runs
            .iter()
            .filter(|run| run.extra_run.is_none())
            .count();

        match out {
            Some(out) if options.extra_run.is_some() => out.join(variant),
            Some(out) if official_count == 1 => out.to_owned(),
            Some(out) => out.join((index + 1).to_string()),
            None => run_dir_path(
                None,
                options,
                &format!("challenge {} {variant} {}", self.challenge, self.label()),
            ),
        }
    }
}

/// Describes a run that Maelstrom does not have.
const fn description(run: ExtraRun) -> Option<&'static str> {
    Some(match run {
        ExtraRun::Restarts => {
            "Between adds, all nodes are killed. They start with empty directories, and receive `init` again."
        }
        ExtraRun::StaleReads => {
            "Two clients use each node at once. Then, in rounds, one node adds and each node is read once."
        }
        ExtraRun::DirtyReads => {
            "Transactions often write the same register twice, and messages overtake each other."
        }
        ExtraRun::IdleReader | ExtraRun::Short(_) => return None,
    })
}
