//! The clients on the network, the answers that they wait for, and the requests of clients that have left.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quipu_maelstrom::{ReplyShape, Request};
use quipu_node::Time;

/// A request that waits for an answer.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub(super) node: u16,
    pub(super) msg_id: i64,
    pub(super) shape: ReplyShape,
    /// The request; `None` for `init`.
    pub(super) request: Option<Request>,
    pub(super) sent_at: Time,
    /// A description of an unmatched reply that arrived meanwhile. It is reported only if the matching reply never
    /// comes.
    pub(super) unmatched_reply: Option<String>,
}

impl fmt::Display for PendingRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.request {
            Some(request) => write!(f, "`{request}`"),
            None => f.write_str("`init`"),
        }
    }
}

/// A client that gave up waiting and left the network.
#[derive(Clone, Debug)]
pub(super) struct DepartedClient {
    pub(super) pending: PendingRequest,
    pub(super) closed_at: Time,
}

/// All clients so far. Their numbers are never reused.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// The clients on the network, each with its pending request, if any.
    connected: BTreeMap<u32, Option<PendingRequest>>,
    /// The clients that left while a request was pending.
    departed: BTreeMap<u32, DepartedClient>,
    /// The requests, by client and message id, that had no answer when their client sent its next request.
    abandoned: BTreeSet<(u32, i64)>,
    /// The highest number so far.
    highest_number: Option<u32>,
}

impl Clients {
    /// Records a client's request. A new client joins the network. An earlier pending request counts as abandoned.
    pub(super) fn record_request(&mut self, client: u32, pending: PendingRequest) {
        self.highest_number = self.highest_number.max(Some(client));
        if let Some(Some(given_up)) = self.connected.insert(client, Some(pending)) {
            self.abandoned.insert((client, given_up.msg_id));
        }
    }

    /// Removes a client. If it is still waiting, its request is remembered, because an answer may arrive later.
    pub(super) fn close(&mut self, client: u32, now: Time) {
        if let Some(Some(pending)) = self.connected.remove(&client) {
            self.departed.insert(
                client,
                DepartedClient {
                    pending,
                    closed_at: now,
                },
            );
        }
    }

    /// True if the client is on the network.
    pub(super) fn is_connected(&self, client: u32) -> bool {
        self.connected.contains_key(&client)
    }

    /// Returns a client that has left, if `in_reply_to` names the request that was pending then.
    pub(super) fn find_departed(
        &self,
        client: u32,
        in_reply_to: Option<i64>,
    ) -> Option<&DepartedClient> {
        self.departed
            .get(&client)
            .filter(|departed| Some(departed.pending.msg_id) == in_reply_to)
    }

    /// The request that a client is waiting for.
    pub(super) fn pending_request(&mut self, client: u32) -> Option<&mut PendingRequest> {
        self.connected.get_mut(&client)?.as_mut()
    }

    /// True if the client sent another request while this one was still pending.
    pub(super) fn is_abandoned(&self, client: u32, msg_id: i64) -> bool {
        self.abandoned.contains(&(client, msg_id))
    }

    /// True if a client with this number has left. An unused number below the highest one also counts.
    pub(super) fn has_left(&self, client: u32) -> bool {
        !self.is_connected(client) && self.highest_number.is_some_and(|highest| client <= highest)
    }

    /// Removes and returns a client's pending request, if `in_reply_to` names it. A second answer therefore finds
    /// nothing.
    pub(super) fn take_pending(
        &mut self,
        client: u32,
        in_reply_to: Option<i64>,
    ) -> Option<PendingRequest> {
        let waiting = self.connected.get_mut(&client)?;
        waiting.take_if(|pending| Some(pending.msg_id) == in_reply_to)
    }
}
