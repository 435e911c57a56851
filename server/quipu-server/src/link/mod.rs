//! The state of the links to other sites, without sockets. `replication` moves the bytes.
//!
//! - `state.rs`: one link. `keepalive.rs`: keepalives during long work. `refusals.rs`: the refusals worth a warning.
//! - `queues.rs`: traffic classes and chunks. `chunks.rs`: reassembly. `window.rs`: flow control.
//! - `secret_check.rs`: the stop of a server with a wrong secret.
//!
//! **Links pull their data.** A link reports how many bytes it can take, and the site produces only that much. A
//! lagging peer therefore needs no queue in memory. Heartbeats go first, and other traffic takes turns in chunks. A
//! link also limits its unacknowledged bytes, because a heartbeat cannot overtake the bytes in a socket's buffer.

mod chunks;
pub(crate) mod fuzzing;
pub(crate) mod keepalive;
mod queues;
mod refusals;
pub(crate) mod secret_check;
pub(crate) mod state;
#[cfg(test)]
mod tests;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::{Audience, Hello, Publication, Role};
use tokio::sync::Notify;

use crate::clock::monotonic;
use crate::logging::Logger;
use crate::pubsub::channels::Channels;
use crate::pubsub::congestion::Pressure;
use refusals::Refusals;
use state::{EndedLink, Link};

const STALLED: &str =
    "the site has read nothing for 6 seconds; published messages for it may be dropped";

/// The links of one shard.
#[derive(Default)]
pub(crate) struct Links {
    pub(crate) refusals: Refusals,
    active: BTreeMap<NodeName, Link>,
    /// The state that is kept for members without a link.
    ended: BTreeMap<NodeName, EndedLink>,
    /// The linked witnesses. They get no published messages.
    witnesses: BTreeSet<NodeName>,
    /// Every connection to another site holds a clone, from its handshake on.
    connections: Rc<()>,
    /// Each site's directory id at its latest link, unless the site then stopped cleanly.
    directories: BTreeMap<NodeName, u64>,
    /// The monotonic time up to which a previous run may have lost published messages.
    lost_until: Option<u64>,
}

impl Links {
    pub(crate) fn new(lost_until: Option<u64>) -> Self {
        Self {
            lost_until,
            ..Self::default()
        }
    }

    /// Starts recording the published messages that a member misses, unless it is linked or already tracked.
    pub(crate) fn track_unlinked(&mut self, name: NodeName) {
        if !self.active.contains_key(&name) {
            self.ended
                .entry(name)
                .or_insert_with(|| EndedLink::before_start(self.lost_until));
        }
    }

    /// Returns true if a site has reconnected with a new directory id. That site then cannot know which messages it
    /// failed to deliver.
    pub(crate) fn has_new_directory(&self, theirs: &Hello) -> bool {
        self.directories
            .get(&NodeName::new(&theirs.site))
            .is_some_and(|known| *known != theirs.directory)
    }

    /// Returns true if no site has missed a published message without being notified.
    pub(crate) fn have_reported_all(&self) -> bool {
        self.all().all(Link::has_reported_all)
            && self.ended.values().all(EndedLink::has_reported_all)
    }

    /// Returns true if this site has a link, or keeps state for a site without one.
    pub(crate) fn has_peers(&self) -> bool {
        !self.active.is_empty() || !self.ended.is_empty()
    }

    pub(crate) fn get(&self, name: NodeName) -> Option<&Link> {
        self.active.get(&name)
    }

    pub(crate) fn get_mut(&mut self, name: NodeName) -> Option<&mut Link> {
        self.active.get_mut(&name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeName, &Link)> {
        self.active.iter().map(|(name, link)| (*name, link))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Link> {
        self.active.values()
    }

    pub(crate) fn all_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.active.values_mut()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.active.is_empty()
    }

    /// Returns a token that counts as a connection until it is dropped.
    pub(crate) fn connection_token(&self) -> Rc<()> {
        Rc::clone(&self.connections)
    }

    /// Returns true if there is a link, or a handshake that can become one.
    pub(crate) fn has_connection(&self) -> bool {
        Rc::strong_count(&self.connections) > 1
    }

    /// Adds a link to the site that has sent this hello. Returns the notification for its writer.
    pub(crate) fn add(&mut self, theirs: &Hello, is_encrypted: bool) -> Rc<Notify> {
        let name = NodeName::new(&theirs.site);
        let previous = self
            .ended
            .remove(&name)
            .unwrap_or_else(|| EndedLink::before_start(self.lost_until));
        let previous = if theirs.role == Role::Witness {
            EndedLink::default()
        } else {
            previous
        };

        let link = Link::new(is_encrypted, previous);
        if theirs.role == Role::Witness {
            self.witnesses.insert(name);
        } else if theirs.directory != 0 {
            self.directories.insert(name, theirs.directory);
        }
        self.active.entry(name).insert_entry(link).get().waker()
    }

    /// Ends the link to a site, and accounts for the published messages that are lost with it.
    pub(crate) fn remove(&mut self, name: NodeName, audience: &Audience, channels: &Channels) {
        if let Some(link) = self.active.remove(&name) {
            if link.is_closing() {
                self.directories.remove(&name);
            }
            let ended = link.finish(name, audience, channels);
            if !self.witnesses.remove(&name) {
                self.ended.insert(name, ended);
            }
        }
    }

    /// Applies the timeouts and limits of all links.
    pub(crate) fn tick(&mut self, logger: &Logger) {
        let now = monotonic();
        for (name, link) in &mut self.active {
            if link.tick(now) {
                logger.warn(format!("link to {name}: {STALLED}"));
            }
        }
        self.ended.values_mut().for_each(|ended| ended.tick(now));
    }

    /// Returns the memory of the messages to and from other sites, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.all()
            .map(Link::memory)
            .chain(self.ended.values().map(EndedLink::memory))
            .sum()
    }

    pub(crate) fn pressure(&self) -> Pressure {
        self.all()
            .map(Link::pressure)
            .fold(Pressure::default(), Pressure::or)
    }

    /// Returns true if some link's queue is full, and no site behind a full queue may have a receiver for the message.
    pub(crate) fn bypasses_full_queues(
        &self,
        message: Publication<'_>,
        audience: &Audience,
    ) -> bool {
        let mut full = self
            .iter()
            .filter(|(_, link)| link.pressure().is_full)
            .peekable();
        full.peek().is_some()
            && full.all(|(name, _)| !audience.may_receive(name, message.kind, message.channel))
    }

    /// Queues a published message for all linked sites except witnesses, and records it as missed for the unlinked
    /// ones.
    pub(crate) fn publish(
        &mut self,
        message: Publication<'_>,
        audience: &Audience,
        channels: &Channels,
    ) {
        for (name, link) in &mut self.active {
            if !self.witnesses.contains(name) {
                link.publish(*name, message, audience, channels);
            }
        }

        for (name, ended) in &mut self.ended {
            ended.record_missed(message.channel);
            let has_receiver = audience.has_receiver(*name, message.kind, message.channel);
            channels.count_dropped(u64::from(has_receiver));
        }
    }
}
