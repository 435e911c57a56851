//! Prints the grade of a challenge for people.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;

use quipu_harness::check::{FindingName, GoalName, ReadCheckName, Validity};
use quipu_harness::history::ExtraRun;
use quipu_harness::report::summary::{self, LESSON_LABEL};
use quipu_harness::run::placement::Promise;
use quipu_harness::run::reliance::Reliance;
use quipu_harness::text::counted;
use quipu_lessons::grade::challenge::{
    Classified, Executed, Grade, Outcome, Part, Placement, Tally,
};

use super::session::{SEARCH, SLOW_STORE, Session, replay_command, report};
use super::{Output, shrink};
use crate::terminal::{Paint, print_field, print_line, print_text};
use crate::test_flags::program_name;

const OVERLOADED: &str = "The counter failed while this machine was overloaded, which can make its requests time out. \
                          Close other programs, or add --virtual.";

/// The text about a grade.
pub(super) struct Text<'a> {
    pub session: &'a Session<'a>,
    pub grade: &'a Grade<Session<'a>>,
}

impl<'a> Text<'a> {
    /// Prints a section for each part of the challenge. Brief output has only the runs that have not passed, and none
    /// if there is a counterexample.
    pub(super) fn print_parts(&self) {
        let grade = self.grade;
        if !self.is_brief() {
            self.print_search();
        } else if grade.counterexample().is_some() {
            return;
        }

        // A counterexample is shorter than any shrunk run. Brief output has its story at the end.
        let mut should_shrink = grade.counterexample().is_none() && !self.is_brief();
        for executed in &grade.attempt.runs {
            let Part::Long(index) = executed.job.part else {
                continue;
            };
            if !self.is_brief() || executed.outcome() != Outcome::Passed {
                self.print_run(index, executed);
            }
            if should_shrink {
                self.print_shrunk(executed);
            }
            should_shrink &= !executed.has_wrong_history();
        }

        if let Some(placement) = &grade.attempt.placement {
            self.print_placement(placement);
        }
    }

    /// Ends brief output with the story of the failure, so that it stays on the screen.
    pub(super) fn print_story(&self) {
        if !self.is_brief() {
            return;
        }
        if self.grade.counterexample().is_some() {
            print_line("");
            return self.print_counterexample();
        }
        let Some(failed) = self.failed_run() else {
            return;
        };

        let mut lines = summary::explanation(&failed.job.options, &failed.run, &failed.checked);
        lines.retain(|line| !line.starts_with(LESSON_LABEL));
        if !lines.is_empty() {
            print_line("");
        }
        lines.into_iter().for_each(print_text);

        if failed.job.part == Part::PlacedFault {
            print_line("");
            print_placed_fault(failed);
        } else {
            self.print_shrunk(failed);
        }
    }

    /// Names the lesson about the cause of a refusal, or else the challenge's own page of the course.
    pub(super) fn print_lesson(&self) {
        let checked = match self.grade.counterexample() {
            Some(found) => Some(&found.counterexample.checked),
            None => self.failed_run().map(|failed| &failed.checked),
        };
        let cause = checked.and_then(|checked| checked.causes.first());
        let topic = cause.map(|cause| cause.lesson).filter(|it| !it.is_empty());

        let topic = topic.map_or_else(
            || format!("--open {}", self.session.challenge),
            str::to_owned,
        );
        print_field(LESSON_LABEL, format!("{} learn {topic}", program_name()));
    }

    /// Prints the lines that lead to the verdict.
    pub(super) fn print_summary(&self) {
        let grade = self.grade;
        let is_overview = self.is_brief() && grade.outcome() == Outcome::Passed;
        if is_overview {
            self.print_overview();
        } else {
            print_line("");
        }
        if let Some(tally) = &grade.tally {
            self.print_tally(tally);
        }
        self.print_maelstrom();

        if grade.outcome() != Outcome::Interrupted {
            for goal in grade.unmet_goals() {
                let is_missed = goal.validity == Some(Validity::Invalid);
                print_field(
                    if is_missed { "not met" } else { "not checked" },
                    goal.quoted(),
                );
            }
        }
        match &grade.reliance {
            Ok(Some(classified)) => self.print_class(classified),
            Ok(None) => {}
            Err(error) => error.clone().warn("cannot tell what the counter relies on"),
        }
        if let Some(found) = grade.slow_store() {
            let directory = self.session.directory(grade.attempt.seed).join(SLOW_STORE);
            self.print_reliance("timely-answers", &found.slow_store_sentence(), &directory);
        }

        // The summary of a run names its page. The overview and a counterexample have no summary.
        let directory = match grade.attempt.runs.first() {
            _ if grade.counterexample().is_some() => {
                self.session.directory(grade.attempt.seed).join(SEARCH)
            }
            Some(first) if is_overview => first.files.dir.path().to_owned(),
            _ => return,
        };
        print_field("page", directory.join("index.html").display());
    }

