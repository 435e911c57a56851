//! The state that a client keeps between operations, such as its last read. Later requests build on it.

use std::collections::BTreeMap;

use quipu_node::{Reply, Value};

use super::lock::held_token;
use super::queue::Jobs;
use super::{Consumer, element_of};
use crate::history::{Action, Operation, Outcome};

/// A client's *view*: its knowledge from its earlier operations. Each workload uses only some of the fields.
///
/// An indeterminate operation resets everything except the worker and its jobs.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ClientView {
    /// The context of the last read of a multi-value register.
    context: Option<Value>,
    /// The values of that read.
    values: Vec<u64>,
    /// The number of characters in the last read of a text, minus those that the client has deleted since.
    length: u64,
    /// The key of the last operation in the workload `counters`.
    pub(crate) key: Option<u64>,
    /// The logs that the client reads.
    pub(crate) consumer: Consumer,
    /// The worker of the client, which names its own list of jobs.
    pub(crate) worker: u32,
    /// The jobs of the worker.
    pub(crate) jobs: Jobs,
    /// The token of the lock, if the last operation has taken it.
    pub(crate) token: Option<u64>,
}

impl ClientView {
    /// Creates the view of a worker's first client.
    pub(crate) fn new(worker: u32) -> Self {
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
        self.token = held_token(action, outcome);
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
            Outcome::Ok(Reply::Text(text)) => self.length = char_count(text),
            Outcome::Ok(Reply::Deleted(text)) => {
                self.length = self.length.saturating_sub(char_count(text));
            }
            Outcome::Info(_) => self.forget(),
            Outcome::Ok(_) => {}
        }
    }

    /// Forgets what the client has read. Its worker keeps its jobs.
    fn forget(&mut self) {
        *self = Self {
            jobs: std::mem::take(&mut self.jobs),
            ..Self::new(self.worker)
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
    pub(crate) fn clamp_length(&self, position: u64, length: u64) -> u64 {
        length.min(self.length.saturating_sub(position))
    }
}

/// Pairs each operation of a history with its client's view before the operation. The view's `worker` is always 0.
pub(crate) fn with_client_views(
    history: &[Operation],
) -> impl Iterator<Item = (&Operation, ClientView)> {
    let mut workers: BTreeMap<u32, ClientView> = BTreeMap::new();
    history.iter().map(move |op| {
        let view = workers.entry(op.worker).or_default();
        let before = view.clone();
        view.record(&op.action, &op.outcome);
        (op, before)
    })
}

fn char_count(text: &str) -> u64 {
    text.chars().count() as u64
}
