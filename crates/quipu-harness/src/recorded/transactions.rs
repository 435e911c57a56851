//! Transactions as Elle takes them: lists of *steps* such as `[:r key value]`, under any function or none.

use std::collections::BTreeSet;

use quipu_node::Value;

use super::event::{Event, keyword, of_clients};
use crate::history::Workload;

/// True if the value is a list of one or more of Elle's steps.
pub(super) fn is_transaction(value: &Value) -> bool {
    let is_step = |step| matches!(parts(step), Some(("r" | "w" | "append", ..)));
    value
        .as_list()
        .is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// Gives all transactions the function `txn`, and their steps three parts.
///
/// Jepsen's `long-fork` test calls its transactions `read` and `write`, and needs a weaker model. It is converted only
/// if the workload is `named`.
pub(super) fn normalize(events: &mut [Event], named: Option<Workload>) {
    let transactions = of_clients(events).filter(|event| is_transaction(&event.value));
    let functions: BTreeSet<_> = transactions.map(|event| event.function.clone()).collect();
    let is_long_fork = of_clients(events)
        .filter(|event| is_transaction(&event.value))
        .all(fits_long_fork);
    if !named.map_or(!is_long_fork, Workload::has_transactions) {
        return;
    }

    for event in events {
        if event.process.is_none() || !functions.contains(&event.function) {
            continue;
        }
        "txn".clone_into(&mut event.function);
        if is_transaction(&event.value) {
            let steps =
                steps(event).map(|(name, key, value)| step(name, key.clone(), value.clone()));
            event.value = Value::List(steps.collect());
        }
    }
}

/// True for a transaction that `long-fork` generates: a `write` of 1 to one numbered key, or a `read` of such keys.
fn fits_long_fork(event: &Event) -> bool {
    let steps: Vec<_> = steps(event).collect();
    let has_shape = match (&*event.function, &steps[..]) {
        ("write", [("w", _, value)]) => value.as_int() == Some(1),
        ("read", _) => steps.iter().all(|(name, ..)| *name == "r"),
        _ => false,
    };
    has_shape && steps.iter().all(|(_, key, _)| key.as_int().is_some())
}

/// Tells lists from registers by the writes, or else by the results of reads.
pub(super) fn guess_workload(events: &[Event]) -> Workload {
    let names = step_names(events);
    let reads_list = || {
        of_clients(events)
            .flat_map(steps)
            .any(|(.., value)| value.as_list().is_some())
    };
    if names.contains("append") || !names.contains("w") && reads_list() {
        Workload::TxnListAppend
    } else {
        Workload::TxnRwRegister
    }
}

/// The names of the steps of all transactions.
pub(super) fn step_names(events: &[Event]) -> BTreeSet<&str> {
    let transactions = of_clients(events).filter(|event| event.function == "txn");
    transactions
        .flat_map(steps)
        .map(|(name, ..)| name)
        .collect()
}

/// The transaction of an event without the results of its reads. `None` if it has no transaction.
pub(super) fn request(event: &Event) -> Option<Value> {
    let steps = steps(event).map(|(name, key, value)| {
        let value = if name == "r" {
            Value::Null
        } else {
            value.clone()
        };
        step(name, key.clone(), value)
    });
    is_transaction(&event.value).then(|| Value::List(steps.collect()))
}

/// The name, key and value of a step. A read may lack its value.
pub(super) fn parts(step: &Value) -> Option<(&str, &Value, &Value)> {
    match step.as_list()? {
        [name, key, value] => Some((keyword(name)?, key, value)),
        [name, key] if keyword(name) == Some("r") => Some(("r", key, &Value::Null)),
        _ => None,
    }
}

pub(super) fn step(name: &str, key: Value, value: Value) -> Value {
    Value::List([Value::text(name), key, value].into())
}

fn steps(event: &Event) -> impl Iterator<Item = (&str, &Value, &Value)> {
    event
        .value
        .as_list()
        .unwrap_or_default()
        .iter()
        .filter_map(parts)
}
