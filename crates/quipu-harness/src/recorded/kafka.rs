//! Converts the events of Maelstrom's `kafka` to the format of our own histories.
//!
//! A send or a poll is a list with one step: `[[:send key message]]` or `[[:poll]]`. A result has the offsets:
//! `[[:send key [offset message]]]` or `[[:poll {key [[offset message]]}]]`. Commits, and the committed offsets that an
//! `assign` found, are not recorded.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Value;

use super::error::HistoryError;
use super::event::{self, Event, EventKind};
use super::source::Source;
use crate::check::ReadCheckName;

/// The checks that need data which Maelstrom does not record.
pub(super) const UNRECORDED: &[ReadCheckName] = &[ReadCheckName::CommittedOffsets];

/// Removes the `crash` events of clients. They add nothing, because a crashed client continues as a new process.
pub(super) fn remove_crashes(events: &mut Vec<Event>) {
    events.retain(|event| event.process.is_none() || event.function != "crash");
}

/// Takes the missing results of polls from `history.txt`. Maelstrom 0.2.3 omits those of the final polls from
/// `history.edn`. Reading them as empty would report messages as lost.
pub(super) fn restore_polls(events: &mut [Event], source: &mut Source) -> Result<(), HistoryError> {
    let is_poll = |event: &Event| event.kind == EventKind::Ok && event.function == "poll";
    let lacks_result = |event: &Event| {
        is_poll(event)
            && matches!(event.value.as_list(), Some([Value::List(step)]) if step.len() == 1)
    };
    let Some(line) = events
        .iter()
        .find(|event| lacks_result(event))
        .map(|event| event.line)
    else {
        return Ok(());
    };

    let printed = source.read_sibling_history("history.txt");
    let printed = printed.ok_or(HistoryError::PollWithoutResult { line })?;
    let printed = event::read(&printed).map_err(|_| HistoryError::OtherPrintedRun { line })?;
    let mut printed = printed.list.into_iter().filter(is_poll);

    for poll in events.iter_mut().filter(|event| is_poll(event)) {
        let is_same = |other: &Event| {
            other.process == poll.process && (lacks_result(poll) || other.value == poll.value)
        };
        let whole = printed.next().filter(is_same);
        poll.value = whole.ok_or(HistoryError::OtherPrintedRun { line })?.value;
    }
    Ok(())
}

/// Converts all events, and marks the final polls. An `assign` becomes a `list_committed_offsets`. If it is final, its
/// client's next poll begins at offset 0. Unrecognized events stay unchanged. `is_complete` is true if the history reaches
/// the end of the run.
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
    let mut rewound = BTreeMap::new();
    for event in events {
        if event.is_final {
            final_processes.insert(event.process);
        }
        event.is_final = final_processes.contains(&event.process);

        let mut value = normalized_value(event);
        match (&*event.function, event.kind) {
            ("assign", EventKind::Invoke) if event.is_final => {
                rewound.extend(first_offsets(event).map(|offsets| (event.process, offsets)));
            }
            ("poll", EventKind::Invoke) => value = rewound.remove(&event.process).or(value),
            _ => {}
        }

        if let Some(value) = value {
            event.value = value;
        }
        if event.function == "assign" {
            event.function = "list_committed_offsets".into();
        }
    }
}

/// Returns the offset 0 for each log of an `assign`.
fn first_offsets(assign: &Event) -> Option<Value> {
    let keys = assign.value.as_list()?.iter();
    let offsets = keys.map(|key| Some((number(key)?.to_string(), Value::from(0_u64))));
    Some(Value::map(offsets.collect::<Option<Vec<_>>>()?))
}

/// The argument or the result of an operation. `None` if a part is missing.
fn normalized_value(event: &Event) -> Option<Value> {
    let is_answer = event.kind == EventKind::Ok;
    match (&*event.function, event.value.as_list()?) {
        ("assign", _) if is_answer => Some(Value::map::<&str>([])),
        ("assign", keys) => {
            let keys = keys.iter().map(number).collect::<Option<Vec<_>>>()?;
            let keys = Value::List(keys.into_iter().map(Value::from).collect());
            Some(Value::map([
                ("keys", keys),
                ("crashed", Value::Bool(false)),
            ]))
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
