//! Published messages between a shard and other servers.

use std::rc::Rc;

use quipu_crdt::{NodeName, ReplicaId, VersionVector, wire};
use quipu_site::{Input, Publication, Site, TopicKind, Wal, WalOffset};
use serde_bytes::Bytes;

use super::Shard;
use super::global::Global;
use crate::clock::steady;
use crate::link::state::Link;
use crate::net::signal::Signal;
use crate::pubsub::feed::Feed;

/// The latest [stamp](Shard::stamp) of a shard.
pub(super) struct Stamp {
    /// The store's incarnation and the end of the WAL. The stamp is valid until one of them changes.
    state: (ReplicaId, WalOffset),
    signal: Rc<[u8]>,
}

/// Sending.
impl Shard {
    /// Publishes a message at all sites. Returns the number of receivers at the linked ones.
    pub(crate) fn publish(&mut self, global: &mut Global, message: Publication<'_>) -> i64 {
        let mut receivers = global.broker.channels().publish_from(None, message) as u64;
        if global.config.ranges.is_some() && message.kind == TopicKind::Channel {
            // As in Redis Cluster, only receivers at this server count.
            global.broker.relay(&message.encode().into());
        } else {
            if global.config.shared_log.is_some() && !self.site.only_reads() {
                self.read_replicas.push(message.encode().into(), global.broker.channels());
            }
            let audience = self.site.audience();
            self.links.publish(message, audience, global.broker.channels());
            receivers = receivers.saturating_add(audience.remote_receivers(message.kind, message.channel));
            self.update_congestion(global);
        }
        i64::try_from(receivers).unwrap_or(i64::MAX)
    }

    /// Returns the signal that makes later messages wait for all writes that this shard has committed.
    ///
    /// A message cannot get its stamp when it is published. Increments have no number before the commit, and
    /// a commit at that moment would split a transaction.
    pub(crate) fn stamp(&mut self) -> Rc<[u8]> {
        let state = (self.site.store.id(), self.wal.end());
        self.stamp.take_if(|stamp| stamp.state != state);
        let stamp = self.stamp.get_or_insert_with(|| {
            let version = wire::encode(&self.site.store.frontier());
            let signal = Signal::After { range: self.range, version: Bytes::new(&version) };
            Stamp { state, signal: signal.encode().into() }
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
        global.broker.note_pressure(self.range, self.links.pressure().or(self.read_replicas.pressure()));
    }
}

/// Receiving.
impl Shard {
    /// Receives a Pub/Sub message or signal of another site. It is delivered once its writes are here.
    pub(crate) fn receive_published(&mut self, global: &mut Global, from: NodeName, message: Vec<u8>) {
        match self.held_messages.receive(from, message, &|version| serves(&self.site, version), steady()) {
            Ok(Some(message)) => self.deliver(global, from, &message),
            Ok(None) => self.release_messages(global),
            Err(refused) => {
                global.broker.channels().note_lost(&refused, steady());
                global.broker.fail_barriers(from);
            }
        }
    }

    /// Delivers the held messages whose writes have arrived.
    #[inline]
    pub(super) fn release_messages(&mut self, global: &mut Global) {
        if !self.held_messages.is_empty() {
            for (from, message) in self.held_messages.release(&|version| serves(&self.site, version)) {
                self.deliver(global, from, &message);
            }
        }
    }

    /// Drops the held messages whose writes have not arrived in time.
    pub(super) fn expire_messages(&mut self, global: &Global) {
        for from in self.held_messages.expire(steady(), global.broker.channels()) {
            global.broker.fail_barriers(from);
        }
    }

    /// Returns the memory of a site's messages that wait for their writes, in bytes.
    pub(crate) fn held_from(&self, name: NodeName) -> usize {
        self.held_messages.memory_of(name)
    }

    /// Ends the link to a site, and disconnects the subscribers that cannot do without it.
    pub(crate) fn end_link(&mut self, global: &mut Global, name: NodeName) {
        let channels = global.broker.channels();
        let has_stopped = self.links.get(name).is_some_and(Link::is_closing);
        self.links.remove(name, self.site.audience(), channels);
        if has_stopped {
            self.site.audience_mut().forget(name);
        } else {
            self.held_messages.discard(name, channels);
        }
        // The home no longer counts these subscribers. One that holds a lock in this way must learn that.
        channels
            .disconnect_topics(&|kind, topic| self.site.homes_of_topic(kind, topic).required == Some(name));
        global.broker.fail_barriers(name);
        self.update_congestion(global);
        self.step(global, Input::Unlinked(name));
        self.election.update(&self.site, global, &self.logger);
    }

    fn deliver(&self, global: &mut Global, from: NodeName, message: &[u8]) {
        if let Some(message) = Publication::decode(message) {
            // Subscribers that the site has served are disconnected if its link breaks.
            global.broker.channels().publish_from(self.links.get(from).map(|_| from), message);
            return;
        }
        match Signal::decode(message) {
            Some(Signal::Barrier(barrier)) => global.broker.confirm_barrier(from, barrier),
            signal => global.broker.channels().disconnect_dropped(signal),
        }
    }
}

/// Returns true if the clients of a site can read all changes of a version.
fn serves(site: &Site, version: &VersionVector) -> bool {
    !site.is_loading() && site.store.knows(version)
}
