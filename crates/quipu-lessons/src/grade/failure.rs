//! A short failing run, as the browser shows it and as text for a terminal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_harness::cause::story::{Sentence, SentenceKind, narrate_with};
use quipu_harness::check::Checked;
use quipu_harness::history::{Options, Run};
use quipu_harness::model_check::Counterexample;
use quipu_harness::report::page::{self, PageData, RunLabels};
use quipu_harness::report::summary::{self, MISTAKE_LABEL, STDERR_LABEL};
use quipu_harness::text::{counted, printable};
use quipu_node::Time;
use serde::Serialize;

use super::background::remove_background;
use super::culprit::mark_culprit;
use super::deadline::Lateness;
use super::inputs::{Input, inputs};
use super::steps::Steps;
use super::story::{Line, Mark, lines};
use super::trim::shorten;

/// The maximum width of a value that is printed below its step.
const MAX_VALUE_WIDTH: usize = 100;
/// The maximum width of all nodes' values side by side.
const MAX_VALUES_WIDTH: usize = 35;
/// The maximum number of states of the store that are printed.
const MAX_STATES: usize = 8;
/// The number of lines of a brief story from which it leaves out the store's history.
const MAX_BRIEF_LINES: usize = 20;

/// The length from which a span without requests is a quiet time, even if no final read follows it.
const MIN_QUIET_TIME: Duration = Duration::from_secs(10);

/// The length of a story in a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// It leaves room for a verdict on the same screen.
    Brief,
    /// It fills a screen or two.
    Full,
}

impl Length {
    /// The maximum number of steps.
    const fn steps(self) -> usize {
        match self {
            Self::Brief => 14,
            Self::Full => 40,
        }
    }

    /// The maximum number of lines of panics and exceptions, and of other lines of stderr.
    const fn stderr_lines(self) -> (usize, usize) {
        match self {
            Self::Brief => (12, 4),
            Self::Full => (40, 12),
        }
    }
}

/// A short failing run: a counterexample of the search, or a test run that was shrunk.
#[derive(Clone, Debug, Serialize)]
pub struct Failure {
    /// The seed of the run that was shrunk. `None` for a counterexample.
    pub seed: Option<u64>,
    /// Set if that run fails only because of the deadline.
    pub late: Option<Lateness>,
    /// The summary of the short run.
    pub summary: Vec<String>,
    /// The short run in sentences.
    pub story: Vec<Line>,
    /// The changes of `seq-kv`, if the run is a counterexample. State n is the store after the first n.
    pub changes: Vec<StoreChange>,
    /// All that its nodes have received, including the messages that the story leaves out.
    pub inputs: Vec<Input>,
    /// Its page, a whole HTML document.
    pub page: String,
    #[serde(skip)]
    pub(super) page_data: Box<PageData>,
    /// The [`Replay`](super::Replay) of a shrunk run as JSON text, in which JavaScript cannot round the seeds.
    pub replay: String,
}

/// A change of `seq-kv`, as text.
#[derive(Clone, Debug, Serialize)]
pub struct StoreChange {
    /// The node that made it.
    pub by: String,
    /// The key.
    pub key: String,
    /// The new value.
    pub value: String,
}

impl Failure {
    /// Tells the story of a counterexample. It names a cause only if the execution proves it.
    pub(super) fn of_counterexample(label: &str, counterexample: &Counterexample) -> Self {
        let Counterexample {
            options,
            run,
            faults,
            ..
        } = counterexample;
        let steps = Steps::of(run, counterexample.probes.clone());
        let (checked, marked) = mark(counterexample, &steps);

        // The trace has each kill and restart already.
        let mut run = Run {
            faults: Vec::new(),
            ..run.clone()
        };
        let mut omitted = 0;
        if !steps.has_values() {
            omitted = remove_background(&mut run, marked.and_then(Mark::step_time));
        }
        let mut failure = Self::tell(label, options, run, &checked, &steps, marked, reword_gaps);
        failure.inputs = inputs(&counterexample.run);
        failure.label_cause_as_observation();

        if !faults.is_empty() {
            failure.add_outcome(format!("Faults in this execution: {}.", faults.join("; ")));
        }
        if omitted > 0 {
            let count = counted(omitted, "step");
            failure.add_outcome(format!("Not shown: {count} of background work."));
        }

        let describe = |change: &quipu_sim::StoreChange| StoreChange {
            by: change.by.to_string(),
            key: change.key.to_string(),
            value: change.to.to_string(),
        };
        failure.changes = counterexample.changes.iter().map(describe).collect();
        failure
    }

