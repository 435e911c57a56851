//! Pub/Sub between a shard and other servers.
//!
//! A sender puts a *stamp*, its current version, before its messages. The receiver holds the messages until it has that
//! version, so that a subscriber can read every write that preceded a message.

use std::rc::Rc;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::{
    Hello, Input, Placement, Publication, SWITCH_MASTER, Site, TopicKind, Wal, WalOffset,
};
use quipu_store::{ELECTED, Mode, Version};
use serde_bytes::Bytes;
use tokio::sync::Notify;

use super::Shard;
use super::global::Global;
use crate::clock::monotonic;
use crate::link::state::Link;
use crate::net::signal::Signal;
use crate::pubsub::feed::Feed;
use crate::registry::DeliveryTime;

/// Maximum length of a channel's name in the log, in bytes.
const MAX_NAME: usize = 100;

/// The latest [stamp](Shard::stamp) of a shard.
pub(super) struct Stamp {
    /// The store's incarnation and the end of the WAL. The stamp is valid until one of them changes.
    state: (ReplicaId, WalOffset),
    signal: Rc<[u8]>,
}

/// Sending.
impl Shard {
    /// Publishes a message at all sites. Returns the number of receivers here and at the linked sites. In a sharded
    /// cluster, only the local receivers of an ordinary channel count.
    ///
    /// If other servers may subscribe, it first creates a marker file, so that a start after a crash reports a loss.
    pub(crate) fn publish(
        &mut self,
        global: &mut Global,
        message: Publication<'_>,
        delivery: DeliveryTime,
    ) -> i64 {
        let mut receivers = global
            .broker
            .channels()
            .publish_from(None, message, delivery) as u64;
        self.report_weakened_channel(global, message.kind, message.channel);
        if self.links.has_peers()
            || global.config.shared_log.is_some()
            || global.broker.feeds().next().is_some()
        {
            self.unreported.set(&self.logger);
        }

        if global.config.ranges.is_some() && message.kind == TopicKind::Channel {
            // As in Redis Cluster, only receivers at this server count.
            global.broker.relay(&message.encode().into(), delivery);
        } else {
            if global.config.shared_log.is_some() && !self.host.site().is_read_replica() {
                self.read_replicas
                    .push(message.encode().into(), global.broker.channels());
            }
            let audience = self.host.site().audience();
            self.links
                .publish(message, audience, global.broker.channels());
            receivers =
                receivers.saturating_add(audience.remote_receivers(message.kind, message.channel));
            self.update_congestion(global);
        }

        i64::try_from(receivers).unwrap_or(i64::MAX)
    }

    /// Counts the use of a strong channel that this server can only treat as an ordinary one, and logs the first use.
    /// If all keys are strong, nobody has chosen that mode for the channel, and it behaves as in Redis Cluster.
    pub(crate) fn report_weakened_channel(
        &self,
        global: &mut Global,
        kind: TopicKind,
        name: &[u8],
    ) {
        let site = self.host.site();
        let is_weakened =
            site.ignores_strong_mode(kind, name) && site.home_map().mode_of(b"") != Mode::Strong;
        if is_weakened && global.broker.count_weakened() {
            let name = name[..name.len().min(MAX_NAME)].escape_ascii();
            self.logger.warn(format!(
                "the channel `{name}` has the mode strong, but shards and read replicas treat all channels as \
                 ordinary ones: subscribers can see different orders, and are counted with a delay"
            ));
        }
    }

    /// Starts tracking the messages that members without a link miss.
    pub(super) fn track_unlinked_members(&mut self) {
        if self.host.site().is_read_replica() {
            return;
        }

        for name in self.host.site().members().into_keys() {
            let name = NodeName::new(&name);
            if name != self.host.site().name() {
                self.links.track_unlinked(name);
            }
        }
    }

    /// At a stop, removes the marker file that publishing has created, if every message was delivered or reported as
    /// lost. If the file stays, the next start reports a loss on all channels.
    pub(crate) fn end_publishing(&mut self, global: &Global) {
        let has_read_replicas = global.config.shared_log.is_some();
        if self.links.have_reported_all()
            && global.broker.feeds().all(Feed::is_idle)
            && (!has_read_replicas || self.read_replicas.is_idle())
        {
            self.unreported.clear(&self.logger);
        }
    }

    /// Returns the encoded stamp, which makes later messages wait for all writes that this shard has committed. It is
    /// cached until the WAL grows or the incarnation changes.
    ///
    /// A message cannot get its stamp when it is published. Increments have no number before the commit, and
    /// a commit at that moment would split a transaction.
    pub(crate) fn stamp(&mut self) -> Rc<[u8]> {
        let state = (self.host.site().id(), self.host.wal().end());
        self.stamp.take_if(|stamp| stamp.state != state);

        let stamp = self.stamp.get_or_insert_with(|| {
            let version = self.host.site().frontier().encode();
            let signal = Signal::After {
                range: self.range,
                version: Bytes::new(&version),
            };
            Stamp {
                state,
                signal: signal.encode().into(),
            }
        });
        Rc::clone(&stamp.signal)
    }

    /// Lets a link send the messages that were published so far. Call this after a commit.
    pub(crate) fn stamp_link(&mut self, name: NodeName) {
        if self.links.get_mut(name).is_some_and(Link::needs_stamp) {
            let stamp = self.stamp();
            if let Some(link) = self.links.get_mut(name) {
                link.stamp(stamp);
            }
        }
    }

    pub(crate) const fn read_replicas(&self) -> &Rc<Feed> {
        &self.read_replicas
    }

