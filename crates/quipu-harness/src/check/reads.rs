//! Checks that Maelstrom lacks. Those here are shared: nodes answer, serve requests, and agree in the end.
//!
//! Workloads add checks of every read, such as bounds, read-your-writes and monotonic reads. These three hold for every
//! counter or set that is eventually consistent with sticky sessions, because they compare a read only with what its
//! own node has acknowledged or shown, and with what was invoked at all.
//!
//! The checks are reported separately from Maelstrom's verdict, and count only under `strict` or as a goal of a
//! challenge.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use super::{Incarnations, ReadCheckName};
use crate::history::{Answer, Operation, Outcome};
use crate::text::counted;

/// The result of one check that is applied to every read, or to every request or node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadCheck {
    /// Its name.
    pub name: ReadCheckName,
    /// False if the history lacks what the check needs.
    pub is_recorded: bool,
    /// Number of reads checked.
    pub checked: u64,
    /// Number of violations.
    pub violations: u64,
    /// The first few violations.
    pub examples: Vec<Violation>,
}

/// A read that violates a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Index of the read in the history.
    pub operation: usize,
    /// Index of a write that the read should have shown, if the check knows one.
    pub missed: Option<usize>,
    /// A description for people.
    pub text: String,
}

/// Maximum number of violations that a check keeps as examples.
const MAX_EXAMPLES: usize = 5;

impl ReadCheck {
    pub(crate) const fn new(name: ReadCheckName) -> Self {
        Self {
            name,
            is_recorded: true,
            checked: 0,
            violations: 0,
            examples: Vec::new(),
        }
    }

    /// Records the result for the read at index `operation`. `violation` describes the read if it is wrong.
    pub(crate) fn record(&mut self, operation: usize, violation: Option<String>) {
        self.count(violation.map(|text| Violation {
            operation,
            missed: None,
            text,
        }));
    }

    /// Like [`ReadCheck::record`], but takes a whole [`Violation`], which can name a missed write.
    pub(crate) fn count(&mut self, violation: Option<Violation>) {
        self.checked += 1;
        if let Some(violation) = violation {
            self.violations += 1;
            if self.examples.len() < MAX_EXAMPLES {
                self.examples.push(violation);
            }
        }
    }

    /// The check as it appears in the results.
    pub fn to_json(&self) -> serde_json::Value {
        if !self.is_recorded {
            return json!({ "valid?": "unknown", "recorded?": false });
        }
        json!({
            "valid?": self.violations == 0,
            "checked": self.checked,
            "violations": self.violations,
            "examples": self.examples.iter().map(|example| json!({ "op": example.operation, "text": example.text })).collect::<Vec<_>>(),
        })
    }
}

/// The time that checks grant a write to become visible, if they demand no particular consistency model.
pub(crate) const REPLICATION_LAG: Duration = Duration::from_secs(1);

/// Checks that all nodes show the same value after the quiet time, including the effects of indeterminate operations.
///
/// `finals` are the acceptable final reads, each as its index, node and value; the workload's own check reports the
/// wrong ones. `all_values` includes the wrong ones too. Returns `None` if only wrong reads differ, because the check
/// would then pass although the nodes disagree.
pub(crate) fn agreement<T: PartialEq>(
    finals: impl IntoIterator<Item = (usize, u16, T)>,
    all_values: &[impl PartialEq],
) -> Option<ReadCheck> {
    let mut check = ReadCheck::new(ReadCheckName::FinalReadsAgree);
    let mut finals = finals.into_iter();
    if let Some((_, first, expected)) = finals.next() {
        for (index, node, shown) in finals {
            let text = || format!("the final reads at n{first} and n{node} differ");
            check.record(index, (shown != expected).then(text));
        }
    }

    (check.violations > 0 || all_values.array_windows().all(|[one, next]| one == next))
        .then_some(check)
}

/// The checks that apply to every workload. `has_final_reads` is true if each client should read at the end.
pub(crate) fn of_all_workloads(
    has_final_reads: bool,
    incarnations: &Incarnations,
    history: &[Operation],
) -> impl Iterator<Item = ReadCheck> {
    let is_answered = if has_final_reads {
        check_final_reads(history)
    } else {
        check_every_node_answers(incarnations, history)
    };
    [is_answered, check_requests_served(incarnations, history)]
        .into_iter()
        .chain(check_well_formed(history))
}

