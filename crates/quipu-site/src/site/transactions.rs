//! The site's part in `WATCH` and `EXEC`. The runtime queues the commands of a transaction, and runs them.

use quipu_store::{BatchErrors, Mode};

use super::Site;
use crate::home::routing::Placement;

/// A key with its state at the time of `WATCH`. Each one must be passed to [`Site::unwatch`].
#[derive(Debug)]
pub struct WatchedKey {
    name: Vec<u8>,
    /// The number of changes of the key when the watch began.
    changes: u64,
    existed: bool,
}

impl WatchedKey {
    /// Returns the key's stored name.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
}

impl Site {
    /// Begins to watch the key with a stored name.
    pub fn watch(&mut self, name: Vec<u8>) -> WatchedKey {
        WatchedKey {
            changes: self.store.watches.watch(&name),
            existed: self.store.has(&name),
            name,
        }
    }

    /// Ends a watch.
    pub fn unwatch(&mut self, key: &WatchedKey) {
        self.store.watches.unwatch(&key.name);
    }

    /// Returns true if a key has changed or expired since its watch began.
    pub fn has_changed(&self, key: &WatchedKey) -> bool {
        let has_expired = || key.existed && !self.store.has(&key.name);
        self.store.watches.changes_of(&key.name) != key.changes || has_expired()
    }

    /// Announces to all sites that a transaction at the home relies on a watched key, so that they can report
    /// their concurrent writes as races. Does nothing for a key without a home or in the mode `strong`, if no other
    /// writer is known, or if the format is too old.
    pub fn announce_watched(&mut self, name: &[u8]) {
        if quipu_store::can_race(&self.store)
            && self.placement_of_key(name, Mode::Decisions) != Placement::Everywhere
        {
            quipu_store::announce_watched(&mut self.store, name);
        }
    }

    /// Returns a collector for the errors of a deduplicated batch: a transaction that begins with this call of
    /// `QUIPU.FROM`. Returns `None` unless the call names a client's outbox as its source. Also returns `None` if the
    /// errors cannot be stored: the format is too old, or their key would be in another range.
    pub fn begin_batch(&self, call: &[&[u8]]) -> Option<BatchErrors> {
        BatchErrors::begin(&self.store, call)
    }
}
