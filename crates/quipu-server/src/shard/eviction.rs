//! `maxmemory`: evicting keys if there is a policy for that, and refusing commands otherwise.
//!
//! Before commands run, keys are evicted for one time slice. If that does not suffice, a background task continues
//! between the clients' turns. Meanwhile, commands that need memory wait, and all others run. Commands that need memory
//! also wait while another thread frees removed values.
//!
//! `server/eviction.rs` chooses the range that evicts.
//!
//! The speculative store (draft) of an elected home holds copies of keys. They never cause an eviction or an error,
//! because they are freed first. This is called *releasing* the draft.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use quipu_site::{EvictionResult, Input, Rejection};
use quipu_store::SharedBytes;
use tokio::sync::Notify;

use super::Shard;
use super::global::Global;
use crate::clock;
use crate::config::Config;
use crate::metrics::process::allocated;

/// The minimum time between two warnings about full memory, in milliseconds.
const WARNING_INTERVAL: u64 = 60_000;

/// The number of keys that are evicted between two checks of the time slice.
const KEYS_PER_CHECK: usize = 16;

/// The minimum time between two releases of the draft that leave memory over the limit, in milliseconds. Meanwhile the
/// size of new copies is subtracted from the used memory. A cache is always at its limit, and would otherwise release
/// the draft after each decision.
const RELEASE_INTERVAL: u64 = 50;

/// The time for which a range's report that its draft has copies stays valid, in milliseconds.
const TWO_TICKS: u64 = 200;

/// The time for which all ranges release their drafts at each tick after memory was full, in milliseconds.
const PRESSURE_DURATION: u64 = 10_000;

/// Coordinates the release of drafts between a server's ranges, which share one limit. Times are monotonic.
#[derive(Default)]
pub(super) struct DraftReleases {
    /// The time until which each leader releases its draft at each tick.
    pressure_until: u64,
    /// The time until which some draft may still have copies to release. Eviction waits until then.
    pending_until: u64,
}

/// The memory that one range excludes from the limit. It is part of a sum for all ranges, until it is dropped.
struct ExcludedShare {
    bytes: u64,
    sum: Rc<Cell<u64>>,
}

impl ExcludedShare {
    fn new(bytes: u64, sum: &Rc<Cell<u64>>) -> Self {
        sum.set(sum.get() + bytes);
        Self {
            bytes,
            sum: Rc::clone(sum),
        }
    }
}

impl Drop for ExcludedShare {
    fn drop(&mut self) {
        self.sum.set(self.sum.get() - self.bytes);
    }
}

/// The state of the eviction in one shard.
#[derive(Default)]
pub(super) struct Eviction {
    /// True while the status is [`MemoryStatus::Reclaiming`].
    is_evicting: bool,
    /// Wakes the task that continues the eviction.
    wake: Rc<Notify>,
    /// The time at which the latest warning about full memory was logged.
    last_warning: Option<u64>,
    /// Other threads hold clones of this while they free large removed values.
    freeing: Arc<()>,
    /// The monotonic time until which the draft is not released again.
    next_release: u64,
    /// This range's share of the excluded memory, as last published to the server's other ranges.
    share: Option<ExcludedShare>,
}

/// The result of comparing the used memory with `maxmemory`, before or after an eviction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemoryStatus {
    /// No eviction is needed. Also used if one is needed but the WAL is unwritable, which refuses writes by itself.
    WithinLimit,
    /// Memory is over the limit, and keys must be evicted now.
    MustEvict,
    /// Memory is over the limit, but more keys can be evicted, or memory is about to be freed. Commands that need
    /// memory wait.
    Reclaiming,
    /// Memory is over the limit, and no key may be evicted. Commands that need memory fail.
    Full,
}

impl Shard {
    /// Returns the memory that counts against `maxmemory`, in bytes. It excludes spare capacity for keys, and changes
    /// on their way to a commit, the WAL or other sites, because eviction would not free these.
    pub(crate) fn used_memory(&self, global: &Global) -> u64 {
        let of_others = global.excluded_total.get()
            - self.eviction.share.as_ref().map_or(0, |share| share.bytes);
        // These belong to the process, so they are not part of any range's share.
        let common = (global.broker.feed_memory() + SharedBytes::memory_in_transit()) as u64;
        allocated(global.config.allocated)
            .saturating_sub(self.excluded_memory() + of_others + common)
    }

    /// Returns this range's memory that does not count against `maxmemory`, in bytes.
    fn excluded_memory(&self) -> u64 {
        let own = self.host.site.spare_memory() + self.host.site.uncommitted_bytes();
        own as u64 + self.link_memory() + self.wal_memory()
    }