    pub(super) fn print_verdict(&self) {
        let mut findings = self
            .grade
            .attempt
            .runs
            .iter()
            .flat_map(|it| &it.checked.findings);
        let was_overloaded =
            findings.any(|it| it.name == FindingName::Overload && it.validity == Validity::Unknown);
        let result = match self.grade.outcome() {
            Outcome::Passed => "passed",
            Outcome::Failed => "failed",
            Outcome::Unknown if was_overloaded => {
                "has no verdict: this machine was overloaded. Close other programs, or add --virtual"
            }
            Outcome::Unknown => "has no verdict: a run was inconclusive",
            Outcome::Interrupted => "was interrupted",
            Outcome::Crashed => "failed: a node crashed",
        };

        let verdict = format!("Challenge {} {result}.", self.session.challenge);
        print_text(Paint::of_stdout().coloured(self.validity(), &verdict));
    }

    fn print_search(&self) {
        let coverage = self.coverage();
        if self.grade.counterexample().is_some() || !coverage.is_empty() {
            self.print_heading("in short executions");
            print_line("");
        }
        self.print_counterexample();
        for (index, clause) in coverage.iter().enumerate() {
            print_field(if index == 0 { "searched" } else { "" }, clause);
        }
    }

    fn print_counterexample(&self) {
        let Some(found) = self.grade.counterexample() else {
            return;
        };
        let story = found.failure.lines();
        story.iter().for_each(print_text);

        // All nodes run the same program, so one mistake of each kind is enough.
        let mut kinds = BTreeSet::new();
        for mistake in self
            .grade
            .mistakes
            .iter()
            .filter(|it| kinds.insert(it.kind))
        {
            // An exit ends with the node's last line on stderr, which the story usually has too.
            let mut text = mistake.to_string();
            let last_line = text.lines().last().unwrap_or_default().trim();
            if story.iter().any(|line| line.contains(last_line)) {
                text = format!("{} {} there too", mistake.node, mistake.kind.description());
            }
            print_field("in real time", text);
        }
    }

    fn print_shrunk(&self, executed: &Executed<Session<'_>>) {
        if executed.outcome() == Outcome::Failed {
            let directory = self
                .session
                .directory(self.grade.attempt.seed)
                .join("shrunk");
            shrink::print_shortest(self.session.simulated, report(executed), &directory);
        }
    }

    /// Prints the summary of a run with its goals. Brief output leaves its explanation to [`Self::print_story`].
    fn print_report(&self, executed: &Executed<Session<'_>>) {
        let summarize = if self.is_brief() {
            summary::results
        } else {
            summary::lines
        };
        report(executed).print_with_goals(summarize);
    }

    fn print_run(&self, index: usize, executed: &Executed<Session<'_>>) {
        let options = &executed.job.options;
        let count = self.session.plan.runs.len();
        let mut heading = options.run_title().unwrap_or_default();
        if count > 1 {
            heading = format!("{heading} (run {} of {count})", index + 1);
        }

        print_text(format!("\n{}", Paint::of_stdout().bold(&heading)));
        if let Some(text) = options.extra_run.and_then(description) {
            print_text(text);
        }
        print_line("");
        self.print_report(executed);
    }

    fn print_placement(&self, placement: &Placement) {
        let mut runs = self.grade.attempt.runs.iter();
        let failed = runs.find(|it| it.job.part == Part::PlacedFault);
        if self.is_brief() && failed.is_none() {
            return;
        }

        let describe = |promise: &Promise| match promise {
            Promise::Kills => "A node is killed after each of its messages in turn.",
            Promise::Drops => "Each message between nodes is lost in turn.",
            Promise::Delays => "Each message between nodes is delayed in turn.",
        };
        let faults: Vec<_> = placement.promises.iter().map(describe).collect();
        self.print_heading("in short runs with one fault each");
        print_text(format!("{}\n", faults.join(" ")));

        let Some(failed) = failed else {
            return print_field("searched", describe_success(placement));
        };
        if !self.is_brief() {
            print_placed_fault(failed);
            print_line("");
        }
        self.print_report(failed);
    }

    /// Summarizes the parts of a challenge that has passed, in place of their own sections.
    fn print_overview(&self) {
        let attempt = &self.grade.attempt;
        if let Some(clause) = self.coverage().first() {
            print_field("searched", clause);
        } else if let Some(placement) = &attempt.placement {
            print_field("short runs", describe_success(placement));
        }
        if let Some(first) = attempt.runs.first() {
            let lines = summary::results(&first.job.options, &first.run, &first.checked);
            let has_faults = !first.job.options.nemesis.is_empty();
            let is_shown = |line: &&String| {
                line.starts_with("final reads ") || has_faults && line.starts_with("faults ")
            };
            lines.iter().filter(is_shown).for_each(print_text);
        }

        // Any node that answers at all meets these.
        let basic = [
            GoalName::Finding(FindingName::Stats),
            GoalName::ReadCheck(ReadCheckName::FinalReadsPresent),
        ];
        let goals = attempt.goals().filter(|goal| !basic.contains(&goal.name));
        let mut demands = BTreeSet::new();
        for goal in goals.filter(|goal| demands.insert(&goal.demand)) {
            match goal.value {
                Some(_) => print_field(
                    goal.status(),
                    format!("{} ({})", goal.demand, goal.measured),
                ),
                None => print_field(goal.status(), &goal.demand),
            }
        }
    }

