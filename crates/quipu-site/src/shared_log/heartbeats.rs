//! Signs of incarnation in the shared log, which tell what a member without a link can know.
//!
//! Such a member could still read the shared log, and extend a TTL. So a site that lacks a link to any member appends a message
//! at least every two seconds. A member that has neither a link nor recent messages receives nothing.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;

use super::SharedLog;

/// The first format whose releases append heartbeats.
pub(crate) const HEARTBEATS: u8 = 6;

/// The longest time between two messages, in milliseconds.
const INTERVAL: u64 = 2000;

/// All times are those of the store's clock.
#[derive(Default)]
pub(crate) struct Heartbeats {
    /// The time at which each site's latest message was read.
    heard: BTreeMap<NodeName, u64>,
    /// The number and time of an own message that was not read yet.
    unread: Option<(u64, u64)>,
    /// The site has read all messages that were appended before this time.
    read_until: u64,
    /// The latest time at which the site could append.
    open_until: u64,
    /// True while a member has no link.
    is_wanted: bool,
}

impl Heartbeats {
    pub(super) fn note_made(&mut self, number: u64, time: u64) {
        self.unread.get_or_insert((number, time));
    }

    pub(super) fn note_own(&mut self, number: u64) {
        if let Some((_, time)) = self.unread.take_if(|(unread, _)| *unread <= number) {
            self.read_until = time;
        }
    }

    pub(super) fn note_site(&mut self, site: NodeName, time: u64) {
        self.heard.insert(site, time);
    }
}

impl SharedLog {
    /// Notes the members, and whether one of them has no link.
    pub(crate) fn tend_heartbeats(&mut self, members: &[NodeName], is_wanted: bool, time: u64) {
        self.heartbeats.heard.retain(|name, _| members.contains(name));
        self.heartbeats.is_wanted = is_wanted;
        if self.is_open() {
            self.heartbeats.open_until = time;
        }
    }

    pub(super) const fn is_heartbeat_due(&self, now: u64) -> bool {
        self.heartbeats.is_wanted && now >= self.outgoing.latest + INTERVAL
    }

    /// Returns the time since which the shared log has brought a member nothing from this site.
    pub(crate) fn silent_since(&self, name: NodeName) -> u64 {
        let heard = self.heartbeats.heard.get(&name).map_or(0, |heard| heard + INTERVAL);
        // Without a session, the member's messages do not arrive here, but this site appends nothing either.
        if self.is_open() { heard } else { heard.max(self.heartbeats.open_until) }
    }

    /// Returns the time up to which [`SharedLog::silent_since`] is known to hold.
    pub(crate) fn known_until(&self, time: u64) -> u64 {
        if self.is_open() { self.heartbeats.read_until.min(time) } else { time }
    }
}
