//! Linearizability of registers: each operation takes effect at one moment between its invocation and its answer.
//!
//! Each key is a register of its own and is checked alone, because a history is linearizable if and only if its part
//! for each object is (Herlihy and Wing, 1990). A register is absent at first. Failed operations are ignored. An
//! indeterminate one may take effect at any moment after its invocation, or never.
//!
//! # Method
//! `search.rs` goes through the history once and keeps the set of all configurations that the operations so far allow:
//! the register's value, and which of the open operations have taken effect. This is the algorithm of Wing and Gong
//! (1993) with Lowe's just-in-time linearization (2017). An operation takes effect as late as possible, when it or
//! another one needs it. Four rules keep the set small:
//! - A read takes effect as soon as the register has its value.
//! - A write that nobody sees may have happened just before another write. It then stays available but is no longer
//!   required.
//! - Indeterminate operations with the same action are interchangeable, so their number is enough.
//! - A configuration is dropped if another one has the same value, at least the same operations available and at most
//!   the same required.
//!
//! The problem is NP-complete, and many indeterminate operations can explain almost anything. So there are up to four
//! searches. A *narrow* (beam) search keeps only a few configurations, those that use the fewest indeterminate
//! operations. If it is inconclusive, a *generous* search lets each indeterminate operation happen as often as needed;
//! this over-approximation proves most contradictions. A wider beam search follows, and finally a *full* search that
//! keeps all configurations.
//!
//! A key is not linearizable if the set becomes empty. `conflict.rs` then looks for a minimal set of operations that
//! contradict each other.

mod configuration;
mod conflict;
mod key_operations;
mod order;
mod pools;
mod reason;
mod search;
#[cfg(test)]
mod search_tests;

use std::collections::BTreeMap;
use std::fmt;

use crate::{Completion, Operation};
use key_operations::KeyOperation;
pub use order::Step;
pub use reason::Reason;
use search::Outcome;

/// An access to one register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access {
    /// The register's key.
    pub key: u64,
    /// The action.
    pub action: Action,
}

/// An action on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    /// Read the value; `None` if the register was absent. The result of a read that did not succeed is ignored.
    Read(Option<i64>),
    /// Write a value.
    Write(i64),
    /// Replace a value by another one. It fails if the register has a different value.
    CompareAndSwap {
        /// The expected value.
        from: i64,
        /// The new value.
        to: i64,
    },
}

/// The result for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The operations are linearizable.
    Linearizable,
    /// The operations are not linearizable.
    Impossible(Box<Violation>),
    /// The search exceeded its limit of steps, or more than 128 successful operations overlapped.
    Unknown,
}

/// The proof that the operations on a key are not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The key.
    pub key: u64,
    /// The operations that contradict each other, as indices into the history, by time of invocation. If any one of
    /// them is removed, the rest have a linearization, which may use any other write of the history.
    pub operations: Vec<usize>,
    /// False if the search for the smallest set exceeded its limit. `operations` may then contain too many.
    pub is_minimal: bool,
    /// For each value that `operations` saw, the last operation that could have written it, unless it is one of
    /// `operations`. They help to draw the conflict.
    pub sources: Vec<usize>,
    /// The contradiction.
    pub reason: Reason,
    /// The index of the first operation whose answer the first beam search could not explain. If that search
    /// exceeded a limit, the operation at which the deciding search failed.
    pub failed_at: usize,
    /// A linearization of the operations that completed before that answer. It ends earlier if the first beam search
    /// exceeded a limit.
    pub order: Vec<Step>,
}

/// The number of steps that [`check`] allows for each search of one key, a few seconds at most.
pub const MAX_STEPS: u64 = 20_000_000;

/// Checks each key of a history.
pub fn check(history: &[Operation<Access>]) -> BTreeMap<u64, Verdict> {
    check_within(history, MAX_STEPS).0
}

/// Checks each key of a history, with at most `max_steps` steps for each of its searches. Also returns the total number
/// of steps, without those that explain a violation.
///
/// A step is the comparison of two configurations, or the creation of one. The steps limit the memory, too: with n
/// steps, a search keeps at most √(2n) configurations from one answer to the next.
pub fn check_within(
    history: &[Operation<Access>],
    max_steps: u64,
) -> (BTreeMap<u64, Verdict>, u64) {
    let mut keys: BTreeMap<u64, Vec<KeyOperation>> = BTreeMap::new();
    for (index, operation) in history.iter().enumerate() {
        let ops = keys.entry(operation.action.key).or_default();
        if let Some(op) = to_key_operation(index, operation) {
            ops.push(op);
        }
    }

    let mut verdicts = BTreeMap::new();
    let mut steps = 0;
    for (key, ops) in keys {
        let (outcome, key_steps) = search::run(&ops, max_steps);
        steps += key_steps;
        let verdict = match outcome {
            Outcome::Possible => Verdict::Linearizable,
            Outcome::Unknown => Verdict::Unknown,
            Outcome::Impossible { at } => {
                Verdict::Impossible(Box::new(conflict::explain(key, &ops, at, max_steps)))
            }
        };
        verdicts.insert(key, verdict);
    }
    (verdicts, steps)
}

/// Converts an operation for the search. `None` for failed operations and indeterminate reads, which have no
/// effect.
fn to_key_operation(index: usize, operation: &Operation<Access>) -> Option<KeyOperation> {
    let action = operation.action.action;
    let is_read = matches!(action, Action::Read(_));
    let is_used = match operation.completion {
        Completion::Ok(_) => true,
        Completion::Failed => false,
        Completion::Indeterminate => !is_read,
    };
    let completed = operation.completed();
    is_used.then_some(KeyOperation {
        index,
        action,
        invoked: operation.invoked,
        completed,
        is_required: completed.is_some(),
    })
}

impl Action {
    /// The value that the register must have for this action: `None` for a write, which accepts any, and `Some(None)`
    /// if the register must be absent.
    #[expect(
        clippy::option_option,
        reason = "the inner one is the content of a register"
    )]
    const fn expected_value(self) -> Option<Option<i64>> {
        match self {
            Self::Read(value) => Some(value),
            Self::Write(_) => None,
            Self::CompareAndSwap { from, .. } => Some(Some(from)),
        }
    }

    /// The register's value after this action.
    const fn value_after(self) -> Option<i64> {
        match self {
            Self::Read(value) => value,
            Self::Write(value) | Self::CompareAndSwap { to: value, .. } => Some(value),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(None) => f.write_str("read nothing"),
            Self::Read(Some(value)) => write!(f, "read {value}"),
            Self::Write(value) => write!(f, "write {value}"),
            Self::CompareAndSwap { from, to } => write!(f, "compare-and-swap {from} to {to}"),
        }
    }
}
