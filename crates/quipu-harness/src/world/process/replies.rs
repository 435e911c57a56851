//! Matches replies with the requests of clients, and reports those that match none.

use quipu_maelstrom::{Body, ReplyShape, check_reply, decode_body, in_reply_to};
use quipu_node::{Reply, Time, Value};
use quipu_sim::{Endpoint, Envelope};

use super::clients::PendingRequest;
use super::mistakes::quoted;
use super::routing::Payload;
use super::world::ProcessWorld;
use crate::history::{MistakeKind, ReplyError};
use crate::world::Arrival;

impl ProcessWorld {
    /// Matches a reply with its client's pending request, checks its format, and queues it as an [`Arrival`]. A reply
    /// to `init` is not queued: it ends the node's initialization.
    pub(super) fn deliver_to_client(
        &mut self,
        now: Time,
        client: u32,
        envelope: &Envelope<Payload>,
    ) {
        let text = &envelope.payload.body;
        let body = decode_body(text);
        let Some(pending) = self.clients.take_pending(client, in_reply_to(text)) else {
            return self.on_unmatched_reply(client, envelope, &body.unwrap_or_default());
        };

        let reply = match &body {
            Ok(body) => check_reply(pending.shape, body).map_err(ReplyError::Malformed),
            Err(reason) => Err(ReplyError::Unreadable {
                reason: reason.clone(),
                body: text.to_string(),
            }),
        };

        if pending.shape == ReplyShape::Init {
            self.clients.close(client, now);
            if matches!(reply, Ok(Reply::Custom { .. })) {
                self.initialising.remove(&pending.node);
            } else {
                let example = || format!("answered init with {}", quoted(text));
                self.mistakes
                    .record(pending.node, MistakeKind::NoInitOk, example);
                self.give_up_init(pending.node);
            }
            return;
        }

        if let Err(error) = &reply {
            let example = || {
                format!(
                    "the answer to {pending} of {}: {}",
                    envelope.to,
                    quoted(&error.to_string())
                )
            };
            self.mistakes
                .record(pending.node, MistakeKind::MalformedReply, example);
        }

        self.arrivals.push_back(Arrival {
            client,
            node: pending.node,
            msg_id: pending.msg_id,
            reply,
        });
    }

    /// Handles a reply that does not match its client's pending request. The client ignores it, as in Maelstrom.
    ///
    /// It is recorded as a mistake, unless the client is idle or the reply answers an abandoned request. A reply with
    /// an earlier id is recorded later, and only if the matching reply never comes. If `init` is pending, the mistake
    /// is recorded at once, and the node's initialization fails.
    fn on_unmatched_reply(&mut self, client: u32, envelope: &Envelope<Payload>, body: &Body) {
        let in_reply_to = body.get("in_reply_to");
        let reply_id = in_reply_to
            .and_then(Value::as_int)
            .and_then(|id| i64::try_from(id).ok());
        let is_late = reply_id.is_some_and(|id| self.clients.is_abandoned(client, id));
        let (Endpoint::Node(node), Some(pending)) =
            (envelope.from, self.clients.pending_request(client))
        else {
            return;
        };
        if is_late {
            return;
        }

        let detail = describe_mismatch(pending, in_reply_to);
        let kind = body
            .get("type")
            .map_or_else(|| "a reply".into(), Value::to_string);
        let is_init = pending.shape == ReplyShape::Init;
        let example = format!(
            "sent {} {detail} (asked by {}: {pending})",
            quoted(&kind),
            envelope.to
        );
        if !is_init && reply_id.is_some_and(|id| id < pending.msg_id) {
            // Do not report it yet: it may be a duplicate answer to an earlier request.
            pending.unmatched_reply = Some(example);
            return;
        }

        self.mistakes
            .record(node, MistakeKind::UnmatchedReply, || example);
        if is_init {
            self.give_up_init(node);
        }
    }

    /// Records the mistake that [`Self::on_unmatched_reply`] deferred, if there is one. Called when a client stops
    /// waiting for its pending request.
    pub(super) fn record_unmatched_reply(&mut self, client: u32) {
        if let Some(pending) = self.clients.pending_request(client)
            && let Some(example) = pending.unmatched_reply.take()
        {
            self.mistakes
                .record(pending.node, MistakeKind::UnmatchedReply, || example);
        }
    }
}

/// Describes the `in_reply_to` of a reply that does not match its client's current request.
fn describe_mismatch(pending: &PendingRequest, in_reply_to: Option<&Value>) -> String {
    in_reply_to.map_or_else(
        || "without in_reply_to".into(),
        |other| {
            let other = quipu_maelstrom::to_json(other);
            format!(
                "with in_reply_to {} instead of {}",
                quoted(&other),
                pending.msg_id
            )
        },
    )
}
