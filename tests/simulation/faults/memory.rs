//! Full memory: a site evicts keys that decisions use, or refuses the commands that need more.

use quipu_site::{EvictionResult, EvictionSettings, Input};
use quipu_store::{EvictionOrder, Policy};

use crate::cluster::{Cluster, Task};

/// Keys with a TTL that both plain writes and decisions change. Eviction may take them at any time.
pub(crate) const CACHES: [&str; 3] = ["cache0", "cache1", "cache2"];

/// A TTL that outlasts the run, in milliseconds.
pub(crate) const CACHE_TTL: u64 = 600_000;

impl Cluster {
    /// Frees memory as a server with `volatile-random` does: first the draft's copies, and then some keys.
    pub(crate) fn evict(&mut self, at: usize) {
        if !self.is_serving(at) {
            return;
        }
        self.set_time(at);
        self.site(at).release_copies();
        self.site(at).set_eviction_settings(EvictionSettings {
            policy: Policy::Expiring(EvictionOrder::Random),
            samples: 5,
        });

        for _ in 0..self.rng.u8(..3) {
            let holder = self.lock_holder(at);
            let EvictionResult::Evicted(name) = self.site(at).evict() else {
                break;
            };
            self.record_eviction(at, &name, holder.as_deref());
        }
        self.commit(at);
    }

    /// Makes a site's memory full for some milliseconds, so that it refuses commands as with `noeviction`.
    pub(crate) fn fill_memory(&mut self, at: usize, millis: u64) {
        if self.is_serving(at) {
            self.site(at).release_copies();
            self.step(at, Input::Full(true));
            self.schedule_task(at, millis, Task::FreeMemory);
        }
    }
}
