//! Finds the step at which a node stops making progress on a call that it never answers.
//!
//! The client's request is no mistake. So a call that just gets no answer, as in a deadlock, has no such step.

use quipu_node::{KvRequest, Time};
use quipu_sim::{Endpoint, Observation, TraceEvent, TraceKind, evaluate, key_of};

use super::Failure;
use super::mark::{Mark, Mistake};
use crate::model_check::cluster::Call;

/// The number of equal refused swaps from which a loop counts as endless.
pub(super) const MIN_ATTEMPTS: usize = 3;

/// A request that a store has served.
type Exchange<'a> = (&'a TraceEvent, &'a Observation);

impl Failure {
    /// The step after which the node of an unanswered call is stuck.
    pub(super) fn mark_stall(&self, call: &Call) -> Option<Mark> {
        let node = Endpoint::Node(call.node);
        let served = self.observations();
        let exchanges: Vec<_> = served
            .filter(|(event, _)| event.to == node && event.at >= call.invoked)
            .collect();

        self.endless_retry(&exchanges)
            .or_else(|| self.panic(call))
            .or_else(|| self.ignored_refusal(node, &exchanges))
    }

    /// The first repeat of a swap that the node sends until the end, although the store refuses it each time.
    fn endless_retry(&self, exchanges: &[Exchange<'_>]) -> Option<Mark> {
        let is_swap = |seen: &Observation| matches!(seen.request, KvRequest::CompareAndSwap { .. });
        let (_, last) = exchanges.iter().rfind(|(_, seen)| is_swap(seen))?;
        let attempts: Vec<_> = exchanges
            .iter()
            .filter(|(_, seen)| seen.request == last.request)
            .collect();
        if attempts.len() < MIN_ATTEMPTS || !attempts.iter().all(|(_, seen)| is_refused(seen)) {
            return None;
        }

        // A node that waits for a lock rightly repeats its swap. It does not expect a value that it has read.
        let has_read = exchanges.iter().any(|(event, seen)| {
            event.at < attempts[0].0.at
                && matches!(&seen.request, KvRequest::Read { key } if Some(key) == key_of(&last.request))
        });
        let repeat = self.step(attempts[1].0.at);
        (has_read || last.held.is_none()).then_some(repeat.proving(Mistake::EndlessRetry))
    }

    /// The first step of the call's node that reports a panic or an exception, and sends nothing.
    fn panic(&self, call: &Call) -> Option<Mark> {
        let node = Endpoint::Node(call.node);
        let mut errors = self.recording.stderr.iter().filter(|it| it.is_error);
        let error = errors.find(|it| {
            it.node == call.node && it.at >= call.invoked && !self.sends_at(node, it.at)
        })?;
        Some(self.step(error.at).proving(Mistake::Panic(call.node)))
    }

    /// The last answer of a store to the node, if it is an error to which the node does not react.
    fn ignored_refusal(&self, node: Endpoint, exchanges: &[Exchange<'_>]) -> Option<Mark> {
        let (event, seen) = exchanges.last()?;
        let is_ignored = is_refused(seen) && !self.sends_at(node, event.at);
        is_ignored.then(|| self.step(event.at).proving(Mistake::UnhandledError))
    }

    fn sends_at(&self, node: Endpoint, at: Time) -> bool {
        let mut events = self.recording.trace.iter();
        events.any(|event| event.at == at && event.from == node && event.kind == TraceKind::Sent)
    }
}

/// True if the store has answered with an error.
pub(super) fn is_refused(seen: &Observation) -> bool {
    evaluate(seen.held.as_ref(), &seen.request).answer.is_err()
}
