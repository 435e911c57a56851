//! The events of a failing run with the bodies of their messages. The course's page feeds them to the learner's nodes
//! again, to show their memory at each step of the story.

use quipu_harness::history::Run;
use quipu_sim::{TraceEvent, TraceKind};
use serde::Serialize;

/// The maximum total size of the bodies. The events after it are left out.
const MAX_BYTES: usize = 1 << 20;

/// The arrival of a message, or the crash or restart of a node.
#[derive(Clone, Debug, Serialize)]
pub struct Input {
    /// Milliseconds since the start.
    pub at: f64,
    /// The kind of event.
    pub kind: InputKind,
    /// The sender of a message.
    pub from: String,
    /// The receiver, or the node that crashes or restarts.
    pub to: String,
    /// The body of a message, as JSON.
    pub body: Option<String>,
}

/// The kinds of [`Input`].
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum InputKind {
    /// A message or its duplicate arrives.
    Message,
    /// A node crashes.
    Crash,
    /// A node starts again.
    Restart,
}

/// The inputs of all nodes, stores and clients in a traced run, in order.
pub(super) fn inputs(run: &Run) -> Vec<Input> {
    let input = |event: &TraceEvent| {
        let kind = match event.kind {
            TraceKind::Received | TraceKind::Duplicated => InputKind::Message,
            TraceKind::Crashed => InputKind::Crash,
            TraceKind::Restarted => InputKind::Restart,
            _ => return None,
        };
        Some(Input {
            at: 1000.0 * event.at.as_secs_f64(),
            kind,
            from: event.from.to_string(),
            to: event.to.to_string(),
            body: run.bodies.get(event.id).map(str::to_owned),
        })
    };

    let mut bytes = 0;
    let fits = |input: &Input| {
        bytes += input.body.as_ref().map_or(0, String::len);
        bytes <= MAX_BYTES
    };
    let all = run.trace.iter().filter_map(input);
    all.take_while(fits).collect()
}
