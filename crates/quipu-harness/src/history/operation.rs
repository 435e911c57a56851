//! The history of a run: operations and their outcomes. Every checker reads it.

use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use quipu_maelstrom::{Body, body_text, from_json, reply_fields};
use quipu_node::{
    Answer as KvAnswer, Change, ErrorKind, LogReply, MicroOperation, Reply, Time, Value,
};
use quipu_sim::Fault;

use super::Action;
use crate::text::counted;

/// Time that a client waits for an answer, as in Maelstrom.
pub const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);

/// The text of [`Outcome::Info`] for an operation that was open when the run was stopped.
pub(crate) const INTERRUPTED: &str = "interrupted";

/// The start of the text of [`Outcome::Info`] for a reply whose type the workload does not know.
pub(crate) const UNKNOWN_TYPE: &str = "an answer of an unknown type";

/// The outcome of an operation, with Jepsen's names. `Fail` and `Info` hold the error text.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It happened.
    Ok(Reply),
    /// It did not happen, and never will.
    Fail(String),
    /// It may have happened, or may still happen.
    Info(String),
}

/// One operation of the history.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// The worker that ran it. As in Jepsen, a worker runs one operation at a time, and is assigned to one node.
    pub worker: u32,
    /// The logical process. After an indeterminate operation, the worker continues as a new process.
    pub process: u32,
    /// The node that received the request.
    pub node: u16,
    /// The action.
    pub action: Action,
    /// True for an operation of the final phase, usually a read after the quiet time.
    pub is_final: bool,
    /// The time of invocation.
    pub invoked: Time,
    /// The time of completion. An operation without an answer ends when its client gives up.
    pub completed: Time,
    /// The kind of the node's answer, before the workload interprets it.
    pub answer: Answer,
    /// The outcome.
    pub outcome: Outcome,
}

/// The kind of a node's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// No answer.
    Missing,
    /// A reply that does not have the documented format. Like Maelstrom, the checks treat it as missing.
    Malformed,
    /// A definite error: the operation did not happen, and never will.
    Rejection(ErrorKind),
    /// Any other answer.
    Given,
}

impl Answer {
    /// True if an answer arrived and was well-formed.
    pub const fn is_understood(self) -> bool {
        matches!(self, Self::Given | Self::Rejection(_))
    }

    /// Classifies a reply.
    pub const fn of(reply: &Reply) -> Self {
        match reply {
            Reply::Error { kind, .. } if kind.is_definite() => Self::Rejection(*kind),
            _ => Self::Given,
        }
    }
}

impl Operation {
    /// True if it succeeded.
    pub const fn is_ok(&self) -> bool {
        matches!(self.outcome, Outcome::Ok(_))
    }

    /// The integer that the reply contains, if the operation succeeded and returned the value of a counter or a key.
    pub const fn counter(&self) -> Option<i128> {
        match &self.outcome {
            Outcome::Ok(Reply::Counter(value)) => Some(*value),
            Outcome::Ok(Reply::Kv(KvAnswer::Value(value))) => value.as_int(),
            _ => None,
        }
    }

    /// The elements, if this is a successful read of a set.
    pub fn elements(&self) -> Option<&[Value]> {
        match &self.outcome {
            Outcome::Ok(Reply::Elements(elements) | Reply::Messages(elements)) => Some(elements),
            _ => None,
        }
    }

    /// The id of the change that the operation made, and the ids of those that it removed, if its reply lists them.
    pub const fn change(&self) -> Option<&Change> {
        match &self.outcome {
            Outcome::Ok(Reply::Changed(change)) => Some(change),
            _ => None,
        }
    }

    /// True if the node answered with a definite error. The outcome may still be indeterminate, because some workloads
    /// do not trust such errors.
    pub const fn is_rejected(&self) -> bool {
        matches!(self.answer, Answer::Rejection(_))
    }

    /// True if the run was stopped before its client gave up.
    pub fn is_interrupted(&self) -> bool {
        matches!(&self.outcome, Outcome::Info(why) if why == INTERRUPTED)
    }

    /// True if the operation is indeterminate: it may or may not have happened.
    pub const fn is_unknown(&self) -> bool {
        matches!(self.outcome, Outcome::Info(_))
    }

    /// The element, if this adds one to a set or broadcasts it.
    pub const fn element(&self) -> Option<u64> {
        match self.action {
            Action::AddElement(element) | Action::Broadcast(element) => Some(element),
            _ => None,
        }
    }

    /// The key and the delta, if this is an operation on one of many counters.
    pub const fn count(&self) -> Option<(u64, i64)> {
        match self.action {
            Action::Count { key, delta } => Some((key, delta)),
            _ => None,
        }
    }

    /// The delta, if this is an add to a counter.
    pub const fn delta(&self) -> Option<i64> {
        match self.action {
            Action::Add(delta) => Some(delta),
            _ => None,
        }
    }
}

/// Writes a history as JSON lines, one event per line in order of time. The fields are index, time (in nanoseconds),
/// type (invoke, ok, fail, info), process, f, value and node, and error, malformed or final where they apply. Faults
/// are events of the process `nemesis`.
pub fn write_history(
    history: &[Operation],
    faults: &[(Time, Fault)],
    mut out: impl Write,
) -> io::Result<()> {
    let mut faults = faults.iter().peekable();
    let mut index: u64 = 0;
    let mut put = |mut line: Body| {
        line.insert("index".into(), index.into());
        index += 1;
        writeln!(out, "{}", body_text(line))
    };

    for event in events(history) {
        while let Some((at, fault)) = faults.next_if(|(at, _)| *at <= event.at) {
            put(fault_line(*at, fault))?;
        }
        put(operation_line(&history[event.operation], event))?;
    }
    faults.try_for_each(|(at, fault)| put(fault_line(*at, fault)))
}

