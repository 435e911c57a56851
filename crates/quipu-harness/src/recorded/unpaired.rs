//! Adds the missing events of operations, under the weakest assumptions, so that they cause no false anomaly.
//!
//! An operation without a completion is indeterminate. One without an invocation began as early as possible: directly
//! after the previous event of its process.

use std::collections::BTreeMap;

use quipu_node::Value;

use super::error::{HistoryError, PairingError};
use super::event::{Event, EventKind};
use super::transactions;
use crate::history::{INTERRUPTED, Import, Workload};
use crate::text::counted;

/// The events of a process so far, as indices.
#[derive(Default)]
struct Process {
    last: Option<usize>,
    /// The invocation that has no completion yet.
    open: Option<usize>,
    /// The latest invocation that followed an open one.
    overlapping: Option<usize>,
}

/// Adds the missing events. Fails if it is unclear which invocation a completion belongs to. `has_processes` is false
/// if the file names no processes.
pub(super) fn repair(
    workload: Workload,
    events: &mut Vec<Event>,
    has_processes: bool,
    import: &mut Import,
) -> Result<(), HistoryError> {
    let mut processes: BTreeMap<u32, Process> = BTreeMap::new();
    // Each new event, with the index of the event that it precedes.
    let mut added: Vec<(usize, Event)> = Vec::new();

    for index in 0..events.len() {
        let event = &events[index];
        let Some(process) = event.process else {
            continue;
        };
        let state = processes.entry(process).or_default();
        let previous = state.last.replace(index);
        let fail = |at: usize, error| {
            Err(HistoryError::Pairing {
                line: events[at].line,
                error,
            })
        };

        match (event.kind, state.open.take(), state.overlapping) {
            (EventKind::Invoke, None, _) => state.open = Some(index),
            (EventKind::Invoke, Some(_), _) if !has_processes => {
                return fail(index, PairingError::NoProcesses);
            }
            (EventKind::Invoke, Some(open), _) => {
                let error = Value::text(INTERRUPTED);
                added.push((
                    index,
                    Event {
                        kind: EventKind::Info,
                        error,
                        ..events[open].clone()
                    },
                ));
                state.open = Some(index);
                state.overlapping = Some(index);
            }

            (_, Some(open), Some(overlapping))
                if open == overlapping && !may_complete(&events[open], event) =>
            {
                return fail(overlapping, PairingError::StillOpen { process });
            }
            (_, Some(open), _) => {
                // An interactive transaction may know its steps only at its end.
                if workload.has_transactions() && events[open].value == Value::Null {
                    events[open].value = transactions::request(event).unwrap_or(Value::Null);
                }
            }

            (_, None, Some(overlapping)) => {
                return fail(overlapping, PairingError::StillOpen { process });
            }
            (_, None, None) => {
                let Some(value) = argument(workload, event) else {
                    return fail(index, PairingError::NeverBegan { process });
                };
                if !has_processes {
                    events[index].process = Some(u32::try_from(index + 1).unwrap_or(u32::MAX));
                }
                let position = previous
                    .filter(|_| has_processes)
                    .map_or(0, |previous| previous + 1);
                added.push((
                    position,
                    Event {
                        kind: EventKind::Invoke,
                        value,
                        ..events[index].clone()
                    },
                ));
            }
        }
    }

    if !added.is_empty() {
        import.notes.extend(notes(&added));
        insert(events, added);
    }
    Ok(())
}

/// The value for the invocation of a completion. `None` if the completion does not show it.
fn argument(workload: Workload, completion: &Event) -> Option<Value> {
    match workload {
        Workload::LinKv if completion.kind != EventKind::Info => Some(completion.value.clone()),
        _ if workload.has_transactions() => transactions::request(completion),
        _ => None,
    }
}

/// False if the completion has another function or argument than the invocation.
fn may_complete(invocation: &Event, completion: &Event) -> bool {
    let repeats_argument = match (&*invocation.function, &invocation.value, &completion.value) {
        _ if completion.kind == EventKind::Info => true,
        ("txn", ..) => transactions::request(invocation) == transactions::request(completion),
        ("read", Value::List(asked), Value::List(answered)) => asked.first() == answered.first(),
        ("write" | "cas" | "add" | "broadcast", asked, answered) => asked == answered,
        _ => true,
    };
    invocation.function == completion.function && repeats_argument
}

fn notes(added: &[(usize, Event)]) -> impl Iterator<Item = String> {
    let assumptions = [
        (
            EventKind::Invoke,
            "an invocation",
            "may have begun at any time after the previous event of its process",
        ),
        (EventKind::Info, "a completion", "counts as indeterminate"),
    ];
    assumptions
        .into_iter()
        .filter_map(move |(kind, missing, assumption)| {
            let mut events = added
                .iter()
                .map(|(_, event)| event)
                .filter(|event| event.kind == kind);
            let line = events.next()?.line;
            let count = counted(1 + events.count(), "operation");
            Some(format!(
                "{count} without {missing}, the first in line {line}; each {assumption}"
            ))
        })
}

/// Inserts each event before the one at its index, with the same time.
fn insert(events: &mut Vec<Event>, mut added: Vec<(usize, Event)>) {
    added.sort_by_key(|(index, _)| *index);
    let mut added = added.into_iter().peekable();
    for (index, event) in std::mem::take(events).into_iter().enumerate() {
        while let Some((_, new)) = added.next_if(|(position, _)| *position == index) {
            events.push(Event {
                at: event.at,
                ..new
            });
        }
        events.push(event);
    }
}
