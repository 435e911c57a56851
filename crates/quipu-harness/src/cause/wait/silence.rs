//! Detects nodes that wait for an answer which they do not read, or which never comes.
//!
//! Times of the type `usize` are *moments*: indices into the run's trace. `rpcs` are the RPCs that the node sent
//! during the wait.

use std::collections::BTreeSet;

use quipu_sim::Endpoint;

use super::Wait;
use crate::cause::flow::loss_reason;
use crate::cause::timeline::{ServedRpc, Transmission, quoted};
use crate::cause::{Cause, CauseKind, Support};
use crate::text::counted;

/// The time within which a node that reads its input reacts to a message, in seconds.
const REACTION_SECONDS: f64 = 0.2;

/// The usual reason for a node that stops reading.
const IN_READ_LOOP: &str = "its handler probably waits on the thread or task that reads stdin";

impl<'a> Wait<'_, 'a> {
    /// Detects that a service answered the node's first RPC, and that the node has never acted on any answer. A
    /// deadlock or a forgotten reply looks the same, so the cause is unverified.
    pub(super) fn unread_answer(&self, rpcs: &[ServedRpc<'a>]) -> Option<Cause> {
        let first = rpcs.first()?;
        let answered_at = self.timeline.answer_received_at(first)?;
        let has_waited = self.seconds_left(answered_at) > REACTION_SECONDS;
        if !has_waited || self.acts_on_answers(rpcs) || self.has_used_an_answer() {
            return None;
        }

        let node = self.op.node;
        let request = quoted(&first.observation.request);
        let answered = format!(
            "{} answered n{node}'s {request}, but n{node} {}",
            first.service,
            self.describe_outcome()
        );
        let sentence = match self.count_later_requests(answered_at) {
            (0, 0) => {
                format!(
                    "Answer not read: {answered}; {IN_READ_LOOP}, or it misses the answer's in_reply_to"
                )
            }
            (ignored, noticed) if ignored > noticed => format!(
                "Blocked read loop: {answered}, and did not react to {}; {IN_READ_LOOP}",
                counted(ignored, "later request")
            ),
            _ => format!(
                "Answer ignored: {answered}; it still reads stdin, so check how it handles {} and in_reply_to",
                self.timeline.label(first.answer)
            ),
        };
        Some(Self::cause_at(CauseKind::Blocked, "", sentence, first))
    }

    /// True if the node reacts to the service's answers: more of its RPCs directly follow an answer than other clients'
    /// requests explain.
    fn acts_on_answers(&self, rpcs: &[ServedRpc<'a>]) -> bool {
        let mut answers: Vec<usize> = rpcs
            .iter()
            .filter_map(|it| self.timeline.answer_received_at(it))
            .collect();
        answers.sort_unstable();
        let follows = |at: &usize| {
            let before = &answers[..answers.partition_point(|answered_at| answered_at < at)];
            before
                .last()
                .is_some_and(|answered_at| self.is_reaction(*answered_at, *at))
        };
        rpcs.iter()
            .map(|it| self.timeline.request_sent_at(it))
            .filter(follows)
            .count()
            > self.other_request_count()
    }

    /// True if the node has served a request with the help of a service.
    fn has_used_an_answer(&self) -> bool {
        let timeline = self.timeline;
        let succeeded = timeline.run.history.iter().zip(&timeline.operations);
        let succeeded = succeeded.filter(|(op, _)| op.node == self.op.node && op.is_ok());
        succeeded
            .filter_map(|(_, op_messages)| op_messages.received.zip(op_messages.reply))
            .any(|(received, (_, replied))| {
                let since = timeline.rpcs.partition_point(|it| it.served_at < received);
                let during = timeline.rpcs[since..]
                    .iter()
                    .take_while(|it| it.served_at < replied);
                let mut own = during.filter(|it| {
                    it.node == self.op.node && timeline.request_sent_at(it) > received
                });
                own.any(|it| {
                    timeline
                        .answer_received_at(it)
                        .is_some_and(|answered_at| self.is_reaction(answered_at, replied))
                })
            })
    }

    /// Counts the client requests that reached the node from `since` until its next crash. Returns how many it ignored,
    /// and to how many it reacted by sending something to a client or a service.
    fn count_later_requests(&self, since: usize) -> (usize, usize) {
        let timeline = self.timeline;
        let node = self.op.node;
        let crash = timeline.crash_after(node, since).unwrap_or(usize::MAX);

        // Gossip on a timer is not a reaction.
        let reactions = timeline
            .sent_by(node)
            .filter(|(_, it)| !it.is_between_nodes());
        let reactions: Vec<usize> = reactions.map(|(_, it)| it.sent).collect();
        let requests = timeline
            .run
            .history
            .iter()
            .zip(&timeline.operations)
            .filter(|(op, _)| op.node == node);
        let later = requests
            .filter_map(|(_, op_messages)| op_messages.received)
            .filter(|at| (since..crash).contains(at));

        let (noticed, ignored): (Vec<usize>, Vec<usize>) = later.partition(|at| {
            let next = reactions.get(reactions.partition_point(|sent| sent < at));
            next.is_some_and(|sent| self.is_reaction(*at, *sent))
        });
        (ignored.len(), noticed.len())
    }

    /// True if the moment `sent` follows `arrival` closely enough to be a reaction to it.
    fn is_reaction(&self, arrival: usize, sent: usize) -> bool {
        arrival < sent && self.timeline.seconds(arrival, sent) <= REACTION_SECONDS
    }

    /// Detects that a request of the node, or a service's answer to it, was lost. The node may hang for another reason,
    /// so the loss is only suspected.
    pub(super) fn lost_message(&self, rpcs: &[ServedRpc<'a>]) -> Option<Cause> {
        let transmissions = &self.timeline.transmissions;
        let answers = rpcs
            .iter()
            .filter_map(|it| Some((it.answer?, transmissions.get(&it.answer?)?)));
        let is_lost = |(_, it): &(u64, &Transmission)| it.lost.is_some() && it.received.is_empty();
        let lost: Vec<_> = self
            .sent_messages()
            .chain(answers)
            .filter(is_lost)
            .collect();
        let awaits_peers = self.may_await_peers();
        let is_awaited = |(id, it): &&(u64, &Transmission)| {
            !it.is_between_nodes() || awaits_peers && self.timeline.run.bodies.is_request(*id)
        };
        let Some(&(id, first)) = lost.iter().filter(is_awaited).min_by_key(|(id, _)| *id) else {
            // Nodes can match answers without a `msg_id`. Only a rerun can show that this one waits.
            let (_, first) = lost.first().filter(|_| awaits_peers)?;
            return Some(Cause {
                support: Support::Suspected(first.suspect()),
                ..self.fallback_cause(rpcs)
            });
        };

        let sentence = format!(
            "n{} {}; meanwhile, {} from {} to {} was lost ({})",
            self.op.node,
            self.describe_outcome(),
            self.timeline.label(Some(id)),
            first.from,
            first.to,
            loss_reason(first.lost?),
        );
        Some(Cause {
            support: Support::Suspected(first.suspect()),
            message: Some(id),
            ..Cause::possible(CauseKind::MessageLost, "retries", sentence)
        })
    }

    /// False if the node has served such a request at once, with a message to a peer but without an answer to it.
    fn may_await_peers(&self) -> bool {
        let timeline = self.timeline;
        let node = self.op.node;
        let to_peers = timeline
            .sent_by(node)
            .filter(|(_, it)| it.is_between_nodes());
        let sent: BTreeSet<usize> = to_peers.map(|(_, it)| it.sent).collect();

        let requests = timeline.run.history.iter().zip(&timeline.operations);
        !requests
            .filter(|(op, _)| {
                op.node == node && op.is_ok() && op.action.name() == self.op.action.name()
            })
            .filter_map(|(_, it)| it.received.zip(it.reply))
            .any(|(received, (_, replied))| {
                self.is_reaction(received, replied)
                    && sent.range(received..replied).next().is_some()
                    && !timeline.hears_from_peer(node, received, replied)
            })
    }

    /// Detects that the node's first message of the wait went at once to another node, and that the node then ignored
    /// all later requests.
    pub(super) fn waits_for_peer(&self) -> Option<Cause> {
        let (id, sent) = self
            .sent_messages()
            .next()
            .filter(|(_, it)| matches!(it.to, Endpoint::Node(_)))?;
        let (ignored, noticed) = self.count_later_requests(sent.sent);
        let sentence = format!(
            "Blocked read loop: n{} sent {} to {}, {}, and did not react to {}; {IN_READ_LOOP}",
            self.op.node,
            self.timeline.label(Some(id)),
            sent.to,
            self.describe_outcome(),
            counted(ignored, "later request")
        );

        if ignored == 0 || noticed > 0 || !self.is_reaction(self.start, sent.sent) {
            return None;
        }
        Some(Cause {
            message: Some(id),
            ..Cause::possible(CauseKind::Blocked, "", sentence)
        })
    }
}
