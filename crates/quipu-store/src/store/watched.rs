//! Keys whose changes somebody has to know: for `WATCH` they are counted, for `CLIENT TRACKING` reported, and for clients that wait
//! for elements listed.

mod readers;

use std::collections::BTreeMap;

use super::Store;
use crate::database::RESERVED;
use readers::Readers;
pub use readers::Stale;

#[derive(Default)]
pub(crate) struct Watched {
    /// The number of changes and the number of watchers of each watched key.
    pub(crate) counts: BTreeMap<Vec<u8>, (u64, usize)>,
    /// The number of changes of the reserved key, which the server always has to know.
    reserved: u64,
    /// The watched keys for whose elements clients wait, with the number of clients, and true if the key is in `ready`.
    awaited: BTreeMap<Vec<u8>, (usize, bool)>,
    /// Those that have changed.
    ready: Vec<Vec<u8>>,
    /// True if the awaited names may belong to other databases than when their clients began to wait.
    is_swapped: bool,
    pub(crate) readers: Readers,
}

impl Watched {
    /// Returns true if nobody has to know of changes.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty() && !self.readers.is_on()
    }

    /// Notes that databases were exchanged.
    pub(crate) fn note_swap(&mut self) {
        self.is_swapped |= !self.awaited.is_empty();
        self.readers.note_all();
    }

    fn note_ready(&mut self, key: &[u8]) {
        if let Some((_, is_ready @ false)) = self.awaited.get_mut(key) {
            *is_ready = true;
            self.ready.push(key.to_vec());
        }
    }
}

impl Store {
    /// Starts to count the changes of a key, and returns the count so far. Each call needs one call of
    /// [`Store::unwatch`].
    pub fn watch(&mut self, key: &[u8]) -> u64 {
        let (changes, watchers) = self.watched.counts.entry(key.to_vec()).or_default();
        *watchers += 1;
        *changes
    }

    /// Ends one [`Store::watch`].
    pub fn unwatch(&mut self, key: &[u8]) {
        if let Some((_, watchers)) = self.watched.counts.get_mut(key) {
            *watchers -= 1;
            if *watchers == 0 {
                self.watched.counts.remove(key);
            }
        }
    }

    /// Lists a key from now on when it has changed. Each call needs one call of [`Store::end_wait`].
    pub fn await_key(&mut self, key: &[u8]) {
        self.watch(key);
        self.watched.awaited.entry(key.to_vec()).or_default().0 += 1;
    }

    /// Ends one [`Store::await_key`].
    pub fn end_wait(&mut self, key: &[u8]) {
        self.unwatch(key);
        if let Some((clients, _)) = self.watched.awaited.get_mut(key) {
            *clients -= 1;
            if *clients == 0 {
                self.watched.awaited.remove(key);
            }
        }
    }

    /// Returns true if an awaited key has changed, or databases were exchanged.
    #[inline]
    pub const fn has_ready(&self) -> bool {
        !self.watched.ready.is_empty() || self.watched.is_swapped
    }

    /// Returns true if databases were exchanged since the last call. Clients then wait for other stored names.
    pub const fn take_swapped(&mut self) -> bool {
        std::mem::replace(&mut self.watched.is_swapped, false)
    }

    /// Lists an awaited key as if it had changed.
    pub fn note_ready(&mut self, key: &[u8]) {
        self.watched.note_ready(key);
    }

    /// Takes the awaited keys that have changed since the last call, in this order.
    pub fn take_ready(&mut self) -> Vec<Vec<u8>> {
        let ready = std::mem::take(&mut self.watched.ready);
        for key in &ready {
            if let Some((_, is_ready)) = self.watched.awaited.get_mut(key) {
                *is_ready = false;
            }
        }
        ready
    }

    /// Takes over the clock, the format, the watched keys and missing values of a store that this one replaces. The watched
    /// keys count as changed.
    pub fn take_place_of(&mut self, old: &mut Self) {
        self.seal();
        (self.now, self.lag, self.id_time) = (old.now, old.lag, old.id_time);
        self.decisions.linked = std::mem::take(&mut old.decisions.linked);
        self.directories = std::mem::take(&mut old.directories);
        self.is_range = old.is_range;
        self.keys.set_time(old.now);
        self.write_format(old.format);
        self.note_time();
        self.watched = std::mem::take(&mut old.watched);
        self.watched.counts.values_mut().for_each(|(changes, _)| *changes += 1);
        self.watched.reserved += 1;
        self.watched.ready = self.watched.awaited.keys().cloned().collect();
        self.watched.note_swap();
        self.take_values_of(old);
        (self.may_flush, self.recent.max) = (false, old.recent.max);
        let (policy, samples) = old.policy();
        self.set_policy(policy, samples);
        self.set_counting(old.counting());
        old.end_save();
        if let Some(keys) = old.keys.replace() {
            old.keys.lazy_free.add(keys);
        }
        self.keys.lazy_free = std::mem::take(&mut old.keys.lazy_free);
    }

    /// Returns the number of changes of a watched key, or of the reserved one.
    pub fn changes_of(&self, key: &[u8]) -> u64 {
        if key == RESERVED {
            return self.watched.reserved;
        }
        self.watched.counts.get(key).map_or(0, |(changes, _)| *changes)
    }
}

/// Notes a change of a key, if it is watched or was read.
pub(crate) fn note_watched(watched: &mut Watched, key: &[u8]) {
    watched.reserved += u64::from(key == RESERVED);
    if let Some((changes, _)) = watched.counts.get_mut(key) {
        *changes += 1;
        watched.note_ready(key);
    }
    watched.readers.note(key);
}
