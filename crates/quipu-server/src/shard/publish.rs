//! Published messages and numbers of subscribers, between a shard and other servers.

use std::rc::Rc;

use quipu_site::Message;
use serde_bytes::Bytes;

use super::Shard;
use super::global::Global;
use crate::config::network::SharedLog;
use crate::pubsub::channels::Channels;
use crate::pubsub::feed::Feed;

impl Shard {
    /// Publishes a message at all sites. Returns the number of receivers at the linked ones.
    pub(crate) fn publish(&mut self, global: &mut Global, channel: &[u8], payload: &[u8]) -> i64 {
        let receivers = global.broker.channels().publish(channel, payload);
        let message = Message::Published { channel: Bytes::new(channel), payload: Bytes::new(payload) };
        if global.config.ranges.is_some() {
            global.broker.relay(&message.encode().into(), &[]);
            // As in Redis Cluster, only receivers at this server count.
            return total(receivers, std::iter::empty());
        }
        if global.config.shared_log.is_some() && !self.site.only_reads() {
            self.read_replicas.push(message.encode().into(), global.broker.channels());
        }
        self.links.publish(channel, &message, global.broker.channels());
        self.update_congestion(global);
        total(receivers, self.links.all().map(|link| link.subscribers.receivers_of(channel)))
    }

    /// Passes on a message that a forwarded command has published. The linked sites have it already.
    pub(super) fn publish_to_unlinked(&mut self, global: &mut Global, message: Rc<[u8]>) {
        if global.config.ranges.is_some() {
            let members = self.site.members();
            let linked = self.links.iter().filter_map(|(name, _)| members.get(name.as_str()));
            let linked: Vec<_> = linked.map(|address| SharedLog::direct(address)).collect();
            global.broker.relay(&message, &linked);
        } else {
            self.read_replicas.push(message, global.broker.channels());
            self.update_congestion(global);
        }
    }

    pub(crate) fn subscribers_of(&self, channels: &Channels, channel: &[u8]) -> i64 {
        let others = self.links.all().map(|link| link.subscribers.subscribers_of(channel));
        total(channels.subscribers_of(false, channel), others)
    }

    /// Notes for the linked sites that the number of subscribers here has grown or shrunk by one.
    pub(crate) fn note_subscribers(
        &mut self,
        channels: &Channels,
        is_pattern: bool,
        name: &[u8],
        has_grown: bool,
    ) {
        if !self.links.is_empty() {
            let number = channels.subscribers_of(is_pattern, name);
            self.links.all_mut().for_each(|link| link.subscribers.note(is_pattern, name, number, has_grown));
            self.notify_progress();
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

fn total(here: usize, others: impl Iterator<Item = u64>) -> i64 {
    i64::try_from(others.fold(here as u64, u64::saturating_add)).unwrap_or(i64::MAX)
}
