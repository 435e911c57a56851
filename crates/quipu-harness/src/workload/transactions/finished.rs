//! Checks of what finished transactions leave in registers. Weak consistency models see only the order that reads
//! reveal, so they miss these mistakes.

use std::collections::BTreeMap;

use quipu_node::{MicroKind, MicroOperation, Value};

use super::results;
use crate::check::{ReadCheck, ReadCheckName};
use crate::history::Operation;

/// A write of a successful transaction.
#[derive(Clone, Copy)]
struct Write<'a> {
    /// The index of the transaction in the history, and the index of the write in it.
    position: (usize, usize),
    op: &'a Operation,
    value: &'a Value,
}

impl Write<'_> {
    /// True if this write surely came after `other`.
    fn replaces(&self, other: &Self) -> bool {
        if self.position.0 == other.position.0 {
            self.position > other.position
        } else {
            other.op.completed < self.op.invoked
        }
    }
}

/// The writes to each register.
pub(super) struct Writes<'a>(BTreeMap<&'a Value, Vec<Write<'a>>>);

impl<'a> Writes<'a> {
    pub(super) fn of(history: &'a [Operation]) -> Self {
        let mut writes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, op) in history.iter().enumerate() {
            for (number, step) in steps(op, MicroKind::Write).enumerate() {
                writes.entry(&step.key).or_default().push(Write {
                    position: (index, number),
                    op,
                    value: &step.value,
                });
            }
        }
        Self(writes)
    }

    /// Checks that no read shows a value that a finished transaction has replaced. Only a single node must meet this.
    pub(super) fn check_kept(&self, history: &[Operation]) -> ReadCheck {
        let mut check = ReadCheck::new(ReadCheckName::WritesKept);
        for (index, op) in history.iter().enumerate() {
            for read in steps(op, MicroKind::Read) {
                let shown = self.shown_by(read);
                let is_missed = |write: &Write<'_>| match shown {
                    Some(shown) => write.replaces(&shown),
                    None => read.value == Value::Null,
                };
                let describe = |write: Write<'_>| {
                    format!(
                        "n{} read {} from key {}, although a finished transaction had replaced that with {}",
                        op.node, read.value, read.key, write.value
                    )
                };

                let mut finished = self
                    .to(&read.key)
                    .filter(|write| write.op.completed < op.invoked);
                check.record(index, finished.find(is_missed).map(describe));
            }
        }
        check
    }

    /// Describes a write cycle that a final read shows: two transactions wrote the same two registers, and each has won
    /// one of them.
    pub(super) fn cycle_shown_by(&self, last: &Operation) -> Option<String> {
        let winners: Vec<_> = steps(last, MicroKind::Read)
            .filter_map(|read| Some((&read.key, self.shown_by(read)?)))
            .collect();
        let has_lost = |write: &Write<'_>, key, winner: &Write<'_>| {
            let transaction = write.position.0;
            transaction != winner.position.0 && self.to(key).any(|it| it.position.0 == transaction)
        };

        winners.iter().find_map(|(key, write)| {
            let (other_key, other) = winners.iter().find(|(other_key, other)| {
                has_lost(write, other_key, other) && has_lost(other, key, write)
            })?;
            Some(format!(
                "G0: two transactions each wrote keys {key} and {other_key}; in the end, n{} shows {} from one of them \
                 under key {key}, and {} from the other under key {other_key}",
                last.node, write.value, other.value
            ))
        })
    }

    fn to(&self, key: &Value) -> impl Iterator<Item = Write<'a>> {
        self.0.get(key).into_iter().flatten().copied()
    }

    fn shown_by(&self, read: &MicroOperation) -> Option<Write<'a>> {
        self.to(&read.key).find(|write| *write.value == read.value)
    }
}

/// The steps of one kind in a transaction, if it has succeeded.
fn steps(op: &Operation, kind: MicroKind) -> impl Iterator<Item = &MicroOperation> {
    let all = results(op).filter(|_| op.is_ok()).unwrap_or_default();
    all.iter().filter(move |step| step.kind == kind)
}
