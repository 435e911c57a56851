//! The memory of a process. The server's [`Evictor`](quipu_site::Evictor) enforces its limit, and each eviction is checked.
//!
//! In place of an allocator's count, the simulator adds up the keys of the store, those of arriving snapshots, and the
//! frames that wait for their dependencies.

use quipu_site::{EvictionSettings, MonotonicTime, Process, Site};
use quipu_store::{Policy, Store, draft};

use super::storage::Storage;
use super::{Cluster, Continuation, SimulatedHost};
use crate::workloads::text;

/// The number of turns after which an eviction yields to other events.
const TIME_SLICE: u8 = 8;

/// `maxmemory` and its policy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryLimit {
    pub(crate) bytes: u64,
    pub(crate) policy: Policy,
}

/// A process during one call of its evictor.
struct EvictionCycle<'a> {
    host: &'a mut SimulatedHost,
    limit: u64,
    now: MonotonicTime,
    turns: u8,
    /// The memory of the site's keys before the next eviction.
    data: u64,
    /// The evicted keys, each with that memory.
    evicted: Vec<(Vec<u8>, u64)>,
}

impl Process for EvictionCycle<'_> {
    type Disk = Storage;
    type Client = Continuation;

    fn hosts(&mut self) -> impl Iterator<Item = (u16, &mut SimulatedHost)> {
        std::iter::once((0, &mut *self.host))
    }

    fn limit(&self) -> u64 {
        self.limit
    }

    fn excess(&self) -> u64 {
        used_memory(self.host).saturating_sub(self.limit)
    }

    fn now(&self) -> MonotonicTime {
        self.now
    }

    fn is_freeing(&self) -> bool {
        false
    }

    fn must_yield(&mut self) -> bool {
        self.data = memory_of(self.host.site().inspect());
        self.turns += 1;
        self.turns > TIME_SLICE
    }

    fn on_evicted(&mut self, _: u16, key: &[u8]) {
        self.evicted.push((key.to_vec(), self.data));
        self.data = memory_of(self.host.site().inspect());
    }
}

impl Cluster {
    /// Evicts keys or refuses commands, as the server does before commands and after each tick. An eviction is a
    /// violation unless the site's own keys exceed the limit.
    pub(crate) fn enforce_memory_limit(&mut self, at: usize) {
        let Some(MemoryLimit {
            bytes: limit,
            policy,
        }) = self.profile.memory
        else {
            return;
        };
        if self.site(at).eviction_settings().policy != policy {
            self.site(at)
                .set_eviction_settings(EvictionSettings { policy, samples: 5 });
        }

        let holder = self.lock_holder(at);
        let now = self.clocks(at).monotonic;
        let machine = &mut self.machines[at];
        let mut cycle = EvictionCycle {
            host: machine.host.as_mut().expect("the site runs"),
            limit,
            now,
            turns: 0,
            data: 0,
            evicted: Vec::new(),
        };
        machine.evictor.enforce(&mut cycle, 0);

        let evicted = cycle.evicted;
        for (key, data) in &evicted {
            self.record_eviction(at, key, holder.as_deref());
            if *data <= limit {
                self.fail(format!(
                    "s{at} evicts a key, although its data takes only {data} of {limit} bytes"
                ));
            }
        }
        if !evicted.is_empty() {
            self.commit(at);
        }
    }

    /// Tells the checks about an evicted key, before its removal is committed. `holder` is the earlier
    /// [holder of the lock](Self::lock_holder).
    pub(crate) fn record_eviction(&mut self, at: usize, key: &[u8], holder: Option<&str>) {
        self.trace(|| format!("s{at} evicts {}", key.escape_ascii()));
        self.count_event("evicted keys");
        self.counts.record_eviction(key);
        self.excuse_events(at, Some(key));

        // As in Redis, an evicted lock is free. Any other holder must keep it.
        if key == b"lock"
            && let Some(holder) = holder.and_then(|client| client.parse().ok())
        {
            self.clients.locks.release(holder);
        }
    }

    /// Returns the client that holds the lock, as far as a site knows.
    pub(crate) fn lock_holder(&mut self, at: usize) -> Option<String> {
        self.is_readable(at)
            .then(|| text(self.call(at, "GET lock")))?
    }

    /// Tells a site that is catching up whether its memory is used up, and records its peak.
    pub(super) fn measure_memory(&mut self, at: usize) {
        let Some(limit) = self.profile.memory else {
            return;
        };

        let host = self.host(at);
        let used = if host.is_catching_up() {
            total_memory(host.site())
        } else {
            0
        };
        host.set_lacks_memory(used > limit.bytes);
        let peak = &mut self.machines[at].catch_up_peak;
        *peak = used.max(*peak);
    }
}

/// Returns the memory that counts against the limit.
fn used_memory(host: &SimulatedHost) -> u64 {
    let site = host.site();
    let allocated = total_memory(site) + (site.spare_memory() + site.uncommitted_bytes()) as u64;
    allocated.saturating_sub(host.excluded_memory())
}

fn total_memory(site: &Site) -> u64 {
    let stores = site.incoming_stores().chain([site.inspect()]);
    stores.map(memory_of).sum::<u64>() + site.buffered_memory()
}

fn memory_of(store: &Store) -> u64 {
    draft::memory(store).1 as u64
}