    /// Describes a traced test run.
    pub(super) fn of_run(
        label: &str,
        options: &Options,
        run: Run,
        checked: &Checked,
        steps: &Steps,
    ) -> Self {
        let marked = Mark::of_test_run(&run, checked);
        Self::tell(label, options, run, checked, steps, marked, |_, _| {})
    }

    /// Describes a traced run, whose sentences `reword` may change. `marked` is the step that goes wrong.
    fn tell(
        label: &str,
        options: &Options,
        mut run: Run,
        checked: &Checked,
        steps: &Steps,
        marked: Option<Mark>,
        reword: fn(&Run, &mut Vec<Sentence>),
    ) -> Self {
        let summary = summary::lines(options, &run, checked);
        let inputs = inputs(&run);
        let message = marked.and_then(Mark::message);
        shorten(&mut run, message, steps);
        let mut sentences = narrate_with(&run, checked, message);
        reword(&run, &mut sentences);

        let labels = RunLabels {
            node: label,
            command: "",
            is_virtual: true,
            files: &[],
        };
        let mut data = PageData::from_run(options, labels, &run, checked, &sentences);
        data.marked = marked.and_then(|mark| mark.position(&sentences, steps));
        Self {
            seed: None,
            late: None,
            summary,
            page: page::render(&data),
            page_data: Box::new(data),
            story: lines(&run, checked, sentences, steps, marked),
            changes: Vec::new(),
            inputs,
            replay: String::new(),
        }
    }

    /// The failure as text for a terminal: its story with `>` at the wrong step, and the nodes' mistakes and last log
    /// lines.
    pub fn lines(&self) -> Vec<String> {
        self.lines_of(Length::Full)
    }

    /// The page, with the command that repeats the failure.
    pub fn page_with_command(&self, command: &str) -> String {
        let mut data = self.page_data.clone();
        command.clone_into(&mut data.command);
        page::render(&data)
    }

    /// Like [`Self::lines`], with a length of the caller's choice.
    pub fn lines_of(&self, length: Length) -> Vec<String> {
        let heading = match self.seed {
            Some(_) => "The shortest failing run that was found:",
            None => "The shortest wrong execution:",
        };
        let (outcomes, steps): (Vec<_>, Vec<_>) = self.story.iter().partition(|line| line.outcome);

        let mut lines = Vec::new();
        if !steps.is_empty() {
            lines.push(heading.to_owned());
            lines.extend(step_lines(&steps, length));
            lines.push(String::new());
        }
        let history = self.history_lines(&steps);
        if length == Length::Full || lines.len() + history.len() <= MAX_BRIEF_LINES {
            lines.extend(history);
        }
        lines.extend(outcomes.into_iter().map(|line| line.text.clone()));

        let summary = || self.summary.iter().cloned();
        lines.extend(summary().filter(|line| line.starts_with(MISTAKE_LABEL)));
        lines.extend(summary().skip_while(|line| !line.starts_with(STDERR_LABEL)));
        lines
    }

    fn add_outcome(&mut self, text: String) {
        let at = self.story.last().map_or(0.0, |line| line.at);
        self.story.push(Line::outcome(at, text));
    }

    /// An unproven cause still says what the run shows.
    fn label_cause_as_observation(&mut self) {
        for line in self.story.iter_mut().filter(|line| line.outcome) {
            if let Some(sentence) = line.text.strip_prefix("Possible cause: ") {
                line.text = format!("Seen: {sentence}");
            }
        }
    }

