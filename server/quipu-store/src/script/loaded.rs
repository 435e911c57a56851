//! The function libraries that have run, with their variables.
//!
//! Each library of each store has an interpreter of its own. Its variables are therefore invisible to scripts and to
//! other stores, and a garbage collection visits only them. Interpreters cannot leave their thread, so they are kept
//! here and not in the store.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::script::state::{Hash, Scripts};

/// Maximum memory of the loaded libraries of a thread, in bytes. Beyond it, the largest are unloaded.
const MAX_BYTES: usize = 128 << 20;

/// The level `LOG_WARNING`.
const WARNING: u8 = 3;

/// A library of one store.
#[derive(Clone)]
pub(super) struct LibraryKey {
    /// While this reference exists, no other store gets the same address.
    store: Weak<()>,
    hash: Hash,
}

impl LibraryKey {
    pub(super) fn new(scripts: &Scripts, hash: &Hash) -> Self {
        Self {
            store: Arc::downgrade(scripts.identity()),
            hash: *hash,
        }
    }

    fn sort_key(&self) -> (usize, Hash) {
        (self.store.as_ptr().addr(), self.hash)
    }
}

/// The interpreters of the libraries that do not run now.
pub(super) struct LoadedLibraries<T> {
    /// Each has its key, and its size in bytes.
    all: BTreeMap<(usize, Hash), (LibraryKey, usize, T)>,
    bytes: usize,
}

impl<T> LoadedLibraries<T> {
    pub(super) const fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            bytes: 0,
        }
    }

    pub(super) fn put(&mut self, key: LibraryKey, bytes: usize, interpreter: T) {
        self.bytes += bytes;
        if let Some((_, replaced, _)) = self.all.insert(key.sort_key(), (key, bytes, interpreter)) {
            self.bytes -= replaced;
        }
    }

    pub(super) fn take(&mut self, key: &LibraryKey) -> Option<T> {
        let (_, bytes, interpreter) = self.all.remove(&key.sort_key())?;
        self.bytes -= bytes;
        Some(interpreter)
    }

    /// Unloads the libraries of the store of `scripts` for which `exists` is false, and all libraries of dropped
    /// stores.
    pub(super) fn retain(&mut self, scripts: &Scripts, exists: impl Fn(&Hash) -> bool) {
        self.all.retain(|_, (key, ..)| match key.store.upgrade() {
            Some(store) => !Arc::ptr_eq(&store, scripts.identity()) || exists(&key.hash),
            None => false,
        });
        self.bytes = self.all.values().map(|(_, bytes, _)| bytes).sum();
    }

    /// Unloads the largest libraries until the others are within the limit, and logs that.
    pub(super) fn shrink(&mut self, scripts: &mut Scripts) {
        while self.is_full()
            && let Some((key, bytes, _)) = self
                .all
                .values()
                .max_by_key(|(key, bytes, _)| (*bytes, key.hash))
        {
            let key = key.clone();
            let limit = MAX_BYTES >> 20;
            let text = format!(
                "function libraries hold more than {limit} MB; the variables of one with {bytes} bytes are reset"
            );
            scripts.log(WARNING, text);
            self.take(&key);
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes > MAX_BYTES
    }
}
