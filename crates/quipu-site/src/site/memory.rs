//! The site's part in the runtime's memory limit: eviction, and the memory that is about to be freed.

use quipu_store::{LazyFree, Policy};

use super::Site;

/// The settings that choose the keys to evict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EvictionSettings {
    /// `maxmemory-policy`.
    pub policy: Policy,
    /// `maxmemory-samples`: the number of keys that are compared for each eviction.
    pub samples: usize,
}

/// The settings of the counters that the LFU policies compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LfuSettings {
    /// `lfu-log-factor`: the higher it is, the more slowly a counter grows.
    pub log_factor: u32,
    /// `lfu-decay-time`: the minutes after which a counter falls by one.
    pub decay_minutes: u32,
}

/// The result of [`Site::evict`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EvictionResult {
    /// The key with this stored name was removed.
    Evicted(Vec<u8>),
    /// No key was found yet, but the next attempts may find one.
    Searching,
    /// The policy allows no further removal.
    Exhausted,
}

/// Eviction.
impl Site {
    /// Returns the eviction policy and its number of samples.
    pub const fn eviction_settings(&self) -> EvictionSettings {
        let (policy, samples) = self.store.eviction.policy();
        EvictionSettings { policy, samples }
    }

    /// Changes the eviction settings, and forgets the candidates found so far.
    pub fn set_eviction_settings(&mut self, settings: EvictionSettings) {
        self.store.set_policy(settings.policy, settings.samples);
    }

    /// Returns true unless the policy is `noeviction`.
    pub fn has_eviction_policy(&self) -> bool {
        self.eviction_settings().policy != Policy::None
    }

    /// Returns the settings of the LFU counters.
    pub const fn lfu_settings(&self) -> LfuSettings {
        let [log_factor, decay_minutes] = self.store.keys.lfu_settings();
        LfuSettings {
            log_factor,
            decay_minutes,
        }
    }

    /// Changes the settings of the LFU counters.
    pub const fn set_lfu_settings(&mut self, settings: LfuSettings) {
        self.store
            .keys
            .set_lfu_settings([settings.log_factor, settings.decay_minutes]);
    }

    /// Returns the rank of the next key to evict. A server with several ranges evicts from the one with the lowest
    /// rank. It is `u64::MAX` while the search for a key goes on, and `None` if nothing can be evicted.
    pub fn eviction_rank(&mut self) -> Option<u64> {
        self.store.eviction_rank()
    }

    /// Tries to evict one key, and raises its keyspace event. The removal replicates to all sites.
    pub fn evict(&mut self) -> EvictionResult {
        match self.store.evict() {
            Some(name) => {
                self.store.raise('e', "evicted", &name);
                EvictionResult::Evicted(name)
            }
            None if self.store.eviction.is_searching(&self.store.keys) => EvictionResult::Searching,
            None => EvictionResult::Exhausted,
        }
    }
}

/// Memory outside the keys' values: spare capacity, removed values, and uncommitted changes.
impl Site {
    /// Returns the bytes that are allocated for future keys.
    pub fn spare_memory(&self) -> usize {
        self.store.keys.spare_memory()
    }

    /// Takes the large values that were removed. Dropping them can take seconds, so use another thread.
    #[inline]
    pub fn take_lazy_free(&mut self) -> LazyFree {
        self.store.keys.take_lazy_free()
    }

    /// Returns the encoded size of the changes that wait for the next [`Site::commit`], in bytes. The increments of
    /// the open frame do not count.
    #[inline]
    pub(crate) fn pending_bytes(&self) -> usize {
        self.store.pending_frames.uncommitted_bytes()
    }

    /// Returns the memory of the changes that wait for the next [`Site::commit`], without the values that they share by
    /// reference counting.
    pub fn pending_memory(&self) -> usize {
        self.store.pending_frames.unsent_memory()
    }
}
