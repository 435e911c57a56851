//! The result of an attempt at a challenge, and its last lines. A [`Goal`] is one requirement, with its verdict.

use std::collections::BTreeSet;
use std::path::PathBuf;

use quipu_harness::check::{FindingName, Goal, GoalName, ReadCheckName, Validity};
use quipu_harness::history::{Challenge, Options};
use quipu_harness::report::{results, summary};
use serde_json::{Value as Json, json};

use crate::commands::test::CompletedTest;
use crate::exit::{Exit, Status};
use crate::terminal::Paint;

/// The result of an attempt.
pub(super) struct Outcome {
    pub status: Status,
    /// The error that ended the attempt early.
    pub error: Option<Exit>,
    /// The verdict of Maelstrom's checks on the official runs. `None` if none of them was finished.
    pub maelstrom: Option<Validity>,
    /// The goals that were missed or could not be checked, each once.
    pub unmet: Vec<Goal>,
    /// True if an overloaded machine has left a run without a verdict.
    was_overloaded: bool,
    /// The results of the runs.
    pub results: Vec<Json>,
    /// The goals of all runs.
    goals: Vec<Goal>,
    /// The final reads of the first run, as a line of its summary.
    final_reads: Option<String>,
    /// The short executions that were tried without a failure, as lines of a summary.
    pub searched: Vec<String>,
    /// The page of the counterexample, or else that of the first run.
    pub page: Option<PathBuf>,
    /// The directory whose subdirectories hold the short runs. They stay out of `store/latest`, which scripts read.
    pub directory: PathBuf,
    /// The result of the search of all short executions, or null if there was none.
    pub search: Json,
    /// The result of placing faults, or null if none were placed.
    pub placed_faults: Json,
}

impl Outcome {
    pub(super) const fn new(directory: PathBuf) -> Self {
        Self {
            status: Status::Passed,
            error: None,
            maelstrom: None,
            unmet: Vec::new(),
            was_overloaded: false,
            results: Vec::new(),
            goals: Vec::new(),
            final_reads: None,
            searched: Vec::new(),
            page: None,
            directory,
            search: Json::Null,
            placed_faults: Json::Null,
        }
    }

    /// Runs a part of an attempt, if all earlier ones have passed. An error ends the attempt.
    pub(super) fn attempt(&mut self, part: impl FnOnce(&mut Self) -> Result<(), Exit>) {
        if self.status == Status::Passed
            && let Err(error) = part(self)
        {
            self.status = Status::Crashed;
            self.error = Some(error);
        }
    }

    /// Summarizes the runs of an attempt that has passed, in place of their own summaries.
    pub(super) fn overview(&self) -> Vec<String> {
        // Several runs can check the same goal.
        let mut demands = BTreeSet::new();
        let goals = self
            .goals
            .iter()
            .filter(|goal| demands.insert(&goal.demand));
        let describe =
            |goal: &Goal| format!("{}  {} ({})", goal.status(), goal.demand, goal.measured);

        let mut lines: Vec<_> = goals.map(describe).collect();
        lines.push(String::new());
        lines.extend(self.final_reads.iter().chain(&self.searched).cloned());
        lines
    }

    /// Returns the last lines of the output: both verdicts, the unmet goals with advice, `remarks`, and the result.
    pub(super) fn conclusion(&self, challenge: Challenge, remarks: Vec<String>) -> Vec<String> {
        let (validity, result) = match self.status {
            Status::Passed => (Validity::Valid, "passed"),
            Status::Failed => (Validity::Invalid, "failed"),
            Status::Unknown if self.was_overloaded => (
                Validity::Unknown,
                "has no verdict: this machine was overloaded. Close other programs, or add --virtual",
            ),
            Status::Unknown => (Validity::Unknown, "has no verdict: a run was inconclusive"),
            Status::Interrupted | Status::Terminated => (Validity::Unknown, "was interrupted"),
            Status::Crashed => (Validity::Invalid, "failed: a node crashed"),
        };

        let mut lines = Vec::new();
        if let Some(maelstrom) = self.maelstrom
            && self.status.is_finished()
        {
            lines.push(format!(
                "Maelstrom    {}, by its own checks of the official test",
                maelstrom.word()
            ));
            lines.push(format!(
                "Quipu        {}, by all goals of the challenge",
                validity.word()
            ));
        }

        if self.maelstrom.is_none() && self.status == Status::Failed {
            lines.push("Maelstrom    not run, because a short run has failed; --verbose runs the official test too".into());
        }

        let unmet: &[Goal] = if self.status == Status::Interrupted {
            &[]
        } else {
            &self.unmet
        };
        for goal in unmet {
            let is_missed = goal.validity == Some(Validity::Invalid);
            lines.push(format!(
                "{:<12} {}",
                if is_missed { "not met" } else { "not checked" },
                goal.quoted()
            ));
            if is_missed && let Some(advice) = advice(goal.name) {
                lines.push(format!("{:13}{advice}", ""));
            }
        }
        lines.extend(remarks);
        lines.push(
            Paint::of_stdout().coloured(validity, &format!("Challenge {challenge} {result}.")),
        );
        lines
    }

