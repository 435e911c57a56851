//! Tests of one node: one seed with its explanation, many seeds, and the shortest failure.

use std::ops::ControlFlow;

use quipu_harness::cause::story::{self, Sentence};
use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{Answer, Operation, Options, Plan, Run};
use quipu_harness::report::page::{self, PageData, RunLabels};
use quipu_harness::report::{results, summary};
use quipu_harness::run::explore::{Judged, explore};
use quipu_harness::run::shrink::{Failing, shrink};
use quipu_harness::run::{simulate_watched, world_seed};
use quipu_lessons::{Reading, mark_culprit, shorten};
use quipu_sim::TraceKind;
use serde::Serialize;
use serde_json::Value as Json;

use crate::subject::Subject;

/// The limits for shrinking one failure: the number of runs, and of the operations in them. They take a few seconds.
const SHRINK_RUNS: u64 = 6_000;
const SHRINK_OPERATIONS: usize = 200_000;

/// The largest number of sentences of a run that is told in full. Of a longer one, only the cause is told.
const SENTENCES_MAX: usize = 80;

/// One test with its explanation.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// True if no check found a violation.
    pub valid: bool,
    /// The verdict in one sentence.
    pub verdict: &'static str,
    /// The summary that `quipu test` prints.
    pub summary: Vec<String>,
    /// The content of `results.json`.
    pub results: Json,
    /// The run in sentences; of a long run, the cause of its failure.
    pub story: Vec<Line>,
    /// The page of the run, a whole HTML document.
    pub page: String,
}

/// One sentence of a story.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// Milliseconds since the start.
    pub at: f64,
    /// The sentence.
    pub text: String,
    /// True if it describes the message that decided the failure or, without a known cause, the first wrong answer.
    pub guilty: bool,
    /// The messages that it describes: none, one, or a request to a store and its answer.
    pub messages: Vec<Arrow>,
}

/// A message in the picture of a story.
#[derive(Clone, Debug, Serialize)]
pub struct Arrow {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
    /// The content in a few words.
    pub label: String,
    /// True if it never arrived.
    pub lost: bool,
    /// The value that the receiver shows after it, if that is known.
    pub value: Option<String>,
}

/// The outcome of many seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explored {
    /// Seeds run.
    pub done: u64,
    /// Seeds without a valid verdict.
    pub failed: u64,
    /// The lowest of them.
    pub first_failure: Option<u64>,
}

/// The shortest failing run.
#[derive(Clone, Debug, Serialize)]
pub struct Shortest {
    /// The seed of the run that was shrunk.
    pub seed: u64,
    /// The run in sentences.
    pub story: Vec<Line>,
    /// Its page, a whole HTML document.
    pub page: String,
}

/// Runs one seed. `command` and `files` are named on the page.
///
/// # Errors
/// A node did not answer the set-up request.
pub fn test(subject: &Subject, options: &Options, command: &str, files: &[String]) -> Result<Report, String> {
    let (run, checked) = run_once(subject, options, &Plan::Random, world_seed(options.seed), true)?;
    let told = story::tell(&run, &checked);
    let shown = if told.len() <= SENTENCES_MAX { &told[..] } else { &[] };
    let labels = RunLabels { node: &subject.label, command, is_virtual: true, files };
    Ok(Report {
        valid: checked.verdict == Validity::Valid,
        verdict: checked.verdict.sentence(),
        summary: summary::lines(options, &run, &checked),
        results: results::to_json(options, &subject.label, &run, &checked),
        page: page::render(&PageData::from_run(options, labels, &run, &checked, shown)),
        story: lines(&run, &checked, told, &[]),
    })
}

/// Runs the seeds from `options.seed` on, in this thread.
///
/// # Errors
/// A node did not answer the set-up request.
pub fn many(subject: &Subject, options: &Options, seeds: u64) -> Result<Explored, String> {
    let judge = |seed| {
        let options = Options { seed, ..options.clone() };
        let (run, mut checked) = run_once(subject, &options, &Plan::Random, world_seed(seed), false)?;
        // A run that shows too little for a verdict does not count as correct.
        checked.verdict = Validity::of(checked.verdict == Validity::Valid);
        Ok::<_, String>(Judged::of(&run, checked))
    };
    let found = explore(options.seed, seeds, 1, &judge, &|_| subject.flow())?;
    Ok(Explored { done: found.seeds, failed: found.failures, first_failure: found.first_failure })
}

