//! `maxmemory` for the whole server. Its ranges share one limit, so any of them can evict for the others.
//!
//! A *shard* is this server's copy of a range. Its *rank* is that of the next key that its policy would remove, and the
//! shard with the lowest rank should evict.

use std::time::Duration;

use super::{Server, Shards};
use crate::clock;
use crate::shard::Shard;
use crate::shard::eviction::MemoryStatus;

/// The time after which an eviction yields to clients.
const TIME_SLICE: Duration = Duration::from_micros(500);

/// The choice of the range that evicts.
///
/// The latest choice is compared with one other range at a time. It thus stays with the range whose keys the
/// policy removes first, and its cost does not grow with the number of ranges.
#[derive(Default)]
pub(super) struct EvictingRange {
    /// The range that was chosen last.
    range: u16,
    /// The index of the shard that was compared last.
    candidate: usize,
}

impl EvictingRange {
    /// Chooses the range that evicts next. Returns `None` if there are several ranges and none has a key to evict.
    fn choose(&mut self, shards: &mut Shards) -> Option<u16> {
        if !shards.has_several() {
            return Some(shards.first().range());
        }

        let ranked = |shard: &mut Shard| Some((shard.eviction_rank()?, shard.range()));
        let count = shards.iter().count();
        let latest = shards.get_mut(self.range).and_then(ranked);
        // The candidate is the next other shard, in round-robin order, that has a key to evict.
        let candidate = (0..count).find_map(|_| {
            self.candidate = (self.candidate + 1) % count;
            shards
                .iter_mut()
                .nth(self.candidate)
                .filter(|shard| shard.range() != self.range)
                .and_then(ranked)
        });

        // The lower rank evicts.
        (_, self.range) = latest.into_iter().chain(candidate).min()?;
        Some(self.range)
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
    let Ok((shard, global)) = server.shard_mut(range) else {
        return;
    };

    let status = match shard.check_memory(global) {
        Some(MemoryStatus::MustEvict) => {
            let begin = server.global.latency.begin();
            let status = evict(server);
            let now = server.now();
            server.global.latency.end("eviction-cycle", begin, now);
            status
        }
        Some(status) => status,
        None => return,
    };

    if let Ok((shard, global)) = server.shard_mut(range) {
        shard.set_memory_status(global, status);
    }
}

/// Returns true while eviction must wait in any shard: memory is about to be freed, or clients are paused.
pub(crate) fn is_eviction_blocked(server: &Server) -> bool {
    server
        .shards
        .iter()
        .any(|shard| shard.is_eviction_blocked(&server.global))
}

/// Evicts keys for one time slice, or until there is enough room. Returns `Full` if no key can be evicted, and
/// `Reclaiming` if the time is up or eviction must wait.
fn evict(server: &mut Server) -> MemoryStatus {
    let begin = clock::instant();
    while begin.elapsed() < TIME_SLICE && !is_eviction_blocked(server) {
        let Server {
            shards,
            global,
            evicting,
            ..
        } = server;
        let has_several = shards.has_several();
        let Some(shard) = evicting
            .choose(shards)
            .and_then(|range| shards.get_mut(range))
        else {
            return MemoryStatus::Full;
        };

        match shard.evict(global) {
            MemoryStatus::WithinLimit => return MemoryStatus::WithinLimit,
            MemoryStatus::Full if !has_several => return MemoryStatus::Full,
            _ => {}
        }
    }
    MemoryStatus::Reclaiming
}
