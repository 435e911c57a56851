//! Keepalive messages in the shared log. They tell expiry whether an unlinked member may still be reading the log.
//!
//! A member without a link could still read the shared log, and extend a TTL. So a site that lacks a link to some
//! member appends a message every two seconds. A member that has neither a link nor recent messages is assumed to
//! receive nothing.
//!
//! The parameter `is_open` is true while this site is connected to the engine and can append.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::Store;

use crate::replica::members;
use crate::replication::Peers;

/// The longest time between two messages, in milliseconds.
const INTERVAL: u64 = 2000;

/// The times at which messages were read and appended, by the store's clock.
#[derive(Default)]
pub(super) struct Keepalives {
    /// The time at which each site's latest message was read.
    last_read: BTreeMap<NodeName, u64>,
    /// The number and time of an own message that was not read yet.
    unread: Option<(u64, u64)>,
    /// The time of the latest message that was in `unread` and has been read back.
    read_until: u64,
    /// The latest time at which the site could append.
    open_until: u64,
    /// True while a member has no link.
    is_needed: bool,
}

impl Keepalives {
    /// Drops former members, decides whether keepalives are needed, and records the time if the log is open.
    pub(super) fn tick(&mut self, is_open: bool, peers: &Peers, store: &Store) {
        let others = members::others(store);
        self.last_read.retain(|name, _| others.contains(name));
        self.is_needed = others.iter().any(|name| !peers.is_linked(*name));
        if is_open {
            self.open_until = store.now();
        }
    }

    /// Records the number and time of a message that this site appends, unless an earlier one is still in `unread`.
    pub(super) fn on_append(&mut self, number: u64, time: u64) {
        self.unread.get_or_insert((number, time));
    }

    /// Records that this site has read one of its own messages, and with it all earlier ones.
    pub(super) fn on_own_read(&mut self, number: u64) {
        if let Some((_, time)) = self.unread.take_if(|(unread, _)| *unread <= number) {
            self.read_until = time;
        }
    }

    /// Records the time at which a message of a site was read.
    pub(super) fn on_site_read(&mut self, site: NodeName, time: u64) {
        self.last_read.insert(site, time);
    }

    /// Returns true if a message is due, after this many milliseconds without one.
    pub(super) const fn is_due(&self, idle: u64) -> bool {
        self.is_needed && idle >= INTERVAL
    }

    /// Returns the time since which a member is assumed to have read nothing of this site from the shared log.
    pub(super) fn silent_since(&self, name: NodeName, is_open: bool) -> u64 {
        let last_read = self
            .last_read
            .get(&name)
            .map_or(0, |last_read| last_read + INTERVAL);
        // Unless the log is open, the member's messages do not arrive here, but this site appends nothing either.
        if is_open {
            last_read
        } else {
            last_read.max(self.open_until)
        }
    }

    /// Returns a time before which all appended messages were read here.
    pub(super) const fn read_until(&self) -> u64 {
        self.read_until
    }
}
