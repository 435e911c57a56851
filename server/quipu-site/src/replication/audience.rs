//! The numbers of subscribers at all sites.
//!
//! Linked sites send each other the numbers that have changed, so `PUBLISH` counts without a round trip.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::NodeName;
use quipu_store::glob_matches;
use serde_bytes::Bytes;

use crate::protocol::{Effect, Message, TopicKind};

/// The size at which a message is full, in bytes. Each name counts with a fixed overhead.
const MAX_MESSAGE: usize = 1 << 20;
const NAME_OVERHEAD: usize = 64;

/// The subscribers of this site and of the others.
#[derive(Default)]
pub struct Audience {
    here: SubscriberCounts,
    sites: BTreeMap<NodeName, RemoteAudience>,
    last_barrier: u64,
}

/// The number of subscribers of each topic that has some, by kind.
#[derive(Default)]
struct SubscriberCounts([BTreeMap<Vec<u8>, u64>; TopicKind::ALL.len()]);

/// The subscribers that this site and another one know of each other.
#[derive(Default)]
struct RemoteAudience {
    /// The counts that the peer has last reported. They outlast the link, to show which subscribers miss messages.
    counts: SubscriberCounts,
    is_linked: bool,
    /// The topics whose local count must be sent to the peer. The value is true if the peer last saw a count of 0.
    unsent: BTreeMap<(TopicKind, Vec<u8>), bool>,
    unsent_barrier: Option<u64>,
}

impl Audience {
    /// Records that a topic has gained a local subscriber, or has lost one if `has_grown` is false.
    pub fn record(&mut self, kind: TopicKind, name: &[u8], has_grown: bool) {
        let number = self
            .here
            .count(kind, name)
            .saturating_add_signed(if has_grown { 1 } else { -1 });
        self.here.set(kind, name, number);

        for site in self.sites.values_mut().filter(|site| site.is_linked) {
            // A subscription that ends before it is reported leaves no entry, so the backlog of a slow link stays
            // bounded.
            let topic = (kind, name.to_vec());
            let is_unknown = site
                .unsent
                .remove(&topic)
                .unwrap_or(has_grown && number == 1);
            if number > 0 || !is_unknown {
                site.unsent.insert(topic, is_unknown);
            }
        }
    }

    /// Queues a *barrier*: a request that a peer confirms once it has this site's current subscriber counts. Returns
    /// its number, or `None` if the peer is unlinked. A confirmation also covers all lower numbers.
    pub fn add_barrier(&mut self, site: NodeName) -> Option<u64> {
        let site = self.sites.get_mut(&site).filter(|site| site.is_linked)?;
        self.last_barrier += 1;
        site.unsent_barrier = Some(self.last_barrier);
        site.unsent_barrier
    }

    /// Forgets the subscribers of a site that has shut down, so that they no longer count as missing messages.
    pub fn forget(&mut self, site: NodeName) {
        self.sites.remove(&site);
    }

    /// Forgets the unlinked sites that are no longer members.
    pub(crate) fn retain_members(&mut self, members: &[NodeName]) {
        self.sites
            .retain(|name, site| site.is_linked || members.contains(name));
    }

    /// Begins a link to a site.
    pub(crate) fn link(&mut self, name: NodeName) {
        let topics = TopicKind::ALL.into_iter().flat_map(|kind| {
            self.here
                .names(kind)
                .map(move |name| ((kind, name.to_vec()), true))
        });
        let site = RemoteAudience {
            is_linked: true,
            unsent: topics.collect(),
            ..RemoteAudience::default()
        };
        self.sites.insert(name, site);
    }

    /// Ends the link to a site. Its last reported counts are kept.
    pub(crate) fn unlink(&mut self, name: NodeName) {
        if let Some(site) = self.sites.get_mut(&name) {
            *site = RemoteAudience {
                counts: std::mem::take(&mut site.counts),
                ..RemoteAudience::default()
            };
        }
    }

    /// Sends a peer one message, if counts have changed or a barrier is queued. The barrier goes with the last of the
    /// counts. Returns true if nothing remains to be sent.
    pub(crate) fn send(&mut self, to: NodeName, out: &mut Vec<Effect>) -> bool {
        let has_unsent =
            |site: &&mut RemoteAudience| !site.unsent.is_empty() || site.unsent_barrier.is_some();
        let Some(site) = self.sites.get_mut(&to).filter(has_unsent) else {
            return true;
        };

        let mut topics = Vec::new();
        let mut bytes = 0;
        while bytes < MAX_MESSAGE
            && let Some((topic, _)) = site.unsent.pop_first()
        {
            bytes += NAME_OVERHEAD + topic.1.len();
            topics.push(topic);
        }

        let counts = topics
            .iter()
            .map(|(kind, name)| (*kind, Bytes::new(name), self.here.count(*kind, name)));
        let is_complete = site.unsent.is_empty();
        let message = Message::Subscriptions {
            counts: counts.collect(),
            barrier: site.unsent_barrier.take_if(|_| is_complete),
        };

        out.push(Effect::Send(to, message.encode().into()));
        is_complete
    }

    /// Records the number of subscribers that another site reports for a topic.
    pub(crate) fn set_remote_count(
        &mut self,
        from: NodeName,
        kind: TopicKind,
        name: &[u8],
        number: u64,
    ) {
        if let Some(site) = self.sites.get_mut(&from) {
            site.counts.set(kind, name, number);
        }
    }

