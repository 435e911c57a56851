//! The subscribers of this server, and the delivery of messages to them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::{Publication, SWITCH_MASTER, TopicKind};
use quipu_store::glob_matches;

use crate::clock::monotonic;
use crate::net::signal::Signal;
use crate::registry::{Client, DeliveryTime, Push};

/// One client's subscription to one channel or pattern.
struct Subscriber {
    client: Rc<Client>,
    /// The monotonic time of the subscription.
    since: u64,
    /// The linked sites that have sent it messages.
    sources: RefCell<Vec<NodeName>>,
    /// True if it may have missed a message. It gets no later ones until its connection is closed.
    is_killed: Cell<bool>,
}

/// The subscribers of each topic, by its kind.
#[derive(Default)]
pub(crate) struct Channels {
    tables: [BTreeMap<Vec<u8>, Vec<Subscriber>>; TopicKind::ALL.len()],
    dropped: Cell<u64>,
    disconnected: Cell<u64>,
}

impl Channels {
    /// Adds a subscription that the client does not have yet.
    pub(super) fn add(&mut self, kind: TopicKind, name: &[u8], client: &Rc<Client>) {
        let subscriber = Subscriber {
            client: Rc::clone(client),
            since: monotonic(),
            sources: RefCell::default(),
            is_killed: Cell::new(false),
        };
        self.tables[kind as usize]
            .entry(name.to_vec())
            .or_default()
            .push(subscriber);
    }

    pub(super) fn remove(&mut self, kind: TopicKind, name: &[u8], client: u64) {
        let table = &mut self.tables[kind as usize];
        if let Some(subscribers) = table.get_mut(name) {
            subscribers.retain(|subscriber| subscriber.client.id != client);
            if subscribers.is_empty() {
                table.remove(name);
            }
        }
    }

    /// Sends a message to this server's subscribers of a channel, and returns the number of deliveries.
    pub(crate) fn publish(&self, channel: &[u8], payload: &[u8], delivery: DeliveryTime) -> usize {
        self.publish_from(None, Publication::new(channel, payload), delivery)
    }

    /// Sends a message to this server's subscribers, and returns the number of deliveries. `source` is the linked site
    /// that has sent it, if any. A subscriber whose queue is full is disconnected.
    pub(crate) fn publish_from(
        &self,
        source: Option<NodeName>,
        message: Publication<'_>,
        delivery: DeliveryTime,
    ) -> usize {
        let Publication {
            kind,
            channel,
            payload,
        } = message;
        if kind == TopicKind::Channel && channel == SWITCH_MASTER {
            // Sentinel clients would connect to the address in the message. The server uses `publish_each`.
            return 0;
        }

        // The channel and the payload are copied once, and only if somebody subscribes.
        let mut shared = None::<[Rc<[u8]>; 2]>;
        let mut receivers = 0;
        for (pattern, subscribers) in self.matching(kind, channel) {
            let [channel, payload] = shared.get_or_insert_with(|| [channel.into(), payload.into()]);
            let pattern: Option<Rc<[u8]>> = pattern.map(Rc::from);
            for subscriber in subscribers {
                let message = Push::Published {
                    is_sharded: kind == TopicKind::ShardChannel,
                    pattern: pattern.clone(),
                    channel: Rc::clone(channel),
                    payload: Rc::clone(payload),
                    delivery,
                };
                if !subscriber.is_killed.get() && subscriber.client.send(message) {
                    let mut sources = subscriber.sources.borrow_mut();
                    if let Some(source) = source
                        && !sources.contains(&source)
                    {
                        sources.push(source);
                    }
                    receivers += 1;
                } else {
                    self.count_dropped(1);
                    self.kill(subscriber);
                }
            }
        }
        receivers
    }

    /// Sends each subscriber of this site a payload of its own, or nothing for `None`.
    pub(crate) fn publish_each(
        &self,
        channel: &[u8],
        payload_for: &dyn Fn(&Client) -> Option<String>,
    ) {
        for (pattern, subscribers) in self.matching(TopicKind::Channel, channel) {
            for subscriber in subscribers {
                let Some(payload) = payload_for(&subscriber.client) else {
                    continue;
                };
                let message = Push::Published {
                    is_sharded: false,
                    pattern: pattern.map(Rc::from),
                    channel: channel.into(),
                    payload: payload.as_bytes().into(),
                    delivery: DeliveryTime::AtOnce,
                };
                if subscriber.is_killed.get() || !subscriber.client.send(message) {
                    self.count_dropped(1);
                    self.kill(subscriber);
                }
            }
        }
    }

    /// Counts messages that are not delivered to a subscriber, or to a server with subscribers.
    pub(crate) fn count_dropped(&self, messages: u64) {
        self.dropped.update(|dropped| dropped + messages);
    }

    /// Returns the numbers of dropped messages, and of subscriptions that were ended because they may have missed one.
    pub(crate) const fn losses(&self) -> (u64, u64) {
        (self.dropped.get(), self.disconnected.get())
    }

