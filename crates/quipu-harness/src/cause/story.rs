//! Describes a short run in numbered sentences: requests, answers, and the changes that an old state of the store
//! lacked.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Time;
use quipu_sim::{Endpoint, Fault, LossCause, Observation, TraceEvent, TraceKind};

use super::fold::{StepRole, fold};
use super::{overtaking, words};
use crate::check::{Checked, ReadCheck, Validity};
use crate::history::{Operation, Options, Run, StepStderr};
use crate::text::escaped;

/// The number of panics and exceptions that a story always shows: the first ones, and the last one.
const MAX_ERRORS: usize = 3;

/// One sentence of a story.
#[derive(Clone, Debug, PartialEq)]
pub struct Sentence {
    /// The time of the event; none for the verdict.
    pub at: Option<Time>,
    /// A description of the event.
    pub text: String,
    /// The kind of the event.
    pub kind: SentenceKind,
    /// The ids of the messages that it describes: none, one, or a request and its answer. An event of a node, such as a
    /// crash, has the id 0.
    pub messages: Vec<u64>,
    /// The stderr of the node that takes this step, if it was recorded.
    pub stderr: Option<StepStderr>,
}

/// The kind of event that a [`Sentence`] describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SentenceKind {
    /// A request of a client to a node, or of a node to a service.
    Request,
    /// A reply of a node to a client, or of a service to a node.
    Reply,
    /// A panic or an exception in a step that has no other sentence, such as that of a timer.
    Error,
    /// A span of at least a second without a step. The sentence has the time of its end.
    Gap,
    /// Anything else: a message between nodes, a fault, or the verdict.
    Other,
}

impl Sentence {
    pub(super) const fn new(at: Option<Time>, text: String) -> Self {
        Self {
            at,
            text,
            kind: SentenceKind::Other,
            messages: Vec::new(),
            stderr: None,
        }
    }
}

/// Returns the story of a run whose trace was recorded: its events and faults in order of time, and then the verdict.
/// Repeated steps are *folded*: left out, and counted at an earlier one.
pub fn narrate(run: &Run, checked: &Checked) -> Vec<Sentence> {
    narrate_with(run, checked, None)
}

/// Like [`narrate`], but never folds the message with the id `marked`.
pub fn narrate_with(run: &Run, checked: &Checked, marked: Option<u64>) -> Vec<Sentence> {
    let of_causes = checked.causes.iter().filter_map(|cause| cause.message);
    let decisive: Vec<_> = of_causes.chain(marked).collect();
    let mut story = steps(run, trace_sentences(run), &decisive);
    story.extend(
        verdict(run, checked)
            .into_iter()
            .map(|text| Sentence::new(None, escaped(&text))),
    );
    story
}

/// Returns the story of a run that was loaded from its files, without a verdict. Without a trace, it has the operations.
pub fn of_saved_run(run: &Run) -> Vec<Sentence> {
    if !run.trace.is_empty() {
        return steps(run, trace_sentences(run), &[]);
    }

    let describe = |op: &Operation| {
        let Operation {
            process,
            node,
            action,
            outcome,
            ..
        } = op;
        [
            Sentence::new(
                Some(op.invoked),
                format!("process {process} asks n{node}: {action}"),
            ),
            Sentence::new(
                Some(op.completed),
                format!("the {} of process {process} ends: {outcome}", action.name()),
            ),
        ]
    };
    steps(run, run.history.iter().flat_map(describe).collect(), &[])
}

fn trace_sentences(run: &Run) -> Vec<Sentence> {
    sentences(run.trace.iter().filter(|event| !is_init(event)))
}

/// Merges the sentences about a run with its faults and its stderr, and folds repeated steps. The `decisive` messages
/// stay.
fn steps(run: &Run, mut sentences: Vec<Sentence>, decisive: &[u64]) -> Vec<Sentence> {
    let fault = |(at, fault): &(Time, Fault)| Sentence::new(Some(*at), format!("fault: {fault}"));
    sentences.extend(run.faults.iter().map(fault));
    sentences.sort_by_key(|sentence| sentence.at);

    let mut all_errors = run.step_stderr.iter().filter(|it| it.is_error);
    let last_error = all_errors.next_back();
    let errors: Vec<_> = all_errors.take(MAX_ERRORS - 1).chain(last_error).collect();
    for stderr in &run.step_stderr {
        attach(&mut sentences, stderr, errors.contains(&stderr));
    }

    let essential = essential_messages(run);
    let role = |sentence: &Sentence| {
        let ids = || sentence.messages.iter();
        // Faults and crashes have no message.
        let is_needed = ids().all(|id| *id == 0)
            || ids().any(|id| essential.contains(id))
            || sentence.stderr.iter().any(|it| errors.contains(&it));
        if ids().any(|id| decisive.contains(id)) {
            StepRole::Decisive
        } else if is_needed {
            StepRole::Needed
        } else {
            StepRole::Idle
        }
    };

    fold(sentences, role)
}