    /// Returns the queues of published messages to servers without a link.
    pub(crate) fn feeds<'a>(&'a self, global: &'a Global) -> impl Iterator<Item = &'a Feed> {
        std::iter::once(&*self.read_replicas).chain(global.broker.feeds())
    }

    /// Recomputes the backpressure. Call this whenever a queue of published messages has grown or shrunk.
    pub(crate) fn update_congestion(&self, global: &mut Global) {
        global.broker.set_pressure(
            self.range,
            self.links.pressure().or(self.read_replicas.pressure()),
        );
    }
}

/// Receiving.
impl Shard {
    /// Receives a Pub/Sub message or signal of another site. It is delivered once its writes are here, or is lost if
    /// the queue of that site's held messages is full.
    ///
    /// A signal that the sender has dropped messages instead disconnects the affected subscribers at once.
    pub(crate) fn receive_published(
        &mut self,
        global: &mut Global,
        from: NodeName,
        message: Vec<u8>,
    ) {
        if let Some(signal @ Signal::Dropped { .. }) = Signal::decode(&message) {
            let may_serve = |kind, name: &[u8]| self.may_receive_from(from, kind, name);
            return global
                .broker
                .channels()
                .disconnect_dropped_from(Some(signal), &may_serve);
        }

        match self.held_messages.receive(
            from,
            message,
            &|version| can_read(self.host.site(), version),
            monotonic(),
        ) {
            Ok(Some(message)) => self.deliver(global, from, &message),
            Ok(None) => self.release_messages(global),
            Err(dropped) => {
                global.broker.channels().record_lost(&dropped, monotonic());
                global.broker.fail_barriers(from);
            }
        }
    }

    /// Delivers the held messages whose writes have arrived.
    #[inline]
    pub(super) fn release_messages(&mut self, global: &mut Global) {
        if !self.held_messages.is_empty() {
            for (from, message) in self
                .held_messages
                .release(&|version| can_read(self.host.site(), version))
            {
                self.deliver(global, from, &message);
            }
        }
    }

    /// Drops the held messages whose writes have not arrived in time.
    pub(super) fn expire_messages(&mut self, global: &Global) {
        for from in self
            .held_messages
            .expire(monotonic(), global.broker.channels())
        {
            global.broker.fail_barriers(from);
        }
    }

    /// Returns the memory of a site's messages that wait for their writes, in bytes.
    pub(crate) fn held_from(&self, name: NodeName) -> usize {
        self.held_messages.memory_of(name)
    }

    /// Adds a link to the site that has sent this hello. Returns the notification for its writer. If the site has a new
    /// data directory, the subscribers that may have missed its messages are disconnected.
    pub(crate) fn begin_link(
        &mut self,
        global: &Global,
        theirs: &Hello,
        is_encrypted: bool,
    ) -> Rc<Notify> {
        if self.links.has_new_directory(theirs) {
            let from = NodeName::new(&theirs.site);
            global
                .broker
                .channels()
                .disconnect_topics(&|kind, name| self.may_receive_from(from, kind, name));
        }
        self.links.add(theirs, is_encrypted)
    }

    /// Returns true if a site can publish messages for the subscribers of a topic here.
    fn may_receive_from(&self, site: NodeName, kind: TopicKind, name: &[u8]) -> bool {
        // Keyspace events travel in frames, and Sentinel's messages stay at their site.
        if name.starts_with(b"__keyspace@")
            || name.starts_with(b"__keyevent@")
            || name == SWITCH_MASTER
        {
            return false;
        }

        let is_strong = self
            .host
            .site()
            .placement_of_pubsub(&[b"PUBSUB", b"CHANNELS", name])
            != Placement::Everywhere;
        let home = self.host.site().homes_of_topic(kind, name);
        let is_site = |home: &NodeName| {
            *home == site || home.as_str() == ELECTED && self.election.linked_leader() == Some(site)
        };
        !is_strong || home.required.iter().chain(&home.optional).any(is_site)
    }

    /// Removes the link to a site, passes that event to this site, and disconnects the subscribers that depend on the
    /// link. Drops the other site's held messages, unless it has stopped cleanly.
    pub(crate) fn end_link(&mut self, global: &mut Global, name: NodeName) {
        let channels = global.broker.channels();
        let has_stopped = self.links.get(name).is_some_and(Link::is_closing);
        self.links
            .remove(name, self.host.site().audience(), channels);
        if has_stopped {
            self.host.site_mut().audience_mut().forget(name);
        } else {
            self.held_messages.discard(name, channels);
        }

        // The home no longer counts these subscribers. A subscriber that uses its subscription as a lock must be
        // disconnected to learn that.
        channels.disconnect_topics(&|kind, topic| {
            self.host.site().homes_of_topic(kind, topic).required == Some(name)
        });

        global.broker.fail_barriers(name);
        self.update_congestion(global);
        self.step(global, Input::Unlinked(name));
        self.election.update(self.host.site(), global, &self.logger);
    }

    /// Passes a message of another site to the local subscribers, or confirms the subscription barrier that it carries.
    fn deliver(&self, global: &mut Global, from: NodeName, message: &[u8]) {
        if let Some(message) = Publication::decode(message) {
            // Subscribers that the site has served are disconnected if its link breaks.
            global.broker.channels().publish_from(
                self.links.get(from).map(|_| from),
                message,
                DeliveryTime::AfterWrites,
            );
            return;
        }

        if let Some(Signal::Barrier(barrier)) = Signal::decode(message) {
            global.broker.confirm_barrier(from, barrier);
        }
    }
}

/// Returns true if the clients of a site can read all changes of a version.
fn can_read(site: &Site, version: &Version) -> bool {
    !site.is_loading() && site.knows(version)
}
