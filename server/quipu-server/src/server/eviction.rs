//! `maxmemory` for the whole server: the runtime of the [`Evictor`](quipu_site::Evictor), which makes the decisions.
//!
//! Before commands run, keys are evicted for one time slice. If that does not suffice, a background task continues
//! between the clients' turns. Meanwhile, commands that need memory wait, and all others run.

use std::rc::Rc;
use std::time::{Duration, Instant};

use quipu_site::{MonotonicTime, Process};

use super::{Server, Shards};
use crate::clock;
use crate::registry::Outgoing;
use crate::shard::global::Global;
use crate::shard::{Shard, ShardHost};
use crate::storage::wal::FileWal;

/// The time after which an eviction yields to clients.
const TIME_SLICE: Duration = Duration::from_micros(500);

/// The server during one call of the evictor.
struct EvictionCycle<'a> {
    shards: &'a mut Shards,
    global: &'a Global,
    /// The range that is about to run commands.
    range: u16,
    /// The beginning of the time slice, once keys must be evicted.
    began: Option<Instant>,
}

impl Process for EvictionCycle<'_> {
    type Disk = FileWal;
    type Client = Rc<Outgoing>;

    fn hosts(&mut self) -> impl Iterator<Item = (u16, &mut ShardHost)> {
        self.shards
            .iter_mut()
            .map(|shard| (shard.range(), &mut shard.host))
    }

    fn limit(&self) -> u64 {
        self.global.config.max_memory
    }

    fn excess(&self) -> u64 {
        let shard = self.shards.get(self.range);
        let measure = || shard.map_or(0, |shard| shard.excess_memory(self.global));
        match measure() {
            0 => 0,
            // A buffer that another thread frees during a measurement is in the total, but is not subtracted.
            first => first
                .min(measure())
                .saturating_sub(self.shards.sum(Shard::memory_of_threads)),
        }
    }

    fn now(&self) -> MonotonicTime {
        MonotonicTime(clock::monotonic())
    }

    fn is_freeing(&self) -> bool {
        self.shards.iter().any(Shard::is_freeing)
    }

    fn must_yield(&mut self) -> bool {
        if self.began.is_none()
            && let Some(shard) = self.shards.get_mut(self.range)
        {
            shard.log_eviction(self.global);
        }

        let began = self.began.get_or_insert_with(clock::instant);
        began.elapsed() >= TIME_SLICE || self.global.pause.is_active()
    }

    fn on_evicted(&mut self, range: u16, _: &[u8]) {
        if let Some(shard) = self.shards.get_mut(range) {
            shard.on_evicted(self.global);
        }
    }
}

/// Evicts keys before a range runs commands. Does nothing without a memory limit, or if the allocator does not report
/// its usage (`config.allocated`).
#[inline]
pub(crate) fn make_room(server: &mut Server, range: u16) {
    if server.global.config.max_memory > 0 && server.global.config.allocated.is_some() {
        enforce_maxmemory(server, range);
    }
}

/// Runs the eviction again if a range's memory is full. Returns true if it was full and no longer is.
#[cold]
pub(crate) fn recheck_if_full(server: &mut Server, range: u16) -> bool {
    let is_full = |server: &Server| server.shards.get(range).is_some_and(Shard::is_full);
    if !is_full(server) {
        return false;
    }

    enforce_maxmemory(server, range);
    !is_full(server)
}

/// Evicts keys for up to one time slice if memory is over the limit. If none can be evicted, the range refuses commands
/// that need memory. Evicts nothing while a script is paused or the range is loading.
pub(crate) fn enforce_maxmemory(server: &mut Server, range: u16) {
    let Server {
        shards,
        global,
        evictor,
        ..
    } = server;
    let Some(shard) = shards.get_mut(range) else {
        return;
    };
    global.counters.peak = global.counters.peak.max(shard.used_memory(global));
    if global.script.is_paused() {
        return;
    }

    shard.free_lazily();
    let was_full = shard.is_full();
    if global.config.max_memory > 0 && shard.excess_memory(global) > 0 {
        // The disk threads of other ranges may have enlarged their buffers.
        for shard in shards.iter_mut() {
            shard.share_excluded_memory(global);
        }
    }

    let mut cycle = EvictionCycle {
        shards,
        global,
        range,
        began: None,
    };
    let status = evictor.enforce(&mut cycle, range);
    let began = cycle.began;

    if let Some(shard) = shards.get_mut(range) {
        shard.set_memory_status(status, was_full);
        if let Some(began) = began {
            global
                .latency
                .record("eviction-cycle", began.elapsed(), shard.host.site().now());
        }
    }
}

/// Returns true while eviction must wait: memory is about to be freed, or clients are paused.
pub(crate) fn is_eviction_blocked(server: &Server) -> bool {
    server.shards.iter().any(Shard::is_freeing) || server.global.pause.is_active()
}
