//! The interface that every workload implements.
//!
//! A client's *view* is its knowledge from its earlier operations. `Incarnations` has the times at which nodes were
//! dead, restarted or paused, and at which the network was partitioned.

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request};

use super::{ClientView, Generator};
use crate::check::{Finding, Incarnations, ReadCheck};
use crate::history::{Action, Operation, Options, Outcome, UNKNOWN_TYPE};

/// A workload: how its operations are drawn, how they become requests, and how its history is checked.
pub(crate) trait Rules {
    /// Draws the next operation of a client.
    fn draw(&self, generator: &mut Generator) -> Action;

    /// Draws the next operation of a client with this view. The generator calls this method; by default it ignores the
    /// view.
    fn draw_for(&self, _client: &ClientView, generator: &mut Generator) -> Action {
        self.draw(generator)
    }

    /// The request for an operation, and the shape of a successful reply. `None` if clients of this workload do not do
    /// the operation.
    fn request(&self, action: &Action, view: &ClientView) -> Option<(Request, ReplyShape)>;

    /// Checks a history.
    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding;

    /// Checks every read, not only the final ones. These checks decide the verdict only under `--strict`, or as goals
    /// of a challenge.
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

    /// The operation that repeats a failed probe, or `None` if the next probe follows. Must return `None` after a
    /// limited number of attempts.
    fn retry_probe(&self, _history: &[Operation], _failed: &Operation) -> Option<Action> {
        None
    }

    /// The final read, after this history.
    fn final_read(&self, _history: &[Operation]) -> Action {
        Action::Read
    }

    /// The read with which a client continues its final read, if there is more to read.
    fn next_final_read(&self, _client: &ClientView) -> Option<Action> {
        None
    }

    /// True if a worker keeps its client after an indeterminate operation. Otherwise it opens a new one.
    fn reuses_client(&self) -> bool {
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
    fn accepts_custom_reply(&self, _kind: &str) -> bool {
        false
    }

    /// True if the operation changes nothing, so that even an indefinite error counts as a failure.
    fn is_read_only(&self, _action: &Action) -> bool {
        false
    }

    /// The outcome of an operation with this reply.
    fn outcome(&self, action: &Action, reply: &Reply) -> Outcome {
        match reply {
            Reply::Error { kind, text } => {
                self.error_outcome(action, kind.is_definite(), format!("{kind:?}: {text}"))
            }
            Reply::Custom { kind, .. } if !self.accepts_custom_reply(kind) => {
                Outcome::Info(format!("{UNKNOWN_TYPE} `{kind}`"))
            }
            reply => Outcome::Ok(reply.clone()),
        }
    }

    /// The outcome of an operation that got an error or no answer. It has failed if the workload trusts errors, and the
    /// error is definite or the operation is read-only. Otherwise it is indeterminate.
    fn error_outcome(&self, action: &Action, is_definite: bool, text: String) -> Outcome {
        let failed = self.trusts_errors() && (is_definite || self.is_read_only(action));
        if failed {
            Outcome::Fail(text)
        } else {
            Outcome::Info(text)
        }
    }
}

/// The maximum number of keys that the probes of a node read.
const MAX_PROBED_KEYS: usize = 200;

/// Selects the keys to probe, at even distances. Keys are numbered in order of use, so the sample covers the whole
/// load.
pub(super) fn probe_keys(keys: Vec<u64>) -> Vec<u64> {
    let distance = keys.len().div_ceil(MAX_PROBED_KEYS).max(1);
    keys.into_iter().step_by(distance).collect()
}
