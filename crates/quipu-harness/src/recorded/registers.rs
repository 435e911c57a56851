//! Brings operations on registers into Maelstrom's form: `[key value]`, and `[key [from to]]` for a compare-and-swap.
//!
//! Other histories have one register without a key, or the key in a field of its own.

use std::collections::BTreeSet;

use quipu_node::Value;

use super::error::{HistoryError, PairingError};
use super::event::{Event, EventKind, of_clients};
use crate::history::Import;

/// Converts the events. A register without a key gets `default_key`. Values in Quipu's own form stay as they are.
pub(super) fn normalize(
    events: &mut Vec<Event>,
    default_key: &Value,
    import: &mut Import,
) -> Result<(), HistoryError> {
    if invocations(events).next().is_none()
        || invocations(events).any(|event| event.value.get("key").is_some())
    {
        return Ok(());
    }

    let has_key_fields = invocations(events).any(|event| event.key.is_some());
    let has_pairs = invocations(events).any(|event| split(event).is_some());
    if !has_pairs {
        import.is_single_register = !has_key_fields;
        for event in events.iter_mut().filter(|event| event.process.is_some()) {
            let key = event.key.as_ref().unwrap_or(default_key);
            event.value = pair(key.clone(), event.value.clone());
        }
    }

    // A key field beside a pair must repeat the pair's key. Otherwise either could name the register.
    let fits = |event: &Event| {
        split(event).is_some_and(|(key, _)| !has_key_fields || event.key.as_ref() == Some(key))
    };
    if let Some(event) = invocations(events).find(|event| !fits(event)) {
        let form = match (event.function == "cas", has_pairs) {
            _ if has_key_fields => {
                "its key either in `key` or in `value`, like the other operations"
            }
            (true, true) => "[key [from to]], because other operations name a key",
            (true, false) => "[from to]",
            (false, _) => "[key value], because other operations name a key",
        };
        let error = PairingError::WrongForm {
            function: event.function.clone(),
            form,
        };
        return Err(HistoryError::Pairing {
            line: event.line,
            error,
        });
    }

    write_initial_nil(events, import);
    Ok(())
}

/// The key of an event, and its value or the two values of its compare-and-swap.
pub(super) fn split(event: &Event) -> Option<(&Value, &[Value])> {
    match (event.function == "cas", event.value.as_list()?) {
        (true, [key, Value::List(swap)]) if swap.len() == 2 => Some((key, swap)),
        (false, [key, value]) => Some((key, std::slice::from_ref(value))),
        _ => None,
    }
}

pub(super) fn pair(first: Value, second: Value) -> Value {
    Value::List([first, second].into())
}

/// Makes nil an ordinary value if a write or a compare-and-swap uses it, because the checker can only read an absent
/// register.
fn write_initial_nil(events: &mut Vec<Event>, import: &mut Import) {
    let uses_nil = |event: &&Event| {
        event.function != "read"
            && split(event).is_some_and(|(_, values)| values.contains(&Value::Null))
    };
    let Some(user) = invocations(events).find(uses_nil) else {
        return;
    };

    let keys: BTreeSet<_> = invocations(events)
        .filter_map(split)
        .map(|(key, _)| key)
        .collect();
    let write = |key: &Value| {
        [EventKind::Invoke, EventKind::Ok].map(|kind| Event {
            kind,
            at: events[0].at,
            function: "write".into(),
            value: pair(key.clone(), Value::Null),
            ..user.clone()
        })
    };
    let writes: Vec<_> = keys.into_iter().flat_map(write).collect();
    events.splice(..0, writes);
    import.notes.push(
        "operations write or expect nil, so each register begins with an added write of nil".into(),
    );

    for event in events
        .iter_mut()
        .filter(|event| super::pairs::finds_no_key(event))
    {
        event.kind = EventKind::Ok;
        event.value = pair(0_u64.into(), Value::Null);
    }
}

fn invocations(events: &[Event]) -> impl Iterator<Item = &Event> {
    let is_access = |event: &&Event| matches!(&*event.function, "read" | "write" | "cas");
    of_clients(events)
        .filter(|event| event.kind == EventKind::Invoke)
        .filter(is_access)
}
