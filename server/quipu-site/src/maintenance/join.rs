//! The end of a join: a new member accepts writes only after another member has its entry on disk.
//!
//! Until then, the members would take a change for stable that the new site lacks, and could not order its writes before
//! that change. One member suffices: the others need its confirmation of the change, which the entry precedes.
//!
//! The new site then also knows all sites whose joins that member has recorded earlier. If its name collides with one of
//! theirs, it never accepts writes.
//!
//! The join is over once its end is on the new site's own disk, so a site that has been ready is so again after a crash.
//!
//! A shared log records a join by itself, and shows the new site all earlier ones. Only the name is checked there.

use quipu_crdt::{Lattice, NodeName};
use quipu_store::Version;

use crate::protocol::{MonotonicTime, WalOffset};
use crate::replica::{Cx, members};
use crate::replication::{Peers, Syncs};

/// The time for which a member is expected to record a join, in milliseconds.
const MAX_WAIT: u64 = 3000;

/// The reason why a new member accepts no writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinPending {
    /// The join has just happened, so a write should wait.
    Recent,
    /// No member has recorded the join.
    Unrecorded,
    /// The site would generate the same stream ids as this one.
    Collides(NodeName),
}

impl JoinPending {
    /// The state of a join that has been waiting for a disk since a time.
    fn waiting(since: MonotonicTime, now: MonotonicTime) -> Self {
        if now < since + MAX_WAIT {
            Self::Recent
        } else {
            Self::Unrecorded
        }
    }
}

/// The state of this site's join.
#[derive(Default)]
pub(crate) struct Join {
    pending: Option<JoinPending>,
    request: Option<JoinRequest>,
    /// The position of the join's end in the WAL, and its time, until it is on disk.
    unsynced_end: Option<(WalOffset, MonotonicTime)>,
}

/// The changes that a member must have on disk. They include this site's entry.
struct JoinRequest {
    version: Version,
    position: WalOffset,
    since: MonotonicTime,
}

impl Join {
    #[inline]
    pub(crate) const fn pending(&self) -> Option<JoinPending> {
        self.pending
    }

    /// Decides whether the join is pending, and asks the members to sync it. Call it at each tick, and after each step
    /// while it is pending.
    pub(crate) fn update(&mut self, peers: &mut Peers, syncs: &mut Syncs, cx: &mut Cx<'_>) {
        if cx.replica.is_witness() || cx.replica.is_read_replica() {
            return;
        }
        if cx.replica.is_loading() {
            self.request = None;
            self.pending = Some(JoinPending::Unrecorded);
            return;
        }

        // No member will record an expelled site, which keeps serving its own data.
        let is_joining = members::is_joining(cx.store) && !cx.store.is_refused(cx.name());
        self.pending = is_joining.then(|| self.advance(peers, syncs, cx)).flatten();

        if self.pending.is_none() && (self.request.take().is_some() || is_joining) {
            members::end_join(cx.store, cx.name());
            if !cx.replica.uses_shared_log() {
                cx.commit();
                syncs.request_here(cx.wal.end());
                self.unsynced_end = Some((cx.wal.end(), cx.now.monotonic));
            }
        }

        self.unsynced_end
            .take_if(|(end, _)| *end <= cx.wal.synced());
        if let Some((_, since)) = self.unsynced_end {
            self.pending
                .get_or_insert(JoinPending::waiting(since, cx.now.monotonic));
        }
    }

    /// Returns `None` if a member has recorded the join.
    fn advance(
        &mut self,
        peers: &mut Peers,
        syncs: &mut Syncs,
        cx: &mut Cx<'_>,
    ) -> Option<JoinPending> {
        // A site registers only after it has verified its clock, which takes a limited time.
        if !members::names(cx.store).contains(&cx.name()) {
            self.request = None;
            return Some(JoinPending::Recent);
        }

        let others = members::others(cx.store);
        if let Some(other) = members::colliding_with(cx.name(), others.iter().copied()) {
            return Some(JoinPending::Collides(other));
        }
        if cx.replica.uses_shared_log() {
            return None;
        }

        let request = self.request.get_or_insert_with(|| {
            cx.commit();
            let position = cx.wal.end();
            syncs.request_elsewhere(position);
            peers.await_confirmations(position);
            JoinRequest {
                version: cx.store.version(),
                position,
                since: cx.now.monotonic,
            }
        });

        // A peer's version counts only once all of its changes have arrived here.
        let has_recorded = |name: &NodeName| {
            let peer = peers.get(*name);
            syncs.has_synced(*name, request.position)
                && peer.is_some_and(|peer| peer.version().includes(&request.version))
        };
        (!others.iter().any(has_recorded))
            .then(|| JoinPending::waiting(request.since, cx.now.monotonic))
    }
}
