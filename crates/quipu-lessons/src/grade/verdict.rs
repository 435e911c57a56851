//! The result of grading a task, and its text for a terminal.

use std::collections::BTreeMap;

use quipu_harness::report::summary::{MISTAKE_LABEL, STDERR_LABEL};
use quipu_harness::text::{counted, printable};

use super::SubjectError;
use super::deadline::Lateness;
use super::runs::Failure;
use super::story::Line;
use crate::plain::wrapped;
use crate::stats::Table;

/// The columns at which the steps of a story are wrapped.
const WIDTH: usize = 100;
/// The maximum width of all nodes' values side by side.
const MAX_VALUES_WIDTH: usize = 35;
/// The maximum number of steps that are printed.
const MAX_STEPS: usize = 40;

/// The result of grading a node.
#[derive(Clone, Debug)]
pub struct Grade {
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
    /// The node would solve the task with a later deadline.
    TooSlow(Lateness),
    /// A test run fails.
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
        let scenes = counted(self.scenes, "scripted scene");
        let table = self.table.iter().flat_map(table_lines).collect();

        let (details, verdict) = match &self.verdict {
            Verdict::Solved => (
                Vec::new(),
                format!("Solved: correct in {runs} and {scenes}."),
            ),
            Verdict::Unmet(reasons) => (
                bullets(reasons),
                format!(
                    "Not solved yet: the node passes {runs} with random requests, but not the checks above."
                ),
            ),
            Verdict::TooSlow(late) => (
                Vec::new(),
                format!("{} With more time, it passes {runs}.", late.sentence),
            ),
            Verdict::Wrong(failure) => (
                failure_lines(failure),
                format!("Wrong: run {} fails.", self.runs),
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

fn bullets(reasons: &[String]) -> Vec<String> {
    reasons.iter().map(|reason| format!("- {reason}")).collect()
}

/// The story of a failure, with `>` at its wrong step, and the nodes' mistakes and last log lines.
fn failure_lines(failure: &Failure) -> Vec<String> {
    let mut lines = vec!["The shortest failing run that was found:".to_owned()];
    let (outcomes, steps): (Vec<_>, Vec<_>) = failure.story.iter().partition(|line| line.outcome);
    lines.extend(step_lines(&steps));
    lines.push(String::new());
    lines.extend(outcomes.into_iter().map(|line| line.text.clone()));

    let summary = || failure.summary.iter().cloned();
    lines.extend(summary().filter(|line| line.starts_with(MISTAKE_LABEL)));
    lines.extend(summary().skip_while(|line| !line.starts_with(STDERR_LABEL)));
    lines
}

/// The steps of a story, with a column for the value of each node. Wider values are printed below the step that leads to
/// them. A long story is cut to the steps around the marked one.
fn step_lines(steps: &[&Line]) -> Vec<String> {
    let marked = steps
        .iter()
        .position(|step| step.guilty)
        .unwrap_or(steps.len());
    let end = (marked + MAX_STEPS / 4).max(MAX_STEPS).min(steps.len());
    let start = end.saturating_sub(MAX_STEPS);
    let shown = &steps[start..end];
    let omitted = |count, noun| (count > 0).then(|| format!("  ({})", counted(count, noun)));

    let columns = value_columns(shown);
    let row = |cell: &dyn Fn(&str) -> String| {
        let cells = columns
            .iter()
            .map(|(node, width)| format!("{:<width$}", cell(node)));
        cells.collect::<Vec<_>>().concat()
    };

    let mut lines: Vec<_> = omitted(start, "earlier step").into_iter().collect();
    if !columns.is_empty() {
        lines.push(format!(
            "{:15}{}(each node's value after the step)",
            "",
            row(&str::to_owned)
        ));
    }
    let mut printed = BTreeMap::new();
    for step in shown {
        let mark = if step.guilty { '>' } else { ' ' };
        let values = row(&|node| step.values.get(node).cloned().unwrap_or_default());
        lines.extend(wrapped(
            &format!("{mark} {:>8.1} ms  {values}", step.at),
            &step.text,
            WIDTH,
            "",
        ));

        if columns.is_empty()
            && let Some(message) = step.messages.first()
            && let Some(value) = &message.value
            && printed.insert(&message.to, value) != Some(value)
        {
            lines.push(format!(
                "{:17}{} now shows {}",
                "",
                message.to,
                printable(value, WIDTH)
            ));
        }
    }
    lines.extend(omitted(steps.len() - end, "later step"));
    lines
}

/// The name and the width of each node's column. Empty if the columns do not fit.
fn value_columns<'a>(steps: &[&'a Line]) -> BTreeMap<&'a str, usize> {
    let mut columns = BTreeMap::new();
    for (node, value) in steps.iter().flat_map(|step| &step.values) {
        let width = columns.entry(node.as_str()).or_insert(node.len() + 2);
        *width = (value.chars().count() + 2).max(*width);
    }

    if columns.values().sum::<usize>() > MAX_VALUES_WIDTH {
        columns.clear();
    }
    columns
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
