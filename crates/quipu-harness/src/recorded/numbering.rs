//! Replaces arbitrary keys and values by the natural numbers that the checkers take.
//!
//! Natural numbers stay as they are. So does a value that is read but never written, which the checkers report.

use std::collections::{BTreeMap, BTreeSet};

use quipu_maelstrom::to_json;
use quipu_node::Value;

use super::event::{Event, EventKind};
use super::{registers, transactions};
use crate::history::{Import, Workload};

/// The role of a part of an event's value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Key,
    Written,
    Read,
}

/// A function that returns the replacement of a key or value.
type Replace<'a> = &'a mut dyn FnMut(Role, &Value) -> Value;

/// The keys of a history, or its values.
#[derive(Default)]
struct Names {
    numbers: BTreeSet<u64>,
    others: BTreeSet<Value>,
}

impl Names {
    fn insert(&mut self, role: Role, name: &Value) {
        let number = name
            .as_int()
            .and_then(|int| i64::try_from(int).ok()?.try_into().ok());
        if let Some(number) = number {
            self.numbers.insert(number);
        } else if role != Role::Read {
            self.others.insert(name.clone());
        }
    }

    /// Assigns unused numbers. They begin at 1, because a read of 0 can mean an absent register.
    fn assign(self) -> BTreeMap<Value, u64> {
        let unused = (1..u64::MAX).filter(|number| !self.numbers.contains(number));
        self.others.into_iter().zip(unused).collect()
    }
}

/// Replaces the keys and values in all events, and records the originals in `import`.
pub(super) fn apply(workload: Workload, events: &mut [Event], import: &mut Import) {
    let (mut keys, mut values) = (Names::default(), Names::default());
    for event in &*events {
        rewrite(workload, event, &mut |role, name| {
            let names = if role == Role::Key {
                &mut keys
            } else {
                &mut values
            };
            names.insert(role, name);
            Value::Null
        });
    }

    let (keys, values) = (keys.assign(), values.assign());
    if keys.is_empty() && values.is_empty() {
        return;
    }
    for event in events {
        let rewritten = rewrite(workload, event, &mut |role, name| {
            let numbers = if role == Role::Key { &keys } else { &values };
            numbers
                .get(name)
                .map_or_else(|| name.clone(), |number| (*number).into())
        });
        if let Some(value) = rewritten {
            event.value = value;
        }
    }

    [import.keys, import.values] = [keys, values].map(|numbers| {
        numbers
            .iter()
            .map(|(name, number)| (*number, to_json(name)))
            .collect()
    });
}

/// Rebuilds the value of an event. `None` if the checkers ignore it, or if it has an unknown form.
fn rewrite(workload: Workload, event: &Event, replace: Replace<'_>) -> Option<Value> {
    event.process?;
    let role = match event.kind {
        EventKind::Invoke if event.function != "read" => Role::Written,
        EventKind::Invoke | EventKind::Ok => Role::Read,
        EventKind::Fail | EventKind::Info => return None,
    };

    match workload {
        Workload::LinKv => {
            let (key, values) = registers::split(event)?;
            let value = match values {
                [value] => replace(role, value),
                swap => rewrite_items(swap, role, replace),
            };
            Some(registers::pair(replace(Role::Key, key), value))
        }
        Workload::TxnListAppend | Workload::TxnRwRegister => {
            let steps = event.value.as_list()?.iter();
            let steps = steps.map(|step| rewrite_step(workload, step, replace));
            steps.collect::<Option<_>>().map(Value::List)
        }
        Workload::GSet | Workload::Broadcast if event.function == "read" => {
            Some(rewrite_items(event.value.as_list()?, role, replace))
        }
        Workload::GSet | Workload::Broadcast if event.value != Value::Null => {
            Some(replace(role, &event.value))
        }
        Workload::Kafka => rewrite_log_keys(event, replace),
        _ => None,
    }
}

fn rewrite_items(items: &[Value], role: Role, replace: Replace<'_>) -> Value {
    Value::List(items.iter().map(|item| replace(role, item)).collect())
}

fn rewrite_step(workload: Workload, step: &Value, replace: Replace<'_>) -> Option<Value> {
    let (name, key, value) = transactions::parts(step)?;
    let value = match (name, value) {
        (_, Value::Null) => Value::Null,
        ("r", Value::List(items)) if workload == Workload::TxnListAppend => {
            rewrite_items(items, Role::Read, replace)
        }
        ("r", _) => replace(Role::Read, value),
        _ => replace(Role::Written, value),
    };
    Some(transactions::step(name, replace(Role::Key, key), value))
}

fn rewrite_log_keys(event: &Event, replace: Replace<'_>) -> Option<Value> {
    // The keys of maps are text, so `"3"` and `3` are the same log.
    let mut log = |key: String| {
        let name = key
            .parse::<u64>()
            .map_or_else(|_| Value::text(&*key), Value::from);
        replace(Role::Key, &name)
    };

    let step = match (&*event.function, event.value.as_list()?) {
        ("assign", keys) => {
            return Some(Value::List(
                keys.iter().map(|key| log(key.to_string())).collect(),
            ));
        }
        ("send", [step]) => {
            let (name, key, message) = transactions::parts(step)?;
            transactions::step(name, log(key.to_string()), message.clone())
        }
        ("poll", [step]) => {
            let [name, Value::Map(logs)] = step.as_list()? else {
                return None;
            };
            let logs = logs
                .iter()
                .map(|(key, messages)| (log(key.to_string()).to_string(), messages.clone()));
            registers::pair(name.clone(), Value::map(logs))
        }
        _ => return None,
    };
    Some(Value::List([step].into()))
}
