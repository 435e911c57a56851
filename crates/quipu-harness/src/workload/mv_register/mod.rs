//! `mv-register`: a register that keeps concurrent writes side by side. A value is present if and only if no write was
//! based on a read of it.
//!
//! The client's own reads determine what a write was based on, not the node's reply: a node that replaces values that
//! its client has not read is wrong, whatever it reports. A write sends the *context* that its client's last read
//! returned; a *blind* write sends none. Only for a write without a context does the reply determine what was replaced.
//!
//! A value is only ever replaced by another one. So a read may lack a value only if a chain of replacing writes leads
//! from it to a value that the read shows. An indeterminate write outside such a chain does not excuse a missing value.
//!
//! The check builds on `check::ledger`, in which each write is a *contribution*.

mod replacements;

use std::collections::{BTreeMap, BTreeSet};

use quipu_maelstrom::{ChangeKind, ReplyShape};
use quipu_node::{Reply, Request, Time, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules, element_of, with_client_views};
use crate::check::finals::{self, Anomaly};
use crate::check::ledger::{INCOMPLETE_REMOVAL, Ledger, View};
use crate::check::names::{Intent, Removes};
use crate::check::{Finding, Incarnations, ReadCheck, ReadCheckName};
use crate::history::{Action, Operation, Outcome};
use replacements::{Edges, Replacements, Scope};

const LOST: &str = "an acknowledged write is lost, although no later writer had read it";
const RESURRECTED: &str = "a replaced value came back";
const NEVER_WRITTEN: &str = "a value is shown twice, or was never written";

pub(super) struct MvRegister;

impl Rules for MvRegister {
    fn draw(&self, generator: &mut Generator) -> Action {
        match generator.rng.below(20) {
            0..10 => Action::Read,
            draw => Action::Write {
                value: generator.next_number(),
                blind: draw >= 17,
            },
        }
    }

    fn request(&self, action: &Action, client: &ClientView) -> Option<(Request, ReplyShape)> {
        Some(match action {
            Action::Write { value, blind } => {
                let context = if *blind {
                    None
                } else {
                    client.context().cloned()
                };
                (
                    Request::Write {
                        value: (*value).into(),
                        context,
                    },
                    ReplyShape::Changed(ChangeKind::Write),
                )
            }
            Action::Read => (Request::Read, ReplyShape::ReadSiblings),
            _ => return None,
        })
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let mut writes = Writes::new(incarnations, history);
        let mut history_anomalies = std::mem::take(&mut writes.ledger.anomalies);
        history_anomalies.extend(writes.incomplete_removals(incarnations));

        let acknowledged: BTreeSet<u64> = history
            .iter()
            .filter(|op| op.is_ok())
            .filter_map(written)
            .collect();
        let anomalies =
            |values: &Vec<Value>| writes.anomalies(values, View::End, acknowledged.clone());
        let sorted = |op: &Operation| {
            let mut values = shown(op)?.to_vec();
            values.sort();
            Some(values)
        };
        finals::finding(
            history,
            sorted,
            |values| json!(values),
            anomalies,
            history_anomalies,
        )
    }

    /// Checks that every read shows the values that its node acknowledged, or values that replaced them. It must show
    /// no value twice, none that was not written by then, and none whose replacement its node had acknowledged.
    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let writes = Writes::new(incarnations, history);
        let mut acknowledged: Vec<&Operation> = history
            .iter()
            .filter(|op| op.is_ok() && written(op).is_some())
            .collect();
        acknowledged.sort_by_key(|op| op.completed);
        let mut acknowledged = acknowledged.into_iter().peekable();

        // For each node, the values that it acknowledged and that none of its reads has accounted for as replaced.
        let mut own: BTreeMap<u16, BTreeSet<u64>> = BTreeMap::new();
        let mut check = ReadCheck::new(ReadCheckName::OwnChanges);
        for (index, read) in history.iter().enumerate() {
            let Some(values) = shown(read) else { continue };
            while let Some(write) = acknowledged.next_if(|write| write.completed < read.invoked) {
                own.entry(write.node).or_default().extend(written(write));
            }
            let own = own.entry(read.node).or_default();
            let anomaly = writes
                .anomalies(values, View::At(read), own.clone())
                .into_iter()
                .next();
            check.record(
                index,
                anomaly.map(|anomaly| format!("a read at n{} {}", read.node, anomaly.text)),
            );
            own.retain(|value| values.iter().any(|shown| element_of(shown) == Some(*value)));
        }
        vec![check]
    }
}

