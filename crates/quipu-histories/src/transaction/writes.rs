//! All writes of a history, by key and value.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, RepeatedWrite, Transaction};
use crate::Completion;

/// A write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) transaction: usize,
    /// Its index in the transaction.
    pub(super) action: usize,
    /// True if its transaction wrote to the key again.
    pub(super) is_replaced: bool,
    /// True if a successful transaction read the value.
    pub(super) is_seen: bool,
}

/// All writes of a history, and which transactions are committed.
pub(super) struct Writes {
    pub(super) by_value: BTreeMap<(u64, i64), Write>,
    /// True for each transaction that succeeded, or whose outcome is unknown but whose write was read.
    pub(super) is_committed: Vec<bool>,
    is_failed: Vec<bool>,
}

impl Writes {
    /// Indexes the writes of a history. Fails if a value is written twice to one key.
    pub(super) fn new<R>(history: &[Transaction<R>]) -> Result<Self, RepeatedWrite> {
        let mut by_value = BTreeMap::new();
        for (transaction, operation) in history.iter().enumerate() {
            let mut keys_written_later = BTreeSet::new();
            for (number, action) in operation.action.iter().enumerate().rev() {
                let Action::Write { key, value } = *action else {
                    continue;
                };
                let write = Write {
                    transaction,
                    action: number,
                    is_replaced: !keys_written_later.insert(key),
                    is_seen: false,
                };
                if let Some(other) = by_value.insert((key, value), write) {
                    return Err(RepeatedWrite {
                        key,
                        value,
                        transactions: [other.transaction, transaction],
                    });
                }
            }
        }

        Ok(Self {
            by_value,
            is_committed: history.iter().map(Transaction::is_ok).collect(),
            is_failed: history
                .iter()
                .map(|operation| operation.completion == Completion::Failed)
                .collect(),
        })
    }

    /// Marks a value as read by a successful transaction. Its writer then counts as committed, unless it failed.
    pub(super) fn mark_seen(&mut self, key: u64, value: i64) {
        if let Some(write) = self.by_value.get_mut(&(key, value)) {
            write.is_seen = true;
            if !self.is_failed[write.transaction] {
                self.is_committed[write.transaction] = true;
            }
        }
    }

    pub(super) fn get(&self, key: u64, value: i64) -> Option<Write> {
        self.by_value.get(&(key, value)).copied()
    }

    /// The index of the action that writes a value, if it follows the action `after` of the same transaction.
    pub(super) fn later_action(
        &self,
        key: u64,
        value: i64,
        transaction: usize,
        after: usize,
    ) -> Option<usize> {
        let write = self.get(key, value)?;
        (write.transaction == transaction && write.action > after).then_some(write.action)
    }

    /// The transaction that wrote a value, if it is committed.
    pub(super) fn committed_writer(&self, key: u64, value: i64) -> Option<usize> {
        self.get(key, value)
            .map(|write| write.transaction)
            .filter(|writer| self.is_committed[*writer])
    }
}
