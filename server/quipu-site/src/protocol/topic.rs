//! Published messages, and the kinds of *topics*: the channels and patterns to which clients subscribe.

use quipu_store::host_commands::{PUBLISH, SPUBLISH};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::message::Message;

/// The kind of name that a client subscribes to. Add new variants at the end, because a variant is encoded by its
/// index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TopicKind {
    /// A channel of `SUBSCRIBE` and `PUBLISH`.
    Channel,
    /// A pattern of `PSUBSCRIBE`. It matches channels, but no shard channels.
    Pattern,
    /// A shard channel of `SSUBSCRIBE` and `SPUBLISH`.
    ShardChannel,
}

impl TopicKind {
    /// All kinds, in the order of their indexes.
    pub const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::ShardChannel];
}

/// A message that a client has published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Publication<'a> {
    /// [`TopicKind::Channel`] or [`TopicKind::ShardChannel`].
    pub kind: TopicKind,
    /// The name of the channel.
    pub channel: &'a [u8],
    /// The message.
    pub payload: &'a [u8],
}

impl<'a> Publication<'a> {
    /// Returns a message on an ordinary channel.
    pub const fn new(channel: &'a [u8], payload: &'a [u8]) -> Self {
        Self {
            kind: TopicKind::Channel,
            channel,
            payload,
        }
    }

    /// Returns the message of a valid call of `PUBLISH` or `SPUBLISH`.
    pub fn of_call(call: &[&'a [u8]]) -> Option<Self> {
        let [_, channel, payload] = *call else {
            return None;
        };
        if SPUBLISH.is_called_by(call) {
            return Some(Self {
                kind: TopicKind::ShardChannel,
                channel,
                payload,
            });
        }
        PUBLISH
            .is_called_by(call)
            .then_some(Self::new(channel, payload))
    }

    /// Decodes a [`Message::Published`] or a [`Message::ShardPublished`].
    pub fn decode(message: &'a [u8]) -> Option<Self> {
        match Message::decode(message)? {
            Message::Published { channel, payload } => Some(Self::new(channel, payload)),
            Message::ShardPublished { channel, payload } => Some(Self {
                kind: TopicKind::ShardChannel,
                channel,
                payload,
            }),
            _ => None,
        }
    }

    /// Encodes the message for another server.
    pub fn encode(&self) -> Vec<u8> {
        let channel = Bytes::new(self.channel);
        let payload = Bytes::new(self.payload);
        match self.kind {
            TopicKind::ShardChannel => Message::ShardPublished { channel, payload }.encode(),
            TopicKind::Channel | TopicKind::Pattern => {
                Message::Published { channel, payload }.encode()
            }
        }
    }
}