    /// Handles an encoded message that arrived at a monotonic time and cannot be delivered: disconnects the
    /// subscribers that miss it, and counts it as dropped if its channel has subscribers. A [`Signal::Dropped`] is not
    /// counted, and goes to `disconnect_dropped`.
    pub(crate) fn record_lost(&self, message: &[u8], time: u64) {
        let Some(Publication { channel, .. }) = Publication::decode(message) else {
            return self.disconnect_dropped(Signal::decode(message));
        };
        self.count_dropped(u64::from(self.receivers(channel).next().is_some()));
        self.disconnect(Some(channel), time);
    }

    /// Disconnects the subscribers of a channel, or of all, that missed a message at a monotonic time.
    fn disconnect(&self, channel: Option<&[u8]>, time: u64) {
        let has_missed = |subscriber: &&Subscriber| subscriber.since <= time;
        let kill = |subscriber| self.kill(subscriber);
        match channel {
            Some(channel) => self.receivers(channel).filter(has_missed).for_each(kill),
            None => self.all_subscribers().filter(has_missed).for_each(kill),
        }
    }

    /// Disconnects the subscribers of the topics for which `is_cut_off` is true.
    pub(crate) fn disconnect_topics(&self, is_cut_off: &dyn Fn(TopicKind, &[u8]) -> bool) {
        let topics = self
            .topics()
            .filter(|(kind, name, _)| is_cut_off(*kind, name));
        for subscriber in topics.flat_map(|(.., subscribers)| subscribers) {
            self.kill(subscriber);
        }
    }

    /// Disconnects all subscribers, because messages on unknown channels may be lost. Counts one dropped message if
    /// there are any subscribers.
    pub(crate) fn disconnect_all(&self) {
        self.count_dropped(u64::from(self.topics().next().is_some()));
        self.disconnect(None, monotonic());
    }

    /// Disconnects the subscribers that have missed a message, if a signal lists dropped messages.
    pub(crate) fn disconnect_dropped(&self, signal: Option<Signal<'_>>) {
        self.disconnect_dropped_from(signal, &|_, _| true);
    }

    /// Like [`Self::disconnect_dropped`], but a loss on channels that did not fit into the signal's list affects only
    /// some topics. `may_serve` returns true for those whose messages may come from the signal's sender.
    pub(crate) fn disconnect_dropped_from(
        &self,
        signal: Option<Signal<'_>>,
        may_serve: &dyn Fn(TopicKind, &[u8]) -> bool,
    ) {
        let Some(Signal::Dropped { channels, unlisted }) = signal else {
            return;
        };

        let now = monotonic();
        for (channel, age) in channels {
            self.disconnect(Some(channel), now.saturating_sub(age));
        }

        let Some(time) = unlisted.and_then(|age| now.checked_sub(age)) else {
            return;
        };
        let served = self
            .topics()
            .filter(|(kind, name, _)| may_serve(*kind, name));
        for subscriber in served
            .flat_map(|(.., subscribers)| subscribers)
            .filter(|one| one.since <= time)
        {
            self.kill(subscriber);
        }
    }

    /// Handles the end of the link to a site. With `is_broken`, disconnects the subscribers that received messages
    /// from that site.
    pub(crate) fn end_source(&self, source: NodeName, is_broken: bool) {
        for subscriber in self.all_subscribers() {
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

    /// Returns the subscribers of a channel, and those of each pattern that matches it. No pattern matches a shard
    /// channel.
    fn matching(
        &self,
        kind: TopicKind,
        channel: &[u8],
    ) -> impl Iterator<Item = (Option<&[u8]>, &Vec<Subscriber>)> {
        let direct = self.tables[kind as usize]
            .get(channel)
            .map(|subscribers| (None, subscribers));
        let patterns = self.tables[TopicKind::Pattern as usize].iter();
        let patterns = patterns.filter(move |(pattern, _)| {
            kind == TopicKind::Channel && glob_matches(pattern, channel)
        });
        direct
            .into_iter()
            .chain(patterns.map(|(pattern, subscribers)| (Some(&pattern[..]), subscribers)))
    }

    /// Returns the subscribers of the channel and the shard channel with a name, and of the patterns that match it. A
    /// list of lost messages does not distinguish the two kinds of channel.
    fn receivers(&self, channel: &[u8]) -> impl Iterator<Item = &Subscriber> {
        let kinds = [TopicKind::Channel, TopicKind::ShardChannel].into_iter();
        kinds
            .flat_map(move |kind| self.matching(kind, channel))
            .flat_map(|(_, subscribers)| subscribers)
    }

    fn all_subscribers(&self) -> impl Iterator<Item = &Subscriber> {
        self.tables.iter().flat_map(BTreeMap::values).flatten()
    }

    fn topics(&self) -> impl Iterator<Item = (TopicKind, &[u8], &Vec<Subscriber>)> {
        let tables = TopicKind::ALL.into_iter().zip(&self.tables);
        tables.flat_map(|(kind, table)| table.iter().map(move |(name, all)| (kind, &name[..], all)))
    }

    /// Returns all subscriptions, each with its client.
    pub(super) fn subscribers(&self) -> impl Iterator<Item = (TopicKind, &[u8], &Client)> {
        self.topics()
            .flat_map(|(kind, name, all)| all.iter().map(move |one| (kind, name, &*one.client)))
    }

    /// Returns the number of topics of a kind that have subscribers.
    pub(crate) fn count(&self, kind: TopicKind) -> usize {
        self.tables[kind as usize].len()
    }
}
