//! Publishing and subscribing.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use tokio::sync::mpsc::UnboundedSender;

use crate::server::{Client, Server};

/// A message to a client that is not a reply.
#[derive(Clone, Debug)]
pub(crate) enum Message {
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

impl Message {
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
    pub(crate) messages: UnboundedSender<Message>,
}

impl Outbox {
    /// Sends a message. Returns false if the client reads too slowly. It is then disconnected, as in Redis.
    pub(crate) fn send(&self, message: Message) -> bool {
        self.client.queue_message(message.size()) && self.messages.send(message).is_ok()
    }
}

/// The subscribers of each channel and pattern.
#[derive(Default)]
pub(crate) struct Channels {
    by_name: BTreeMap<Vec<u8>, Vec<Outbox>>,
    by_pattern: BTreeMap<Vec<u8>, Vec<Outbox>>,
}

impl Channels {
    fn table(&mut self, is_pattern: bool) -> &mut BTreeMap<Vec<u8>, Vec<Outbox>> {
        if is_pattern { &mut self.by_pattern } else { &mut self.by_name }
    }

    fn subscribe(&mut self, is_pattern: bool, name: &[u8], outbox: &Outbox) {
        self.table(is_pattern).entry(name.to_vec()).or_default().push(outbox.clone());
    }

    fn unsubscribe(&mut self, is_pattern: bool, name: &[u8], client: u64) {
        let table = self.table(is_pattern);
        if let Some(subscribers) = table.get_mut(name) {
            subscribers.retain(|subscriber| subscriber.client.id != client);
            if subscribers.is_empty() {
                table.remove(name);
            }
        }
    }

    /// Sends a message to all subscribers of this site, and returns their number.
    pub(crate) fn publish(&self, channel: &[u8], payload: &[u8]) -> usize {
        let (channel, payload): (Rc<[u8]>, Rc<[u8]>) = (channel.into(), payload.into());
        let direct = self.by_name.get(&*channel).into_iter().flatten().map(|subscriber| (None, subscriber));
        let matching = self.by_pattern.iter().filter(|(pattern, _)| quipu_store::fits(pattern, &channel));
        let matching = matching.flat_map(|(pattern, subscribers)| {
            let pattern: Rc<[u8]> = pattern.as_slice().into();
            subscribers.iter().map(move |subscriber| (Some(Rc::clone(&pattern)), subscriber))
        });
        let receivers = direct.chain(matching).filter(|(pattern, subscriber)| {
            let (pattern, channel, payload) = (pattern.clone(), Rc::clone(&channel), Rc::clone(&payload));
            subscriber.send(Message::Published { pattern, channel, payload })
        });
        receivers.count()
    }

    /// The channels that have subscribers, with their number.
    pub(crate) fn names(&self) -> impl Iterator<Item = (&[u8], usize)> {
        self.by_name.iter().map(|(name, subscribers)| (name.as_slice(), subscribers.len()))
    }

    /// The channels and patterns, each with true for a pattern, and with each of its subscribers.
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = (bool, &[u8], &Client)> {
        [false, true].into_iter().flat_map(|is_pattern| {
            let table = if is_pattern { &self.by_pattern } else { &self.by_name };
            table.iter().flat_map(move |(name, outboxes)| {
                outboxes.iter().map(move |outbox| (is_pattern, name.as_slice(), &*outbox.client))
            })
        })
    }

    /// The number of subscribers of a channel or pattern.
    pub(crate) fn subscribers_of(&self, is_pattern: bool, name: &[u8]) -> usize {
        let table = if is_pattern { &self.by_pattern } else { &self.by_name };
        table.get(name).map_or(0, Vec::len)
    }

    /// The channels and patterns that have subscribers, each with true for a pattern.
    pub(crate) fn all(&self) -> impl Iterator<Item = (bool, Vec<u8>)> {
        let names = self.by_name.keys().map(|name| (false, name.clone()));
        names.chain(self.by_pattern.keys().map(|name| (true, name.clone())))
    }

    pub(crate) fn patterns(&self) -> usize {
        self.by_pattern.len()
    }
}

/// The channels and patterns of one client.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    names: BTreeSet<Vec<u8>>,
    patterns: BTreeSet<Vec<u8>>,
    bytes: usize,
}

/// Returns the approximate memory of one subscription. Both the client and the server keep its name.
const fn subscription_size(name: &[u8]) -> usize {
    2 * name.len() + 192
}

impl Subscriptions {
    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty() && self.patterns.is_empty()
    }

    /// Returns the approximate memory of all subscriptions.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Numbers of channels and of patterns.
    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.names.len(), self.patterns.len())
    }

    pub(crate) const fn of_kind(&mut self, is_pattern: bool) -> &mut BTreeSet<Vec<u8>> {
        if is_pattern { &mut self.patterns } else { &mut self.names }
    }

    pub(crate) fn add(&mut self, server: &mut Server, is_pattern: bool, name: &[u8], outbox: &Outbox) {
        if self.of_kind(is_pattern).insert(name.to_vec()) {
            self.bytes += subscription_size(name);
            server.channels.subscribe(is_pattern, name, outbox);
            server.note_subscribers(is_pattern, name);
        }
    }

    pub(crate) fn remove(&mut self, server: &mut Server, is_pattern: bool, name: &[u8], client: u64) {
        if self.of_kind(is_pattern).remove(name) {
            self.bytes -= subscription_size(name);
            server.channels.unsubscribe(is_pattern, name, client);
            server.note_subscribers(is_pattern, name);
        }
    }

    /// Removes all subscriptions.
    pub(crate) fn end(&mut self, server: &mut Server, client: u64) {
        self.bytes = 0;
        for is_pattern in [false, true] {
            for name in std::mem::take(self.of_kind(is_pattern)) {
                server.channels.unsubscribe(is_pattern, &name, client);
                server.note_subscribers(is_pattern, &name);
            }
        }
    }
}
