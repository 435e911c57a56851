//! Recognizes what a history tests: one of Quipu's workloads, or a model that Quipu lacks.
//!
//! A new workload needs its functions in [`BY_FUNCTION`] or [`OTHER_FUNCTIONS`].

use std::collections::BTreeSet;

use quipu_node::Value;

use super::error::HistoryError;
use super::event::{Event, EventKind, of_clients};
use super::transactions;
use crate::history::Workload;

/// Functions that identify a workload.
const BY_FUNCTION: [(&str, Workload); 9] = [
    ("echo", Workload::Echo),
    ("count", Workload::Counters),
    ("generate", Workload::UniqueIds),
    ("broadcast", Workload::Broadcast),
    ("cas", Workload::LinKv),
    ("send", Workload::Kafka),
    ("poll", Workload::Kafka),
    ("enqueue", Workload::Queue),
    ("lock", Workload::Lock),
];

/// The other functions of the workloads, separated by spaces.
const OTHER_FUNCTIONS: &str = "read write add remove txn insert delete add_item set_quantity remove_item checkout \
    assign crash commit_offsets list_committed_offsets dequeue reserve recover acknowledge unlock";

/// Functions that identify a model which Quipu lacks.
const UNSUPPORTED: [(&str, &str); 7] = [
    ("transfer", "bank"),
    ("acquire", "mutex"),
    ("release", "mutex"),
    ("get", "kv"),
    ("put", "kv"),
    ("drain", "total-queue"),
    ("subscribe", "kafka with consumer groups"),
];

/// Fails if no workload can check the history. If the workload `is_named`, the results of reads are no evidence against
/// it, because they may be wrong answers.
pub(super) fn ensure_supported(events: &[Event], is_named: bool) -> Result<(), HistoryError> {
    let functions = functions(events);
    if let Some((function, model)) = UNSUPPORTED
        .iter()
        .find(|(name, _)| functions.contains(name))
    {
        return Err(HistoryError::unsupported(
            model,
            &format!("it has `{function}` operations"),
        ));
    }

    let by_results = || (!is_named).then(|| model_of_results(events, &functions))?;
    if let Some((model, evidence)) = model_of_arguments(events, &functions).or_else(by_results) {
        return Err(HistoryError::unsupported(model, evidence));
    }

    let is_known = |function: &str| {
        let identifying = BY_FUNCTION.iter().map(|(name, _)| *name);
        identifying
            .chain(OTHER_FUNCTIONS.split(' '))
            .any(|name| name == function)
    };
    match of_clients(events).find(|event| !is_known(&event.function)) {
        Some(event) => Err(HistoryError::UnknownFunction {
            line: event.line,
            function: event.function.clone(),
        }),
        None => Ok(()),
    }
}

/// Guesses the workload from the functions and values of a history.
pub(super) fn guess_workload(events: &[Event]) -> Result<Workload, HistoryError> {
    let functions = functions(events);
    if events.is_empty() {
        return Err(HistoryError::NoEvents);
    }
    if functions.is_empty() {
        return Err(HistoryError::NoOperations);
    }
    if let Some((_, workload)) = BY_FUNCTION
        .iter()
        .find(|(name, _)| functions.contains(name))
    {
        return Ok(*workload);
    }
    if functions.contains("txn") {
        return Ok(transactions::guess_workload(events));
    }

    let mut results = values(events, "read", EventKind::Ok);
    if functions.contains("add") {
        let subtracts =
            values(events, "add", EventKind::Invoke).any(|delta| delta.as_int() < Some(0));
        return match results.find(|result| **result != Value::Null) {
            Some(Value::List(_)) => Ok(Workload::GSet),
            Some(Value::Int(_)) if subtracts => Ok(Workload::PnCounter),
            Some(Value::Int(_)) => Ok(Workload::GCounter),
            Some(other) => Err(HistoryError::NeitherSumNorSet(other.clone())),
            None => Err(HistoryError::NoReads),
        };
    }

    let is_register = if functions.contains("write") {
        // A write of `mv-register` returns the values that it has replaced.
        values(events, "write", EventKind::Ok).all(|result| result.get("removed").is_none())
    } else {
        functions.iter().eq(&["read"])
            && (reads_name_keys(events) || results.all(|result| *result == Value::Null))
    };
    is_register
        .then_some(Workload::LinKv)
        .ok_or(HistoryError::UnknownWorkload)
}

