//! One attempt at a challenge: its runs with one seed, and the verdict on all of them.
//!
//! An *official* run has the options of the challenge's own Maelstrom test. An *extra* run ([`ExtraRun`]) provokes a
//! bug that those find only by luck. A [`Goal`] is one requirement, with its verdict.

use std::path::{Path, PathBuf};

use quipu_harness::check::{Checked, FindingName, Goal, GoalName, ReadCheckName, Validity};
use quipu_harness::history::{Challenge, ExtraRun, Options, Run};
use quipu_harness::report::results;
use quipu_harness::run::placement::FaultSearch;
use serde_json::{Value as Json, json};

use super::{search, shrink};
use crate::commands::report::{Style, run_dir_path};
use crate::commands::test::{CompletedTest, NodeUnderTest, Repeat};
use crate::exit::{Exit, Status};
use crate::terminal::{Paint, eprint_line, print_line};

/// The runs of a challenge with one seed.
pub(super) struct Attempt<'a> {
    pub challenge: Challenge,
    pub seed: u64,
    pub subject: NodeUnderTest<'a>,
    /// The shell command that repeats the attempt.
    pub command: String,
    pub runs: Vec<Options>,
}

/// The output of each run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Output {
    /// Its files and its summary.
    Summary,
    /// Its files, and a heading on stderr.
    Files,
    /// Nothing but the logs of its nodes.
    Nothing,
}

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
    results: Vec<Json>,
    /// The directory whose subdirectories hold the short runs. They stay out of `store/latest`, which scripts read.
    pub directory: PathBuf,
    /// The result of the search with placed faults, or null if there was none.
    search: Json,
}

impl Attempt<'_> {
    /// Executes the runs, until one crashes or is interrupted. Skips the extra runs once a history was not valid.
    /// If all are valid, the search with placed faults follows.
    ///
    /// `out` replaces the default directory. `repeat` applies only to the first run.
    pub(super) fn run(&self, out: Option<&Path>, output: Output, repeat: Repeat) -> Outcome {
        let mut outcome = Outcome {
            status: Status::Passed,
            error: None,
            maelstrom: None,
            unmet: Vec::new(),
            was_overloaded: false,
            results: Vec::new(),
            directory: out.map_or_else(|| self.directory(None, 0), Path::to_owned),
            search: Json::Null,
        };
        let mut worst = Validity::Valid;
        let mut has_invalid_history = false;

        for (index, options) in self.runs.iter().enumerate() {
            // An extra run would show the same failure again, under a misleading name.
            if options.extra_run.is_some() && has_invalid_history {
                break;
            }

            let repeat = if index == 0 { repeat } else { Repeat::Once };
            let tested = match self.run_one(index, &self.directory(out, index), output, repeat) {
                Ok(tested) => tested,
                Err(error) => {
                    return Outcome {
                        status: Status::Crashed,
                        error: Some(error),
                        ..outcome
                    };
                }
            };

            outcome.record_run(options, &tested);
            let status = tested.report(options).status();
            if !status.is_finished() {
                return Outcome { status, ..outcome };
            }

            let checked = &tested.checked;
            if output == Output::Summary && !has_invalid_history {
                shrink::print_shortest(self.subject, &tested, &outcome.directory.join("shrunk"));
            }
            worst = worst.max(checked.verdict);
            has_invalid_history |=
                checked.workload().validity.max(checked.maelstrom) != Validity::Valid;
        }

        outcome.status = worst.into();
        if worst == Validity::Valid
            && let Err(error) = self.place_faults(output, &mut outcome)
        {
            outcome.status = Status::Crashed;
            outcome.error = Some(error);
        }
        outcome
    }

    /// Searches with placed faults if the challenge has faults, and adds the result to `outcome`.
    fn place_faults(&self, output: Output, outcome: &mut Outcome) -> Result<(), Exit> {
        let Some(plan) = FaultSearch::of_challenge(&self.runs, self.subject.is_real_time()) else {
            return Ok(());
        };

        let directory = outcome.directory.join("placed-fault");
        let found = search::run(self, &plan, &directory, output)?;
        outcome.search = found.report;
        if let Some((options, tested)) = found.failure {
            outcome.record_run(&options, &tested);
            outcome.status = tested.report(&options).status();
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
            "placed-faults": outcome.search,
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

        match output {
            Output::Summary => {
                print_line(format!(
                    "{}{}",
                    if index > 0 { "\n" } else { "" },
                    Paint::of_stdout().bold(&heading)
                ));
                if let Some(text) = options.extra_run.and_then(description) {
                    print_line(text);
                }
                print_line("");
            }
            Output::Files => eprint_line(heading),
            Output::Nothing => {}
        }

        let tested = self
            .subject
            .run_as(self.command.clone(), options, Some(directory), repeat)?;
        match output {
            Output::Summary => drop(tested.report(options).write_and_print(Style::Goals)?),
            Output::Files => drop(tested.report(options).write()?),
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

impl Outcome {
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

    /// Adds a finished run.
    fn record_run(&mut self, options: &Options, tested: &CompletedTest) {
        let CompletedTest {
            labels,
            run,
            checked,
            dir,
            ..
        } = tested;
        if options.extra_run.is_none() {
            self.maelstrom = self.maelstrom.max(Some(checked.maelstrom));
        }

        for goal in &checked.goals {
            let is_listed =
                |listed: &Goal| listed.name == goal.name && listed.validity == goal.validity;
            if goal.validity > Some(Validity::Valid) && !self.unmet.iter().any(is_listed) {
                self.unmet.push(goal.clone());
            }
        }

        let all = results::to_json(options, &labels.node, run, checked);
        let mut result = json!({
            "result": tested.report(options).status().name(),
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
