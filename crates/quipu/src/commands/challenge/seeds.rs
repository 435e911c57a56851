//! `quipu challenge --seeds`: attempts with many seeds, and the worst failure in full.
//!
//! An *attempt* consists of the runs of a challenge with one seed.

use std::collections::BTreeMap;
use std::path::Path;

use quipu_harness::check::Validity;
use quipu_harness::run::program::Scratch;
use quipu_harness::text::counted;
use serde_json::{Value as Json, json};

use super::attempt::{Attempt, Output};
use super::outcome::Outcome;
use crate::commands::test::Repeat;
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::terminal::StepProgress;

/// The results of the seeds so far.
#[derive(Default)]
pub(super) struct Tally {
    seeds: u64,
    passed: u64,
    /// The number of seeds that Maelstrom's checks call valid.
    maelstrom_passed: u64,
    /// The number of seeds that did not meet each goal.
    unmet: BTreeMap<String, u64>,
    /// The seeds that did not pass, with their results.
    failures: Vec<(u64, Status)>,
}

impl Tally {
    /// Runs the attempts, until one ends with an error or the user interrupts.
    ///
    /// Returns the counts, and the attempt that decides the result: the first with the worst status.
    ///
    /// An attempt in virtual time can be repeated, so it leaves no files. One in real time keeps them, in `out/SEED`.
    pub(super) fn run<'a>(
        attempts: impl Iterator<Item = Attempt<'a>>,
        count: u64,
        out: Option<&Path>,
    ) -> Result<(Self, Attempt<'a>, Outcome), Exit> {
        let mut tally = Self::default();
        let steps = StepProgress::new(count);
        let mut worst: Option<(Attempt<'a>, Outcome)> = None;
        for attempt in attempts {
            let outcome = if attempt.subject.is_real_time() {
                let out = out.map(|out| out.join(attempt.seed.to_string()));
                attempt.run(out.as_deref(), Output::Files, Repeat::Once)
            } else {
                let scratch = Scratch::create().map_err(|error| {
                    Exit::usage(format!(
                        "cannot write to {}: {error}; set TMPDIR",
                        std::env::temp_dir().display()
                    ))
                })?;
                attempt.run(Some(scratch.path()), Output::Nothing, Repeat::Once)
            };

            let should_stop = outcome.error.is_some() || interrupt::is_requested();
            tally.record(attempt.seed, &outcome);
            if worst
                .as_ref()
                .is_none_or(|(_, worst)| outcome.status > worst.status)
            {
                worst = Some((attempt, outcome));
            }

            steps.update(tally.seeds, || format!("{} passed", tally.passed));
            if should_stop {
                break;
            }
        }

        steps.finish();
        let (attempt, outcome) = worst.ok_or_else(|| Exit::usage("--seeds: must be at least 1"))?;
        Ok((tally, attempt, outcome))
    }

    /// The counts as lines of a summary.
    pub(super) fn lines(&self) -> Vec<String> {
        let all = counted(self.seeds, "seed");
        let mut lines = vec![format!(
            "seeds        {} of {all} passed; Maelstrom's own checks pass {}",
            self.passed, self.maelstrom_passed
        )];
        let unmet = self.unmet.iter();
        lines.extend(
            unmet.map(|(goal, seeds)| format!("{:13}{seeds} did not meet the goal \"{goal}\"", "")),
        );
        lines
    }

    /// The counts as JSON, for the report.
    pub(super) fn to_json(&self) -> Json {
        let failure =
            |(seed, status): &(u64, Status)| json!({ "seed": seed, "result": status.name() });
        json!({
            "count": self.seeds,
            "passed": self.passed,
            "maelstrom-passed": self.maelstrom_passed,
            "unmet-goals": self.unmet,
            "failures": self.failures.iter().map(failure).collect::<Json>(),
        })
    }

    /// Counts the outcome of a seed, unless it was interrupted.
    fn record(&mut self, seed: u64, outcome: &Outcome) {
        match outcome.status {
            Status::Interrupted => return,
            Status::Passed => self.passed += 1,
            status => self.failures.push((seed, status)),
        }

        self.seeds += 1;
        self.maelstrom_passed +=
            u64::from(outcome.maelstrom == Some(Validity::Valid) && outcome.status.is_finished());
        for goal in &outcome.unmet {
            *self.unmet.entry(goal.demand.clone()).or_default() += 1;
        }
    }
}
