//! Counts of keys: those in memory, those that have expired or were evicted, and those that reading commands have found or missed.

use super::Store;
use crate::command::Command;
use crate::database::RESERVED;

/// Counts since the start, or since [`Store::forget_lookups`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Lookups {
    /// Keys that reading commands have found.
    pub found: u64,
    /// Keys that did not exist.
    pub missed: u64,
    /// Keys whose expiry has passed.
    pub expired: u64,
    /// Keys that were removed because memory was full.
    pub evicted: u64,
    /// Keys that received changes have deleted. An eviction at another site is such a change.
    pub removed: u64,
}

impl Store {
    /// Returns the counts of lookups.
    pub const fn lookups(&self) -> Lookups {
        Lookups { expired: self.keys.expired, ..self.lookups }
    }

    /// Returns the number of keys that clients can see.
    pub fn len(&self) -> usize {
        self.keys.len() - usize::from(self.has(RESERVED))
    }

    /// Returns true if there is no key that clients can see.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of keys in memory, with removed ones whose removal is not known everywhere yet.
    pub fn remembered(&self) -> usize {
        self.keys.table().len()
    }

    /// Returns the number of keys with an expiry.
    pub fn expiring(&self) -> usize {
        self.keys.expiring()
    }

    /// Begins to count lookups anew.
    pub fn forget_lookups(&mut self) {
        (self.lookups, self.keys.expired) = Default::default();
    }

    /// Counts the keys of a client's command, if it only reads. Call this before the command.
    #[inline]
    pub fn count_lookups(&mut self, command: &Command, arguments: &[&[u8]]) {
        if command.writes || command.keys.0 == 0 {
            return;
        }
        if command.keys == (1, 1, 1) {
            self.count_lookup(arguments.first());
        } else {
            command.keys_in(arguments).for_each(|at| self.count_lookup(arguments.get(at)));
        }
    }

    #[inline]
    fn count_lookup(&mut self, key: Option<&&[u8]>) {
        if key.is_some_and(|key| self.has(&self.name_of(key))) {
            self.lookups.found += 1;
        } else {
            self.lookups.missed += 1;
        }
    }
}
