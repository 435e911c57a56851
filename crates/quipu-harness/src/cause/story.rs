//! Describes a short run in numbered sentences: requests, answers, and the changes that an old state of the store
//! lacked.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Time;
use quipu_sim::{Endpoint, Fault, LossCause, Observation, TraceEvent, TraceKind};

use super::fold::fold;
use super::words;
use crate::check::{Cause, Checked, Validity};
use crate::history::{Operation, Run};
use crate::text::escaped;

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
}

/// The kind of event that a [`Sentence`] describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SentenceKind {
    /// A request of a client to a node, or of a node to a service.
    Request,
    /// A reply of a node to a client, or of a service to a node.
    Reply,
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
        }
    }
}

/// Returns the story of a run whose trace was recorded: its events and faults in order of time, and then the verdict.
/// Repeated steps are *folded*: left out, and counted at an earlier one.
pub fn narrate(run: &Run, checked: &Checked) -> Vec<Sentence> {
    let mut story = steps(run, trace_sentences(run), &checked.causes);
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

/// Merges the sentences about a run with its faults, and folds repeated steps.
fn steps(run: &Run, mut sentences: Vec<Sentence>, causes: &[Cause]) -> Vec<Sentence> {
    let fault = |(at, fault): &(Time, Fault)| Sentence::new(Some(*at), format!("fault: {fault}"));
    sentences.extend(run.faults.iter().map(fault));
    sentences.sort_by_key(|sentence| sentence.at);

    let essential = essential_messages(run, causes);
    let is_idle = |sentence: &Sentence| {
        // Faults and crashes have no message.
        sentence.messages.iter().any(|id| *id != 0)
            && !sentence.messages.iter().any(|id| essential.contains(id))
    };

    fold(sentences, is_idle)
}

/// The ids of the messages that are never folded: those from and to clients, the decisive message of each cause, and
/// the last answer of a service before each reply.
fn essential_messages(run: &Run, causes: &[Cause]) -> BTreeSet<u64> {
    let mut essential: BTreeSet<u64> = causes.iter().filter_map(|cause| cause.message).collect();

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
    let mut sentences: Vec<Sentence> = Vec::new();
    let mut observed: Option<&Observation> = None;
    for event in trace {
        match &event.kind {
            TraceKind::Observed(observation) => observed = Some(observation),
            TraceKind::Sent if matches!(event.from, Endpoint::Service(_)) => {
                push_answer(&mut sentences, event, observed.take());
            }
            _ => sentences.extend(describe_event(event).map(|(kind, text)| Sentence {
                at: Some(event.at),
                text,
                kind,
                messages: vec![event.id],
            })),
        }
    }

    for sentence in &mut sentences {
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
    for check in checked.reads.iter().filter(|check| check.violations > 0) {
        lines.extend(
            check
                .examples
                .iter()
                .find(|example| !run.history.get(example.operation).is_some_and(is_reported))
                .map(|example| format!("Result ({}): {}.", check.name, example.text)),
        );
    }

    if lines.is_empty() {
        let count = run.history.iter().filter(|op| Operation::is_ok(op)).count();
        lines.push(match count {
            1 => "Result: the successful operation is correct.".into(),
            _ => format!("Result: all {count} successful operations are correct."),
        });
    }
    lines
}