    /// Publishes this range's excluded memory to the other ranges. They share one limit, and must not evict keys for it.
    pub(super) fn share_excluded_memory(&mut self, global: &Global) {
        if global.config.ranges.is_some() {
            let bytes = self.excluded_memory();
            self.eviction.share = Some(ExcludedShare::new(bytes, &global.excluded_total));
        }
    }

    /// Returns the memory of this range's messages to and from other sites, in bytes.
    pub(crate) fn link_memory(&self) -> u64 {
        (self.links.memory() + self.held_messages.memory() + self.read_replicas.memory()) as u64
    }

    /// Returns the memory of the changes on their way to the WAL, without large values in transit, in bytes.
    pub(crate) fn wal_memory(&self) -> u64 {
        (self.host.site.pending_memory() + self.host.wal.memory()) as u64
    }

    /// Compares the used memory with the limit, after freeing removed values and, if needed, the draft's copies. Also
    /// updates the peak. Returns `None` while a script is paused or the site is loading.
    pub(crate) fn check_memory(&mut self, global: &mut Global) -> Option<MemoryStatus> {
        global.counters.peak = global.counters.peak.max(self.used_memory(global));
        if global.script.is_paused() || self.host.site.is_loading() {
            return None;
        }

        self.free_lazily();
        // Another thread can end between the two checks, so their order matters.
        let is_freeing = self.is_freeing();
        if !(self.exceeds_limit(global) && self.release_draft_and_recheck(global)) {
            return Some(MemoryStatus::WithinLimit);
        }

        // The range that evicts measures the memory again.
        self.share_excluded_memory(global);
        Some(if is_freeing || awaits_draft_release(global) {
            MemoryStatus::Reclaiming
        } else if !self.policy_allows_eviction() {
            MemoryStatus::Full
        } else if self.host.wal.disk().has_error() {
            // The WAL could not take the removals. Writes are refused for that reason.
            MemoryStatus::WithinLimit
        } else {
            MemoryStatus::MustEvict
        })
    }

    /// Applies a memory status: commands that need memory then run, wait or fail. Wakes the eviction task if it has
    /// work.
    pub(crate) fn set_memory_status(&mut self, global: &mut Global, status: MemoryStatus) {
        self.eviction.is_evicting = status == MemoryStatus::Reclaiming;
        if self.eviction.is_evicting {
            self.eviction.wake.notify_one();
        }

        let is_full = status == MemoryStatus::Full;
        if is_full != self.is_full() {
            self.step(global, Input::Full(is_full));
            self.warn_if_full(is_full);
        }
    }

    /// Releases the draft, unless that was done within [`RELEASE_INTERVAL`], and asks the other ranges to release
    /// theirs. Call this when memory is over the limit. Returns true if it still is.
    fn release_draft_and_recheck(&mut self, global: &mut Global) -> bool {
        let now = clock::monotonic();
        global.draft_releases.pressure_until = now + PRESSURE_DURATION;
        if self.host.site.copied_bytes().is_none() || now < self.eviction.next_release {
            return true;
        }

        self.host.site.release_copies();
        let exceeds_limit = self.exceeds_limit(global);
        if exceeds_limit {
            self.eviction.next_release = clock::monotonic() + RELEASE_INTERVAL;
        }
        exceeds_limit
    }

    /// Releases the draft if any range has recently exceeded the limit. Otherwise records that this draft has copies.
    /// Call it at each tick.
    pub(super) fn release_draft_for_other_ranges(&mut self, global: &mut Global) {
        if global.config.ranges.is_none() || self.host.site.copied_bytes().is_none() {
            return;
        }

        let now = clock::monotonic();
        if now < global.draft_releases.pressure_until {
            self.host.site.release_copies();
        } else {
            global.draft_releases.pending_until = now + TWO_TICKS;
        }
    }

    /// Returns true while too much memory is used, and more will soon be free.
    #[inline]
    pub(crate) const fn is_evicting(&self) -> bool {
        self.eviction.is_evicting
    }

    /// Returns the notification for the task that continues to evict.
    pub(crate) const fn eviction_waker(&self) -> &Rc<Notify> {
        &self.eviction.wake
    }

    /// Returns true if this site evicts keys when its memory is full.
    pub(crate) fn may_evict(&self, config: &Config) -> bool {
        config.max_memory > 0 && self.host.site.has_eviction_policy()
    }

