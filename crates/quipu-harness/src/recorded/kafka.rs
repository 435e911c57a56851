//! Converts the events of Maelstrom's `kafka` to the format of our own histories.
//!
//! A send or a poll is a list with one step: `[[:send key message]]` or `[[:poll]]`. A result has the offsets:
//! `[[:send key [offset message]]]` or `[[:poll {key [[offset message]]}]]`. Commits, and the committed offsets that an
//! `assign` found, are not recorded.

use std::collections::BTreeSet;

use quipu_node::Value;

use super::event::{Event, EventKind};
use crate::check::ReadCheckName;

/// The checks that need data which Maelstrom does not record.
pub(super) const UNRECORDED: &[ReadCheckName] = &[ReadCheckName::CommittedOffsets];

/// Removes the `crash` events of clients. They add nothing, because a crashed client continues as a new process.
pub(super) fn remove_crashes(events: &mut Vec<Event>) {
    events.retain(|event| event.process.is_none() || event.function != "crash");
}

/// Converts all events, and marks the final polls. An `assign` becomes a `poll` from offset 0
/// if it is final, and a `list_committed_offsets` otherwise. Unrecognized events stay unchanged. `is_complete` is true
/// if the history reaches the end of the run.
pub(super) fn normalize(events: &mut [Event], is_complete: bool) {
    // Jepsen's text form of a history does not mark final reads. Recognize them as the polls of new clients after the
    // last send.
    if is_complete && !events.iter().any(|event| event.is_final) {
        let sent = events
            .iter()
            .rposition(|event| event.function == "send")
            .unwrap_or_default();
        let earlier: BTreeSet<_> = events[..sent].iter().map(|event| event.process).collect();
        for event in events[sent..]
            .iter_mut()
            .filter(|event| event.function == "assign")
        {
            event.is_final = !earlier.contains(&event.process);
        }
    }

    // A client's final polls follow an assignment that begins at offset 0.
    let mut final_processes = BTreeSet::new();
    for event in events {
        if event.is_final {
            final_processes.insert(event.process);
        }
        event.is_final = final_processes.contains(&event.process);
        if let Some(value) = normalized_value(event) {
            event.value = value;
        }
        if event.function == "assign" {
            event.function = if event.is_final {
                "poll"
            } else {
                "list_committed_offsets"
            }
            .into();
        }
    }
}

/// The argument or the result of an operation. `None` if a part is missing.
fn normalized_value(event: &Event) -> Option<Value> {
    let is_answer = event.kind == EventKind::Ok;
    match (&*event.function, event.value.as_list()?) {
        ("assign", _) if is_answer => Some(Value::map::<&str>([])),
        ("assign", keys) => {
            let keys = keys.iter().map(number).collect::<Option<Vec<_>>>()?;
            Some(if event.is_final {
                Value::map(keys.iter().map(|key| (key.to_string(), 0_u64.into())))
            } else {
                let keys = Value::List(keys.into_iter().map(Value::from).collect());
                Value::map([("keys", keys), ("crashed", Value::Bool(false))])
            })
        }
        ("send", [Value::List(step)]) => match &**step {
            [_, _, Value::List(sent)] if is_answer => sent.first().cloned(),
            [_, key, message] if !is_answer => Some(Value::map([
                ("key", number(key)?.into()),
                ("message", message.clone()),
            ])),
            _ => None,
        },
        ("poll", [Value::List(step)]) if is_answer => step.get(1).cloned(),
        ("poll", [Value::List(_)]) => Some(Value::Null),
        _ => None,
    }
}

/// The number of a log. Maelstrom writes it as text.
fn number(key: &Value) -> Option<u64> {
    key.as_text()
        .map_or_else(|| key.as_int()?.try_into().ok(), |text| text.parse().ok())
}