/// Adds stderr to the first sentence of its step. If the step has none, only an error that `must_show` gets one.
fn attach(sentences: &mut Vec<Sentence>, stderr: &StepStderr, must_show: bool) {
    let at = Some(stderr.at);
    let first = sentences.partition_point(|sentence| sentence.at < at);
    let step = sentences[first..].iter_mut().take_while(|it| it.at == at);
    let mut free = step.filter(|it| !it.messages.is_empty() && it.stderr.is_none());

    if let Some(sentence) = free.next() {
        sentence.stderr = Some(stderr.clone());
    } else if must_show {
        let sentence = Sentence {
            kind: SentenceKind::Error,
            stderr: Some(stderr.clone()),
            ..Sentence::new(at, format!("n{} reports an error", stderr.node))
        };
        sentences.insert(first, sentence);
    }
}

/// The ids of the messages that are never folded: those from and to clients, and the last answer of a service before
/// each reply.
fn essential_messages(run: &Run) -> BTreeSet<u64> {
    let mut essential = BTreeSet::new();

    let mut last_answers: BTreeMap<Endpoint, u64> = BTreeMap::new();
    for event in run
        .trace
        .iter()
        .filter(|event| event.kind == TraceKind::Sent)
    {
        match (event.from, event.to) {
            (Endpoint::Service(_), node) => _ = last_answers.insert(node, event.id),
            (Endpoint::Client(_), node) => {
                last_answers.remove(&node);
                essential.insert(event.id);
            }
            (node, Endpoint::Client(_)) => {
                essential.extend(last_answers.remove(&node).into_iter().chain([event.id]));
            }
            _ => {}
        }
    }
    essential
}

/// True for the `init` message of a program and its successful reply, which every run has.
fn is_init(event: &TraceEvent) -> bool {
    (event.from.is_client() && event.label.starts_with("init "))
        || (event.to.is_client() && event.label == "init_ok")
}

/// Describes a part of a trace, one sentence for each event that adds information.
pub(crate) fn sentences<'a>(trace: impl Iterator<Item = &'a TraceEvent>) -> Vec<Sentence> {
    let trace: Vec<_> = trace.collect();
    let mut sentences: Vec<Sentence> = Vec::new();
    let mut observed: Option<&Observation> = None;
    for event in &trace {
        match &event.kind {
            TraceKind::Observed(observation) => observed = Some(observation),
            TraceKind::Sent if matches!(event.from, Endpoint::Service(_)) => {
                push_answer(&mut sentences, event, observed.take());
            }
            _ => sentences.extend(describe_event(event).map(|(kind, text)| Sentence {
                kind,
                messages: vec![event.id],
                ..Sentence::new(Some(event.at), text)
            })),
        }
    }

    let mut overtaken = overtaking::overtaken_requests(&trace);
    for sentence in &mut sentences {
        if let Some(earlier) = sentence
            .messages
            .first()
            .and_then(|id| overtaken.remove(id))
        {
            sentence.text += &words::overtaking(earlier);
        }
        sentence.text = escaped(&sentence.text);
    }
    sentences
}

/// Describes a service's answer. It joins the last sentence if that is about the arrival of its request.
fn push_answer(sentences: &mut Vec<Sentence>, event: &TraceEvent, observed: Option<&Observation>) {
    let TraceEvent {
        from, to, label, ..
    } = event;
    let exchange = observed.map(|seen| words::exchange(event, seen));
    let is_request = |last: &&mut Sentence| {
        last.at == Some(event.at) && last.kind == SentenceKind::Request && last.messages.len() == 1
    };

    match sentences.last_mut().filter(is_request) {
        Some(request) => {
            request.text =
                exchange.unwrap_or_else(|| format!("{}; {from} answers: {label}", request.text));
            request.messages.push(event.id);
        }
        None => sentences.push(Sentence {
            at: Some(event.at),
            text: exchange.unwrap_or_else(|| format!("{from} answers {to}: {label}")),
            kind: SentenceKind::Reply,
            messages: vec![event.id],
            stderr: None,
        }),
    }
}

