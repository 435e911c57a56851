//! Converts a run into the story that the course shows: its sentences, with a mark on the step that goes wrong.

use std::collections::BTreeMap;

use quipu_harness::cause::story::{Sentence, SentenceKind};
use quipu_harness::check::Checked;
use quipu_harness::history::{Answer, Run, StepStderr};
use quipu_harness::text::escaped;
use quipu_node::{Service, Time};
use quipu_sim::{Endpoint, TraceEvent, TraceKind};
use serde::Serialize;

use super::culprit::wrong_answer;
use super::steps::Steps;

/// The maximum number of sentences of a story that is shown in full. A longer one is reduced to its cause.
pub(super) const MAX_SENTENCES: usize = 80;

/// One sentence of a story.
#[derive(Clone, Debug, Serialize)]
pub struct Line {
    /// Milliseconds since the start.
    pub at: f64,
    /// The sentence.
    pub text: String,
    /// True if it is marked as the step that goes wrong. A story marks none if no step can be singled out.
    pub guilty: bool,
    /// The messages that it describes: none, one, or a request to a store and its answer.
    pub messages: Vec<Arrow>,
    /// True for the result and the cause, which follow the steps.
    pub outcome: bool,
    /// The value that each node shows afterwards, by the node's name. Empty if the nodes were not probed.
    pub values: BTreeMap<String, String>,
    /// The state that has answered, if the line is about a request to `seq-kv`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store: Option<StoreStep>,
    /// The stderr of its step, if the node is a program.
    #[serde(skip)]
    pub stderr: Option<StepStderr>,
}

/// An answer of `seq-kv`. State n is the store after its first n changes.
#[derive(Clone, Debug, Serialize)]
pub struct StoreStep {
    /// The node that has asked.
    pub node: String,
    /// The state that has answered, and is now the node's position.
    pub state: usize,
    /// The newest state.
    pub newest: usize,
}

impl Line {
    /// A sentence about the result.
    pub(super) const fn outcome(at: f64, text: String) -> Self {
        Self {
            at,
            text,
            guilty: false,
            messages: Vec::new(),
            outcome: true,
            values: BTreeMap::new(),
            store: None,
            stderr: None,
        }
    }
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
    /// The whole content as JSON, if it is a reply to a client.
    pub reply: Option<String>,
    /// The time of sending, in milliseconds since the start.
    pub sent: f64,
    /// The time of its arrival or loss.
    pub ended: f64,
    /// True if it never arrived.
    pub lost: bool,
    /// The value that the receiver shows after it, if that is known.
    pub value: Option<String>,
}

/// The step that goes wrong.
#[derive(Clone, Copy, Debug)]
pub(super) enum Mark {
    /// The step of a counterexample at this time. Without the id of a message, its first sentence is marked.
    Step { at: Time, message: Option<u64> },
    /// The decisive message of a cause. One that arrives twice needs the time of the delivery.
    Message { id: u64, at: Option<Time> },
    /// The reply that ends an operation at this time.
    Reply(Time),
}

impl Mark {
    /// The decisive message of the first cause.
    pub(super) fn of_cause(checked: &Checked) -> Option<Self> {
        let cause = checked.causes.first()?;
        Some(Self::Message {
            id: cause.message?,
            at: cause.delivered_at,
        })
    }

    /// The mark of a test run: that of its cause, or else the wrong reply. A request without a reply is no mistake of
    /// its client, so it gets none.
    pub(super) fn of_test_run(run: &Run, checked: &Checked) -> Option<Self> {
        Self::of_cause(checked).or_else(|| {
            let wrong = run.history.get(wrong_answer(run, checked)?)?;
            (wrong.answer != Answer::Missing).then_some(Self::Reply(wrong.completed))
        })
    }

    /// The time of the step, if it was found in a counterexample.
    pub(super) const fn step_time(self) -> Option<Time> {
        match self {
            Self::Step { at, .. } => Some(at),
            Self::Message { .. } | Self::Reply(_) => None,
        }
    }

    pub(super) const fn message(self) -> Option<u64> {
        match self {
            Self::Step { message, .. } => message,
            Self::Message { id, .. } => Some(id),
            Self::Reply(_) => None,
        }
    }

    /// The index of the sentence that describes the marked step.
    pub(super) fn position(self, sentences: &[Sentence], steps: &Steps) -> Option<usize> {
        let is_marked =
            |it: &Sentence| time_of_effect(it, steps).is_some_and(|at| self.is_on(it, at));
        sentences.iter().position(is_marked)
    }

    /// True if a sentence that takes effect at `time` describes the marked step.
    fn is_on(self, sentence: &Sentence, time: Time) -> bool {
        match self {
            Self::Step { at, message } => {
                let mut ids = sentence.messages.iter();
                let has_message = ids.any(|id| message.is_none_or(|marked| marked == *id));
                at == time && (has_message || sentence.kind == SentenceKind::Error)
            }
            Self::Message { id, at } => {
                sentence.messages.contains(&id) && at.is_none_or(|at| at == time)
            }
            Self::Reply(at) => sentence.at == Some(at) && sentence.kind == SentenceKind::Reply,
        }
    }
}

