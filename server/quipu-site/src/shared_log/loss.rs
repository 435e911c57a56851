//! Messages that the engine has removed although no snapshot covers them: a *gap*.
//!
//! A retention limit or a purge leaves a gap. Only a newer snapshot closes it, and only a site that has all
//! changes may write that: one that had read the messages, or that has caught up with every other member
//! since. Until then, no new site serves clients.
//!
//! A *position* is the sequence number of a message. A *session* is one connection to the engine.

use super::show;
use crate::protocol::{IN_SYNC, Now, WallTime};
use crate::replica::{Cx, members};
use crate::replication::Peers;

const LOST: &str = "the shared log has lost messages that no snapshot covers: waiting for a snapshot from a site with all \
    changes (start or forget the members that are down)";

/// Time for which a site waits before it closes a gap, in milliseconds. Meanwhile links can form, and the site that
/// normally saves snapshots can close it.
const REPAIR_DELAY: u64 = 3000;

/// The messages that the engine has removed, and their effect on this site.
#[derive(Default)]
pub(super) struct Loss {
    /// The highest position that the engine no longer has.
    until: u64,
    /// The position up to which this site has the content of every message.
    read: u64,
    /// The value of `until` at which the site last read the shared log again.
    reread: u64,
    /// The time at which the gap was found. The wall clock is the store's.
    since: Option<Now>,
}

impl Loss {
    /// Records the positions of the engine's first and last message, at the beginning of a session.
    pub(super) const fn begin(&mut self, first: u64, last: u64) {
        self.until = first - 1;
        if self.read > last {
            self.forget_read();
        }
    }

    /// Forgets what was read, because the engine has reused positions.
    pub(super) const fn forget_read(&mut self) {
        self.read = 0;
    }

    pub(super) fn record_removed(&mut self, position: u64) {
        self.until = self.until.max(position);
    }

    /// Records that there is no gap. `read` is the last position read, or `None` if the site lacks changes of the
    /// snapshot.
    pub(super) fn on_gap_closed(&mut self, read: Option<u64>, cx: &mut Cx<'_>) {
        if let Some(read) = read {
            self.read = read.max(self.until);
        }
        if self.since.take().is_some() {
            show(IN_SYNC, cx);
        }
    }

    /// Records that there is a gap. Returns true if the site must read the shared log again: a new session
    /// finds the newest snapshot, and appends the lost frames that this site has. Otherwise reports the gap to the
    /// operator.
    pub(super) fn on_gap(&mut self, cx: &mut Cx<'_>) -> bool {
        if self.must_reread() {
            self.reread = self.until;
            return true;
        }

        self.since.get_or_insert(Now {
            wall: WallTime(cx.store.now()),
            ..cx.now
        });
        show(LOST, cx);
        false
    }

    pub(super) const fn until(&self) -> u64 {
        self.until
    }

    /// Returns true if the site may lack the content of removed messages.
    pub(super) const fn has_missed(&self) -> bool {
        self.read < self.until
    }

    /// Returns true if the site has not read the shared log again since it has missed messages.
    pub(super) const fn must_reread(&self) -> bool {
        self.has_missed() && self.reread < self.until
    }

    /// Returns true if this site may write a snapshot that closes a gap. `is_first` is true for the site that
    /// normally saves snapshots: see `Peers::is_first_on_shared_log`.
    pub(super) fn may_close_gap(&self, is_first: bool, peers: &Peers, cx: &Cx<'_>) -> bool {
        let Some(since) = self.since else {
            return false;
        };
        let has_waited = cx.now.monotonic >= since.monotonic + REPAIR_DELAY;
        if !self.has_missed() {
            return is_first || has_waited;
        }

        // A peer's time advances only while this site has all changes of that peer.
        let is_past = |name| {
            peers
                .get(name)
                .is_some_and(|peer| peer.time() >= since.wall.0)
        };
        has_waited && peers.with_joining(&members::others(cx.store)).all(is_past)
    }
}
