//! The periodic work of the host, in its order.

use super::{Disk, Host, HostContext};
use crate::protocol::{Input, MonotonicTime, WalOffset};

/// A sync that is due: the WAL's synced position, and the time since which that has not advanced.
#[derive(Clone, Copy)]
pub(super) struct DueSync {
    synced: WalOffset,
    since: MonotonicTime,
}

impl<D: Disk, C> Host<D, C> {
    /// Does the periodic work, every 100 ms. Afterwards, call [`Host::expire`] and commit, until no keys remain.
    ///
    /// `has_connection` is true if the runtime has a connection to another site, even one in its handshake. An
    /// [unverified](crate::Site::is_clock_unverified) clock then waits longer for that site's time.
    pub fn tick(&mut self, has_connection: bool, cx: HostContext) {
        if cx.is_script_paused {
            return;
        }

        self.site.replica.set_link_expected(has_connection);
        self.site.set_time(cx.now);
        // The site's tick removes expired keys, so they are reported first.
        self.report_expired();

        if let Some((position, size)) = self.wal.take_saved_snapshot() {
            self.step(Input::SnapshotSaved(position, size), cx);
            self.space.on_snapshot_ended(size.is_none());
        }
        self.tick_space(cx);

        // A site with a stuck disk does not lead, campaign, vote or accept Raft entries.
        let is_stuck = self.is_disk_stuck(cx.now.monotonic);
        let is_unwritable = is_stuck || self.space.refuses_entries();
        self.site.election.set_unwritable(is_unwritable);

        self.step(Input::Tick, cx);
        self.commit(cx);
        self.time_out_replies(is_stuck || self.lacks_shared_log(), cx.now.monotonic);

        // No site frees metadata before this one has synced.
        let is_overdue = self.site.replica.on_disk().is_overdue(cx.now.monotonic);
        if is_overdue && self.site.peers().next().is_some() {
            self.wal.request_background_sync();
        }

        self.update_behind_mark();
        self.absences.update(&mut self.site, &mut self.wal);
        self.free_frames();

        let is_idle = self.wal.synced() == self.wal.end();
        if is_idle {
            self.site.store.shrink_buffers();
        }
        self.update_settling(cx);
    }

    /// Removes a batch of expired keys whose TTL no member can extend any more. Returns true if there may be more.
    pub fn expire(&mut self, cx: HostContext) -> bool {
        !cx.is_script_paused && self.site.expire(cx.now)
    }

    /// Raises invalidations and keyspace events for the keys that have expired since the previous tick. Each site does
    /// so for its own clients.
    fn report_expired(&mut self) {
        let store = &mut self.site.store;
        let now = store.now();
        let since = std::mem::replace(&mut self.expired_until, now);

        if now < since {
            // The clock was set back, and expired keys have appeared again.
            store.tracking.on_all_changed();
        }
        if store.tracking.is_on() {
            for name in store.keys.expired_between(since, now) {
                store.tracking.on_change(&name);
            }
        }
        quipu_store::raise_expired(store);
    }

    /// Returns true if the WAL cannot be written, or a due sync has made no progress for two election timeouts.
    fn is_disk_stuck(&mut self, now: MonotonicTime) -> bool {
        let synced = self.wal.synced();
        let is_due = self.site.syncs.is_due(&self.wal);
        let unchanged = self.due_sync.filter(|sync| sync.synced == synced);
        self.due_sync = is_due.then(|| unchanged.unwrap_or(DueSync { synced, since: now }));

        let timeout = 2 * self.site.replica.settings().failover_after;
        let is_overdue = |sync: DueSync| now.since(sync.since) > timeout;
        self.wal.has_error() || self.due_sync.is_some_and(is_overdue)
    }
}