/// The unsupported model that the arguments show, and the evidence.
fn model_of_arguments(
    events: &[Event],
    functions: &BTreeSet<&str>,
) -> Option<(&'static str, &'static str)> {
    let steps = transactions::step_names(events);
    if steps.contains("read") || steps.contains("write") {
        return Some((
            "multi-register",
            "its transactions have `read` and `write` steps, not Elle's `r` and `w`",
        ));
    }
    if steps.contains("append") && steps.contains("w") {
        return Some((
            "list-append with rw-register",
            "its transactions have both `append` and `w` steps",
        ));
    }
    if of_clients(events)
        .any(|event| event.function != "txn" && transactions::is_transaction(&event.value))
    {
        return Some((
            "long-fork",
            "its reads and writes have steps; `-w txn-rw-register` checks them as transactions",
        ));
    }

    let has_key_fields = of_clients(events).any(|event| event.key.is_some());
    let returns_pairs = || {
        values(events, "read", EventKind::Ok).all(|result| matches!(result.as_list(), Some([_, _])))
    };
    if functions.contains("add") && (has_key_fields || reads_name_keys(events) && returns_pairs()) {
        return Some((
            "independent sets or counters",
            "its adds and reads name keys; check each file in `independent/` instead",
        ));
    }

    let lacks_version = |value: &Value| matches!(value.as_list(), Some([Value::Null, _]));
    values(events, "write", EventKind::Invoke)
        .any(|value| {
            lacks_version(value)
                || matches!(value.as_list(), Some([_, inner]) if lacks_version(inner))
        })
        .then_some((
            "versioned-register",
            "it writes pairs of a version and a value",
        ))
}

/// The unsupported model that the results of reads show, and the evidence.
fn model_of_results(
    events: &[Event],
    functions: &BTreeSet<&str>,
) -> Option<(&'static str, &'static str)> {
    let results = || values(events, "read", EventKind::Ok);
    results().next()?;

    if functions.iter().eq(&["read"]) && results().all(|result| matches!(result, Value::Map(_))) {
        return Some(("bank", "its reads return the balances of accounts"));
    }

    let reads_all_writes = functions.iter().eq(&["read", "write"])
        && values(events, "write", EventKind::Invoke).all(|value| value.as_int().is_some())
        && values(events, "write", EventKind::Ok).all(|value| value.as_list().is_none())
        && results().all(|result| result.as_list().is_some());
    let has_subkeys = results().all(|result| matches!(result.as_list(), Some([_, Value::List(_)])));
    let model = if has_subkeys {
        "sequential"
    } else {
        "comments"
    };
    reads_all_writes.then_some((model, "it writes numbers, and reads lists"))
}

/// True if a read is invoked with `[key nil]`.
fn reads_name_keys(events: &[Event]) -> bool {
    values(events, "read", EventKind::Invoke)
        .any(|value| matches!(value.as_list(), Some([_, Value::Null])))
}

fn functions(events: &[Event]) -> BTreeSet<&str> {
    of_clients(events).map(|event| &*event.function).collect()
}

/// The values of the clients' events with this function and kind.
fn values<'a>(
    events: &'a [Event],
    function: &'a str,
    kind: EventKind,
) -> impl Iterator<Item = &'a Value> {
    of_clients(events)
        .filter(move |event| event.kind == kind && event.function == function)
        .map(|event| &event.value)
}
