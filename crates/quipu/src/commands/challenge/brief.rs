//! The default output of a challenge, which fits one screen.
//!
//! A pass lists its goals. A refusal tells the story of one failure, and says whether Fly's own test would notice it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quipu_harness::check::{FindingName, Goal, GoalName, ReadCheckName, Validity};
use quipu_harness::report::catalog::SEARCH;
use quipu_harness::report::{brief_story, summary};
use quipu_harness::run::reliance::Reliance;
use quipu_harness::text::{counted, with_commas};
use quipu_lessons::grade::challenge::{Executed, Outcome, Part};
use quipu_lessons::grade::{Found, Length};

use super::session::{SLOW_STORE, Session, replay_command, report};
use super::text::{Text, reliance_sentence};
use super::{maelstrom, shrink};
use crate::terminal::{print_field, print_line, print_text};

impl Text<'_> {
    /// Prints all that leads to the verdict.
    pub(super) fn print_brief(&self) {
        if self.grade.outcome() == Outcome::Passed {
            return self.print_pass();
        }

        let page = self.print_story();
        if let Some(tally) = &self.grade.tally {
            self.print_tally(tally);
        }
        for goal in self.missed_goals() {
            print_unmet(goal);
        }
        if matches!(self.grade.outcome(), Outcome::Failed | Outcome::Crashed) {
            if let Some(sentence) = maelstrom::sentence(self) {
                print_field("Maelstrom", sentence);
            }
            self.print_lesson();
        }
        if let Some(directory) = page {
            print_page(&directory);
        }
    }

    /// Prints the story of the failure. Returns the directory of its page.
    pub(super) fn print_story(&self) -> Option<PathBuf> {
        let (lines, directory) = match self.grade.counterexample() {
            Some(found) => (self.story_of_search(found), self.subdirectory(SEARCH)),
            None => self.story_of_run(self.failed_run()?),
        };
        print_line("");
        if !lines.is_empty() {
            lines.into_iter().for_each(print_text);
            print_line("");
        }
        Some(directory)
    }

    fn story_of_search(&self, found: &Found) -> Vec<String> {
        let mut lines = found.failure.lines_of(Length::Brief);
        lines.extend(self.real_time_lines(&lines));
        lines
    }

    /// The story of the shortest run that fails in the same way. A run that only misses a limit has none, and shows
    /// where its messages went.
    fn story_of_run(&self, failed: &Executed<Session<'_>>) -> (Vec<String>, PathBuf) {
        let options = &failed.job.options;
        let shrunk = (failed.outcome() == Outcome::Failed).then(|| {
            shrink::shortest(
                self.session.simulated,
                report(failed),
                &self.subdirectory("shrunk"),
            )
        });
        if let Some((options, shrunk)) = shrunk.flatten() {
            let lines = brief_story(&options, &shrunk.run, &shrunk.checked);
            return (lines, shrunk.dir.path().to_owned());
        }

        let mut lines = brief_story(options, &failed.run, &failed.checked);
        if lines.is_empty() {
            lines = self.messages_spent(failed);
        } else if failed.job.part == Part::PlacedFault
            && let Some(fault) = failed.run.describe_placed_fault(options)
        {
            lines.push(format!("Fault in this run: {fault}."));
        }
        (lines, failed.files.dir.path().to_owned())
    }

    /// The goals that the failure in the story misses. After an exit, the others were not really tested.
    fn missed_goals(&self) -> Vec<&Goal> {
        let checked = match self.grade.outcome() {
            Outcome::Failed | Outcome::Unknown => self.checks_of_failure(),
            Outcome::Passed | Outcome::Interrupted | Outcome::Crashed => None,
        };
        let mut goals: Vec<_> = checked.iter().flat_map(|it| &it.goals).collect();
        let worst = goals.iter().filter_map(|goal| goal.validity).max();
        goals.retain(|goal| goal.validity == worst && worst > Some(Validity::Valid));
        goals
    }

    fn print_pass(&self) {
        let attempt = &self.grade.attempt;
        print_field("covered", self.covered());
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

        if let Some(tally) = &self.grade.tally {
            self.print_tally(tally);
        }
        self.print_reliances();
        if let Some(first) = attempt.runs.first() {
            print_page(first.files.dir.path());
        }
    }

    /// All that a node has passed: `the official test, 2 other runs, 12 seeded runs, 2,633 executions`.
    fn covered(&self) -> String {
        let attempt = &self.grade.attempt;
        let extra = attempt
            .runs
            .iter()
            .filter(|it| it.job.options.extra_run.is_some());
        let placed = attempt.placement.as_ref().map_or(0, |it| it.tried);
        let short_runs = extra.count() + attempt.seeded_runs + placed;

        let mut parts = vec!["the official test".to_owned()];
        if short_runs > 0 {
            parts.push(counted(short_runs, "short run"));
        }
        if let Some(searched) = &self.grade.searched {
            let executions = with_commas(searched.coverage.executions().into());
            let search = format!("a search of {}", counted(executions, "execution"));
            parts.push(match searched.coverage.limit {
                Some(_) => format!("{search}, which has reached its limit"),
                None => search,
            });
        }
        parts.join(", ")
    }

    fn print_reliances(&self) {
        let slow_store = self.grade.slow_store();
        match &self.grade.reliance {
            Ok(Some(best)) if best.reliance == Some(Reliance::SequentialConsistency) => {
                // Nothing goes wrong in its run, so that is not worth reading.
                if slow_store.is_none() {
                    print_field("relies on", "sequential consistency only, as far as tested");
                }
            }
            Ok(Some(class)) => {
                print_reliance(&reliance_sentence(class), class.shown_by.files.dir.path());
            }
            Ok(None) => {}
            Err(error) => error.clone().warn("cannot tell what the counter relies on"),
        }
        if let Some(found) = slow_store {
            print_reliance(&found.slow_store_sentence(), &self.subdirectory(SLOW_STORE));
        }
    }
}

pub(super) fn print_unmet(goal: &Goal) {
    let is_missed = goal.validity == Some(Validity::Invalid);
    print_field(
        if is_missed { "not met" } else { "not checked" },
        goal.quoted(),
    );
}

pub(super) fn print_page(directory: &Path) {
    print_field("page", directory.join("index.html").display());
}

fn print_reliance(sentence: &str, directory: &Path) {
    let rest = sentence.strip_prefix("The counter relies on ");
    print_field("relies on", rest.unwrap_or(sentence));
    print_field("", replay_command(directory));
}