/// The JSON line for an event of an operation.
fn operation_line(operation: &Operation, event: HistoryEvent) -> Body {
    let mut line = Body::new();
    let mut put = |key: &str, value: Value| drop(line.insert(key.into(), value));

    put("time", event.at.as_nanos().into());
    put("type", "invoke".into());
    put("process", u64::from(operation.process).into());
    put("node", Value::text(format!("n{}", operation.node)));
    put("f", operation.action.name().into());
    put("value", operation.action.argument());
    if operation.is_final {
        put("final", Value::Bool(true));
    }

    if event.is_completion {
        put("type", operation.outcome.name().into());
        match &operation.outcome {
            Outcome::Ok(reply) => reply_value(reply)
                .into_iter()
                .for_each(|value| put("value", value)),
            Outcome::Fail(error) | Outcome::Info(error) => put("error", error.as_str().into()),
        }
        if operation.answer == Answer::Malformed {
            put("malformed", Value::Bool(true));
        }
    }
    line
}

/// An event of the nemesis: the fault's name and its details, as in a saved run.
fn fault_line(at: Time, fault: &Fault) -> Body {
    let saved = serde_json::to_string(fault).and_then(|text| from_json(&text));
    let (name, details) = match saved.expect("plain data can always be written as JSON") {
        Value::Map(variant) => {
            let (name, details) = variant.first_key_value().expect("a fault has a name");
            (Value::Text(Arc::clone(name)), details.clone())
        }
        name => (name, Value::Null),
    };

    let fields = [
        ("time", at.as_nanos().into()),
        ("type", "info".into()),
        ("process", NEMESIS.into()),
    ];
    let fields = fields.into_iter().chain([("f", name), ("value", details)]);
    fields.map(|(key, value)| (key.into(), value)).collect()
}

/// The value of the field `process` for faults in a written history.
pub const NEMESIS: &str = "nemesis";

/// The content of a reply: the value of its only field, or a map of its fields. `None` if it has none.
fn reply_value(reply: &Reply) -> Option<Value> {
    let mut fields = reply_fields(reply);
    if fields.len() > 1 {
        Some(Value::map(fields))
    } else {
        fields.pop().map(|(_, value)| value)
    }
}

impl fmt::Display for Outcome {
    /// The result in a few words, or the error.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reply = match self {
            Self::Ok(reply) => reply,
            Self::Fail(error) | Self::Info(error) => return f.write_str(error),
        };

        match reply {
            Reply::Elements(items) | Reply::Messages(items) => {
                f.write_str(&counted(items.len(), "element"))
            }
            Reply::Changed(change) if change.removed.is_empty() => f.write_str("done"),
            Reply::Changed(change) => write!(f, "done, removed {}", change.removed.len()),
            Reply::Siblings { values, .. } => Value::List(values.clone()).fmt(f),
            Reply::Text(text) | Reply::Deleted(text) => write!(f, "{text:?}"),
            Reply::Lines(lines) if lines.is_empty() => f.write_str("nothing"),
            Reply::Lines(lines) => {
                let items: Vec<_> = lines
                    .iter()
                    .map(|(product, quantity)| format!("{quantity} {product}"))
                    .collect();
                f.write_str(&items.join(", "))
            }
            Reply::Transacted(results) => f.write_str(&MicroOperation::describe(results, true)),
            Reply::Inserted { after, before } => {
                let name = |side: &Option<char>| {
                    side.map_or_else(|| "the edge".into(), |side| side.to_string())
                };
                write!(f, "between {} and {}", name(after), name(before))
            }
            Reply::Log(LogReply::OffsetsCommitted) => f.write_str("done"),
            Reply::Log(reply) => reply.fmt(f),
            reply => match reply_value(reply) {
                Some(value) => value.fmt(f),
                None => f.write_str("done"),
            },
        }
    }
}

impl Outcome {
    /// The event type in the history: ok, fail or info.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Ok(_) => "ok",
            Self::Fail(_) => "fail",
            Self::Info(_) => "info",
        }
    }
}

/// The invocation or the completion of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryEvent {
    /// The time of the event.
    pub at: Time,
    /// Index of the operation in the history.
    pub operation: usize,
    /// False for the invocation.
    pub is_completion: bool,
}

/// The events of all operations in order of time. At equal times, completions come before invocations, except for
/// operations that take no time.
pub fn events(history: &[Operation]) -> Vec<HistoryEvent> {
    let mut events: Vec<_> = history
        .iter()
        .enumerate()
        .flat_map(|(operation, op)| {
            let invoke = HistoryEvent {
                at: op.invoked,
                operation,
                is_completion: false,
            };
            let complete = HistoryEvent {
                at: op.completed,
                operation,
                is_completion: true,
            };
            [invoke, complete]
        })
        .collect();

    events.sort_by_key(|event| {
        let op = &history[event.operation];
        let takes_no_time = op.invoked == op.completed;
        // An operation that takes no time still begins before it ends.
        let rank: u8 = match (takes_no_time, event.is_completion) {
            (false, true) => 0,
            (true, false) => 1,
            (true, true) | (false, false) => 2,
        };
        (event.at, rank, event.operation)
    });
    events
}