/// The writes of a history, and the values that each replaced or may have replaced.
struct Writes<'a> {
    history: &'a [Operation],
    /// The contributions by value.
    ledger: Ledger<'a, u64>,
    /// The writes that may have taken effect, each with its index in the history and its value.
    all: Vec<(usize, u64)>,
    /// The index of the first write of each value.
    first_by_value: BTreeMap<u64, usize>,
    replacements: Replacements,
}

impl<'a> Writes<'a> {
    fn new(incarnations: &Incarnations, history: &'a [Operation]) -> Self {
        let took_effect = history
            .iter()
            .enumerate()
            .filter(|(_, op)| incarnations.last_effect(op).is_some());
        let writes: Vec<(usize, u64)> = took_effect
            .filter_map(|(index, op)| Some((index, written(op)?)))
            .collect();
        let of_value: BTreeMap<u64, usize> =
            writes.iter().map(|(op, value)| (*value, *op)).collect();

        // A write before the first read has no context to send.
        let based_on: Vec<Option<Vec<usize>>> = with_client_views(history)
            .map(|(op, client)| {
                if !matches!(op.action, Action::Write { blind: false, .. }) {
                    return None;
                }
                let read = client.values()?;
                Some(
                    read.iter()
                        .filter_map(|value| of_value.get(value))
                        .copied()
                        .collect(),
                )
            })
            .collect();

        let intent = |index: usize, op: &Operation| {
            let removes = based_on[index]
                .clone()
                .map_or(Removes::Everything, Removes::These);
            Some(Intent {
                makes: Some(written(op)?),
                names: 1..=1,
                removes,
            })
        };
        let shows = |read: &Operation, value: &u64| {
            shown(read)
                .is_some_and(|values| values.iter().any(|shown| element_of(shown) == Some(*value)))
        };

        let first_shown = first_shown(history);
        let blind_indeterminate = writes
            .iter()
            .filter(|(op, _)| history[*op].is_unknown() && based_on[*op].is_none());
        let blind_indeterminate = blind_indeterminate.filter_map(|(op, value)| {
            let last = incarnations.last_effect(&history[*op])?;
            Some((
                *op,
                first_shown
                    .get(value)
                    .map_or(last, |shown| last.min(*shown)),
            ))
        });

        let ledger = Ledger::new(incarnations, history, intent, shows);
        Self {
            history,
            first_by_value: writes
                .iter()
                .rev()
                .map(|(op, value)| (*value, *op))
                .collect(),
            replacements: replacements(history, &ledger, &blind_indeterminate.collect()),
            ledger,
            all: writes,
        }
    }

    /// The anomalies of a read that shows these values. It must show the values in `writes`, or account for their
    /// replacement.
    fn anomalies(
        &self,
        values: &[Value],
        view: View<'_>,
        mut writes: BTreeSet<u64>,
    ) -> Vec<Anomaly> {
        let shown: BTreeSet<u64> = values.iter().filter_map(element_of).collect();
        let mut anomalies = Vec::new();
        let mut anomaly = |kind, text| anomalies.push(Anomaly { kind, text });

        self.remove_explained(&shown, &mut writes);
        for value in writes {
            let reason = "the write was acknowledged, and no later writer had read it";
            anomaly(LOST, format!("lacks the value {value}: {reason}"));
        }
        for value in shown
            .iter()
            .filter(|value| self.ledger.contains_key(value) && !self.ledger.may_show(value, view))
        {
            anomaly(
                RESURRECTED,
                format!("shows {value}, which a later write had replaced"),
            );
        }
        if shown.len() < values.len() || shown.iter().any(|value| !self.ledger.contains_key(value))
        {
            anomaly(
                NEVER_WRITTEN,
                "shows a value twice, or one that was never written".into(),
            );
        }
        anomalies
    }