    /// The store's history with each node's position in it, at the marked stale answer, or else at the first one.
    /// Empty without one.
    fn history_lines(&self, steps: &[&Line]) -> Vec<String> {
        let is_stale = |line: &&Line| matches!(&line.store, Some(it) if it.state < it.newest);
        let marked = steps.iter().position(|line| line.guilty && is_stale(line));
        let Some(index) = marked.or_else(|| steps.iter().position(is_stale)) else {
            return Vec::new();
        };

        let served = steps[..=index]
            .iter()
            .filter_map(|line| line.store.as_ref());
        let positions: BTreeMap<_, _> = served.map(|it| (it.node.as_str(), it.state)).collect();
        let stale = steps[index].store.as_ref();
        let Some(stale) = stale.filter(|stale| stale.newest <= self.changes.len().min(MAX_STATES))
        else {
            return Vec::new();
        };

        let describe = |StoreChange { by, key, value }: &StoreChange| {
            printable(&format!("{by} sets {key} to {value}"), 2 * MAX_VALUES_WIDTH)
        };
        let states: Vec<_> = std::iter::once("empty".to_owned())
            .chain(self.changes[..stale.newest].iter().map(describe))
            .collect();
        let width = states
            .iter()
            .map(|state| state.chars().count())
            .max()
            .unwrap_or(0);

        let mut lines = vec![format!(
            "The history of seq-kv, and each node's position in it, when {} gets an old state:",
            stale.node
        )];
        for (number, state) in states.iter().enumerate() {
            let here = positions
                .iter()
                .filter(|(_, position)| **position == number);
            let nodes: Vec<_> = here.map(|(node, _)| format!("  <- {node}")).collect();
            let line = format!("  state {number}  {state:<width$}{}", nodes.concat());
            lines.push(line.trim_end().to_owned());
        }
        lines.push(String::new());
        lines
    }
}

/// Rewords the gaps of a counterexample, in which the nodes may work in steps that the story leaves out.
///
/// A quiet time has one wording without its length. That differs between tasks and nodes, and only ensures that a slow
/// node does not look wrong.
fn reword_gaps(run: &Run, sentences: &mut Vec<Sentence>) {
    let mut previous = run.began;
    let mut told = BTreeSet::new();
    sentences.retain_mut(|sentence| {
        let Some(at) = sentence.at else { return true };
        let length = at.since(std::mem::replace(&mut previous, at));
        if sentence.kind != SentenceKind::Gap {
            return true;
        }

        let Some(end) = end_of_quiet_time(run, at) else {
            sentence.text = format!("{:.1} s pass", length.as_secs_f64());
            return true;
        };
        sentence.text = "the nodes get ample time to catch up".into();
        told.insert(end)
    });
}

/// The end of the quiet time that includes a moment, if one does.
fn end_of_quiet_time(run: &Run, at: Time) -> Option<Time> {
    let next = run.history.iter().position(|op| op.invoked >= at)?;
    let began = run.history[..next].iter().map(|op| op.completed).max()?;

    let next = &run.history[next];
    let is_quiet = next.is_final || next.invoked.since(began) >= MIN_QUIET_TIME;
    (began < at && is_quiet).then_some(next.invoked)
}

/// The verdict on a counterexample with its cause, and its marked step. A step after which a node's value is certainly
/// wrong explains more than one that only the reruns have found.
fn mark(counterexample: &Counterexample, steps: &Steps) -> (Checked, Option<Mark>) {
    let Counterexample { options, run, .. } = counterexample;
    let mut checked = counterexample.checked.clone();
    let of_reruns = counterexample.marked.map(|at| Mark::Step {
        at,
        message: counterexample.marked_message,
    });
    if counterexample.is_crash() || !checked.causes.is_empty() {
        return (checked, of_reruns);
    }

    mark_culprit(options, run, steps, &mut checked);
    if of_reruns.is_some() {
        checked
            .causes
            .retain(|cause| cause.is_sure() && cause.delivered_at.is_some());
    }
    let of_values = checked.causes.first().and_then(|cause| {
        Some(Mark::Step {
            at: cause.delivered_at?,
            message: cause.message,
        })
    });
    let marked = of_values.or(of_reruns).or_else(|| Mark::of_cause(&checked));
    (checked, marked)
}

/// The steps of a story, with a column for the value of each node. Wider values are printed below the step that leads to
/// them. A long story is cut to the steps around the marked one.
fn step_lines(steps: &[&Line], length: Length) -> Vec<String> {
    let shown = key_steps(steps, length);
    let mut lines = window_lines(&shown, length);
    if shown.len() < steps.len() {
        let count = counted(steps.len() - shown.len(), "step");
        lines.push(format!("  (the page has {count} more between these)"));
    }
    lines
}

