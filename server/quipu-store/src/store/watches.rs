//! Keys whose changes are counted for `WATCH`, or queued for blocked clients.
//!
//! A key on which clients block is *awaited*. It becomes *ready* when it changes, as in Redis.

use std::collections::BTreeMap;

use crate::database::RESERVED;

/// The keys that clients watch or wait for.
#[derive(Default)]
pub struct Watches {
    /// The number of changes and the number of watchers of each watched key.
    counts: BTreeMap<Vec<u8>, (u64, usize)>,
    /// The number of changes of the reserved key, which is always watched.
    reserved: u64,
    /// The keys on which clients are blocked, each with the number of clients, and true if the key is in `ready`.
    awaited: BTreeMap<Vec<u8>, (usize, bool)>,
    /// The awaited keys that have changed.
    ready: Vec<Vec<u8>>,
    /// True if the awaited names may belong to other databases than when their clients began to wait.
    is_swapped: bool,
}

impl Watches {
    /// Starts to count a key's changes, and returns the count so far. Each needs one [`Self::unwatch`].
    pub fn watch(&mut self, key: &[u8]) -> u64 {
        let (changes, watchers) = self.counts.entry(key.to_vec()).or_default();
        *watchers += 1;
        *changes
    }

    /// Ends one [`Self::watch`].
    pub fn unwatch(&mut self, key: &[u8]) {
        if let Some((_, watchers)) = self.counts.get_mut(key) {
            *watchers -= 1;
            if *watchers == 0 {
                self.counts.remove(key);
            }
        }
    }

    /// Returns the number of keys that have a watcher other than blocked clients.
    pub fn count_watched(&self) -> usize {
        let blocked = |key| self.awaited.get(key).map_or(0, |(clients, _)| *clients);
        self.counts
            .iter()
            .filter(|(key, (_, watchers))| *watchers > blocked(*key))
            .count()
    }

    /// Watches a key for a blocked client, so that its changes make it ready. Each call needs one [`Self::end_wait`].
    pub fn await_key(&mut self, key: &[u8]) {
        self.watch(key);
        self.awaited.entry(key.to_vec()).or_default().0 += 1;
    }

    /// Ends one [`Self::await_key`].
    pub fn end_wait(&mut self, key: &[u8]) {
        self.unwatch(key);
        if let Some((clients, _)) = self.awaited.get_mut(key) {
            *clients -= 1;
            if *clients == 0 {
                self.awaited.remove(key);
            }
        }
    }

    /// Returns true if an awaited key has changed, or databases were exchanged.
    #[inline]
    pub const fn has_ready(&self) -> bool {
        !self.ready.is_empty() || self.is_swapped
    }

    /// Returns true if, since the last call, databases were swapped or the whole content was replaced while clients
    /// were blocked. They may then have to await other stored names.
    pub const fn take_swapped(&mut self) -> bool {
        std::mem::replace(&mut self.is_swapped, false)
    }

    /// Makes an awaited key ready, as if it had changed.
    pub fn mark_ready(&mut self, key: &[u8]) {
        if let Some((_, is_ready @ false)) = self.awaited.get_mut(key) {
            *is_ready = true;
            self.ready.push(key.to_vec());
        }
    }

    /// Takes the awaited keys that have changed since the last call, in the order of their first change.
    pub fn take_ready(&mut self) -> Vec<Vec<u8>> {
        let ready = std::mem::take(&mut self.ready);
        for key in &ready {
            if let Some((_, is_ready)) = self.awaited.get_mut(key) {
                *is_ready = false;
            }
        }
        ready
    }

    /// Returns the number of changes of a watched key, or of the reserved one.
    pub fn changes_of(&self, key: &[u8]) -> u64 {
        if key == RESERVED {
            return self.reserved;
        }
        self.counts.get(key).map_or(0, |(changes, _)| *changes)
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Returns true if clients watch or await a key.
    pub(crate) fn has(&self, key: &[u8]) -> bool {
        self.counts.contains_key(key)
    }

    /// Returns the keys that clients watch or await.
    pub(crate) fn names(&self) -> Vec<Vec<u8>> {
        self.counts.keys().cloned().collect()
    }

    pub(crate) const fn is_swapped(&self) -> bool {
        self.is_swapped
    }

    /// Counts a change of a key, and marks it as ready if clients wait for it.
    pub(super) fn on_change(&mut self, key: &[u8]) {
        self.reserved += u64::from(key == RESERVED);
        if let Some((changes, _)) = self.counts.get_mut(key) {
            *changes += 1;
            self.mark_ready(key);
        }
    }

    /// Counts a change of the watched keys for which `has_changed` is true.
    pub(super) fn on_changes_where(&mut self, has_changed: impl Fn(&[u8]) -> bool) {
        let changed: Vec<_> = self
            .counts
            .keys()
            .filter(|key| has_changed(key))
            .cloned()
            .collect();
        for key in &changed {
            self.on_change(key);
        }
    }

    pub(super) fn on_swap(&mut self) {
        self.is_swapped |= !self.awaited.is_empty();
    }

    /// Counts a change of every watched key and of the reserved one, and makes all awaited keys ready. Call it after
    /// the whole content was replaced.
    pub(crate) fn on_all_replaced(&mut self) {
        self.counts
            .values_mut()
            .for_each(|(changes, _)| *changes += 1);
        self.reserved += 1;
        self.ready = self.awaited.keys().cloned().collect();
        self.on_swap();
    }
}
