//! The verdict of Maelstrom on transactions, where it differs from ours.
//!
//! Its checker, Elle, accepts three model names for which it forbids nothing, and does not report register values that
//! nobody wrote. If no transaction depends on another, Elle has nothing to check. Maelstrom calls that unknown for
//! lists, but invalid for registers. We call such a history valid, because any order explains it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_histories::transaction::{Anomaly, ConsistencyModel, Order, Report};
use quipu_node::{MicroKind, Value};

use super::results;
use crate::check::Validity;
use crate::history::Operation;

/// The models for which Elle forbids nothing.
const UNCHECKED: [&str; 3] = ["1SR", "session-serializable", "view-serializable"];

/// Maelstrom's verdict. `reports` are ours, one for each model, and `change` is the kind of writes.
pub(super) fn verdict(
    models: &[ConsistencyModel],
    reports: &[Report],
    history: &[Operation],
    change: MicroKind,
) -> Validity {
    let is_checked = |model: &ConsistencyModel| !UNCHECKED.contains(&model.name());
    let is_known = |anomaly| change == MicroKind::Append || anomaly != Anomaly::UnwrittenRead;
    let mut checked = models
        .iter()
        .zip(reports)
        .filter(|(model, _)| is_checked(model));
    if checked.any(|(_, report)| {
        report
            .findings
            .iter()
            .any(|found| is_known(found.anomaly()))
    }) {
        return Validity::Invalid;
    }

    let order = models
        .iter()
        .filter(|model| is_checked(model))
        .map(ConsistencyModel::order)
        .max();
    let is_ordered = match order {
        Some(Order::RealTime) => has_order(history, |_| 0),
        Some(Order::Session) => has_order(history, |op| op.process),
        Some(Order::Data) | None => false,
    };

    match change {
        _ if is_ordered || has_dependency(history, change) => {
            let is_complete = reports.iter().all(|report| report.is_complete);
            if is_complete {
                Validity::Valid
            } else {
                Validity::Unknown
            }
        }
        MicroKind::Append => Validity::Unknown,
        _ => Validity::Invalid,
    }
}

/// True if one transaction of a group ended before another one began.
fn has_order(history: &[Operation], group: impl Fn(&Operation) -> u32) -> bool {
    let mut ended = BTreeMap::new();
    for op in history.iter().filter(|op| op.is_ok()) {
        let first = ended.entry(group(op)).or_insert(op.completed);
        *first = op.completed.min(*first);
    }
    let begins_later = |op: &Operation| {
        ended
            .get(&group(op))
            .is_some_and(|ended| *ended < op.invoked)
    };
    history
        .iter()
        .any(|op| (op.is_ok() || op.is_unknown()) && begins_later(op))
}

/// True if some read reveals a dependency between two transactions: it saw another one's write, or the state before
/// that write.
fn has_dependency(history: &[Operation], change: MicroKind) -> bool {
    /// The transactions that concern one key.
    #[derive(Default)]
    struct Key {
        readers: BTreeSet<usize>,
        writers: BTreeSet<usize>,
        /// True if a read returned a list that is not empty.
        is_shown: bool,
    }

    let mut keys: BTreeMap<&Value, Key> = BTreeMap::new();
    for (index, op) in history
        .iter()
        .enumerate()
        .filter(|(_, op)| op.is_ok() || op.is_unknown())
    {
        for one in results(op).unwrap_or_default() {
            let key = keys.entry(&one.key).or_default();
            if one.kind != MicroKind::Read {
                key.writers.insert(index);
            } else if op.is_ok() {
                key.readers.insert(index);
                key.is_shown |= one.value.as_list().is_some_and(|list| !list.is_empty());
            }
        }
    }

    // The order of a list is known only from what reads show. A register has nothing before its first write.
    keys.values()
        .filter(|key| change == MicroKind::Write || key.is_shown)
        .any(|key| {
            let mut others = key
                .readers
                .iter()
                .flat_map(|reader| key.writers.iter().map(move |writer| (reader, writer)));
            others.any(|(reader, writer)| reader != writer) || key.is_shown && key.writers.len() > 1
        })
}