/// Checks that every worker's final read has an answer.
fn check_final_reads(history: &[Operation]) -> ReadCheck {
    let mut check = ReadCheck::new(ReadCheckName::FinalReadsPresent);
    for (index, op) in history.iter().enumerate().filter(|(_, op)| op.is_final) {
        let describe = || {
            let reason = match &op.outcome {
                Outcome::Ok(_) => "",
                Outcome::Fail(reason) | Outcome::Info(reason) => reason,
            };
            describe_silent_node(history, op.node).unwrap_or_else(|| {
                format!(
                    "the final read at n{} (worker {}) gave no value: {reason}",
                    op.node, op.worker
                )
            })
        };
        check.record(index, (!op.is_ok()).then(describe));
    }
    check
}

/// Checks that every node that was asked something while it ran has answered at least once.
fn check_every_node_answers(incarnations: &Incarnations, history: &[Operation]) -> ReadCheck {
    let mut check = ReadCheck::new(ReadCheckName::EveryNodeAnswers);
    let requests = history
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, op)| incarnations.is_up(op) && !op.is_interrupted());
    let first: BTreeMap<u16, usize> = requests.map(|(index, op)| (op.node, index)).collect();
    for (node, index) in first {
        check.record(index, describe_silent_node(history, node));
    }
    check
}

/// Checks that no running node refuses nearly all operations of a kind. Otherwise a set could pass the other checks by
/// storing five elements and refusing the rest.
fn check_requests_served(incarnations: &Incarnations, history: &[Operation]) -> ReadCheck {
    let mut check = ReadCheck::new(ReadCheckName::RequestsServed);
    // For each node and function: the first operation, the number of answers, and the number of refusals.
    let mut kinds: BTreeMap<(u16, &str), (usize, u32, u32)> = BTreeMap::new();
    // The port of a server that does not run refuses connections at once.
    let is_answered =
        |(_, op): &(usize, &Operation)| op.answer.is_understood() && incarnations.is_up(op);
    for (index, op) in history.iter().enumerate().filter(is_answered) {
        let (_, answered, refused) = kinds
            .entry((op.node, op.action.name()))
            .or_insert((index, 0, 0));
        *answered += 1;
        *refused += u32::from(op.is_rejected());
    }

    for ((node, name), (index, answered, refused)) in kinds {
        let served = answered - refused;
        let serves_too_few = answered >= MIN_ANSWERS && served * SERVED_SHARE < answered;
        check.record(
            index,
            serves_too_few
                .then(|| format!("n{node} refused {refused} of {answered} requests to {name}")),
        );
    }
    check
}

/// Reports answers that clients did not understand; `None` if there are none. Their operations count as indeterminate,
/// so the other checks prove little.
fn check_well_formed(history: &[Operation]) -> Option<ReadCheck> {
    let mut check = ReadCheck::new(ReadCheckName::WellFormedReplies);
    for (index, op) in history
        .iter()
        .enumerate()
        .filter(|(_, op)| op.answer != Answer::Missing)
    {
        let describe = || {
            format!(
                "the reply of n{} to `{}`: {}",
                op.node,
                op.action.name(),
                op.outcome
            )
        };
        check.record(index, (op.answer == Answer::Malformed).then(describe));
    }
    (check.violations > 0).then_some(check)
}

/// Minimum number of answers for rating a node by the share of requests that it serves.
pub(crate) const MIN_ANSWERS: u32 = 20;
/// A node must serve at least one in this many requests. One that is cut off from a store for half of the time still
/// serves far more.
pub(crate) const SERVED_SHARE: u32 = 10;

/// Returns a sentence if the node has never answered a request.
fn describe_silent_node(history: &[Operation], node: u16) -> Option<String> {
    let requests = || history.iter().filter(|op| op.node == node);
    let silent = requests().all(|op| op.answer == Answer::Missing);
    silent.then(|| {
        format!(
            "n{node} never answered; it got {}",
            counted(requests().count(), "request")
        )
    })
}
