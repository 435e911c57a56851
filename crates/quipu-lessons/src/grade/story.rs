//! Converts a run into the story that the course shows: its sentences, with a mark on the step that goes wrong.

use quipu_harness::cause::story::{Sentence, SentenceKind};
use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{Answer, Operation, Run};
use quipu_sim::TraceKind;
use serde::Serialize;

use crate::lab::culprit::Reading;

/// The maximum number of sentences of a story that is shown in full. A longer one is reduced to its cause.
pub(super) const MAX_SENTENCES: usize = 80;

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

/// The lines of a story, followed by the cause of the failure if one is known. A long story with a cause is reduced to
/// the messages that show it.
pub(super) fn lines(
    run: &Run,
    checked: &Checked,
    mut sentences: Vec<Sentence>,
    readings: &[Reading],
) -> Vec<Line> {
    let cause = checked.causes.first();
    if sentences.len() > MAX_SENTENCES
        && let Some(cause) = cause
    {
        sentences.retain(|sentence| sentence.at.is_none());
        sentences.splice(0..0, cause.story(run));
    }

    let message = cause.and_then(|cause| cause.message);
    // A request without an answer is itself the sign of the failure.
    let wrong = wrong_answer(run, checked).map(|operation| match operation.answer {
        Answer::Missing => (operation.invoked, SentenceKind::Request),
        _ => (operation.completed, SentenceKind::Reply),
    });
    let is_guilty = |sentence: &Sentence| match message {
        Some(message) => sentence.messages.contains(&message),
        None => wrong.is_some_and(|(at, kind)| sentence.at == Some(at) && sentence.kind == kind),
    };

    let mut at = 0.0;
    let mut lines = Vec::new();
    for sentence in sentences {
        at = sentence
            .at
            .map_or(at, |moment| 1000.0 * moment.as_secs_f64());
        let guilty = is_guilty(&sentence);
        let messages = sentence
            .messages
            .iter()
            .filter_map(|id| arrow(run, *id, readings))
            .collect();
        lines.push(Line {
            at,
            text: sentence.text,
            guilty,
            messages,
        });
    }

    if let Some(cause) = cause {
        let label = if cause.sure {
            "Cause"
        } else {
            "Possible cause"
        };
        lines.push(Line {
            at,
            text: format!("{label}: {}.", cause.sentence),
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

/// The operation to blame in an invalid run: a wrong final read, or else the first one that a check blames, or else the
/// last successful one.
fn wrong_answer<'a>(run: &'a Run, checked: &Checked) -> Option<&'a Operation> {
    if checked.verdict != Validity::Invalid {
        return None;
    }

    let finding = checked.workload();
    let is_wrong =
        |op: &&Operation| op.is_final && op.is_ok() && finding.wrong_finals.contains(&op.process);
    let wrong_reads = checked
        .reads
        .iter()
        .flat_map(|check| &check.examples)
        .map(|example| example.operation);
    let blamed_by_any_check = checked
        .findings
        .iter()
        .flat_map(|finding| &finding.blamed)
        .copied();
    let first_blamed = finding
        .blamed
        .iter()
        .copied()
        .chain(blamed_by_any_check)
        .chain(wrong_reads)
        .next();

    let culprit = run
        .history
        .iter()
        .find(is_wrong)
        .or_else(|| run.history.get(first_blamed?));
    culprit.or_else(|| run.history.iter().rfind(|op| op.is_ok()))
}
