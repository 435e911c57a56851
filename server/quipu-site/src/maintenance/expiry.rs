//! The removal of expired keys. An expired key is hidden, but stays until no member can extend its TTL any more.
//!
//! A linked member cannot extend the TTL once its clock is past the expiry. An unlinked member cannot extend it if it
//! never received the key. An elected home counts as a linked member, with its latest entry as its heartbeat.

use quipu_store::{RaftGroupReport, Store};

use crate::protocol::{MAX_CLOCK_SKEW, Message, Now};
use crate::replica::{Cx, Replica, members};
use crate::replication::{Absences, Peer, Peers};
use crate::shared_log::SharedLog;

/// Maximum number of expired keys removed in one pass. `expire` makes a second pass if members are absent. The keys
/// are already hidden, so clients do not notice the delay.
const MAX_EXPIRED: usize = 1000;

/// Removes a batch of expired keys whose TTL no member can extend. Also frees expired fields and old write metadata.
/// Returns true if there may be more. Does nothing at a read replica, or while the clock is unverified: after a start
/// or a long pause, it waits for another site's time (see `clock/mod.rs`).
pub(crate) fn expire(
    store: &mut Store,
    replica: &Replica,
    peers: &mut Peers,
    shared_log: Option<&SharedLog>,
    now: Now,
) -> bool {
    // A removal is a write. With a wrong time in the WAL, a restart would take the wrong clock as verified.
    if replica.is_read_replica() || replica.clock().is_unverified() {
        return false;
    }
    if replica.is_unloaded()
        || replica
            .crash_loop()
            .is_some_and(|it| it.avoids_writes(store))
    {
        return false;
    }

    let mut others = members::others(store);
    store.set_confirmed_by_all(&peers.confirmed_by_all(&others, store));
    let earliest_peer_time = others
        .iter()
        .map(|name| peers.get(*name).map_or(0, Peer::time))
        .min();
    let group_time = RaftGroupReport::of(store).map_or(u64::MAX, |report| report.time);
    let mut count = store.remove_expired(
        0,
        earliest_peer_time.unwrap_or(now.wall.0).min(group_time),
        &peers.known_by_all(&others, store),
        MAX_EXPIRED,
    );

    // Absent members block the removal above, but keys that they never received can still be removed.
    if let Some((since, until)) = Absence::new(store, peers, shared_log).common(peers) {
        others.retain(|name| peers.is_linked(*name));
        count = count.max(store.remove_expired(
            since,
            until.min(group_time),
            &peers.known_by_all(&others, store),
            MAX_EXPIRED,
        ));
    }
    count == MAX_EXPIRED
}

/// Tells the linked sites which members have no link to this site, if there are any.
pub(crate) fn announce_absence(peers: &mut Peers, shared_log: Option<&SharedLog>, cx: &mut Cx<'_>) {
    let absence = Absence::new(cx.store, peers, shared_log);
    if !absence.since.is_empty() {
        let members = absence
            .since
            .iter()
            .map(|(name, since)| (name.as_str(), *since))
            .collect();
        let message = Message::Absent {
            time: absence.until,
            members,
        };
        for name in peers.linked_names() {
            cx.send(name, &message);
        }
    }
}

/// The members without a link to this site.
struct Absence {
    /// The time since which each has been sent nothing.
    since: Absences,
    /// The time up to which that is known to hold.
    until: u64,
}

impl Absence {
    /// Finds the absent members. The first call sets the time since which never-linked members count as absent.
    fn new(store: &Store, peers: &mut Peers, shared_log: Option<&SharedLog>) -> Self {
        let now = store.now();
        let since = |name, unlinked: u64| match shared_log {
            None => unlinked,
            Some(shared_log) => unlinked.max(shared_log.silent_since(name)),
        };

        let until = shared_log.map_or(now, |shared_log| shared_log.silent_until(now));
        let absent = peers.absences(store).into_iter();
        Self {
            since: absent
                .map(|(name, unlinked)| (name, since(name, unlinked)))
                .collect(),
            until,
        }
    }

    /// Returns the time since which the absent members cannot have received anything from any site, and the time that
    /// all linked sites have reached. The interval is narrowed by `MAX_CLOCK_SKEW` at each end. Returns `None` if it is
    /// then empty, if no member is absent, or if an absent member may be linked to another site.
    fn common(&self, peers: &Peers) -> Option<(u64, u64)> {
        let mut since = self.since.values().copied().max()?;
        let mut until = self.until;
        for (_, peer) in peers.linked() {
            let (time, theirs) = peer.absent();
            until = until.min(*time).min(peer.time());
            for name in self.since.keys() {
                since = since.max(*theirs.get(name)?);
            }
        }

        // The clocks of the absent members are not known.
        let since = since.saturating_add(MAX_CLOCK_SKEW);
        let until = until.saturating_sub(MAX_CLOCK_SKEW);
        (since < until).then_some((since, until))
    }
}
