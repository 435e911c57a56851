//! The state of the other sites, according to their heartbeats. All times are [`Uptime`](super::clock::Uptime)
//! readings.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{Position, Voter};

use crate::protocol::RaftHeartbeat;

/// The linked sites, and the voters that were linked earlier.
pub(super) struct Contacts {
    sites: BTreeMap<NodeName, Contact>,
    timeout: u64,
}

#[derive(Default)]
struct Contact {
    is_linked: bool,
    /// True once a heartbeat has arrived on the current link.
    has_heartbeat: bool,
    latest: Option<RaftHeartbeat>,
    /// The latest time at which a heartbeat or a keepalive arrived.
    alive_at: Option<u64>,
    /// The latest `alive_at` at which the site's heartbeat said that it receives this site's messages.
    connected_at: Option<u64>,
}

impl Contacts {
    pub(super) const fn new(timeout: u64) -> Self {
        Self {
            sites: BTreeMap::new(),
            timeout,
        }
    }

    pub(super) fn set_linked(&mut self, name: NodeName, is_linked: bool) {
        let contact = self.sites.entry(name).or_default();
        contact.is_linked = is_linked;
        contact.has_heartbeat = false;
    }

    /// Stores a heartbeat. Returns true if it is the first one on its link, or the first one after a timeout.
    pub(super) fn record_heartbeat(&mut self, heartbeat: RaftHeartbeat, now: u64) -> bool {
        let name = heartbeat.sender.name;
        let was_alive = self.is_alive(name, now);

        let contact = self.sites.entry(name).or_default();
        let had_heartbeat = std::mem::replace(&mut contact.has_heartbeat, true);
        contact.latest = Some(heartbeat);
        self.mark_alive(name, now);

        !(was_alive && had_heartbeat)
    }

    /// Records that a site is still alive, so that its latest heartbeat does not time out. Does nothing until a
    /// heartbeat has arrived on the current link.
    pub(super) fn mark_alive(&mut self, name: NodeName, now: u64) {
        let Some(contact) = self.sites.get_mut(&name) else {
            return;
        };
        if !contact.has_heartbeat {
            return;
        }

        contact.alive_at = Some(now);
        if let Some(latest) = &contact.latest
            && latest.is_receiver_alive
        {
            contact.connected_at = Some(now);
        }
    }

    /// Forgets the sites that are neither linked nor voters.
    pub(super) fn prune(&mut self, voters: &[Voter]) {
        self.sites.retain(|name, contact| {
            contact.is_linked || voters.iter().any(|voter| voter.name == *name)
        });
    }

    pub(super) fn linked(&self) -> impl Iterator<Item = NodeName> {
        self.sites
            .iter()
            .filter(|(_, contact)| contact.is_linked)
            .map(|(name, _)| *name)
    }

    pub(super) fn is_linked(&self, name: NodeName) -> bool {
        self.sites
            .get(&name)
            .is_some_and(|contact| contact.is_linked)
    }

    /// Returns true if a heartbeat or a keepalive of a site has arrived within the timeout.
    pub(super) fn is_alive(&self, name: NodeName, now: u64) -> bool {
        self.sites
            .get(&name)
            .is_some_and(|contact| self.is_recent(contact.alive_at, now))
    }

    /// Returns true if messages have passed in both directions within the timeout.
    pub(super) fn is_connected(&self, voter: &Voter, now: u64) -> bool {
        self.contact_of(voter)
            .is_some_and(|contact| self.is_recent(contact.connected_at, now))
    }

    /// Returns the time since messages last passed in both directions, or since this site's start.
    pub(super) fn absence(&self, voter: &Voter, now: u64) -> u64 {
        let connected_at = self
            .contact_of(voter)
            .and_then(|contact| contact.connected_at);
        now - connected_at.unwrap_or(0)
    }

    /// Returns the latest heartbeats of all sites.
    pub(super) fn heartbeats(&self) -> impl Iterator<Item = &RaftHeartbeat> {
        self.sites
            .values()
            .filter_map(|contact| contact.latest.as_ref())
    }

    /// Returns the latest heartbeats of the sites that a message would reach now.
    pub(super) fn reachable(&self, now: u64) -> impl Iterator<Item = &RaftHeartbeat> {
        let is_up = move |contact: &&Contact| {
            contact.has_heartbeat && self.is_recent(contact.alive_at, now)
        };
        self.sites
            .values()
            .filter(is_up)
            .filter_map(|contact| contact.latest.as_ref())
            .filter(|heartbeat| heartbeat.is_receiver_alive)
    }

    /// Returns the latest heartbeat of the site with this name, whatever its directory id.
    pub(super) fn latest(&self, name: NodeName) -> Option<&RaftHeartbeat> {
        self.sites.get(&name)?.latest.as_ref()
    }

    /// Returns the latest entry that a voter has acknowledged.
    pub(super) fn acknowledged(&self, voter: &Voter) -> Position {
        self.latest_of(voter)
            .map(|latest| latest.acknowledged)
            .unwrap_or_default()
    }

    /// Returns the latest entry that a site has acknowledged or applied.
    pub(super) fn progress(&self, voter: &Voter) -> Position {
        self.latest_of(voter)
            .map(|latest| latest.acknowledged.max(latest.applied))
            .unwrap_or_default()
    }

    fn latest_of(&self, voter: &Voter) -> Option<&RaftHeartbeat> {
        self.contact_of(voter)?.latest.as_ref()
    }

    fn contact_of(&self, voter: &Voter) -> Option<&Contact> {
        let contact = self.sites.get(&voter.name)?;
        // A site restored from a backup has a new directory id. It may have forgotten votes and entries, so it does
        // not count as this voter.
        (contact.latest.as_ref()?.sender == *voter).then_some(contact)
    }

    fn is_recent(&self, time: Option<u64>, now: u64) -> bool {
        time.is_some_and(|time| now - time < self.timeout)
    }
}
