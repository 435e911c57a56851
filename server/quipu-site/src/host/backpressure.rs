//! Backpressure from the disk: writes wait while too many changes are not synced yet.
//!
//! A short command can make a large change, as `BITOP` and `COPY` do. It stays in memory until it is on disk.

use super::{Action, Disk, Host, HostContext};

/// The size of uncommitted changes, in bytes, from which writes wait for the next commit.
const MAX_UNCOMMITTED: usize = 2 << 20;

/// The unsynced bytes from which writes wait for the disk: a quarter of `maxmemory`, within these bounds.
const MIN_UNSYNCED: u64 = 16 << 20;
const MAX_UNSYNCED: u64 = 64 << 20;

impl<D: Disk, C> Host<D, C> {
    /// Returns true while writes must wait for a commit or for the disk. [`Action::ResumeWrites`] ends the wait.
    #[inline]
    pub const fn is_backlogged(&self) -> bool {
        self.is_backlogged
    }

    /// Returns true while the next messages of the shared log must wait for the disk. A peer waits for confirmations, but
    /// the shared log delivers as fast as the site reads.
    pub fn delays_shared_log(&self) -> bool {
        self.wal.synced() < self.resume_reading_at
    }

    /// Begins that wait if too much of the WAL is unsynced. All ranges catch up at once, so the limit is then lower.
    pub(super) fn pace_shared_log(&mut self, cx: HostContext) {
        let limit = max_unsynced(cx.max_memory) / if self.is_catching_up() { 4 } else { 1 };
        let end = self.wal.end();
        if end.since(self.wal.synced()) > limit {
            self.resume_reading_at = end;
            self.site.syncs.request_here(end);
        }
    }

    #[inline]
    pub(super) fn has_large_commit(&self) -> bool {
        self.site.pending_bytes() > MAX_UNCOMMITTED
    }

    /// Begins or ends a backlog after a commit or a sync. Requests a sync if too much of the WAL is unsynced.
    pub(super) fn update_backpressure(&mut self, cx: HostContext) {
        let is_unsynced = self.wal.end().since(self.wal.synced()) > max_unsynced(cx.max_memory);
        // A disk that fails makes the server refuse writes instead.
        let waits_for_disk = is_unsynced && !self.wal.has_error();
        if waits_for_disk {
            self.wal.request_sync();
        }

        self.check_space_after_growth(cx);
        let waits_for_space = self.space.delays_writes() && !self.wal.has_error();

        let was_backlogged = self.is_backlogged;
        self.is_backlogged = waits_for_disk || waits_for_space || self.has_large_commit();
        if was_backlogged && !self.is_backlogged {
            self.actions.push_back(Action::ResumeWrites);
        }
    }
}

/// Returns the size of the unsynced WAL from which writes wait, in bytes.
#[inline]
fn max_unsynced(max_memory: u64) -> u64 {
    if max_memory == 0 {
        MAX_UNSYNCED
    } else {
        (max_memory / 4).clamp(MIN_UNSYNCED, MAX_UNSYNCED)
    }
}
