//! Plain sentences for the messages of clients and of key-value services. Other messages are quoted by their labels.

use quipu_node::{Answer, KvRequest};
use quipu_sim::{Observation, TraceEvent};

use crate::text::printable;

/// The maximum length of a request that another sentence quotes.
const MAX_QUOTED_CHARS: usize = 50;

/// Describes a client's request.
pub(super) fn request(
    TraceEvent {
        from, to, label, ..
    }: &TraceEvent,
) -> String {
    match label.split_once(' ') {
        None if label == "read" => format!("client {from} asks {to} for the value"),
        Some(("add" | "remove" | "broadcast", _)) => format!("client {from} asks {to} to {label}"),
        _ => format!("client {from} asks {to}: {label}"),
    }
}

/// Describes a node's reply to a client.
pub(super) fn reply(
    TraceEvent {
        from, to, label, ..
    }: &TraceEvent,
) -> String {
    if let Some(value) = label.strip_prefix("read_ok ") {
        let value = if value.is_empty() { "empty" } else { value };
        return format!("{from} tells {to} that the value is {value}");
    }
    match label.strip_suffix("_ok") {
        Some(operation @ ("add" | "remove" | "broadcast" | "write")) => {
            format!("{from} tells {to} that the {operation} is done")
        }
        _ => format!("{from} answers {to}: {label}"),
    }
}

/// The end of a sentence about a request that has overtaken an `earlier` one.
pub(super) fn overtaking(earlier: &TraceEvent) -> String {
    let request = printable(&earlier.label, MAX_QUOTED_CHARS);
    format!(" (this overtakes {}'s earlier `{request}`)", earlier.from)
}

/// Describes a request that a service has carried out, together with its `answer`.
pub(super) fn exchange(answer: &TraceEvent, seen: &Observation) -> String {
    let TraceEvent {
        from: store,
        to: node,
        label,
        ..
    } = answer;
    let is_stale = seen.held != seen.latest;

    let (key, sentence) = match &seen.request {
        KvRequest::Read { key } => {
            let result = match (&seen.held, is_stale) {
                (Some(value), false) => value.to_string(),
                (Some(value), true) => format!("with the old value {value}"),
                (None, _) => "that the key has no value yet".into(),
            };
            (
                key,
                format!("{node} reads key {key}, and {store} answers {result}"),
            )
        }
        KvRequest::Write { key, value } => {
            let effect = match &seen.held {
                None => String::new(),
                Some(old) if old != value => format!(", which replaces {old}"),
                Some(_) if is_stale => ", with no effect: the store still sees that value".into(),
                Some(_) => ", which already has that value".into(),
            };
            (
                key,
                format!("{node} writes {value} to key {key} in {store}{effect}"),
            )
        }
        KvRequest::CompareAndSwap { key, from, to, .. } => {
            let is_accepted = *label == Answer::Swapped.to_string();
            let result = match &seen.held {
                Some(_) if is_accepted => format!("and {store} accepts"),
                None if is_accepted => format!("and {store} creates the key, which had no value"),
                Some(value) => format!("but {store} refuses because it finds {value} there"),
                None => format!("but {store} refuses because it finds no such key"),
            };
            (
                key,
                format!("{node} tries to change key {key} from {from} to {to}, {result}"),
            )
        }
        KvRequest::Timestamp => return format!("{node} asks {store} for a timestamp: {label}"),
    };

    let Some(latest) = seen.latest.as_ref().filter(|_| is_stale) else {
        return sentence;
    };
    let change = seen.missed.iter().rfind(|change| change.key == *key);
    let writer = change.map_or_else(|| "a node".into(), |change| change.by.to_string());
    format!("{sentence}, although {writer} has already set it to {latest}")
}
