//! Puts the mistake in a marked step into words. A step that proves no known mistake gets no cause.

use quipu_node::{KvRequest, Time};
use quipu_sim::{Endpoint, Observation, key_of};

use super::mark::{Mark, Mistake};
use super::{Failure, is_stale};
use crate::check::{Cause, CauseKind, Support};
use crate::text::escaped;

const SWAP_DOES_NOT_CREATE: &str = "The key is missing, and the swap does not ask to create it";

impl Failure {
    /// The cause that the marked step proves.
    pub(super) fn cause(&self, mark: Mark) -> Option<Cause> {
        let (kind, lesson, sentence) = match mark.mistake? {
            Mistake::Overwrite => self.overwrite_cause(mark.at)?,
            Mistake::StaleRead(read) => self.stale_read_cause(read)?,
            Mistake::UnawaitedFence(node) => overtaken_fence_cause(node),
            Mistake::MissingKey(call) => self.missing_key_cause(call, mark.at)?,
            Mistake::DoubledAdd(amount) => self.doubled_add_cause(mark.at, amount)?,
            Mistake::EndlessRetry => self.endless_retry_cause(mark.at)?,
            Mistake::RefusedAdd(add) => self.refused_add_cause(add)?,
            Mistake::OldMessage { is_duplicate } => old_message_cause(is_duplicate),
        };
        Some(Cause {
            support: Support::Trace,
            message: mark.message,
            delivered_at: Some(mark.at),
            evidence: mark.message.into_iter().collect(),
            ..Cause::possible(kind, lesson, escaped(&sentence))
        })
    }

    /// Explains an overwrite, if the final sum lacks exactly one of the adds.
    fn overwrite_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let KvRequest::Write { key, value } = &seen.request else {
            return None;
        };
        let (node, old) = (event.to, seen.held.as_ref()?);

        let mut amounts = self.cluster.acknowledged(self.cluster.stamp());
        let lost = amounts.find(|amount| self.lacks(*amount))?;
        let sentence = format!(
            "Lost update: {node} overwrote {old} with {value} in key {key}, so `add {lost}` is lost"
        );
        Some((CauseKind::LostUpdate, "lost-update", sentence))
    }

    fn doubled_add_cause(&self, at: Time, amount: i128) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (node, key) = (event.to, key_of(&seen.request)?);
        let sentence = format!(
            "Doubled add: {node} adds {amount} to key {key} again, although it has stored that amount before"
        );
        Some((CauseKind::DoneTwice, "retries", sentence))
    }

    fn endless_retry_cause(&self, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (store, node) = (event.from, event.to);
        let reason = match &seen.held {
            Some(_) => "The value has changed, so each attempt must start from a new read",
            None => SWAP_DOES_NOT_CREATE,
        };

        let sentence =
            format!("Endless retry: {node} repeats a swap that {store} has refused. {reason}");
        Some((CauseKind::EndlessRetries, "compare-and-swap", sentence))
    }

    fn refused_add_cause(&self, add: usize) -> Option<Explanation> {
        let (event, seen) = self.last_refusal(add)?;
        let (store, node) = (event.from, event.to);
        let action = &self.cluster.calls[add].action;
        let reason = match &seen.held {
            Some(_) => {
                "A refused swap stores nothing, so the node must read again and retry until a swap succeeds"
            }
            None => SWAP_DOES_NOT_CREATE,
        };

        let sentence = format!(
            "Refused swap: {node} acknowledges `{action}`, although {store} has refused its swap. {reason}"
        );
        Some((CauseKind::RefusalIgnored, "compare-and-swap", sentence))
    }

    fn missing_key_cause(&self, call: usize, at: Time) -> Option<Explanation> {
        let (event, seen) = self.observation_at(at)?;
        let (store, node, key) = (event.from, event.to, key_of(&seen.request)?);
        let action = &self.cluster.calls[call].action;
        let detail = match seen.request {
            KvRequest::CompareAndSwap { .. } => ", and the swap does not ask to create it",
            _ => "",
        };

        let sentence = format!(
            "Missing key: {store} finds no key {key} yet{detail}. {node} then answers `{action}` with an error"
        );
        Some((CauseKind::Unserved, "", sentence))
    }

    /// Explains a read that missed an add, if its node got a stale answer meanwhile.
    fn stale_read_cause(&self, read: usize) -> Option<Explanation> {
        let node = Endpoint::Node(self.cluster.calls[read].node);
        let during: Vec<_> = self
            .observations_during(read)
            .map(|(_, seen)| seen)
            .collect();
        let stale = during.iter().rposition(|seen| is_stale(seen))?;

        let is_idle_fence =
            |seen: &&Observation| !matches!(seen.request, KvRequest::Read { .. }) && !seen.changed;
        let (lesson, reason) = if during[..=stale].iter().any(is_idle_fence) {
            (
                "fences",
                "Its write changed nothing in that state, so it did not bring the node up to date",
            )
        } else {
            (
                "stale-reads",
                "Reading again does not help. A node is up to date only if it changes the store after the client has \
                 asked, and waits for the answer",
            )
        };
        let sentence = format!("Stale read: seq-kv answered {node} from an old state. {reason}");
        Some((CauseKind::StaleAnswer, lesson, sentence))
    }
}

/// The kind of a cause, its lesson and its sentence.
type Explanation = (CauseKind, &'static str, String);

fn overtaken_fence_cause(node: u16) -> Explanation {
    let sentence = format!(
        "Stale read: n{node}'s read overtook its own write on the way to seq-kv. A write makes a read current only if \
         the node waits for the write's answer before it reads"
    );
    (CauseKind::StaleAnswer, "stale-reads", sentence)
}

fn old_message_cause(is_duplicate: bool) -> Explanation {
    let sentence = if is_duplicate {
        "A message that arrives twice changes the result. A message that is already known must change nothing"
    } else {
        "A late message changes the result. An old message must neither undo nor repeat an update"
    };
    (CauseKind::DoneTwice, "maximum", sentence.into())
}