/// Shrinks the failing run of a seed. None if it does not fail.
///
/// # Errors
/// A node did not answer the set-up request.
pub fn shortest(subject: &Subject, options: &Options) -> Result<Option<Shortest>, String> {
    let seed = world_seed(options.seed);
    let (run, checked) = run_once(subject, options, &Plan::Random, seed, false)?;
    let Some(kind) = checked.kinds.first().copied() else { return Ok(None) };
    let failing = Failing { options: options.clone(), script: run.script(), world_seed: seed, kind };
    let mut operations = 0;
    let (shortest, _) = shrink(failing, &subject.make, SHRINK_RUNS, &mut |failing, _| {
        operations += failing.script.operations.len();
        if operations > SHRINK_OPERATIONS { ControlFlow::Break(()) } else { subject.flow() }
    });
    let (options, plan) = (&shortest.options, Plan::Script(shortest.script.clone()));
    let (mut run, mut checked) = run_once(subject, options, &plan, shortest.world_seed, true)?;
    let readings = mark_culprit(&shortest, &subject.make, &run, &mut checked);
    shorten(&mut run, &checked);
    let told = story::tell(&run, &checked);
    let labels = RunLabels { node: &subject.label, command: "", is_virtual: true, files: &[] };
    let page = page::render(&PageData::from_run(options, labels, &run, &checked, &told));
    Ok(Some(Shortest { seed: options.seed, story: lines(&run, &checked, told, &readings), page }))
}

fn run_once(
    subject: &Subject,
    options: &Options,
    plan: &Plan,
    world_seed: u64,
    trace: bool,
) -> Result<(Run, Checked), String> {
    let mut watch = |_: quipu_harness::history::Progress<'_>| subject.flow();
    simulate_watched(options, plan, world_seed, &subject.make, trace, &mut watch)
        .map_err(|error| error.to_string())
}

/// The lines of a story. A long story is replaced by the messages that show the cause of the failure.
fn lines(run: &Run, checked: &Checked, mut told: Vec<Sentence>, readings: &[Reading]) -> Vec<Line> {
    let cause = checked.causes.first();
    if let Some(cause) = cause.filter(|_| told.len() > SENTENCES_MAX) {
        told.retain(|sentence| sentence.at.is_none());
        told.splice(0..0, cause.story(run));
    }
    let message = cause.and_then(|cause| cause.message);
    // A request without an answer is itself the sign of the failure.
    let wrong = wrong_answer(run, checked).map(|operation| match operation.answer {
        Answer::Missing => (operation.invoked, " asks "),
        _ => (operation.completed, " answers "),
    });
    let is_guilty = |sentence: &Sentence| match message {
        Some(message) => sentence.messages.contains(&message),
        None => wrong.is_some_and(|(at, verb)| sentence.at == Some(at) && sentence.text.contains(verb)),
    };
    let mut at = 0.0;
    let mut lines = Vec::new();
    for sentence in told {
        at = sentence.at.map_or(at, |moment| 1000.0 * moment.as_secs_f64());
        let guilty = is_guilty(&sentence);
        let messages = sentence.messages.iter().filter_map(|id| arrow(run, *id, readings)).collect();
        lines.push(Line { at, text: sentence.text, guilty, messages });
    }
    if let Some(cause) = cause {
        lines.push(Line {
            at,
            text: format!("Cause: {}.", cause.sentence),
            guilty: false,
            messages: Vec::new(),
        });
    }
    lines
}

fn arrow(run: &Run, message: u64, readings: &[Reading]) -> Option<Arrow> {
    let mut events = run.trace.iter().filter(|event| event.id == message);
    let sent = events.next()?;
    Some(Arrow {
        from: sent.from.to_string(),
        to: sent.to.to_string(),
        label: sent.label.clone(),
        lost: events.any(|event| matches!(event.kind, TraceKind::Lost(_))),
        value: readings
            .iter()
            .find(|reading| reading.message == message)
            .map(|reading| reading.value.clone()),
    })
}

/// The first operation whose answer is wrong, or the last one of a failed run if no single answer is.
fn wrong_answer<'a>(run: &'a Run, checked: &Checked) -> Option<&'a Operation> {
    if checked.verdict != Validity::Invalid {
        return None;
    }
    let finding = checked.workload();
    let is_wrong = |op: &&Operation| op.is_final && op.is_ok() && finding.wrong_finals.contains(&op.process);
    let found = checked.reads.iter().flat_map(|check| &check.examples).map(|example| example.operation);
    let unserved = checked.findings.iter().flat_map(|finding| &finding.blamed).copied();
    let known = finding.blamed.iter().copied().chain(unserved).chain(found).next();
    let found = run.history.iter().find(is_wrong).or_else(|| run.history.get(known?));
    found.or_else(|| run.history.iter().rfind(|op| op.is_ok()))
}
