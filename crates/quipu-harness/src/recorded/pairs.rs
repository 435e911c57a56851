//! Combines the invocation and completion events of a history into operations.

use std::collections::BTreeMap;

use quipu_maelstrom::{ERROR_CODES, to_json};
use quipu_node::{ErrorKind, Time, Value};

use super::error::{HistoryError, PairingError};
use super::event::{Event, EventKind};
use crate::history::{
    Action, Answer, INTERRUPTED, Operation, Options, Outcome, UNKNOWN_TYPE, Workload,
};
use crate::workload::{ClientView, rules};

/// The operations of a history, in the order of their invocations. The workload in `options` determines the format
/// of requests and replies. `value_of` converts the value of an event to our own format.
pub(super) fn operations(
    events: &[Event],
    options: &Options,
    value_of: impl Fn(&Event) -> Value,
) -> Result<Vec<Operation>, HistoryError> {
    let mut history: Vec<Operation> = Vec::new();
    let mut open: BTreeMap<u32, usize> = BTreeMap::new();
    let ended = events
        .iter()
        .map(|event| event.at)
        .max()
        .unwrap_or(Time::ZERO);

    for event in events {
        let Some(process) = event.process else {
            continue;
        };
        let fail = |error| HistoryError::Pairing {
            line: event.line,
            error,
        };

        if event.kind == EventKind::Invoke {
            let operation =
                begin_operation(event, options, &value_of(event), ended).ok_or_else(|| {
                    fail(PairingError::UnknownOperation {
                        workload: options.workload,
                        function: event.function.clone(),
                        argument: event.value.clone(),
                    })
                })?;
            if open.insert(process, history.len()).is_some() {
                return Err(fail(PairingError::StillOpen { process }));
            }
            history.push(operation);
            continue;
        }

        let index = open
            .remove(&process)
            .ok_or_else(|| fail(PairingError::NeverBegan { process }))?;
        let operation = &mut history[index];
        if operation.action.name() != event.function {
            return Err(fail(PairingError::OtherFunction {
                process,
                began: operation.action.name(),
                ended: event.function.clone(),
            }));
        }

        operation.completed = event.at;
        (operation.answer, operation.outcome) =
            parse_completion(event, operation, options, &value_of(event)).ok_or_else(|| {
                fail(PairingError::InvalidResult {
                    function: event.function.clone(),
                    result: event.value.clone(),
                })
            })?;
    }
    Ok(history)
}

/// The operation that an invocation begins. Until a completion replaces its outcome, it counts as interrupted at
/// `ended`. `None` if the workload has no such operation.
fn begin_operation(
    event: &Event,
    options: &Options,
    argument: &Value,
    ended: Time,
) -> Option<Operation> {
    let process = event.process?;
    let worker = process % options.workers();
    Some(Operation {
        worker,
        process,
        node: event.node.unwrap_or_else(|| options.node_of(worker)),
        action: parse_action(options.workload, &event.function, argument)?,
        is_final: event.is_final,
        invoked: event.at,
        completed: ended,
        answer: Answer::Missing,
        outcome: Outcome::Info(INTERRUPTED.into()),
    })
}

/// Parses the action with this function name and argument. `None` if the workload has no such action.
fn parse_action(workload: Workload, name: &str, argument: &Value) -> Option<Action> {
    // The serialized names of the variants of `Action` that this function name can stand for.
    let variants: &[&str] = match name {
        "add" => &["add", "add-element"],
        "remove" => &["remove-element"],
        "write" => &["write", "write-key"],
        "cas" => &["swap-key"],
        "add_item" => &["add-item"],
        "set_quantity" => &["set-quantity"],
        "remove_item" => &["remove-item"],
        "txn" => &["transact"],
        "read" => &["read", "read-key"],
        "poll" => &["poll", "poll-all"],
        "commit_offsets" => &["commit-offsets"],
        "list_committed_offsets" => &["assign"],
        name => &[name],
    };

    let variant = |variant: &&str| {
        if let ("write", Some(value)) = (*variant, argument.as_int()) {
            return Some(Action::Write {
                value: value.try_into().ok()?,
                blind: false,
            });
        }
        let variant = Value::text(*variant);
        let saved = match (&variant, argument) {
            (_, Value::Null) => to_json(&variant),
            (_, argument) => format!("{{{}:{}}}", to_json(&variant), to_json(argument)),
        };
        serde_json::from_slice(saved.as_bytes()).ok()
    };

    let is_in_workload = |action: &Action| {
        rules(workload)
            .request(action, &ClientView::default())
            .is_some()
    };
    variants.iter().filter_map(variant).find(is_in_workload)
}

/// The answer and the outcome that an event records. `None` if it does not fit the operation.
fn parse_completion(
    event: &Event,
    operation: &Operation,
    options: &Options,
    value: &Value,
) -> Option<(Answer, Outcome)> {
    let error = || match &event.error {
        Value::Text(text) => text.to_string(),
        Value::Null => "no reason is recorded".into(),
        other => other.to_string(),
    };
    Some(match event.kind {
        EventKind::Info if event.is_malformed => (Answer::Malformed, Outcome::Info(error())),
        // Jepsen records a refused compare-and-swap without an error.
        EventKind::Fail if event.error == Value::Null => (Answer::Given, Outcome::Fail(error())),
        EventKind::Fail => (classify_error(&event.error), Outcome::Fail(error())),
        EventKind::Info => (classify_error(&event.error), Outcome::Info(error())),
        EventKind::Invoke => return None,
        EventKind::Ok => {
            let (_, shape) =
                rules(options.workload).request(&operation.action, &ClientView::default())?;
            (Answer::Given, Outcome::Ok(shape.of_content(value)?))
        }
    })
}

/// True if the event ends a read with the error that its key does not exist.
pub(super) fn finds_no_key(event: &Event) -> bool {
    event.function == "read"
        && event.kind != EventKind::Invoke
        && classify_error(&event.error) == Answer::Rejection(ErrorKind::KeyDoesNotExist)
}

/// Classifies an answer by the name of its error, which is the part before the colon in Quipu's texts, and the first
/// item of Maelstrom's lists. A definite error is a rejection, and an indefinite one counts as [`Answer::Given`]. An
/// unknown name counts as no answer.
fn classify_error(error: &Value) -> Answer {
    let name = match error {
        // Jepsen's clients record their own timeout like this. A node's error of that name comes with a text.
        Value::Text(text) if &**text == "timeout" => return Answer::Missing,
        Value::Text(text) if text.starts_with(UNKNOWN_TYPE) => return Answer::Given,
        Value::Text(text) => text.split(':').next(),
        Value::List(parts) => parts.first().and_then(Value::as_text),
        _ => None,
    };
    let is_named =
        |kind: ErrorKind, wire: &str| Some(wire) == name || Some(&*format!("{kind:?}")) == name;
    match ERROR_CODES
        .iter()
        .find(|(kind, _, wire)| is_named(*kind, wire))
    {
        Some((kind, ..)) if kind.is_definite() => Answer::Rejection(*kind),
        Some(_) => Answer::Given,
        None => Answer::Missing,
    }
}
