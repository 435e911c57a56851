//! The index of the keys whose hashes have fields with expiries. It finds the fields to hide or remove, and those
//! whose held TTL must become a real one.

use std::collections::BTreeSet;

use crate::types::FieldTimes;

/// The cells of these keys, indexed by the work that is due for them.
#[derive(Default)]
pub(crate) struct FieldIndex {
    /// The keys with a field that is not hidden yet and has an expiry, as (earliest such expiry, cell).
    upcoming: BTreeSet<(u64, u32)>,
    /// The keys with expired fields that are not removed yet.
    with_hidden: BTreeSet<u32>,
    /// The keys with a field whose expiry is [held](crate::causal::HELD).
    with_held: BTreeSet<u32>,
    /// The number of keys in which some field has expiry metadata.
    count: usize,
}

impl FieldIndex {
    /// The average memory for each key, in a B-tree of times and cells.
    pub(super) const BYTES_PER_KEY: usize = 32;

    /// Updates the index for the key at a cell, from its `FieldTimes` before and after a change.
    pub(super) fn update(&mut self, cell: u32, old: FieldTimes, new: FieldTimes) {
        self.count =
            self.count + usize::from(new.has_annotations) - usize::from(old.has_annotations);

        if let Some(time) = old.next {
            self.upcoming.remove(&(time, cell));
        }
        self.upcoming.extend(new.next.map(|time| (time, cell)));

        for (cells, is_member) in [
            (&mut self.with_hidden, new.has_hidden),
            (&mut self.with_held, new.has_held),
        ] {
            if is_member {
                cells.insert(cell);
            } else {
                cells.remove(&cell);
            }
        }
    }

    /// Returns a key with a field that has expired by a time and is not hidden yet.
    #[inline]
    pub(super) fn due(&self, now: u64) -> Option<u32> {
        let &(time, cell) = self.upcoming.first()?;
        (time <= now).then_some(cell)
    }

    /// Returns all keys with a field that has expired by a time and is not hidden yet.
    pub(super) fn all_due(&self, now: u64) -> impl Iterator<Item = u32> {
        self.upcoming
            .range(..=(now, u32::MAX))
            .map(|(_, cell)| *cell)
    }

    /// Returns true if no field has expiry metadata.
    #[inline]
    pub(crate) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns true if some visible field has an expiry.
    pub(crate) fn has_any(&self) -> bool {
        !self.upcoming.is_empty()
    }

    /// Returns the keys with expired fields that are not removed yet.
    pub(crate) const fn with_hidden(&self) -> &BTreeSet<u32> {
        &self.with_hidden
    }

    /// Returns the keys with a field whose expiry is [held](crate::causal::HELD) while the commands of a Redis are
    /// replayed.
    pub(crate) const fn with_held(&self) -> &BTreeSet<u32> {
        &self.with_held
    }
}
