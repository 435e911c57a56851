//! Publishing and subscribing.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::Message;

use crate::clock::steady;
use crate::net::signal::Signal;
use crate::registry::client::Client;
use crate::registry::client::Push;

/// One client's subscription to one channel or pattern.
struct Subscriber {
    client: Rc<Client>,
    /// The steady clock at the subscription.
    since: u64,
    /// The linked sites that have sent it messages.
    sources: RefCell<Vec<NodeName>>,
    /// True if it may have missed a message. It gets no later ones until its connection is closed.
    is_cut: Cell<bool>,
}

impl Subscriber {
    fn note_source(&self, source: Option<NodeName>) {
        let mut sources = self.sources.borrow_mut();
        if let Some(source) = source.filter(|source| !sources.contains(source)) {
            sources.push(source);
        }
    }
}

/// The subscribers of each channel and pattern.
#[derive(Default)]
pub(crate) struct Channels {
    by_name: BTreeMap<Vec<u8>, Vec<Subscriber>>,
    by_pattern: BTreeMap<Vec<u8>, Vec<Subscriber>>,
    dropped: Cell<u64>,
    disconnected: Cell<u64>,
}

impl Channels {
    fn table(&mut self, is_pattern: bool) -> &mut BTreeMap<Vec<u8>, Vec<Subscriber>> {
        if is_pattern { &mut self.by_pattern } else { &mut self.by_name }
    }

    fn subscribe(&mut self, is_pattern: bool, name: &[u8], client: &Rc<Client>) {
        let (sources, is_cut) = Default::default();
        let subscriber = Subscriber { client: Rc::clone(client), since: steady(), sources, is_cut };
        self.table(is_pattern).entry(name.to_vec()).or_default().push(subscriber);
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
        self.publish_from(None, channel, payload)
    }

    /// Sends a message, which may come from another site, to all subscribers of this one. Returns their number.
    pub(crate) fn publish_from(&self, source: Option<NodeName>, channel: &[u8], payload: &[u8]) -> usize {
        let (mut shared, mut receivers) = (None::<(Rc<[u8]>, Rc<[u8]>)>, 0);
        for (pattern, subscribers) in self.matching(channel) {
            let (channel, payload) = shared.get_or_insert_with(|| (channel.into(), payload.into()));
            let pattern: Option<Rc<[u8]>> = pattern.map(Rc::from);
            for subscriber in subscribers {
                let (pattern, channel, payload) = (pattern.clone(), Rc::clone(channel), Rc::clone(payload));
                if !subscriber.is_cut.get()
                    && subscriber.client.send(Push::Published { pattern, channel, payload })
                {
                    subscriber.note_source(source);
                    receivers += 1;
                } else {
                    self.count_dropped(1);
                    self.cut(subscriber);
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

    /// Disconnects the subscribers of a channel, or of all, that have missed a message at a time of the steady clock.
    fn disconnect(&self, channel: Option<&[u8]>, time: u64) {
        let cut = |subscriber: &Subscriber| {
            if subscriber.since <= time {
                self.cut(subscriber);
            }
        };
        match channel {
            Some(channel) => self.matching(channel).flat_map(|(_, subscribers)| subscribers).for_each(cut),
            None => self.everyone().for_each(cut),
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

    /// Delivers a message of another server's feed.
    pub(crate) fn receive_from_feed(&self, message: &[u8]) {
        match Message::decode(message) {
            Some(Message::Published { channel, payload }) => _ = self.publish(channel, payload),
            _ => self.disconnect_dropped(Signal::decode(message)),
        }
    }

    /// Notes that the link to a site has ended. If it `is_broken`, the subscribers that it has served are disconnected.
    pub(crate) fn end_source(&self, source: NodeName, is_broken: bool) {
        for subscriber in self.everyone() {
            let mut sources = subscriber.sources.borrow_mut();
            if is_broken && sources.contains(&source) {
                self.cut(subscriber);
            }
            sources.retain(|other| *other != source);
        }
    }

    fn cut(&self, subscriber: &Subscriber) {
        if !subscriber.is_cut.replace(true) {
            self.disconnected.update(|disconnected| disconnected + 1);
            subscriber.client.kill();
        }
    }

    /// Returns the subscribers of a channel, and those of each pattern that matches it.
    fn matching<'a>(
        &'a self,
        channel: &'a [u8],
    ) -> impl Iterator<Item = (Option<&'a [u8]>, &'a Vec<Subscriber>)> {
        let direct = self.by_name.get(channel).map(|subscribers| (None, subscribers));
        let patterns = self.by_pattern.iter().filter(|(pattern, _)| quipu_store::fits(pattern, channel));
        direct.into_iter().chain(patterns.map(|(pattern, subscribers)| (Some(&pattern[..]), subscribers)))
    }

    fn everyone(&self) -> impl Iterator<Item = &Subscriber> {
        self.by_name.values().chain(self.by_pattern.values()).flatten()
    }

    /// The channels that have subscribers, with their number.
    pub(crate) fn names(&self) -> impl Iterator<Item = (&[u8], usize)> {
        self.by_name.iter().map(|(name, subscribers)| (name.as_slice(), subscribers.len()))
    }

    /// The channels and patterns, each with true for a pattern, and with each of its subscribers.
    pub(crate) fn subscribers(&self) -> impl Iterator<Item = (bool, &[u8], &Client)> {
        [false, true].into_iter().flat_map(|is_pattern| {
            let table = if is_pattern { &self.by_pattern } else { &self.by_name };
            table.iter().flat_map(move |(name, subscribers)| {
                subscribers.iter().map(move |one| (is_pattern, name.as_slice(), &*one.client))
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

    const fn of_kind(&mut self, is_pattern: bool) -> &mut BTreeSet<Vec<u8>> {
        if is_pattern { &mut self.patterns } else { &mut self.names }
    }

    /// Subscribes to a channel or pattern. Returns false if the client already was subscribed.
    pub(crate) fn add(
        &mut self,
        channels: &mut Channels,
        is_pattern: bool,
        name: &[u8],
        client: &Rc<Client>,
    ) -> bool {
        let is_new = self.of_kind(is_pattern).insert(name.to_vec());
        if is_new {
            self.bytes += subscription_size(name);
            channels.subscribe(is_pattern, name, client);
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
        let was_there = self.of_kind(is_pattern).remove(name);
        if was_there {
            self.bytes -= subscription_size(name);
            channels.unsubscribe(is_pattern, name, client);
        }
        was_there
    }

    /// Returns all channels, or all patterns.
    pub(crate) fn list(&self, is_pattern: bool) -> Vec<Vec<u8>> {
        if is_pattern { &self.patterns } else { &self.names }.iter().cloned().collect()
    }
}
