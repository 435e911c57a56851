//! Backpressure from the disk: writes wait while too many changes are not synced yet.
//!
//! A short command can make a large change, as `BITOP` and `COPY` do. Each change stays in memory until it is on disk.

use std::time::Duration;

use quipu_site::Wal;

use crate::clock;
use crate::server::Server;

/// The size of uncommitted changes, in bytes, from which writes wait for the next commit.
const MAX_UNCOMMITTED: usize = 2 << 20;

/// The size of the unsynced log, in bytes, from which writes wait for the disk: a quarter of `maxmemory`, within these bounds.
const MIN_UNSYNCED: u64 = 16 << 20;
const MAX_UNSYNCED: u64 = 64 << 20;

/// Longest time for which a transaction or script waits for one sync.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

impl Server {
    /// Notes a write. Further ones wait if the uncommitted changes are large.
    #[inline]
    pub(crate) fn note_backlog(&self) {
        if self.site.store.uncommitted_bytes() > MAX_UNCOMMITTED {
            self.is_backlogged.set(true);
        }
    }

    /// Decides whether writes may continue, after a commit or a sync.
    pub(crate) fn update_backlog(&self) {
        let is_unsynced = self.wal.end() - self.wal.synced().min(self.wal.end()) > self.max_unsynced();
        // A disk that fails makes the server refuse writes instead.
        let waits_for_disk = is_unsynced && !self.wal.disk().has_problem();
        if waits_for_disk {
            self.wal.disk().sync_once();
        }
        let is_backlogged = waits_for_disk || self.site.store.uncommitted_bytes() > MAX_UNCOMMITTED;
        if self.is_backlogged.replace(is_backlogged) && !is_backlogged {
            self.backlog_cleared.notify_waiters();
        }
    }

    /// Moves the complete frames of a large transaction or script to the disk. Its client cannot yield, so this blocks the thread.
    #[inline]
    pub(crate) fn spill(&mut self) {
        if self.site.store.uncommitted_bytes() as u64 > self.max_unsynced() {
            self.spill_frames();
        }
    }

    #[cold]
    fn spill_frames(&mut self) {
        if self.wal.disk().has_problem() {
            return;
        }
        let shard = &mut *self.shard;
        for frame in shard.site.store.take_sealed() {
            shard.wal.append(frame, clock::steady());
        }
        self.wal.write(true);
        self.wal.disk().wait_for_sync(SYNC_TIMEOUT);
        self.wal.free_frames(0);
        self.news.send_modify(|times| *times += 1);
    }

    fn max_unsynced(&self) -> u64 {
        match self.config.max_memory {
            0 => MAX_UNSYNCED,
            max_memory => (max_memory / 4).clamp(MIN_UNSYNCED, MAX_UNSYNCED),
        }
    }
}
