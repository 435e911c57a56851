//! Backpressure from the disk: writes wait while too many changes are not synced yet.
//!
//! A short command can make a large change, as `BITOP` and `COPY` do. It stays in memory until it is on disk.
//!
//! A *commit* appends the latest changes to the WAL, and a *sync* makes them durable.

use std::rc::Rc;

use quipu_site::{Site, Wal};
use tokio::sync::Notify;

use crate::storage::wal::FileWal;

/// The size of uncommitted changes, in bytes, from which writes wait for the next commit.
const MAX_UNCOMMITTED: usize = 2 << 20;

/// The unsynced bytes from which writes wait for the disk: a quarter of `maxmemory`, within these bounds.
const MIN_UNSYNCED: u64 = 16 << 20;
const MAX_UNSYNCED: u64 = 64 << 20;

/// The state of the writes that wait for a commit or for the disk.
#[derive(Default)]
pub(crate) struct Backpressure {
    is_on: bool,
    cleared: Rc<Notify>,
}

impl Backpressure {
    /// Returns true while writes must wait.
    #[inline]
    pub(crate) const fn is_on(&self) -> bool {
        self.is_on
    }

    /// Returns the notification that writes may continue.
    pub(crate) fn cleared(&self) -> Rc<Notify> {
        Rc::clone(&self.cleared)
    }

    /// Makes further writes wait if the uncommitted changes are large. Call this after each write.
    #[inline]
    pub(crate) fn record_write(&mut self, site: &Site) {
        if site.pending_bytes() > MAX_UNCOMMITTED {
            self.is_on = true;
        }
    }

    /// Turns backpressure on or off after a commit or a sync. Requests a sync if too much of the WAL is unsynced.
    pub(super) fn update(&mut self, site: &Site, wal: &FileWal, max_memory: u64) {
        let is_unsynced = wal.end().since(wal.synced()) > max_unsynced(max_memory);
        // A disk that fails makes the server refuse writes instead.
        let waits_for_disk = is_unsynced && !wal.disk().has_error();
        if waits_for_disk {
            wal.disk().request_sync_once();
        }

        let is_on = waits_for_disk || site.pending_bytes() > MAX_UNCOMMITTED;
        let was_on = std::mem::replace(&mut self.is_on, is_on);
        if was_on && !is_on {
            self.cleared.notify_waiters();
        }
    }
}

/// Returns the size of the unsynced WAL from which writes wait, in bytes.
#[inline]
pub(super) fn max_unsynced(max_memory: u64) -> u64 {
    if max_memory == 0 {
        MAX_UNSYNCED
    } else {
        (max_memory / 4).clamp(MIN_UNSYNCED, MAX_UNSYNCED)
    }
}