    /// Finds acknowledged writes whose replies do not list a value as replaced, although their client had read it and
    /// their node still had it.
    fn incomplete_removals(&self, incarnations: &Incarnations) -> Vec<Anomaly> {
        let reads = incarnations.last_reads(self.history);
        let incomplete_removal = |write: usize, earlier: usize| {
            let op = &self.history[write];
            let by = &self.history[earlier];
            let name = by.change().and_then(|change| change.added.first())?;
            let value = written(by)?;
            if op.change()?.removed.contains(name) {
                return None;
            }

            let shown = reads[write].and_then(|read| shown(&self.history[read]))?;
            let made = self.ledger.contributions(&value).first()?;
            let had = shown.iter().any(|shown| element_of(shown) == Some(value));
            let text = || {
                format!(
                    "n{} acknowledged \"{}\" but did not replace {value}, which its client had read",
                    op.node, op.action
                )
            };
            (had && self
                .ledger
                .is_untouched_by_others(write, made, op.completed))
            .then(|| Anomaly {
                kind: INCOMPLETE_REMOVAL,
                text: text(),
            })
        };

        let parts = |write: usize| {
            self.ledger.removals[&write]
                .ops
                .iter()
                .map(move |earlier| (write, *earlier))
        };
        let writes = self
            .all
            .iter()
            .map(|(op, _)| *op)
            .filter(|op| self.history[*op].is_ok());
        writes
            .flat_map(parts)
            .filter_map(|(write, earlier)| incomplete_removal(write, earlier))
            .collect()
    }

    /// Removes from `missing` the values that are `shown`, and transitively the values that their writes replaced or
    /// may have replaced.
    fn remove_explained(&self, shown: &BTreeSet<u64>, missing: &mut BTreeSet<u64>) {
        let write_of = |value: &u64| self.ledger.contributions(value).first().map(|made| made.op);
        let writes: Vec<usize> = shown.iter().filter_map(write_of).collect();
        let first_write = |value: &u64| self.first_by_value.get(value).copied();

        let covered = self.replacements.covered_by(&writes);
        let is_shown = |value: &u64| shown.contains(value) && write_of(value).is_some();
        missing.retain(|value| !is_shown(value) && first_write(value) > covered);
        let Some(earliest) = missing.iter().filter_map(first_write).min() else {
            return;
        };

        for write in self.replacements.reachable(&writes, earliest) {
            missing.remove(&written(&self.history[write]).unwrap_or_default());
            if missing.is_empty() {
                break;
            }
        }
    }
}

/// Builds the graph of the ledger's writes. `blind_indeterminate` has the writes without an answer that may have replaced
/// any value, each with the last time at which it may have done so.
fn replacements(
    history: &[Operation],
    ledger: &Ledger<'_, u64>,
    blind_indeterminate: &BTreeMap<usize, Time>,
) -> Replacements {
    let all: Vec<usize> = ledger.removals.keys().copied().collect();
    let mut indeterminate = all.clone();
    indeterminate.retain(|write| history[*write].is_unknown());
    let invoked_until = |writes: &[usize], scope, until: Time| {
        let count = writes.partition_point(|write| history[*write].invoked <= until);
        writes[..count].last().map(|last| (*last, scope))
    };

    let mut edges = Edges::new();
    for (write, taken) in &ledger.removals {
        let mut replaced: Vec<_> = taken.ops.iter().map(|op| (*op, Scope::One)).collect();
        // The write may have replaced more than is known, such as the value of a write without an answer.
        if taken.unknown {
            let until = history[*write].completed;
            replaced.extend(invoked_until(&indeterminate, Scope::Indeterminate, until));
        }
        if let Some(until) = blind_indeterminate.get(write) {
            replaced.extend(invoked_until(&all, Scope::All, *until));
        }
        edges.insert((*write, Scope::One), replaced);
    }

    // Only writes without an answer lead to all earlier ones.
    let all = if blind_indeterminate.is_empty() {
        Vec::new()
    } else {
        all
    };
    for (writes, scope) in [(all, Scope::All), (indeterminate, Scope::Indeterminate)] {
        let mut previous = None;
        for write in writes {
            let earlier = previous.replace((write, scope));
            edges.insert(
                (write, scope),
                earlier.into_iter().chain([(write, Scope::One)]).collect(),
            );
        }
    }
    Replacements::new(edges)
}

/// The value that an operation writes, if it is a write.
const fn written(op: &Operation) -> Option<u64> {
    match op.action {
        Action::Write { value, .. } => Some(value),
        _ => None,
    }
}

/// The values that a successful read returned.
fn shown(op: &Operation) -> Option<&[Value]> {
    match &op.outcome {
        Outcome::Ok(Reply::Siblings { values, .. }) => Some(values),
        _ => None,
    }
}

/// The end of the first read that showed each value. The write had taken effect by then.
fn first_shown(history: &[Operation]) -> BTreeMap<u64, Time> {
    let mut first: BTreeMap<u64, Time> = BTreeMap::new();
    for read in history {
        for value in shown(read)
            .unwrap_or_default()
            .iter()
            .filter_map(element_of)
        {
            let first = first.entry(value).or_insert(read.completed);
            *first = read.completed.min(*first);
        }
    }
    first
}
