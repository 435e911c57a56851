//! The rules of a workload.

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request};

use super::{Generator, LastRead};
use crate::check::{Finding, Incarnations, ReadCheck};
use crate::history::{Action, Operation, Options, Outcome};

/// The rules of a workload.
pub(crate) trait Rules {
    /// Draws the next operation of a client.
    fn draw(&self, generator: &mut Generator) -> Action;

    /// Draws the next operation of a client with this last read. Clients of most workloads do not depend on it.
    fn draw_for(&self, _client: &LastRead, generator: &mut Generator) -> Action {
        self.draw(generator)
    }

    /// The request for an operation, and the shape of a successful reply. `None` if clients of this workload do not do
    /// the operation.
    fn request(&self, action: &Action, last_read: &LastRead) -> Option<(Request, ReplyShape)>;

    /// Checks a history.
    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding;

    /// Checks every read, not only the final ones. These checks count only under `--strict`.
    fn check_reads(&self, _incarnations: &Incarnations, _history: &[Operation]) -> Vec<ReadCheck> {
        Vec::new()
    }

    /// True if the operation shows that the service works. An outage is a time without any such operation.
    fn is_progress(&self, op: &Operation) -> bool {
        op.is_ok()
    }

    /// The request that each node receives before the load begins, if any.
    fn setup(&self, _options: &Options) -> Option<Request> {
        None
    }

    /// True if every worker does a final read after the quiet time.
    fn has_final_reads(&self) -> bool {
        true
    }

    /// The operations with which a thorough run examines a node after the quiet time, before any other final reads.
    fn probes(&self, _options: &Options, _history: &[Operation], _node: u16) -> Vec<Action> {
        Vec::new()
    }

    /// The final read, after this history.
    fn final_read(&self, _history: &[Operation]) -> Action {
        Action::Read
    }

    /// The read with which a client continues its final read, if there is more to read.
    fn next_final_read(&self, _client: &LastRead) -> Option<Action> {
        None
    }

    /// True if a client continues after an indeterminate operation. Other workloads replace it by a new client.
    fn client_survives(&self) -> bool {
        false
    }

    /// True if a definite error means that the operation failed. Maelstrom's counters, its g-set and echo treat every
    /// error as indeterminate.
    fn trusts_errors(&self) -> bool {
        true
    }

    /// True if a correct node may refuse the operation because of its state, such as a swap from a value that is gone.
    fn may_refuse(&self, _action: &Action) -> bool {
        false
    }

    /// For each operation, true if a correct node may refuse it.
    fn refusable(&self, _incarnations: &Incarnations, history: &[Operation]) -> Vec<bool> {
        history
            .iter()
            .map(|op| self.may_refuse(&op.action))
            .collect()
    }

    /// True if a reply of this type may have the general form [`Reply::Custom`].
    fn takes_custom(&self, _kind: &str) -> bool {
        false
    }

    /// True if the operation changes nothing, so that it counts as failed after any error.
    fn is_read_only(&self, _action: &Action) -> bool {
        false
    }

    /// The outcome of an operation with this reply.
    fn outcome(&self, action: &Action, reply: &Reply) -> Outcome {
        match reply {
            Reply::Error { kind, text } => {
                self.error(action, kind.is_definite(), format!("{kind:?}: {text}"))
            }
            Reply::Custom { kind, .. } if !self.takes_custom(kind) => {
                Outcome::Info(format!("an answer of an unknown type `{kind}`"))
            }
            reply => Outcome::Ok(reply.clone()),
        }
    }

    /// The outcome of an operation without a successful reply.
    fn error(&self, action: &Action, definite: bool, text: String) -> Outcome {
        let failed = self.trusts_errors() && (definite || self.is_read_only(action));
        if failed {
            Outcome::Fail(text)
        } else {
            Outcome::Info(text)
        }
    }
}

/// The maximum number of keys that the probes of a node read.
const MAX_PROBED_KEYS: usize = 200;

/// Selects the keys to probe, at even distances. Keys are numbered in order of use, so the sample covers the whole load.
pub(super) fn probe_keys(keys: Vec<u64>) -> Vec<u64> {
    let distance = keys.len().div_ceil(MAX_PROBED_KEYS).max(1);
    keys.into_iter().step_by(distance).collect()
}
