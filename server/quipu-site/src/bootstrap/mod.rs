//! The bootstrap of a cluster by new sites that all have the same list of peers, which includes themselves.
//!
//! A new site cannot tell a first start from the loss of its disk, so it must ask the others:
//!
//! - **Only the site at the lowest address creates the cluster.** It recognizes that address by reaching itself there.
//!   Addresses are compared as text. Sites with another list could choose another site to create it, so their answers
//!   do not count.
//! - **Every address must answer** as a distinct site that has no cluster and is not joining one. A majority
//!   would not do: the absent site could be the only one that still has the data.
//! - **Every site must answer twice as the same incarnation,** the second time after all first answers.
//!   Otherwise a cluster could move to a site that has answered, from one that then loses its disk.
//!
//! An address must not belong to two running processes at once.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;

use crate::protocol::{Hello, MonotonicTime, Role};
use crate::settings::{ON_SHARED_LOG, Settings};

/// The minimum time between the two rounds of answers, in milliseconds. Members of an existing cluster dial absent
/// members more often than this, so any member that is not in the peer list connects in between.
const BETWEEN_ROUNDS: u64 = 1500;

/// The time for which a hello from an existing cluster pauses the bootstrap, in milliseconds. A handshake times out
/// sooner.
const HANDSHAKE_PAUSE: u64 = 10_000;

/// A site's part in the bootstrap. All times are those of its monotonic clock.
#[derive(Default)]
pub(crate) struct Bootstrap {
    /// The addresses of all sites, each with its latest answers. Empty if this site does not take part in a
    /// bootstrap.
    sites: BTreeMap<String, Option<Answers>>,
    /// The checksum of the addresses, or 0 if there are none.
    checksum: u32,
    /// The time until which a cluster may be linking to this site.
    paused_until: Option<MonotonicTime>,
}

/// The consecutive answers of one incarnation without a cluster.
#[derive(Clone, Copy)]
struct Answers {
    incarnation: ReplicaId,
    /// The arrival of the first answer.
    first: MonotonicTime,
    /// The time at which the request for the latest answer was sent.
    asked: MonotonicTime,
}

impl Bootstrap {
    /// Creates the state. `is_empty` is false if the data directory has any changes.
    ///
    /// A site takes no part if it has changes, if it is reached through the shared log, or if its peer list has no
    /// address or only one other than its own.
    pub(crate) fn new(settings: &Settings, is_empty: bool) -> Self {
        let sites: BTreeMap<_, _> = settings
            .peers
            .iter()
            .map(|peer| (peer.clone(), None))
            .collect();
        // A single other address may be a load balancer, which sometimes leads back to this site.
        let may_include_self = sites.len() > 1 || sites.contains_key(&settings.address);
        if !may_include_self || !is_empty || settings.address.starts_with(ON_SHARED_LOG) {
            return Self::default();
        }

        let addresses: Vec<&str> = sites.keys().map(String::as_str).collect();
        Self {
            checksum: crc32fast::hash(addresses.join(",").as_bytes()).max(1),
            sites,
            paused_until: None,
        }
    }

    /// Pauses the bootstrap if a hello comes from an existing cluster, even if its sender is not authenticated yet.
    pub(crate) fn on_hello(&mut self, theirs: &Hello, now: MonotonicTime) {
        if theirs.cluster != 0 {
            self.paused_until = Some(now + HANDSHAKE_PAUSE);
        }
    }

    /// Records the hello of the authenticated site at `address`, which was dialled at the time `asked`.
    ///
    /// A witness is removed from the sites that must answer.
    pub(crate) fn on_answer(
        &mut self,
        address: &str,
        theirs: &Hello,
        asked: MonotonicTime,
        now: MonotonicTime,
    ) {
        if theirs.role == Role::Witness {
            // A witness has no data that a new cluster could lose.
            self.sites.remove(address);
        }
        let Some(answers) = self.sites.get_mut(address) else {
            return;
        };

        let incarnation = theirs.incarnation;
        let first = answers
            .filter(|earlier| earlier.incarnation == incarnation)
            .map_or(now, |earlier| earlier.first);
        *answers = (theirs.bootstrap == self.checksum).then_some(Answers {
            incarnation,
            first,
            asked,
        });
    }

    /// Returns true if this site, which has neither a cluster nor a link, must create the cluster now.
    pub(crate) fn tick(&mut self, me: ReplicaId, now: MonotonicTime) -> bool {
        self.paused_until = self.paused_until.filter(|until| now < *until);
        let Some(all) = self
            .sites
            .values()
            .copied()
            .collect::<Option<Vec<Answers>>>()
        else {
            return false;
        };

        let first_round_end = all.iter().map(|answers| answers.first).max().unwrap_or(now);
        let mut incarnations = BTreeSet::new();
        let is_lowest = all.first().is_some_and(|lowest| lowest.incarnation == me);
        let are_distinct = all
            .iter()
            .all(|answers| incarnations.insert(answers.incarnation));
        let have_answered_twice = all
            .iter()
            .all(|answers| answers.asked >= first_round_end + BETWEEN_ROUNDS);
        self.paused_until.is_none() && is_lowest && are_distinct && have_answered_twice
    }

    /// Returns the addresses that have not answered as a new site with the same list.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &str> {
        let missing = self.sites.iter().filter(|(_, answers)| answers.is_none());
        missing.map(|(address, _)| address.as_str())
    }

    /// Returns [`Hello::bootstrap`] for this site while it has neither a cluster nor a link.
    pub(crate) const fn offered_checksum(&self) -> u32 {
        if self.paused_until.is_none() {
            self.checksum
        } else {
            0
        }
    }
}
