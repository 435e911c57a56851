//! Publishing and subscribing.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::Message;

use crate::clock::steady;
use crate::net::signal::Signal;
use crate::registry::{Client, Push};

/// One value for channels, and one for patterns. The index is 1 for patterns.
type ByKind<T> = [T; 2];

/// One client's subscription to one channel or pattern.
struct Subscriber {
    client: Rc<Client>,
    /// The steady clock at the subscription.
    since: u64,
    /// The linked sites that have sent it messages.
    sources: RefCell<Vec<NodeName>>,
    /// True if it may have missed a message. It gets no later ones until its connection is closed.
    is_killed: Cell<bool>,
}

/// The subscribers of each channel and pattern.
#[derive(Default)]
pub(crate) struct Channels {
    tables: ByKind<BTreeMap<Vec<u8>, Vec<Subscriber>>>,
    dropped: Cell<u64>,
    disconnected: Cell<u64>,
}

impl Channels {
    /// Sends a message to all subscribers of this site, and returns their number.
    pub(crate) fn publish(&self, channel: &[u8], payload: &[u8]) -> usize {
        self.publish_from(None, channel, payload)
    }

    /// Sends a message, which may come from another site, to all subscribers here. Returns their number.
    pub(crate) fn publish_from(&self, source: Option<NodeName>, channel: &[u8], payload: &[u8]) -> usize {
        let mut shared = None::<[Rc<[u8]>; 2]>;
        let mut receivers = 0;
        for (pattern, subscribers) in self.matching(channel) {
            let [channel, payload] = shared.get_or_insert_with(|| [channel.into(), payload.into()]);
            let pattern: Option<Rc<[u8]>> = pattern.map(Rc::from);
            for subscriber in subscribers {
                let message = Push::Published {
                    pattern: pattern.clone(),
                    channel: Rc::clone(channel),
                    payload: Rc::clone(payload),
                };
                if !subscriber.is_killed.get() && subscriber.client.send(message) {
                    let mut sources = subscriber.sources.borrow_mut();
                    let new = source.filter(|source| !sources.contains(source));
                    sources.extend(new);
                    receivers += 1;
                } else {
                    self.count_dropped(1);
                    self.kill(subscriber);
                }
            }
        }
        receivers
    }

    /// Counts messages that are not delivered to a subscriber, or to a server with subscribers.
    pub(crate) fn count_dropped(&self, messages: u64) {
        self.dropped.update(|dropped| dropped + messages);
    }

    /// Returns the numbers of dropped messages, and of subscriptions that were ended because of them.
    pub(crate) const fn losses(&self) -> (u64, u64) {
        (self.dropped.get(), self.disconnected.get())
    }

    /// Disconnects the subscribers of a channel, or of all, that missed a message at a steady time.
    fn disconnect(&self, channel: Option<&[u8]>, time: u64) {
        let has_missed = |subscriber: &&Subscriber| subscriber.since <= time;
        let kill = |subscriber| self.kill(subscriber);
        match channel {
            Some(channel) => {
                self.matching(channel).flat_map(|(_, all)| all).filter(has_missed).for_each(kill);
            }
            None => self.everyone().filter(has_missed).for_each(kill),
        }
    }

    /// Disconnects all subscribers, because messages on unknown channels may be lost.
    pub(crate) fn disconnect_all(&self) {
        self.count_dropped(u64::from(self.all().next().is_some()));
        self.disconnect(None, steady());
    }

    /// Disconnects the subscribers that have missed a message, if a signal lists dropped messages.
    pub(crate) fn disconnect_dropped(&self, signal: Option<Signal<'_>>) {
        let Some(Signal::Dropped { channels, unlisted }) = signal else { return };
        let now = steady();
        for (channel, age) in channels {
            self.disconnect(Some(channel), now.saturating_sub(age));
        }
        if let Some(age) = unlisted {
            self.disconnect(None, now.saturating_sub(age));
        }
    }

    pub(crate) fn receive_from_feed(&self, message: &[u8]) {
        match Message::decode(message) {
            Some(Message::Published { channel, payload }) => _ = self.publish(channel, payload),
            _ => self.disconnect_dropped(Signal::decode(message)),
        }
    }

