//! The last read of a client, which some operations build on.

use std::collections::BTreeMap;

use quipu_node::{Reply, Value};

use super::lock::held;
use super::queue::Jobs;
use super::{Consumer, element_of};
use crate::history::{Action, Operation, Outcome};

/// The last read of a client. A client that gives up on an operation is replaced by one that has read nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct LastRead {
    context: Option<Value>,
    values: Vec<u64>,
    length: u64,
    /// The last of many counters that was read.
    pub(crate) key: Option<u64>,
    /// The logs that the client reads.
    pub(crate) consumer: Consumer,
    /// The worker of the client, which names its own list of jobs.
    pub(crate) worker: u32,
    /// The jobs of the worker.
    pub(crate) jobs: Jobs,
    /// The token of the lock that the client holds.
    pub(crate) token: Option<u64>,
}

impl LastRead {
    /// The last read of a worker's first client.
    pub(crate) fn of(worker: u32) -> Self {
        Self {
            worker,
            ..Self::default()
        }
    }

    /// Updates the client's state after an operation.
    pub(crate) fn record(&mut self, action: &Action, outcome: &Outcome) {
        if action.needs_new_client() {
            self.forget();
        }
        self.jobs.record(action, outcome);
        self.token = held(action, outcome);
        if let Action::Count { key, .. } = action {
            self.key = Some(*key);
        }

        match outcome {
            Outcome::Ok(reply @ (Reply::Log(_) | Reply::Custom { .. })) => {
                self.consumer.record(action, Some(reply));
            }
            Outcome::Fail(_) => self.consumer.record(action, None),
            Outcome::Ok(Reply::Siblings { values, context }) => {
                self.context = Some(context.clone());
                self.values = values.iter().filter_map(element_of).collect();
            }
            Outcome::Ok(Reply::Text(text)) => self.length = count(text),
            Outcome::Ok(Reply::Deleted(text)) => {
                self.length = self.length.saturating_sub(count(text));
            }
            Outcome::Info(_) => self.forget(),
            Outcome::Ok(_) => {}
        }
    }

    /// Forgets what the client has read. Its worker keeps its jobs.
    fn forget(&mut self) {
        *self = Self {
            jobs: std::mem::take(&mut self.jobs),
            ..Self::of(self.worker)
        };
    }

    /// The context of the last read of a register.
    pub(crate) const fn context(&self) -> Option<&Value> {
        self.context.as_ref()
    }

    /// The values of the last read of a register; `None` if nothing was read.
    pub(crate) fn values(&self) -> Option<&[u64]> {
        self.context.as_ref().map(|_| self.values.as_slice())
    }

    /// The position at `at` thousandths of the text as last read.
    pub(crate) const fn position(&self, at: u16) -> u64 {
        self.length.saturating_mul(at as u64) / 1000
    }

    /// `length`, limited to the number of characters after `position`.
    pub(crate) fn at_most(&self, position: u64, length: u64) -> u64 {
        length.min(self.length.saturating_sub(position))
    }
}

/// Pairs each operation of a history with the last read of its client before the operation.
pub(crate) fn with_last_reads(
    history: &[Operation],
) -> impl Iterator<Item = (&Operation, LastRead)> {
    let mut workers: BTreeMap<u32, LastRead> = BTreeMap::new();
    history.iter().map(move |op| {
        let last_read = workers.entry(op.worker).or_default();
        let before = last_read.clone();
        last_read.record(&op.action, &op.outcome);
        (op, before)
    })
}

fn count(text: &str) -> u64 {
    text.chars().count() as u64
}