/// The steps of a brief story: those next to the marked one, then those of clients, faults and stale answers, and then
/// the nearest others. A full story has all.
fn key_steps<'a>(steps: &[&'a Line], length: Length) -> Vec<&'a Line> {
    if length == Length::Full {
        return steps.to_vec();
    }

    let marked = steps
        .iter()
        .position(|step| step.guilty)
        .unwrap_or(steps.len());
    let rank = |index: &usize| {
        let step = steps[*index];
        let distance = index.abs_diff(marked);
        let is_frame = distance <= 1 || *index == 0 || index + 1 == steps.len();
        let mut ends = step.messages.iter().flat_map(|it| [&it.from, &it.to]);
        let is_plot = step.messages.iter().all(|it| it.from == it.to)
            || ends.any(|end| end.starts_with('c'))
            || step
                .store
                .as_ref()
                .is_some_and(|it| it.state < it.newest && distance < length.steps());
        (!is_frame, !is_plot, distance)
    };

    let mut indices: Vec<_> = (0..steps.len()).collect();
    indices.sort_by_key(rank);
    indices.truncate(length.steps());
    indices.sort_unstable();
    indices.into_iter().map(|index| steps[index]).collect()
}

/// The steps around the marked one.
fn window_lines(steps: &[&Line], length: Length) -> Vec<String> {
    let marked = steps
        .iter()
        .position(|step| step.guilty)
        .unwrap_or(steps.len());
    let most = length.steps();
    let end = (marked + most / 4).max(most).min(steps.len());
    let start = end.saturating_sub(most);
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
    let with_stderr = steps_with_stderr(shown, marked - start, length);
    let mut printed = BTreeMap::new();
    for (index, step) in shown.iter().enumerate() {
        let mark = if step.guilty { '>' } else { ' ' };
        let values = row(&|node| step.values.get(node).cloned().unwrap_or_default());
        lines.push(format!("{mark} {:>8.1} ms  {values}{}", step.at, step.text));
        if with_stderr.contains(&index) {
            lines.extend(stderr_lines(step));
        }

        if columns.is_empty()
            && let Some(message) = step.messages.first()
            && let Some(value) = &message.value
            && printed.insert(&message.to, value) != Some(value)
        {
            lines.push(format!(
                "{:17}{} now shows {}",
                "",
                message.to,
                printable(value, MAX_VALUE_WIDTH)
            ));
        }
    }
    lines.extend(omitted(steps.len() - end, "later step"));

    let is_printed = |index: usize| index >= start && with_stderr.contains(&(index - start));
    let others = (0..steps.len()).filter(|index| !is_printed(*index));
    let others = others.filter_map(|index| steps[index].stderr.as_ref());
    let count: usize = others.map(|stderr| stderr.lines.len()).sum();
    if count > 0 {
        let count = counted(count, "more line");
        lines.push(format!("  ({count} of stderr)"));
    }
    lines
}

/// The indices of the steps whose stderr is printed: those nearest to the step `marked`, up to a number of lines.
fn steps_with_stderr(steps: &[&Line], marked: usize, length: Length) -> BTreeSet<usize> {
    let mut nearest: Vec<_> = (0..steps.len()).collect();
    nearest.sort_by_key(|index| index.abs_diff(marked));

    let (mut error_lines, mut log_lines) = length.stderr_lines();
    let fits = |index: &usize| {
        let Some(stderr) = &steps[*index].stderr else {
            return false;
        };
        let left = if stderr.is_error {
            &mut error_lines
        } else {
            &mut log_lines
        };
        let fits = stderr.lines.len() <= *left || *index == marked;
        *left = left.saturating_sub(stderr.lines.len());
        fits
    };
    nearest.into_iter().filter(fits).collect()
}

/// The stderr of a step. The prefix keeps a node's text from passing for a line of the story.
fn stderr_lines(step: &Line) -> impl Iterator<Item = String> {
    step.stderr.iter().flat_map(|stderr| {
        let lines = stderr.lines.iter();
        lines.map(|line| format!("{:15}n{} stderr | {line}", "", stderr.node))
    })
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