/// The lines of a story, followed by the cause of the failure if one is known. A long story without values is
/// reduced to the messages that show its cause. `marked` is the step that goes wrong.
pub(super) fn lines(
    run: &Run,
    checked: &Checked,
    mut sentences: Vec<Sentence>,
    steps: &Steps,
    marked: Option<Mark>,
) -> Vec<Line> {
    let cause = checked.causes.first();
    if sentences.len() > MAX_SENTENCES
        && !steps.has_values()
        && !matches!(marked, Some(Mark::Step { .. }))
        && let Some(cause) = cause
    {
        sentences.retain(|sentence| sentence.at.is_none());
        sentences.splice(0..0, cause.story(run));
    }

    let mut is_marked = false;
    let mut lines = Vec::new();
    let mut outcomes = Vec::new();
    for sentence in sentences {
        let Some(at) = time_of_effect(&sentence, steps) else {
            outcomes.push(sentence.text);
            continue;
        };
        let arrows = sentence
            .messages
            .iter()
            .filter_map(|id| arrow(run, steps, *id, at));
        let guilty = !is_marked && marked.is_some_and(|mark| mark.is_on(&sentence, at));
        is_marked |= guilty;
        lines.push(Line {
            at: millis(at),
            guilty,
            store: store_step(run, &sentence),
            messages: arrows.collect(),
            text: sentence.text,
            stderr: sentence.stderr,
            outcome: false,
            values: values_at(steps, at),
        });
    }
    lines.sort_by(|one, other| one.at.total_cmp(&other.at));

    outcomes.extend(cause.map(|cause| escaped(&cause.statement())));
    let at = lines.last().map_or(0.0, |line| line.at);
    lines.extend(outcomes.into_iter().map(|text| Line::outcome(at, text)));
    lines
}

/// The answer of `seq-kv` that a sentence describes, if it describes one.
fn store_step(run: &Run, sentence: &Sentence) -> Option<StoreStep> {
    let [request, _answer] = sentence.messages[..] else {
        return None;
    };
    run.trace.iter().find_map(|event| match &event.kind {
        TraceKind::Observed(seen)
            if event.id == request && event.from == Endpoint::Service(Service::SeqKv) =>
        {
            Some(StoreStep {
                node: event.to.to_string(),
                state: usize::try_from(seen.picked).ok()?,
                newest: usize::try_from(seen.newest).ok()?,
            })
        }
        _ => None,
    })
}

/// Every arrival and loss of a message in a run.
pub(super) fn arrows(run: &Run, steps: &Steps) -> Vec<Arrow> {
    let ends = run.trace.iter().filter(|event| is_end(event));
    ends.filter_map(|event| arrow(run, steps, event.id, event.at))
        .collect()
}

/// The time of a sentence. A request to a probed node counts at its arrival, where it changes the node's value.
fn time_of_effect(sentence: &Sentence, steps: &Steps) -> Option<Time> {
    let arrival = steps.all.iter().find(|step| {
        step.event.from.is_client()
            && step.after.value.is_some()
            && sentence.messages == [step.event.id]
    });
    arrival.map(|step| step.event.at).or(sentence.at)
}

/// The value of each node after its last step up to a time, or else before its first step.
fn values_at(steps: &Steps, at: Time) -> BTreeMap<String, String> {
    let value = |node: &u16| {
        let own = || {
            steps
                .all
                .iter()
                .filter(|step| step.node == *node && step.after.value.is_some())
        };
        let state = match own().rfind(|step| step.event.at <= at) {
            Some(last) => &last.after,
            None => &own().next()?.before,
        };
        Some((format!("n{node}"), escaped(&state.text()?)))
    };
    steps.last.keys().filter_map(value).collect()
}

/// The arrow of a message, up to its first arrival or loss from the time `at` on.
fn arrow(run: &Run, steps: &Steps, message: u64, at: Time) -> Option<Arrow> {
    let mut events = run.trace.iter().filter(|event| event.id == message);
    let sent = events.next()?;
    let end = events
        .find(|event| is_end(event) && event.at >= at)
        .unwrap_or(sent);
    let step = steps.all.iter().find(|step| step.event == *end);

    Some(Arrow {
        from: sent.from.to_string(),
        to: sent.to.to_string(),
        label: sent.label.clone(),
        reply: run
            .bodies
            .get(message)
            .filter(|_| sent.to.is_client())
            .map(str::to_owned),
        sent: millis(sent.at),
        ended: millis(end.at),
        lost: matches!(end.kind, TraceKind::Lost(_)),
        value: step.and_then(|step| step.after.text()),
    })
}

const fn is_end(event: &TraceEvent) -> bool {
    matches!(
        event.kind,
        TraceKind::Received | TraceKind::Duplicated | TraceKind::Lost(_)
    )
}

fn millis(time: Time) -> f64 {
    1000.0 * time.as_secs_f64()
}