/// Formats the story as numbered lines with their times. The sentences of the verdict get neither.
pub fn lines(story: &[Sentence]) -> Vec<String> {
    let line = |(index, sentence): (usize, &Sentence)| match sentence.at {
        Some(at) => format!(
            "{:>3}. {:>10.3} ms  {}",
            index + 1,
            at.as_secs_f64() * 1000.0,
            sentence.text
        ),
        None => sentence.text.clone(),
    };
    story.iter().enumerate().map(line).collect()
}

/// Describes one event of the trace; none if it repeats what another event says, or is the drop of a reply that was
/// late or answered no open request.
fn describe_event(event: &TraceEvent) -> Option<(SentenceKind, String)> {
    use SentenceKind::{Other, Reply, Request};

    let TraceEvent {
        from, to, label, ..
    } = event;
    Some(match (&event.kind, from, to) {
        (TraceKind::Sent, Endpoint::Client(_), _) => (Request, words::request(event)),
        (TraceKind::Received, Endpoint::Node(_), Endpoint::Service(_)) => {
            (Request, format!("{from} asks {to}: {label}"))
        }
        (TraceKind::Received, Endpoint::Node(_), Endpoint::Client(_)) => {
            (Reply, words::reply(event))
        }
        (TraceKind::Received, Endpoint::Node(_), Endpoint::Node(_)) => {
            (Other, format!("{from} sends {to}: {label}"))
        }
        (TraceKind::Lost(cause), _, _) => {
            let cause = loss_reason(*cause);
            (
                Other,
                format!("a message from {from} to {to} is lost ({cause}): {label}"),
            )
        }
        (TraceKind::Duplicated, _, _) => (
            Other,
            format!("a message from {from} to {to} is duplicated: {label}"),
        ),
        (TraceKind::Crashed, _, _) => (Other, format!("{from} crashes")),
        (TraceKind::Restarted, _, _) => (Other, format!("{from} restarts")),
        (TraceKind::Paused, _, _) => (Other, format!("{from} is paused")),
        (TraceKind::Resumed, _, _) => (Other, format!("{from} resumes")),
        _ => return None,
    })
}

const fn loss_reason(cause: LossCause) -> &'static str {
    match cause {
        LossCause::Partition => "partition",
        LossCause::Loss => "loss",
        LossCause::Down => "the node is down",
        LossCause::NoSuchNode => "unknown receiver",
    }
}

/// The verdict, in sentences.
fn verdict(run: &Run, checked: &Checked) -> Vec<String> {
    let mut lines = results(run, checked, |_| true);
    if lines.is_empty() {
        let count = run.history.iter().filter(|op| Operation::is_ok(op)).count();
        lines.push(match count {
            1 => "Result: the successful operation is correct.".into(),
            _ => format!("Result: all {count} successful operations are correct."),
        });
    }
    lines
}

/// The results of the checks that fail a run, without the goals of its challenge.
pub(crate) fn failed_checks(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let mut lines = results(run, checked, |check| {
        options.strict || checked.has_goal(check.name)
    });
    lines.retain(|line| !line.starts_with("Result: Not "));
    lines
}

/// The sentences of the findings, and of the violated checks of reads that `counts` selects.
fn results(run: &Run, checked: &Checked, counts: impl Fn(&ReadCheck) -> bool) -> Vec<String> {
    // If the workload's own check has failed, report only its finding, which is the most specific.
    let has_failed = checked.workload().validity == Validity::Invalid;
    let findings = if has_failed {
        std::slice::from_ref(checked.workload())
    } else {
        &checked.findings
    };
    let mut lines: Vec<String> = findings
        .iter()
        .filter(|finding| {
            finding.validity != Validity::Unknown || checked.verdict != Validity::Invalid
        })
        .filter_map(|finding| finding.sentence.clone())
        .map(|text| format!("Result: {text}."))
        .collect();

    // A wrong final read is reported once, even if it violates further checks.
    let is_reported =
        |op: &Operation| op.is_final && checked.workload().wrong_finals.contains(&op.process);
    let violated = checked.reads.iter().filter(|check| check.violations > 0);
    for check in violated.filter(|check| counts(check)) {
        lines.extend(
            check
                .examples
                .iter()
                .find(|example| !run.history.get(example.operation).is_some_and(is_reported))
                .map(|example| format!("Result: {}.", example.text)),
        );
    }
    lines
}
