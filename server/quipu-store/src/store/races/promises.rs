//! The promises of this site's latest replies, in a direct-mapped cache.
//!
//! A slot has the 64-bit hash of a key and a promise, and the number of the change that made the promise. A new
//! promise overwrites its slot. Nothing needs to be removed, because a promise is obsolete for every author that
//! has seen its change. A lost promise can hide a race, but never causes a false report.

use std::hash::{BuildHasher, Hash};

use foldhash::fast::FixedState;

/// The number of slots. Each takes 16 bytes.
const SLOTS: usize = 4096;

/// The direction in which a write has changed a collection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Added,
    Removed,
}

/// A statement about a key that a reply has made, and that a concurrent write can contradict.
#[derive(Clone, Copy)]
pub(super) enum Promise {
    /// This write added or removed the member with this hash, and no earlier write had done so.
    Member(Direction, u64),
    /// The bit at an offset was 0.
    BitSet(u32),
    /// The key did not exist.
    Created,
    /// The key existed.
    Deleted,
    /// The key existed, and another site has incremented it meanwhile.
    DeletedCounter,
    /// The write was conditional on the existence of the key, or of the field with this hash.
    Updated(Option<u64>),
    /// The reply was the previous string.
    Swapped,
    /// The reply was the length of the list.
    Pushed,
    /// The client with this id has changed the number of members. This becomes [`Promise::Counted`] if it counts them.
    Resized(Direction, u64),
    /// The client with this id has counted the members. This becomes [`Promise::Counted`] if it adds one right
    /// afterwards.
    Checked(u64),
    /// The reply was the number of members, next to a write of the same client.
    Counted(Direction),
}

/// The hash of a stored name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct KeyHash(u64);

/// The latest promises.
pub(super) struct Promises {
    /// The hash of a promise and the number of its change. Allocated for the first promise.
    slots: Vec<[u64; 2]>,
    hasher: FixedState,
}

impl Promises {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            slots: Vec::new(),
            hasher: FixedState::with_seed(seed),
        }
    }

    /// Remembers that the change with a number has made a promise.
    #[inline]
    pub(super) fn insert(&mut self, key: KeyHash, promise: Promise, number: u64) {
        let (slot, hash) = Self::locate(key, promise);
        if self.slots.len() != SLOTS {
            self.slots = vec![[0; 2]; SLOTS];
        }
        self.slots[slot] = [hash, number];
    }

    /// Removes a promise that was made after the change `seen`, and returns the number of its change.
    pub(super) fn take(&mut self, key: KeyHash, promise: Promise, seen: u64) -> Option<u64> {
        let number = self.find(key, promise, seen)?;
        let (slot, _) = Self::locate(key, promise);
        self.slots[slot] = [0; 2];
        Some(number)
    }

    /// Returns the number of the change that has made a promise, if it came after the change `seen`.
    pub(super) fn find(&self, key: KeyHash, promise: Promise, seen: u64) -> Option<u64> {
        let (slot, hash) = Self::locate(key, promise);
        let &[found, number] = self.slots.get(slot)?;
        (found == hash && number > seen).then_some(number)
    }

    #[inline]
    pub(super) fn hash(&self, key: &[u8]) -> KeyHash {
        KeyHash(self.hasher.hash_one(key))
    }

    /// Returns the promise to have added or removed a member.
    #[inline]
    pub(super) fn of_member(&self, direction: Direction, member: impl Hash) -> Promise {
        Promise::Member(direction, self.hasher.hash_one(member))
    }

    /// Returns the promise to have updated a field.
    pub(super) fn of_update(&self, field: &[u8]) -> Promise {
        Promise::Updated(Some(self.hasher.hash_one(field)))
    }

    /// Returns the slot and the hash of a promise.
    #[inline]
    #[expect(clippy::cast_possible_truncation, reason = "the slot is below `SLOTS`")]
    fn locate(KeyHash(key): KeyHash, promise: Promise) -> (usize, u64) {
        let (tag, detail) = match promise {
            Promise::Member(direction, member) => (direction as u64, member),
            Promise::Resized(direction, client) => (2 + direction as u64, client),
            Promise::Counted(direction) => (4 + direction as u64, 0),
            Promise::BitSet(at) => (6, at.into()),
            Promise::Created => (7, 0),
            Promise::Deleted => (8, 0),
            Promise::Swapped => (9, 0),
            Promise::Pushed => (10, 0),
            Promise::Checked(client) => (11, client),
            Promise::DeletedCounter => (12, 0),
            Promise::Updated(field) => (15, field.unwrap_or(0)),
        };
        // Fibonacci hashing: the high bits of the product depend on all bits of the promise.
        let hash = (key.rotate_left(32) ^ (detail << 4 | tag)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((hash >> (u64::BITS - SLOTS.ilog2())) as usize, hash)
    }
}
