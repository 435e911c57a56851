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
    pub(super) fn deliver_to_client(
        &mut self,
        now: Time,
        client: u32,
        envelope: &Envelope<Payload>,
    ) {
        let text = &envelope.payload.body;
        let body = decode_body(text);
        let Some(open) = self.clients.take(client, in_reply_to(text)) else {
            return self.on_unmatched_reply(client, envelope, &body.unwrap_or_default());
        };

        let reply = match &body {
            Ok(body) => check_reply(open.shape, body).map_err(ReplyError::Malformed),
            Err(reason) => Err(ReplyError::Unreadable {
                reason: reason.clone(),
                body: text.to_string(),
            }),
        };

        if open.shape == ReplyShape::Init {
            self.clients.close(client, now);
            if matches!(reply, Ok(Reply::Custom { .. })) {
                self.initialising.remove(&open.node);
            } else {
                let example = || format!("answered init with {}", quoted(text));
                self.mistakes
                    .record(open.node, MistakeKind::NoInitOk, example);
                self.give_up_init(open.node);
            }
            return;
        }

        if let Err(error) = &reply {
            let example = || {
                format!(
                    "the answer to {open} of {}: {}",
                    envelope.to,
                    quoted(&error.to_string())
                )
            };
            self.mistakes
                .record(open.node, MistakeKind::MalformedReply, example);
        }

        self.arrivals.push_back(Arrival {
            client,
            node: open.node,
            msg_id: open.msg_id,
            reply,
        });
    }

    /// Ignores a reply that its client is not waiting for, as Maelstrom does. If it cannot answer any request so far,
    /// it is a mistake, and the client times out.
    fn on_unmatched_reply(&mut self, client: u32, envelope: &Envelope<Payload>, body: &Body) {
        let in_reply_to = body.get("in_reply_to");
        let earlier = in_reply_to
            .and_then(Value::as_int)
            .and_then(|id| i64::try_from(id).ok());
        let is_late = earlier.is_some_and(|id| self.clients.lacks_answer(client, id));
        let (Endpoint::Node(node), Some(open)) = (envelope.from, self.clients.waiting(client))
        else {
            return;
        };
        if is_late {
            return;
        }

        let detail = mismatch(open, in_reply_to);
        let kind = body
            .get("type")
            .map_or_else(|| "a reply".into(), Value::to_string);
        let is_init = open.shape == ReplyShape::Init;
        let example = format!(
            "sent {} {detail} (asked by {}: {open})",
            quoted(&kind),
            envelope.to
        );
        if !is_init && earlier.is_some_and(|id| id < open.msg_id) {
            // Do not report it yet: it may be a duplicate answer to an earlier request.
            open.instead = Some(example);
            return;
        }

        self.mistakes
            .record(node, MistakeKind::UnmatchedReply, || example);
        if is_init {
            self.give_up_init(node);
        }
    }

    /// Reports the reply that a client got instead of the one that it is still waiting for.
    pub(super) fn record_unmatched_reply(&mut self, client: u32) {
        if let Some(open) = self.clients.waiting(client)
            && let Some(example) = open.instead.take()
        {
            self.mistakes
                .record(open.node, MistakeKind::UnmatchedReply, || example);
        }
    }
}

/// Describes the `in_reply_to` of a reply that does not match its client's current request.
fn mismatch(open: &PendingRequest, in_reply_to: Option<&Value>) -> String {
    in_reply_to.map_or_else(
        || "without in_reply_to".into(),
        |other| {
            let other = quipu_maelstrom::to_json(other);
            format!(
                "with in_reply_to {} instead of {}",
                quoted(&other),
                open.msg_id
            )
        },
    )
}