    /// Notes that the link to a site has ended. If it `is_broken`, its subscribers are disconnected.
    pub(crate) fn end_source(&self, source: NodeName, is_broken: bool) {
        for subscriber in self.everyone() {
            let mut sources = subscriber.sources.borrow_mut();
            if is_broken && sources.contains(&source) {
                self.kill(subscriber);
            }
            sources.retain(|other| *other != source);
        }
    }

    fn kill(&self, subscriber: &Subscriber) {
        if !subscriber.is_killed.replace(true) {
            self.disconnected.update(|disconnected| disconnected + 1);
            subscriber.client.kill();
        }
    }

    /// Returns the subscribers of a channel, and those of each pattern that matches it.
    fn matching(&self, channel: &[u8]) -> impl Iterator<Item = (Option<&[u8]>, &Vec<Subscriber>)> {
        let [by_name, by_pattern] = &self.tables;
        let direct = by_name.get(channel).map(|subscribers| (None, subscribers));
        let patterns = by_pattern.iter().filter(|(pattern, _)| quipu_store::fits(pattern, channel));
        direct.into_iter().chain(patterns.map(|(pattern, subscribers)| (Some(&pattern[..]), subscribers)))
    }

    fn everyone(&self) -> impl Iterator<Item = &Subscriber> {
        self.tables.iter().flat_map(BTreeMap::values).flatten()
    }

    /// Returns the channels that have subscribers, with their number.
    pub(crate) fn names(&self) -> impl Iterator<Item = (&[u8], usize)> {
        self.tables[0].iter().map(|(name, subscribers)| (name.as_slice(), subscribers.len()))
    }

    /// Returns all subscriptions: true for a pattern, the name, and the client.
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = (bool, &[u8], &Client)> {
        self.all().flat_map(|(is_pattern, name)| {
            self.tables[usize::from(is_pattern)][name].iter().map(move |one| (is_pattern, name, &*one.client))
        })
    }

    pub(crate) fn subscribers_of(&self, is_pattern: bool, name: &[u8]) -> usize {
        self.tables[usize::from(is_pattern)].get(name).map_or(0, Vec::len)
    }

    /// Returns the channels and patterns that have subscribers, each with true for a pattern.
    pub(crate) fn all(&self) -> impl Iterator<Item = (bool, &[u8])> {
        let tables = [false, true].into_iter().zip(&self.tables);
        tables.flat_map(|(is_pattern, table)| table.keys().map(move |name| (is_pattern, &name[..])))
    }

    pub(crate) fn patterns(&self) -> usize {
        self.tables[1].len()
    }
}

/// The channels and patterns of one client.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    names: ByKind<BTreeSet<Vec<u8>>>,
    bytes: usize,
}

/// Returns the approximate memory of one subscription. Both the client and the server keep its name.
const fn subscription_size(name: &[u8]) -> usize {
    2 * name.len() + 192
}

impl Subscriptions {
    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn counts(&self) -> (usize, usize) {
        (self.names[0].len(), self.names[1].len())
    }

    /// Subscribes to a channel or pattern. Returns false if the client already was subscribed.
    pub(crate) fn add(
        &mut self,
        channels: &mut Channels,
        is_pattern: bool,
        name: &[u8],
        client: &Rc<Client>,
    ) -> bool {
        let is_new = self.names[usize::from(is_pattern)].insert(name.to_vec());
        if is_new {
            self.bytes += subscription_size(name);
            let client = Rc::clone(client);
            let subscriber = Subscriber {
                client,
                since: steady(),
                sources: RefCell::default(),
                is_killed: Cell::new(false),
            };
            channels.tables[usize::from(is_pattern)].entry(name.to_vec()).or_default().push(subscriber);
        }
        is_new
    }

    /// Unsubscribes from a channel or pattern. Returns false if the client was not subscribed.
    pub(crate) fn remove(
        &mut self,
        channels: &mut Channels,
        is_pattern: bool,
        name: &[u8],
        client: u64,
    ) -> bool {
        let was_there = self.names[usize::from(is_pattern)].remove(name);
        let table = &mut channels.tables[usize::from(is_pattern)];
        if was_there && let Some(subscribers) = table.get_mut(name) {
            self.bytes -= subscription_size(name);
            subscribers.retain(|subscriber| subscriber.client.id != client);
            if subscribers.is_empty() {
                table.remove(name);
            }
        }
        was_there
    }

    pub(crate) fn list(&self, is_pattern: bool) -> Vec<Vec<u8>> {
        self.names[usize::from(is_pattern)].iter().cloned().collect()
    }
}
