//! The space in a shared log with a size limit.
//!
//! A snapshot is due after a quarter of the limit, and its completion trims what the previous one covers. The log thus
//! stays about half empty. A burst can still fill it. The refused site then *makes room*: it trims what the newest
//! snapshot covers, and saves another snapshot if that is not enough. Neither step needs an append.

use std::ops::Range;

use crate::protocol::MonotonicTime;

/// The approximate size of the subject, header and index entry that the engine stores with a message, in bytes.
pub(super) const MESSAGE_OVERHEAD: u64 = 100;

/// The bounds of the time that other sites leave to the usual author of snapshots to make room, in milliseconds.
pub(super) const HEAD_START: Range<u64> = 300..1500;

/// The time between two attempts to append to a full log, in milliseconds.
const RETRY_AFTER: u64 = 200;

/// The time after which a full log counts as unavailable, in milliseconds. Until then, writes wait for it.
const MAX_WAIT: u64 = 10_000;

/// The size of the shared log, as far as a site knows it.
#[derive(Default)]
pub(super) struct LogSpace {
    /// The size limit, in bytes.
    limit: Option<u64>,
    /// The size that the engine has last reported, plus that of the messages read since.
    used: u64,
    full: Option<FullLog>,
}

/// The state of a site whose appends are refused.
struct FullLog {
    since: MonotonicTime,
    retry_at: MonotonicTime,
    /// The time from which this site makes room. `None` while the next append must show whether a trim was enough.
    make_room_at: Option<MonotonicTime>,
    is_stalled: bool,
}

impl LogSpace {
    pub(super) const fn record_usage(&mut self, used: u64, limit: u64) {
        self.used = used;
        self.limit = Some(limit);
    }

    pub(super) const fn count_message(&mut self, size: u64) {
        self.used += size;
    }

    /// Records a refused append. This site begins to make room after `delay` milliseconds.
    pub(super) fn on_refused(&mut self, now: MonotonicTime, delay: u64) {
        let full = self.full.get_or_insert(FullLog {
            since: now,
            retry_at: now,
            make_room_at: Some(now + delay),
            is_stalled: false,
        });
        full.retry_at = now + RETRY_AFTER;
        full.make_room_at.get_or_insert(now);
        full.is_stalled = now.since(full.since) >= MAX_WAIT;
    }

    pub(super) const fn on_trim(&mut self) {
        if let Some(full) = &mut self.full {
            full.make_room_at = None;
        }
    }

    /// Records that no append waits for room. Returns true if the site was stalled.
    pub(super) fn clear(&mut self) -> bool {
        self.full.take().is_some_and(|full| full.is_stalled)
    }

    /// Returns the growth of the log after which a snapshot is due, in bytes.
    pub(super) fn max_growth(&self) -> u64 {
        self.limit.map_or(u64::MAX, |limit| limit / 4)
    }

    /// Returns true if old messages should be removed without the usual delay.
    pub(super) fn is_scarce(&self) -> bool {
        self.used >= self.max_growth()
    }

    pub(super) fn may_append(&self, now: MonotonicTime) -> bool {
        self.full.as_ref().is_none_or(|full| now >= full.retry_at)
    }

    pub(super) fn must_make_room(&self, now: MonotonicTime) -> bool {
        let time = self.full.as_ref().and_then(|full| full.make_room_at);
        time.is_some_and(|time| now >= time)
    }

    /// Returns true if appends have been refused for [`MAX_WAIT`].
    pub(super) fn is_stalled(&self) -> bool {
        self.full.as_ref().is_some_and(|full| full.is_stalled)
    }
}
