//! The result of grading a task, and its text for a terminal.

use quipu_harness::model_check::Coverage;
use quipu_harness::text::counted;

use super::SubjectError;
use super::deadline::Lateness;
use super::failure::Failure;
use crate::stats::Table;

/// The result of grading a node.
#[derive(Clone, Debug)]
pub struct Grade {
    /// The short executions that were searched, unless the search has found a failure.
    pub coverage: Option<Coverage>,
    /// The number of test runs with different seeds, including one that has failed.
    pub runs: u64,
    /// The number of scripted scenes.
    pub scenes: u64,
    /// The verdict.
    pub verdict: Verdict,
    /// The merge laws and goals that a node misses besides failing a test run.
    pub unmet: Vec<String>,
    /// The measurements, if the task has *trials*: loads with goals, such as a latency.
    pub table: Option<Table>,
}

/// The verdict on a node. Code in sentences is in backticks.
#[derive(Clone, Debug)]
pub enum Verdict {
    /// The node solves the task.
    Solved,
    /// The test runs pass, but the node misses these requirements.
    Unmet(Vec<String>),
    /// The node would solve the task with a later deadline. The failure is a short run that misses the deadline.
    TooSlow(Lateness, Box<Failure>),
    /// A short execution or a test run fails.
    Wrong(Box<Failure>),
    /// The node does not start, crashes, or cannot be simulated.
    Broken(SubjectError),
    /// The caller has ended the grading.
    Interrupted,
}

impl Grade {
    /// True if the node solves the task.
    pub const fn is_solved(&self) -> bool {
        matches!(self.verdict, Verdict::Solved)
    }

    /// The grade as text for a terminal. The verdict comes last, where it stays visible.
    pub fn lines(&self) -> Vec<String> {
        let runs = counted(self.runs, "run");
        let scenes = counted(self.scenes, "scripted test");
        let table = self.table.iter().flat_map(table_lines).collect();

        let (details, verdict) = match &self.verdict {
            Verdict::Solved => (
                self.coverage.iter().flat_map(coverage_lines).collect(),
                format!("Solved: correct in {runs} and {scenes}."),
            ),
            Verdict::Unmet(reasons) => (
                bullets(reasons),
                format!(
                    "Not solved yet: the node passes {runs} with random requests, but not the checks above."
                ),
            ),
            Verdict::TooSlow(late, failure) => (
                failure.lines(),
                format!("{} With more time, it passes {runs}.", late.sentence),
            ),
            Verdict::Wrong(failure) => (
                failure.lines(),
                match failure.seed {
                    Some(seed) => format!("Wrong: the run with seed {seed} fails."),
                    None => "Wrong: this execution fails.".into(),
                },
            ),
            Verdict::Broken(error) => (
                error.to_string().lines().map(str::to_owned).collect(),
                "The node does not run.".into(),
            ),
            Verdict::Interrupted => (Vec::new(), format!("Interrupted after {runs}.")),
        };

        let paragraphs = [table, details, bullets(&self.unmet), vec![verdict]];
        paragraphs
            .into_iter()
            .filter(|lines| !lines.is_empty())
            .collect::<Vec<_>>()
            .join(&String::new())
    }
}

fn coverage_lines(coverage: &Coverage) -> Vec<String> {
    let clauses = coverage.clauses().into_iter();
    clauses
        .map(|clause| format!("Searched: {clause}."))
        .collect()
}

fn bullets(reasons: &[String]) -> Vec<String> {
    reasons.iter().map(|reason| format!("- {reason}")).collect()
}

fn table_lines(table: &Table) -> Vec<String> {
    let rows = || std::iter::once(&table.head).chain(&table.rows);
    let width = |column: usize| rows().map(|row| row[column].len()).max().unwrap_or(0);
    let line = |row: &Vec<String>| {
        let cells = row
            .iter()
            .enumerate()
            .map(|(column, cell)| format!("{cell:<0$}", width(column)));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows().map(line).collect()
}