    /// Returns the number of clients of this site that receive a message on a channel, as Redis counts them.
    pub(crate) fn local_receivers(&self, kind: TopicKind, channel: &[u8]) -> u64 {
        self.here.receivers(kind, channel)
    }

    pub(crate) fn is_subscribed_here(&self, kind: TopicKind, name: &[u8]) -> bool {
        self.here.count(kind, name) > 0
    }

    /// Returns the number of clients of the linked sites that receive a message on a channel.
    pub fn remote_receivers(&self, kind: TopicKind, channel: &[u8]) -> u64 {
        self.linked()
            .map(|counts| counts.receivers(kind, channel))
            .fold(0, u64::saturating_add)
    }

    /// Returns true if another site has last reported a receiver of a channel.
    pub fn has_receiver(&self, site: NodeName, kind: TopicKind, channel: &[u8]) -> bool {
        self.sites
            .get(&site)
            .is_some_and(|site| site.counts.receivers(kind, channel) > 0)
    }

    /// Returns true if a site has last reported a receiver of a channel, or if its counts may be incomplete because its
    /// link has ended. Returns false for an unknown site.
    pub fn may_receive(&self, site: NodeName, kind: TopicKind, channel: &[u8]) -> bool {
        self.has_receiver(site, kind, channel)
            || self.sites.get(&site).is_some_and(|site| !site.is_linked)
    }

    /// Returns the number of subscribers of exactly this topic, here and at the linked sites.
    pub(crate) fn subscribers(&self, kind: TopicKind, name: &[u8]) -> u64 {
        self.linked()
            .map(|counts| counts.count(kind, name))
            .fold(self.here.count(kind, name), u64::saturating_add)
    }

    /// Returns the topics with subscribers here, and those at linked sites for which `includes` is true.
    pub(crate) fn topics(
        &self,
        kind: TopicKind,
        includes: &dyn Fn(&[u8]) -> bool,
    ) -> BTreeSet<&[u8]> {
        let remote = self
            .linked()
            .flat_map(|counts| counts.names(kind))
            .filter(|name| includes(name));
        self.here.names(kind).chain(remote).collect()
    }

    /// Returns the number of those [topics](Self::topics), without a look at each local one.
    pub(crate) fn count_topics(&self, kind: TopicKind, includes: &dyn Fn(&[u8]) -> bool) -> usize {
        let remote = self.linked().flat_map(|counts| counts.names(kind));
        let others: BTreeSet<_> = remote
            .filter(|name| includes(name) && self.here.count(kind, name) == 0)
            .collect();
        self.here.0[kind as usize].len() + others.len()
    }

    fn linked(&self) -> impl Iterator<Item = &SubscriberCounts> {
        self.sites
            .values()
            .filter(|site| site.is_linked)
            .map(|site| &site.counts)
    }
}

impl SubscriberCounts {
    fn set(&mut self, kind: TopicKind, name: &[u8], number: u64) {
        if number == 0 {
            self.0[kind as usize].remove(name);
        } else {
            self.0[kind as usize].insert(name.to_vec(), number);
        }
    }

    fn count(&self, kind: TopicKind, name: &[u8]) -> u64 {
        self.0[kind as usize].get(name).copied().unwrap_or(0)
    }

    fn names(&self, kind: TopicKind) -> impl Iterator<Item = &[u8]> {
        self.0[kind as usize].keys().map(Vec::as_slice)
    }

    /// Returns the number of subscribers of a channel, plus those of matching patterns unless it is a shard channel.
    fn receivers(&self, kind: TopicKind, channel: &[u8]) -> u64 {
        let patterns = self.0[TopicKind::Pattern as usize].iter();
        let matching = patterns
            .filter(|(pattern, _)| kind == TopicKind::Channel && glob_matches(pattern, channel));
        matching
            .map(|(_, number)| *number)
            .fold(self.count(kind, channel), u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::TopicKind::{Channel, Pattern};

    /// Returns the next message for a site.
    fn next(audience: &mut Audience, to: &str) -> Vec<u8> {
        let mut out = Vec::new();
        audience.send(to.into(), &mut out);
        let [Effect::Send(_, message)] = &out[..] else {
            return Vec::new();
        };
        message.to_vec()
    }

    #[test]
    fn a_subscription_that_ends_before_it_is_reported_is_not_sent() {
        let mut audience = Audience::default();
        audience.record(Pattern, b"p*", true);
        audience.link("oslo".into());
        audience.record(Channel, b"short", true);
        audience.record(Channel, b"short", false);

        let counts = vec![(Pattern, Bytes::new(b"p*"), 1)];
        assert_eq!(
            next(&mut audience, "oslo"),
            Message::Subscriptions {
                counts,
                barrier: None
            }
            .encode()
        );
    }

    #[test]
    fn a_barrier_follows_all_numbers() {
        let mut audience = Audience::default();
        audience.link("home".into());
        audience.record(Channel, &vec![b'a'; MAX_MESSAGE], true);
        audience.record(Channel, b"b", true);
        let added = audience.add_barrier("home".into());
        let barriers = [(); 2].map(|()| match Message::decode(&next(&mut audience, "home")) {
            Some(Message::Subscriptions { barrier, .. }) => barrier,
            _ => panic!("no numbers"),
        });
        assert_eq!(barriers, [None, added]);
    }
}
