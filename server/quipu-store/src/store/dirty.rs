//! The *dirty* keys: those whose latest changes may not be durable yet. A read of any other key need not wait for the disk.
//!
//! Two Bloom filters hold them. One takes the new changes, while the other waits until the WAL is durable up to its end.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;

/// The size of a filter. A clean key that shares its bit with a dirty one only waits in vain.
const WORDS: usize = 64;

type Filter = [u64; WORDS];

const NO_KEYS: Filter = [0; WORDS];
const ALL_KEYS: Filter = [u64::MAX; WORDS];

/// A superset of the dirty keys. In a new store, all keys are dirty.
pub struct DirtyKeys {
    open: Filter,
    sealed: Filter,
    /// The position of the WAL before which it has the changes of `sealed`, if there are any.
    sealed_end: Option<u64>,
}

impl Default for DirtyKeys {
    fn default() -> Self {
        Self {
            open: ALL_KEYS,
            sealed: NO_KEYS,
            sealed_end: None,
        }
    }
}

impl DirtyKeys {
    /// Returns the empty set.
    pub fn none() -> Self {
        Self {
            open: NO_KEYS,
            ..Self::default()
        }
    }

    /// Returns false if all changes under a stored name are durable.
    #[inline]
    pub fn may_contain(&self, name: &[u8]) -> bool {
        let (word, bit) = position_of(name);
        (self.open[word] | self.sealed[word]) & bit != 0
    }

    /// Returns true if all changes are durable.
    pub fn is_empty(&self) -> bool {
        self.sealed_end.is_none() && self.open == NO_KEYS
    }

    /// Records that the WAL has all changes so far before the position `end`.
    pub fn on_commit(&mut self, end: u64) {
        if self.sealed_end.is_none() && self.open != NO_KEYS {
            self.sealed = std::mem::replace(&mut self.open, NO_KEYS);
            self.sealed_end = Some(end);
        }
    }

    /// Records that the WAL is durable up to a position.
    pub fn on_durable(&mut self, position: u64) {
        if self.sealed_end.take_if(|end| *end <= position).is_some() {
            self.sealed = NO_KEYS;
        }
    }

    #[inline]
    pub(super) fn insert(&mut self, name: &[u8]) {
        let (word, bit) = position_of(name);
        self.open[word] |= bit;
    }

    pub(super) const fn insert_all(&mut self) {
        self.open = ALL_KEYS;
    }
}

/// Returns the index of a name's word in a filter, and its bit there.
#[inline]
fn position_of(name: &[u8]) -> (usize, u64) {
    let [word, bit, ..] = FixedState::default().hash_one(name).to_le_bytes();
    (usize::from(word) % WORDS, 1 << (bit % 64))
}
