//! Causes of a request that hangs: its node retried without end, stopped reacting, or sent nothing at all.
//!
//! [`Wait::cause`] tries the detectors in `loops` and `silence` in turn. Each returns `None` if its pattern does not
//! fit. Their parameter `rpcs` holds the RPCs that the node sent during the wait.

mod loops;
mod silence;

use quipu_sim::Endpoint;

use super::swaps::attempts;
use super::timeline::{ServedRpc, Timeline, Transmission, quoted};
use super::{Cause, CauseKind};
use crate::history::{Answer, Operation};
use crate::text::counted;

/// Number of the first messages to and from services that a cause shows, besides the decisive ones. It also shows half
/// as many to and from other nodes.
const MAX_SHOWN: usize = 8;

/// The time from the arrival of a request until its reply, or until its client gave up. `start` and `end` are moments
/// in the trace.
#[derive(Debug)]
pub(super) struct Wait<'t, 'a> {
    timeline: &'t Timeline<'a>,
    pub(super) operation: usize,
    pub(super) op: &'a Operation,
    pub(super) start: usize,
    pub(super) end: usize,
}

impl<'t, 'a> Wait<'t, 'a> {
    /// The wait for an operation. `None` if its request never arrived.
    pub(super) fn new(timeline: &'t Timeline<'a>, operation: usize) -> Option<Self> {
        let op = &timeline.run.history[operation];
        let op_messages = timeline.operations[operation];
        let start = op_messages.received?;
        let given_up = || {
            timeline
                .run
                .trace
                .partition_point(|event| event.at <= op.completed)
        };
        let end = op_messages
            .reply
            .map_or_else(given_up, |(_, replied)| replied)
            .max(start + 1);
        Some(Self {
            timeline,
            operation,
            op,
            start,
            end,
        })
    }

    /// The most specific explanation, with the messages that the node sent and received.
    pub(super) fn cause(&self) -> Cause {
        let is_during = |it: &&ServedRpc<'a>| {
            it.node == self.op.node && self.contains(self.timeline.request_sent_at(it))
        };
        let rpcs: Vec<_> = self
            .timeline
            .rpcs
            .iter()
            .filter(is_during)
            .copied()
            .collect();

        let attempts = attempts(self.timeline).swap_remove(self.operation);
        let last_refusal = attempts
            .refused
            .last()
            .filter(|_| attempts.success.is_none());
        let mut cause = (self.held_lock(&rpcs))
            .or_else(|| self.same_swap(&rpcs))
            .or_else(|| self.unread_answer(&rpcs))
            .or_else(|| self.endless_reads(&rpcs, last_refusal))
            .or_else(|| self.after_refusals(&attempts))
            .or_else(|| self.lost_message(&rpcs))
            .or_else(|| self.waits_for_peer())
            .unwrap_or_else(|| self.fallback_cause(&rpcs));

        let messages = self.timeline.operations[self.operation];
        let me = Endpoint::Node(self.op.node);
        let is_with_peer =
            |it: &Transmission| it.is_between_nodes() && (it.from == me || it.to == me);
        let with_peers = self
            .timeline
            .transmissions
            .iter()
            .filter(|(_, it)| self.contains(it.sent) && is_with_peer(it));
        cause
            .evidence
            .extend(with_peers.take(MAX_SHOWN / 2).map(|(id, _)| *id));
        cause
            .evidence
            .extend(rpcs.iter().flat_map(ServedRpc::messages).take(MAX_SHOWN));
        cause.evidence.extend(
            messages
                .reply
                .map(|(id, _)| id)
                .into_iter()
                .chain(cause.message),
        );
        cause.evidence.push(messages.request);
        Cause {
            operation: Some(self.operation),
            ..cause
        }
    }

    /// Builds a cause that only states what the node sent, for a wait that no known mistake fits.
    fn fallback_cause(&self, rpcs: &[ServedRpc<'a>]) -> Cause {
        let what = match (rpcs.last(), self.sent_messages().count()) {
            (_, 0) => "it sent no message to another node or a service meanwhile".to_owned(),
            (None, sent) => format!("meanwhile it sent {}", counted(sent, "message")),
            (Some(last), _) => format!(
                "its last request to {} was {}, and the answer was {}",
                last.service,
                quoted(&last.observation.request),
                self.timeline.label(last.answer)
            ),
        };
        let sentence = format!("n{} {}; {what}", self.op.node, self.describe_outcome());

        let messages = self.timeline.operations[self.operation];
        Cause {
            message: Some(messages.reply.map_or(messages.request, |(id, _)| id)),
            evidence: rpcs
                .last()
                .into_iter()
                .flat_map(ServedRpc::messages)
                .collect(),
            ..Cause::possible(CauseKind::Unserved, "", sentence)
        }
    }

    /// Builds an unverified cause whose decisive message is the answer to `decisive`.
    fn cause_at(
        kind: CauseKind,
        lesson: &'static str,
        sentence: String,
        decisive: &ServedRpc<'_>,
    ) -> Cause {
        Cause {
            message: decisive.answer,
            evidence: decisive.messages().collect(),
            ..Cause::possible(kind, lesson, sentence)
        }
    }

    /// Describes the outcome as a verb phrase whose subject is the node: ``did not answer `add 3` within 5.0 s``.
    fn describe_outcome(&self) -> String {
        let action = quoted(&self.op.action);
        let seconds = self.op.completed.since(self.op.invoked).as_secs_f64();
        match self.op.answer {
            Answer::Missing => format!("did not answer {action} within {seconds:.1} s"),
            _ if self.op.is_ok() => format!("answered {action} only after {seconds:.1} s"),
            _ => format!("answered {action} with an error"),
        }
    }

    /// The seconds from a moment until the operation completed at its client.
    fn seconds_left(&self, at: usize) -> f64 {
        self.op
            .completed
            .since(self.timeline.run.trace[at].at)
            .as_secs_f64()
    }

    /// The messages that the node sent to other nodes and to services during the wait, with their ids.
    fn sent_messages(&self) -> impl DoubleEndedIterator<Item = (u64, &'t Transmission)> {
        let sent = self.timeline.sent_by(self.op.node);
        sent.filter(|(_, it)| self.contains(it.sent) && !it.to.is_client())
    }

    /// The number of other requests that reached the node meanwhile.
    fn other_request_count(&self) -> usize {
        let requests = self
            .timeline
            .run
            .history
            .iter()
            .zip(&self.timeline.operations);
        let own = requests.filter(|(op, _)| op.node == self.op.node);
        own.filter(|(_, op_messages)| op_messages.received.is_some_and(|at| self.contains(at)))
            .count()
    }

    const fn contains(&self, at: usize) -> bool {
        self.start < at && at < self.end
    }
}
