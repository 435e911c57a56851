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
    pub(super) asked: Time,
    /// A description of an unmatched reply that arrived meanwhile. It is reported only if the matching reply never
    /// comes.
    pub(super) instead: Option<String>,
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
    pub(super) open: PendingRequest,
    pub(super) closed: Time,
}

/// All clients so far. Their numbers are never reused.
#[derive(Debug, Default)]
pub(super) struct Clients {
    here: BTreeMap<u32, Option<PendingRequest>>,
    gone: BTreeMap<u32, DepartedClient>,
    /// The requests, by client and message id, that had no answer when their client sent its next request.
    unanswered: BTreeSet<(u32, i64)>,
    /// The highest number so far.
    newest: Option<u32>,
}

impl Clients {
    /// Records a client's request. A new client joins the network.
    pub(super) fn ask(&mut self, client: u32, open: PendingRequest) {
        self.newest = self.newest.max(Some(client));
        if let Some(Some(given_up)) = self.here.insert(client, Some(open)) {
            self.unanswered.insert((client, given_up.msg_id));
        }
    }

    /// Removes a client. If it is still waiting, its request is remembered, because an answer may arrive later.
    pub(super) fn close(&mut self, client: u32, now: Time) {
        if let Some(Some(open)) = self.here.remove(&client) {
            self.gone
                .insert(client, DepartedClient { open, closed: now });
        }
    }

    /// True if the client is on the network.
    pub(super) fn is_here(&self, client: u32) -> bool {
        self.here.contains_key(&client)
    }

    /// The request of a client that has left, if this is the answer to it.
    pub(super) fn gave_up_on(
        &self,
        client: u32,
        in_reply_to: Option<i64>,
    ) -> Option<&DepartedClient> {
        self.gone
            .get(&client)
            .filter(|gone| Some(gone.open.msg_id) == in_reply_to)
    }

    /// The request that a client is waiting for.
    pub(super) fn waiting(&mut self, client: u32) -> Option<&mut PendingRequest> {
        self.here.get_mut(&client)?.as_mut()
    }

    /// True if this is an earlier request of the client that got no answer in time.
    pub(super) fn lacks_answer(&self, client: u32, msg_id: i64) -> bool {
        self.unanswered.contains(&(client, msg_id))
    }

    /// True if a client with this number has left.
    pub(super) fn has_left(&self, client: u32) -> bool {
        !self.is_here(client) && self.newest.is_some_and(|newest| client <= newest)
    }

    /// Takes the request that a client is waiting for, if this is the answer to it. A second answer finds nothing.
    pub(super) fn take(&mut self, client: u32, in_reply_to: Option<i64>) -> Option<PendingRequest> {
        let waiting = self.here.get_mut(&client)?;
        waiting.take_if(|open| Some(open.msg_id) == in_reply_to)
    }
}
