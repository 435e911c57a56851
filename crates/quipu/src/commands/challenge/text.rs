//! Prints the grade of a challenge with all details, for `--verbose`. `brief` shares some of its parts.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quipu_harness::check::{Checked, FindingName, GoalName, Validity};
use quipu_harness::history::{ExtraRun, Plan};
use quipu_harness::report::MessagesSpent;
use quipu_harness::report::catalog::SEARCH;
use quipu_harness::report::summary::LESSON_LABEL;
use quipu_harness::run::placement::Promise;
use quipu_harness::run::reliance::Reliance;
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::text::counted;
use quipu_lessons::grade::challenge::{
    Classified, Executed, Grade, Outcome, Part, Placement, Tally,
};

use super::brief::{print_page, print_unmet};
use super::session::{SLOW_STORE, Session, replay_command, report};
use super::shrink;
use crate::node_flags::NodeFlags;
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
    /// Prints a section for each part of the challenge.
    pub(super) fn print_parts(&self) {
        let grade = self.grade;
        self.print_search();

        // A counterexample is shorter than any shrunk run.
        let mut should_shrink = grade.counterexample().is_none();
        for executed in &grade.attempt.runs {
            match executed.job.part {
                Part::Long(index) => self.print_run(index, executed),
                Part::Seeded => {
                    self.print_heading("in a short run with another seed");
                    print_line("");
                    report(executed).print_with_goals();
                }
                Part::PlacedFault | Part::Reliance => continue,
            }
            if should_shrink && executed.outcome() == Outcome::Failed {
                let directory = self.subdirectory("shrunk");
                shrink::print_shortest(self.session.simulated, report(executed), &directory);
            }
            should_shrink &= !executed.has_wrong_history();
        }

        if let Some(placement) = &grade.attempt.placement {
            self.print_placement(placement);
        }
    }

    /// Names the lesson about the cause of a refusal, or else the challenge's own page of the course.
    pub(super) fn print_lesson(&self) {
        let cause = self.checks_of_failure().and_then(|it| it.causes.first());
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
        print_line("");
        if grade.attempt.seeded_runs > 0 {
            let runs = counted(grade.attempt.seeded_runs, "short run");
            print_field(
                "seeded runs",
                format!("{runs} with other seeds had the right sums"),
            );
        }
        if let Some(tally) = &grade.tally {
            self.print_tally(tally);
        }
        self.print_maelstrom();

        if grade.outcome() != Outcome::Interrupted {
            grade.unmet_goals().into_iter().for_each(print_unmet);
        }
        match &grade.reliance {
            Ok(Some(class)) => print_reliance(
                class.reliance.map_or("unknown", Reliance::name),
                &reliance_sentence(class),
                class.shown_by.files.dir.path(),
            ),
            Ok(None) => {}
            Err(error) => error.clone().warn("cannot tell what the counter relies on"),
        }
        if let Some(found) = grade.slow_store() {
            let directory = self.subdirectory(SLOW_STORE);
            print_reliance("timely-answers", &found.slow_store_sentence(), &directory);
        }

        // The summary of a run names its page. A counterexample has no summary.
        if grade.counterexample().is_some() {
            print_page(&self.subdirectory(SEARCH));
        }
        if matches!(grade.outcome(), Outcome::Failed | Outcome::Crashed) {
            self.print_lesson();
        }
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
        if let Some(found) = self.grade.counterexample() {
            let story = found.failure.lines();
            story
                .iter()
                .chain(&self.real_time_lines(&story))
                .for_each(print_text);
        }
    }

    /// The mistakes that the requests of a counterexample with this story cause in real time.
    pub(super) fn real_time_lines(&self, story: &[String]) -> Vec<String> {
        // All nodes run the same program, so one mistake of each kind is enough.
        let mut kinds = BTreeSet::new();
        let mistakes = self
            .grade
            .mistakes
            .iter()
            .filter(|it| kinds.insert(it.kind));
        let lines = mistakes.map(|mistake| {
            // An exit ends with the node's last line on stderr, which the story usually has too.
            let mut text = mistake.to_string();
            let last_line = text.lines().last().unwrap_or_default().trim();
            if story.iter().any(|line| line.contains(last_line)) {
                text = format!("{} {} there too", mistake.node, mistake.kind.description());
            }
            format!("in real time {text}")
        });
        lines.collect()
    }

    /// Shows where the messages of a run went, beside those of Quipu's solution. Empty unless their number is a goal.
    pub(super) fn messages_spent(&self, executed: &Executed<Session<'_>>) -> Vec<String> {
        let options = &executed.job.options;
        let mut goals = executed.checked.goals.iter();
        let is_goal = goals.any(|goal| goal.name == GoalName::MessagesPerOperation);
        let Some(spent) = is_goal
            .then(|| MessagesSpent::of(options, &executed.run))
            .flatten()
        else {
            return Vec::new();
        };

        let solution = NodeFlags::default().with_node(self.session.challenge.solution());
        let make = solution.constructor(options.workload);
        let is_other = self.session.label() != solution.label(options.workload);
        let simulated = is_other.then(|| {
            simulate(
                options,
                &Plan::Random,
                world_seed(options.seed),
                &make,
                true,
            )
        });
        let beside = simulated.and_then(|it| MessagesSpent::of(options, &it.ok()?.0));
        spent.lines(beside.as_ref())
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
        report(executed).print_with_goals();

        let spent = self.messages_spent(executed);
        if !spent.is_empty() {
            print_line(format!("\n{}", spent.join("\n")));
        }
    }

    fn print_placement(&self, placement: &Placement) {
        let mut runs = self.grade.attempt.runs.iter();
        let failed = runs.find(|it| it.job.part == Part::PlacedFault);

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
        print_placed_fault(failed);
        print_line("");
        report(failed).print_with_goals();
    }

    pub(super) fn print_tally(&self, tally: &Tally) {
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

    /// Prints Maelstrom's verdict beside Quipu's.
    fn print_maelstrom(&self) {
        let maelstrom = self.grade.attempt.maelstrom();
        let Some(maelstrom) = maelstrom.filter(|_| self.grade.outcome() <= Outcome::Failed) else {
            return;
        };

        let [theirs, ours] = [maelstrom, self.validity()].map(Validity::word);
        print_field(
            "Maelstrom",
            format!("{theirs}, by its checks of the official test, which Quipu reimplements"),
        );
        print_field(
            "Quipu",
            format!("{ours}, by its checks of the challenge's goals"),
        );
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
    pub(super) fn failed_run(&self) -> Option<&'a Executed<Session<'a>>> {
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

    /// The checks of the counterexample, or else of the failed run.
    pub(super) fn checks_of_failure(&self) -> Option<&'a Checked> {
        match self.grade.counterexample() {
            Some(found) => Some(&found.counterexample.checked),
            None => self.failed_run().map(|failed| &failed.checked),
        }
    }

    pub(super) fn subdirectory(&self, name: &str) -> PathBuf {
        self.session.directory(self.grade.attempt.seed).join(name)
    }
}

fn print_reliance(name: &str, sentence: &str, directory: &Path) {
    print_field("relies on", name);
    print_field("", sentence);
    print_field("", format!("See the run: {}", replay_command(directory)));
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
