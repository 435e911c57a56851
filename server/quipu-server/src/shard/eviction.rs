//! The measurement of a shard's memory, and its part in an eviction. `server/eviction.rs` runs the eviction.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use quipu_site::{MemoryStatus, Rejection};
use quipu_store::SharedBytes;
use tokio::sync::Notify;

use super::Shard;
use super::global::Global;
use crate::clock;
use crate::config::Config;
use crate::metrics::process::{allocated, available_memory};

/// The minimum time between two warnings about full memory, in milliseconds.
const WARNING_INTERVAL: u64 = 60_000;

/// The memory up to which a server without `maxmemory` keeps its keys beside an arriving snapshot, or 0 if it is
/// unknown. The other half is left to the allocator's overhead and to other processes.
static DEFAULT_ROOM: LazyLock<u64> = LazyLock::new(|| available_memory() / 2);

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
    /// The time at which this range has last needed an eviction.
    last_needed: Option<u64>,
    /// Other threads hold clones of this while they free large removed values.
    freeing: Arc<()>,
    /// This range's share of the excluded memory, as last published to the server's other ranges.
    share: Option<ExcludedShare>,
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
        self.host.excluded_memory() + self.link_memory() + self.wal_memory()
    }

    /// Publishes this range's excluded memory to the other ranges. They share one limit, and must not evict keys for it.
    pub(crate) fn share_excluded_memory(&mut self, global: &Global) {
        if global.config.ranges.is_some() {
            let bytes = self.excluded_memory();
            self.eviction.share = Some(ExcludedShare::new(bytes, &global.excluded_total));
        }
    }

    /// Returns the memory of this range's messages to and from other sites, in bytes.
    pub(crate) fn link_memory(&self) -> u64 {
        let queued =
            self.links.memory() + self.held_messages.memory() + self.read_replicas.memory();
        (queued + self.host.site().transfer_memory()) as u64
    }

    /// Returns the memory of the changes on their way to the WAL, without large values in transit, in bytes.
    pub(crate) fn wal_memory(&self) -> u64 {
        (self.host.site().pending_memory() + self.host.wal().memory()) as u64
    }

    /// Returns the bytes that have arrived from the shared log, and that the site has not seen yet.
    fn read_ahead_memory(&self) -> u64 {
        self.nats().map_or(0, |session| session.engine.read_ahead())
    }

    /// Returns the memory that other threads hold for this range, and that [`Self::excess_memory`] still includes.
    pub(crate) fn memory_of_threads(&self) -> u64 {
        let share = self.eviction.share.as_ref();
        let unshared = share.map_or(0, |share| {
            self.excluded_memory().saturating_sub(share.bytes)
        });
        unshared + self.read_ahead_memory() + self.host.wal().disk().queued_snapshot_bytes()
    }

    /// Returns the used memory beyond `maxmemory`, in bytes. Client buffers have their own limit: if they counted here,
    /// one slow reader would cause evictions at all sites.
    pub(crate) fn excess_memory(&self, global: &Global) -> u64 {
        self.used_memory(global)
            .saturating_sub(global.clients.budget().total())
            .saturating_sub(global.config.max_memory)
    }

    /// Tells the site whether there is room for more of a second copy of its keys.
    pub(super) fn report_memory(&mut self, global: &Global) {
        let lacks_memory = match global.config.max_memory {
            0 => *DEFAULT_ROOM > 0 && allocated(global.config.allocated) > *DEFAULT_ROOM,
            _ => self.excess_memory(global) > 0,
        };
        self.host.set_lacks_memory(lacks_memory);
    }

    /// Applies a memory status: commands that need memory then run, wait or fail. Wakes the eviction task if it has
    /// work.
    pub(crate) fn set_memory_status(&mut self, status: MemoryStatus, was_full: bool) {
        self.eviction.is_evicting = status == MemoryStatus::Reclaiming;
        if self.eviction.is_evicting {
            self.eviction.wake.notify_one();
        }

        if status == MemoryStatus::Full && !was_full {
            self.warn_of_full_memory();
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
        config.max_memory > 0 && self.host.site().has_eviction_policy()
    }

    /// Counts the keys that other sites have removed as possible evictions, for the summary of a migration. `before` is
    /// the earlier value of `remote_removals`. Nothing is counted if every other member is known not to evict.
    pub(super) fn count_remote_evictions(&mut self, global: &mut Global, before: u64) {
        let removed = self.host.site().remote_removals().saturating_sub(before);
        let non_evicting = self.links.all().filter(|link| !link.may_evict());
        if removed > 0 && non_evicting.count() + 1 < self.host.site().members().len() {
            global.migration.count_removed(removed);
        }
    }

    /// Returns true while commands that need memory are refused.
    pub(crate) fn is_full(&self) -> bool {
        self.host.site().rejection(true) == Some(Rejection::Full)
    }

    /// Logs that commands are refused, at most once a minute.
    fn warn_of_full_memory(&mut self) {
        let now = clock::monotonic();
        let is_due = self
            .eviction
            .last_warning
            .is_none_or(|last_warning| last_warning + WARNING_INTERVAL < now);
        if is_due {
            self.eviction.last_warning = Some(now);
            self.logger
                .warn("memory is full: commands that need more memory are refused");
        }
    }

    /// Logs the parts of the memory before keys are evicted, unless that was needed within the last minute. The limit
    /// applies to all that is not listed, so an unknown buffer shows as a difference from the size of the keys.
    pub(crate) fn log_eviction(&mut self, global: &Global) {
        let now = clock::monotonic();
        let previous = self.eviction.last_needed.replace(now);
        if previous.is_some_and(|previous| now < previous + WARNING_INTERVAL) {
            return;
        }

        let site = self.host.site();
        let own_share = self.eviction.share.as_ref().map_or(0, |share| share.bytes);
        let parts = [
            ("maxmemory", global.config.max_memory),
            ("allocated", allocated(global.config.allocated)),
            ("spare", site.spare_memory() as u64),
            ("early_frames", site.buffered_memory()),
            ("raft_entries", site.uncommitted_bytes() as u64),
            ("links", self.link_memory()),
            ("wal", self.wal_memory()),
            ("shared_log", self.read_ahead_memory()),
            ("snapshot", self.host.wal().disk().queued_snapshot_bytes()),
            ("in_transit", SharedBytes::memory_in_transit() as u64),
            ("feeds", global.broker.feed_memory() as u64),
            ("clients", global.clients.budget().total()),
            ("other_ranges", global.excluded_total.get() - own_share),
        ];
        let parts = parts.map(|(name, bytes)| format!("{name}={bytes}"));
        self.logger.notice(format!(
            "memory is over the limit, so eviction begins: {}",
            parts.join(" ")
        ));
    }

    /// Returns true if this site will evict nothing for the changes that it has: they fit, or no key is left to evict.
    pub(crate) fn has_finished_evicting(&self, global: &Global) -> bool {
        !self.host.is_catching_up() && (self.excess_memory(global) == 0 || self.is_full())
    }

    /// Publishes the event of an evicted key, frees its value, and schedules the commit of its removal.
    pub(crate) fn on_evicted(&mut self, global: &Global) {
        self.request_commit();
        self.publish_events(global);
        self.free_lazily();
        self.share_excluded_memory(global);
    }

    /// Returns true while other threads free large removed values.
    pub(crate) fn is_freeing(&self) -> bool {
        Arc::strong_count(&self.eviction.freeing) > 1
    }

    /// Frees large removed values in a thread of its own: millions of keys take seconds.
    pub(crate) fn free_lazily(&mut self) {
        let lazy_free = self.host.site_mut().take_lazy_free();
        if !lazy_free.is_empty() {
            let freeing = Arc::clone(&self.eviction.freeing);
            std::thread::spawn(move || {
                drop(lazy_free);
                drop(freeing);
            });
        }
    }
}
