//! The refusals of links that also occur in a healthy cluster. They are reported only if they last.
//!
//! A hello can be outdated when it arrives, and the link to a site can outlive its process.

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::{Hello, Peer, Role, Site};

/// The time for which such a refusal must recur before it is reported, in milliseconds. Sites dial every second.
const CONFIRM_AFTER: u64 = 2000;

/// The time after which the link to a dead process has certainly timed out, in milliseconds.
const STALE_LINK: u64 = 7000;

/// The time without a repetition after which a refusal is forgotten, in milliseconds.
const FORGET_AFTER: u64 = 10_000;

/// The number of remembered refusals. Further ones are reported at once.
const MAX_REFUSALS: usize = 256;

/// The monotonic times of the first and the latest refusal of each incarnation.
#[derive(Default)]
pub(crate) struct Refusals(BTreeMap<ReplicaId, (u64, u64)>);

impl Refusals {
    /// Records that `site` has refused a hello at the monotonic time `now`. Returns true if the operators must be told.
    /// `has_link` is true if a site with the same name is linked.
    pub(crate) fn record(&mut self, site: &Site, theirs: &Hello, has_link: bool, now: u64) -> bool {
        let name = NodeName::new(&theirs.site);
        let is_foreign = theirs.cluster != 0 && ![0, theirs.cluster].contains(&site.cluster());
        if is_foreign || name == site.name() {
            return true;
        }

        if has_link {
            // There are two sites only if the linked one keeps sending heartbeats.
            let is_alive =
                |peer: &Peer| site.now().saturating_sub(peer.last_seen()) < CONFIRM_AFTER / 2;
            let needed = if site.peer(name).is_some_and(is_alive) {
                CONFIRM_AFTER
            } else {
                STALE_LINK
            };
            return self.duration(theirs.incarnation, now) >= needed;
        }

        let are_witnesses = site.is_witness() && theirs.role == Role::Witness;
        if site.is_loading() && theirs.cluster == 0 && !are_witnesses {
            // Neither site can help the other, which does not matter if a third one has the data.
            let has_source = site.cluster() != 0 || site.peers().any(|(_, peer)| peer.is_linked());
            return !has_source && self.duration(theirs.incarnation, now) >= CONFIRM_AFTER;
        }
        true
    }

    /// Records a refusal, and returns the time for which the incarnation has been refused.
    fn duration(&mut self, incarnation: ReplicaId, now: u64) -> u64 {
        self.0.retain(|_, (_, latest)| now < *latest + FORGET_AFTER);
        if self.0.len() >= MAX_REFUSALS {
            return u64::MAX;
        }

        let (first, latest) = self.0.entry(incarnation).or_insert((now, now));
        *latest = now;
        now - *first
    }
}
