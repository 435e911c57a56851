//! The fields of one hash in the order of their expiries.
//!
//! An expired field stays in the table until no site can have extended its TTL. Meanwhile its cell is left
//! out of the set of visible cells, so that counts and scans need no filter.

use crate::causal::{HELD, NEVER};
use crate::collections::{Cells, Timeline};
use crate::types::string::expiry::Timing;

/// The expiry of a field, and its cell. A field with marks to free, or with hidden values beside newer ones, also has
/// an entry at time 0.
pub(crate) type ScheduleEntry = (u64, u32);

/// The fields of a hash that store an expiry.
#[derive(Clone, Default)]
pub(super) struct Schedule {
    entries: Timeline,
    /// The time up to which expired fields are hidden.
    now: u64,
}

/// A summary of the expiries of a hash's fields, by which the keyspace indexes the hash.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FieldTimes {
    /// True if some field has expiry metadata.
    pub(crate) has_annotations: bool,
    /// The time at which the next field expires.
    pub(crate) next: Option<u64>,
    /// True if some field has expired content or marks that are not freed yet, or has expiry metadata but no value.
    pub(crate) has_hidden: bool,
    /// True if some expiry is [held](HELD): the Redis that this site replicates decides when it passes.
    pub(crate) has_held: bool,
}

impl FieldTimes {
    /// Returns true if a block cannot hold the fields.
    pub(crate) const fn needs_table(self) -> bool {
        self.has_hidden || self.has_held
    }
}

impl Schedule {
    pub(super) fn memory(&self) -> usize {
        size_of::<Self>() + Timeline::BYTES_PER_ENTRY * self.entries.len()
    }

    /// Records that the expiry of the field at a cell has changed.
    pub(super) fn replace(&mut self, cell: u32, old: Option<Timing>, new: Option<Timing>) {
        let entries_of = |timing: Timing| {
            let cleanup = (timing.cleanup > 0).then_some((0, cell));
            [Some((timing.until, cell)), cleanup]
        };

        for entry in old.into_iter().flat_map(entries_of).flatten() {
            self.entries.remove(entry);
        }
        for entry in new.into_iter().flat_map(entries_of).flatten() {
            self.entries.insert(entry);
        }
    }

    /// Removes the fields that have expired since the last call from `visible`, and returns their number. If the
    /// clock was set back, makes fields visible again, and returns 0.
    pub(super) fn set_time(&mut self, now: u64, visible: &mut Cells) -> usize {
        let before = std::mem::replace(&mut self.now, now);
        let between = self.from((before.min(now).saturating_add(1), 0));
        let cells = between
            .take_while(|(until, _)| *until <= before.max(now))
            .map(|(_, cell)| cell);

        if now < before {
            for cell in cells {
                visible.insert(cell);
            }
            return 0;
        }

        let mut count = 0;
        for cell in cells {
            visible.remove(cell);
            count += 1;
        }
        count
    }

    pub(super) const fn now(&self) -> u64 {
        self.now
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the entries from `entry` on.
    pub(super) fn from(&self, entry: ScheduleEntry) -> impl Iterator<Item = ScheduleEntry> {
        self.entries.from(entry)
    }

    pub(super) fn times(&self) -> FieldTimes {
        let first = |time| {
            self.from((time, 0))
                .next()
                .map(|(until, _)| until)
                .filter(|until| *until != NEVER)
        };
        FieldTimes {
            has_annotations: true,
            next: first(self.now.saturating_add(1)),
            has_hidden: first(0).is_some_and(|until| until <= self.now),
            has_held: first(HELD).is_some(),
        }
    }
}
