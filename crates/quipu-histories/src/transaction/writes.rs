//! All writes of a history, by key and value.

use std::collections::BTreeMap;

use super::{Action, RepeatedWrite, Transaction};
use crate::Completion;

/// A write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) transaction: usize,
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
            let mut keys_written_later: Vec<u64> = Vec::new();
            for action in operation.action.iter().rev() {
                let Action::Write { key, value } = *action else {
                    continue;
                };
                let is_replaced = keys_written_later.contains(&key);
                if !is_replaced {
                    keys_written_later.push(key);
                }
                let write = Write {
                    transaction,
                    is_replaced,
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

    /// The transaction that wrote a value, if it is committed.
    pub(super) fn committed_writer(&self, key: u64, value: i64) -> Option<usize> {
        self.get(key, value)
            .map(|write| write.transaction)
            .filter(|writer| self.is_committed[*writer])
    }
}
