//! The timeouts of a snapshot that makes no progress. Times are in milliseconds.
//!
//! Giving up loses the part that has arrived. Each timeout therefore doubles whenever it has ended a transfer, until
//! it outlasts the outages of the link.

use crate::protocol::{MonotonicTime, RESUME_TIMEOUT};
use crate::replica::Cx;

/// The time without progress after which a site first returns to its own data, or leaves a linked source.
pub(super) const STALL_TIMEOUT: u64 = 10_000;

/// The time for which a site first waits for a link to its source, while it has one to another peer.
const RELINK_TIMEOUT: u64 = 2000;

/// The longest time that counts between two ticks. Beyond it, the delay is this site's own.
const MAX_TICK: u64 = 1000;

/// The progress of catching up since the latest snapshot that was installed.
#[derive(Default)]
pub(super) struct Stall {
    last_tick: MonotonicTime,
    /// The time without progress, and the part of it in which the site had a link.
    idle: u64,
    idle_with_link: u64,
    /// The size of the snapshot at the latest progress, in bytes.
    size: usize,
    /// The number of changes that an installed snapshot lacked at the latest tick.
    missing: u64,
    /// The number of transfers that were given up for the site's own data, and for another source.
    retreats: u32,
    switches: u32,
}

impl Stall {
    pub(super) fn tick(&mut self, has_link: bool, cx: &Cx<'_>) {
        let elapsed = cx.now.monotonic.since(self.last_tick).min(MAX_TICK);
        self.last_tick = cx.now.monotonic;
        self.idle += elapsed;
        if has_link {
            self.idle_with_link += elapsed;
        }

        if let Some(target) = cx.replica.target() {
            let version = cx.store.version();
            let missing = target
                .iter()
                .map(|(author, last)| last.saturating_sub(version.of(author)));
            let missing = missing.fold(0, u64::saturating_add);
            if missing < std::mem::replace(&mut self.missing, missing) {
                self.restart();
            }
        }
    }

    /// Records the size of the arriving snapshot. A site that has stopped serving does not wait for one that keeps
    /// starting over.
    pub(super) const fn record_size(&mut self, size: usize, has_stopped: bool) {
        self.idle_with_link = 0;
        if size > self.size || !has_stopped {
            self.size = size;
            self.idle = 0;
        }
    }

    pub(super) const fn restart(&mut self) {
        self.idle = 0;
        self.idle_with_link = 0;
    }

    /// Ends the wait at once.
    pub(super) const fn expire(&mut self) {
        self.idle = RESUME_TIMEOUT;
    }

    pub(super) const fn record_retreat(&mut self) {
        self.size = 0;
        self.retreats = self.retreats.saturating_add(1);
    }

    pub(super) const fn record_switch(&mut self) {
        self.switches = self.switches.saturating_add(1);
    }

    /// Returns true if the snapshot may no longer keep the site from serving its own data.
    pub(super) fn is_too_long(&self) -> bool {
        self.idle >= backoff(STALL_TIMEOUT, self.retreats)
    }

    /// Returns true if the sender has given up too.
    pub(super) const fn is_expired(&self) -> bool {
        self.idle >= RESUME_TIMEOUT
    }

    /// Returns true if another peer may take the place of the source.
    pub(super) fn may_switch(&self, is_paused: bool) -> bool {
        let timeout = if is_paused {
            RELINK_TIMEOUT
        } else {
            STALL_TIMEOUT
        };
        self.idle_with_link >= backoff(timeout, self.switches)
    }
}

fn backoff(timeout: u64, failures: u32) -> u64 {
    timeout
        .saturating_mul(2_u64.saturating_pow(failures))
        .min(RESUME_TIMEOUT)
}