    /// Adds a finished run. `index` is its place among the challenge's runs; a short execution has none.
    pub(super) fn record_run(
        &mut self,
        index: Option<usize>,
        options: &Options,
        tested: &CompletedTest,
    ) {
        let CompletedTest {
            labels,
            run,
            checked,
            dir,
            ..
        } = tested;
        let status = tested.report(options).status();
        self.status = self.status.max(status);
        if index.is_some() && options.extra_run.is_none() {
            self.maelstrom = self.maelstrom.max(Some(checked.maelstrom));
        }
        if index == Some(0) {
            let mut lines = summary::lines(options, run, checked).into_iter();
            self.final_reads = lines.find(|line| line.starts_with("final reads "));
            self.page = Some(dir.path().join("index.html"));
        }
        self.goals.extend_from_slice(&checked.goals);

        for goal in &checked.goals {
            let is_listed =
                |listed: &Goal| listed.name == goal.name && listed.validity == goal.validity;
            if goal.validity > Some(Validity::Valid) && !self.unmet.iter().any(is_listed) {
                self.unmet.push(goal.clone());
            }
        }

        let all = results::to_json(options, &labels.node, run, checked);
        let mut result = json!({
            "index": index,
            "result": status.name(),
            "directory": dir.path().display().to_string(),
            "goals": checked.goals.iter().map(Goal::to_json).collect::<Json>(),
        });
        for name in [
            "valid?",
            "maelstrom-valid?",
            "options",
            "fault-counts",
            "failure-kinds",
        ] {
            result[name] = all[name].clone();
        }
        let mut findings = checked.findings.iter();
        if let Some(overload) = findings.find(|finding| finding.name == FindingName::Overload) {
            result[overload.name.as_str()] = overload.to_json();
            self.was_overloaded |= overload.validity == Validity::Unknown;
        }
        self.results.push(result);
    }
}

/// Returns the usual fix for a missed goal, unless the goal's own text implies it.
const fn advice(goal: GoalName) -> Option<&'static str> {
    Some(match goal {
        GoalName::SeqKvRequests => "Keep the count in seq-kv, not in memory or in another store.",
        GoalName::Stateless => {
            "Store each add, and await the store's answer, before `add_ok`. Do not overwrite a key at `init`, or with a total from memory."
        }
        GoalName::OverlappingRequests => {
            "A node may receive an add while it still waits for the store on behalf of another."
        }
        GoalName::FreshReads => {
            "seq-kv may return an old value at any time, until the node changes something in the store."
        }
        GoalName::ReadCheck(ReadCheckName::OwnWrites) => {
            "Execute the operations of a transaction in order, each on the result of those before it."
        }
        GoalName::ReadCheck(ReadCheckName::WritesKept) => {
            "Store the last write of each register before you reply."
        }
        GoalName::ReadCheck(ReadCheckName::WriteCycles) => {
            "Give all writes of a transaction one version, and apply them in one step."
        }
        GoalName::SingleFault => {
            "Repeat a message until it is acknowledged, and make a repeated or late message harmless."
        }
        GoalName::Timing => {
            "Two requests can arrive at the same moment, and a request can arrive while the node waits for an answer."
        }
        GoalName::Recovery => {
            "Never wait without a timeout: an answer may be lost, and a killed node releases no lock."
        }
        GoalName::CommittedReads => {
            "Send all writes of a transaction in one message, and apply them in one step."
        }
        _ => return None,
    })
}