    fn print_tally(&self, tally: &Tally) {
        let Tally {
            passed,
            maelstrom_passed,
            ..
        } = tally;
        let all = counted(tally.seeds, "seed");
        print_field(
            "seeds",
            format!("{passed} of {all} passed; Maelstrom's own checks pass {maelstrom_passed}"),
        );
        for (goal, seeds) in &tally.unmet {
            print_field("", format!("{seeds} did not meet the goal \"{goal}\""));
        }

        let attempt = &self.grade.attempt;
        if let Some(last) = attempt.runs.last() {
            let directory = last.files.dir.path().display();
            print_field(
                "",
                format!("the rest is about seed {}, in {directory}/", attempt.seed),
            );
        }
    }

    /// Prints Maelstrom's verdict beside Quipu's. Brief output has it only if the two differ, or if it does not show the run.
    fn print_maelstrom(&self) {
        let outcome = self.grade.outcome();
        let Some(maelstrom) = self.grade.attempt.maelstrom() else {
            if outcome == Outcome::Failed && !self.is_brief() {
                print_field(
                    "Maelstrom",
                    "not run to its end, because a short run has failed; --verbose completes the official test",
                );
            }
            return;
        };
        let is_evident = maelstrom == self.validity() && self.grade.counterexample().is_none();
        if outcome > Outcome::Failed || self.is_brief() && is_evident {
            return;
        }

        print_field(
            "Maelstrom",
            format!(
                "{}, by its checks of the official test, which Quipu reimplements",
                maelstrom.word()
            ),
        );
        if !self.is_brief() {
            print_field(
                "Quipu",
                format!(
                    "{}, by its checks of the challenge's goals",
                    self.validity().word()
                ),
            );
        }
    }

    fn print_class(&self, classified: &Classified<Session<'_>>) {
        if !self.is_brief() || classified.reliance != Some(Reliance::SequentialConsistency) {
            let name = classified.reliance.map_or("unknown", Reliance::name);
            let directory = classified.shown_by.files.dir.path();
            self.print_reliance(name, &reliance_sentence(classified), directory);
        } else if self.grade.slow_store().is_none() {
            // Nothing goes wrong in its run, so that is not worth reading.
            print_field("relies on", "sequential consistency only, as far as tested");
        }
    }

    fn print_reliance(&self, name: &str, sentence: &str, directory: &Path) {
        let command = replay_command(directory);
        match sentence.strip_prefix("The counter relies on ") {
            Some(rest) if self.is_brief() => {
                print_field("relies on", rest);
                print_field("", command);
            }
            _ => {
                print_field("relies on", name);
                print_field("", sentence);
                print_field("", format!("See the run: {command}"));
            }
        }
    }

    fn print_heading(&self, part: &str) {
        let challenge = self.session.challenge;
        let heading = format!("Challenge {challenge}: {}, {part}", challenge.title());
        print_text(format!("\n{}", Paint::of_stdout().bold(&heading)));
    }

    /// The clauses that say what a search without a failure has covered.
    fn coverage(&self) -> Vec<String> {
        let searched = self.grade.searched.iter().filter(|it| it.found.is_none());
        searched.flat_map(|it| it.coverage.clauses()).collect()
    }

    /// The first run with the worst outcome, unless all have passed.
    fn failed_run(&self) -> Option<&'a Executed<Session<'a>>> {
        let attempt = &self.grade.attempt;
        let failed = attempt
            .runs
            .iter()
            .filter(|it| it.outcome() != Outcome::Passed);
        failed.min_by_key(|it| Reverse(it.outcome()))
    }

    fn validity(&self) -> Validity {
        match self.grade.outcome() {
            Outcome::Passed => Validity::Valid,
            Outcome::Unknown | Outcome::Interrupted => Validity::Unknown,
            Outcome::Failed | Outcome::Crashed => Validity::Invalid,
        }
    }

    fn is_brief(&self) -> bool {
        self.session.output == Output::Brief
    }
}

/// Explains the class of a counter.
pub(super) fn reliance_sentence(classified: &Classified<Session<'_>>) -> String {
    let Classified { reliance, shown_by } = classified;
    match reliance {
        Some(reliance) => reliance.sentence(&shown_by.run, &shown_by.checked),
        None => OVERLOADED.to_owned(),
    }
}

/// Prints the fault and the steps of a short run that has failed.
fn print_placed_fault(failed: &Executed<Session<'_>>) {
    if failed.run.interrupted {
        return;
    }
    let fault = failed.run.describe_placed_fault(&failed.job.options);
    print_field(
        "fails when",
        fault
            .as_deref()
            .unwrap_or("requests have this timing, without any fault"),
    );
    shrink::print_story(report(failed));
}

fn describe_success(placement: &Placement) -> String {
    let faults = counted(placement.tried + placement.skipped, "fault");
    match (placement.tried, placement.skipped) {
        (0, 0) => "nothing, because the nodes sent each other no message".into(),
        (_, 0) => format!("{faults}, and no run failed"),
        (tried, _) => {
            format!("{tried} of {faults}, and no run failed; another seed selects others")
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
