//! Messages to a client that are not replies.

use std::rc::Rc;

use tokio::sync::mpsc::UnboundedSender;

use super::client::Client;

/// A message to a client that is not a reply.
#[derive(Clone, Debug)]
pub(crate) enum Push {
    Published {
        /// The pattern that matched the channel, if any.
        pattern: Option<Rc<[u8]>>,
        channel: Rc<[u8]>,
        payload: Rc<[u8]>,
    },
    /// An encoded line of `MONITOR`.
    Line(Rc<[u8]>),
    /// Copies of these keys, or of all, are out of date.
    Stale {
        keys: Option<Rc<[Vec<u8>]>>,
        /// True if another client has read the keys.
        is_redirected: bool,
    },
    /// The client that should receive messages about changed keys has left.
    NoRedirect(u64),
    /// No message: the client reads slowly, and the rest of its replies must be sent.
    Rest,
}

impl Push {
    /// Returns the approximate size in memory, in bytes.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Published { channel, payload, .. } => 64 + channel.len() + payload.len(),
            Self::Line(line) => 64 + line.len(),
            Self::Stale { keys, .. } => {
                64 + keys.iter().flat_map(|keys| &**keys).map(|key| 32 + key.len()).sum::<usize>()
            }
            Self::NoRedirect(_) => 64,
            Self::Rest => 0,
        }
    }
}

/// The queue of messages to one client.
#[derive(Clone)]
pub(crate) struct Outbox {
    pub(crate) client: Rc<Client>,
    pub(crate) messages: UnboundedSender<Push>,
}

impl Outbox {
    /// Sends a message. Returns false if the client reads too slowly. It is then disconnected, as in Redis.
    pub(crate) fn send(&self, message: Push) -> bool {
        self.client.queue_message(message.size()) && self.messages.send(message).is_ok()
    }
}