    /// Counts the keys that other sites have removed as possible evictions, for the summary of a migration. `before` is
    /// the earlier value of `remote_removals`. Nothing is counted if every other member is known not to evict.
    pub(super) fn count_remote_evictions(&mut self, global: &mut Global, before: u64) {
        let removed = self.host.site.remote_removals().saturating_sub(before);
        let non_evicting = self.links.all().filter(|link| !link.may_evict());
        if removed > 0 && non_evicting.count() + 1 < self.host.site.members().len() {
            global.migration.count_removed(removed);
        }
    }

    /// Returns true while commands that need memory are refused.
    pub(crate) fn is_full(&self) -> bool {
        self.host.site.rejection(true) == Some(Rejection::Full)
    }

    /// Logs that commands are refused if `is_full`, at most once a minute.
    fn warn_if_full(&mut self, is_full: bool) {
        let now = clock::monotonic();
        let is_due = self
            .eviction
            .last_warning
            .is_none_or(|last_warning| last_warning + WARNING_INTERVAL < now);
        if is_full && is_due {
            self.eviction.last_warning = Some(now);
            self.logger
                .warn("memory is full: commands that need more memory are refused");
        }
    }

    /// Returns true if the limit is exceeded. A read replica never evicts. Client buffers have their own limit: if
    /// they counted here, one slow reader would cause evictions at all sites.
    fn exceeds_limit(&self, global: &Global) -> bool {
        let max = if self.host.site.is_read_replica() {
            0
        } else {
            global.config.max_memory
        };
        let excess = self
            .used_memory(global)
            .saturating_sub(global.clients.budget().total())
            .saturating_sub(max);

        if max == 0 || excess == 0 {
            return false;
        }

        // Right after a release, the draft's new copies do not count.
        match self.host.site.copied_bytes() {
            Some(copies) if clock::monotonic() < self.eviction.next_release => excess > copies,
            _ => true,
        }
    }

    /// Returns true if the policy may evict keys now. It may not while a snapshot is being received, because that
    /// memory is needed only briefly, and an evicted key is gone at all sites.
    fn policy_allows_eviction(&self) -> bool {
        self.host.site.has_eviction_policy() && !self.host.site.is_receiving_snapshot()
    }

    /// Returns the rank of the key that this range would remove next, or `None` if it can remove none. The range with
    /// the lowest rank evicts first.
    pub(crate) fn eviction_rank(&mut self) -> Option<u64> {
        let can_evict = self.policy_allows_eviction()
            && !self.host.site.is_loading()
            && !self.host.wal.disk().has_error();
        if can_evict {
            self.host.site.eviction_rank()
        } else {
            None
        }
    }

    /// Evicts up to [`KEYS_PER_CHECK`] keys, and stops early once memory is within the limit.
    pub(crate) fn evict(&mut self, global: &Global) -> MemoryStatus {
        // The commit writes the removals.
        self.request_commit();
        let status = (0..KEYS_PER_CHECK).find_map(|_| self.evict_one(global));
        self.share_excluded_memory(global);
        status.unwrap_or(MemoryStatus::Reclaiming)
    }

    /// Tries to evict one key. Returns `None` if it did, and memory is still over the limit.
    fn evict_one(&mut self, global: &Global) -> Option<MemoryStatus> {
        match self.host.site.evict() {
            EvictionResult::Evicted(_) => {}
            EvictionResult::Searching => return Some(MemoryStatus::Reclaiming),
            EvictionResult::Exhausted => return Some(MemoryStatus::Full),
        }

        self.publish_events(global);
        self.free_lazily();

        (!self.exceeds_limit(global)).then_some(MemoryStatus::WithinLimit)
    }

    /// Returns true while eviction must wait: memory is about to be freed, or clients are paused.
    pub(crate) fn is_eviction_blocked(&self, global: &Global) -> bool {
        self.is_freeing() || awaits_draft_release(global) || global.pause.is_active()
    }

    /// Returns true while other threads free large removed values.
    pub(crate) fn is_freeing(&self) -> bool {
        Arc::strong_count(&self.eviction.freeing) > 1
    }

    /// Frees large removed values in a thread of its own: millions of keys take seconds.
    pub(super) fn free_lazily(&mut self) {
        let lazy_free = self.host.site.take_lazy_free();
        if !lazy_free.is_empty() {
            let freeing = Arc::clone(&self.eviction.freeing);
            std::thread::spawn(move || {
                drop(lazy_free);
                drop(freeing);
            });
        }
    }
}

/// Returns true while the draft of some range may have copies that it will release at its next tick.
fn awaits_draft_release(global: &Global) -> bool {
    global.draft_releases.pending_until > 0
        && clock::monotonic() < global.draft_releases.pending_until
}
