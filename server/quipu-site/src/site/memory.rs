//! The site's part in the runtime's memory limit: eviction, and the memory that is about to be freed.

use quipu_store::{LazyFree, Policy, Store};

use super::Site;
use crate::shared_log::SharedLog;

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
        let (policy, samples) = self.store.policy();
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
    pub(crate) fn eviction_rank(&mut self) -> Option<u64> {
        self.store.eviction_rank()
    }

    /// Tries to evict one key, and raises its keyspace event. The removal replicates to all sites.
    pub fn evict(&mut self) -> EvictionResult {
        match self.store.evict() {
            Some(name) => {
                self.store.raise('e', "evicted", &name);
                EvictionResult::Evicted(name)
            }
            None if self.store.is_searching_for_eviction() => EvictionResult::Searching,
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

    /// Returns the memory of the frames that wait for their causal dependencies, in bytes.
    pub fn buffered_memory(&self) -> u64 {
        self.replica.buffer().memory()
    }

    /// Returns the stores that arriving snapshots fill, for checkers that measure a site's memory.
    pub fn incoming_stores(&self) -> impl Iterator<Item = &Store> {
        let download = self.shared_log.as_ref().and_then(SharedLog::incoming_store);
        self.snapshots.incoming_stores().chain(download)
    }

    /// Returns true while a snapshot or a backlog of frames arrives. A backlog ends at a fixed point, so a site that
    /// keeps lagging does not count.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.snapshots.is_receiving()
            || self.snapshots.rejoin.is_merging()
            || self.peers.linked().any(|(_, peer)| peer.offers_backlog())
            || self
                .shared_log
                .as_ref()
                .is_some_and(SharedLog::is_catching_up)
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
