//! The fields of one hash in the order of their expiries.
//!
//! An expired field stays in the table until no site can have extended its TTL. Meanwhile its cell is not among
//! those with a value, so that counts and scans need no filter.

use std::collections::BTreeSet;

use crate::causal::{HELD, NEVER};
use crate::collections::Cells;
use crate::types::string::expiry::Timing;

/// The expiry of a field, and its cell. A field with something to clean up also has a place at the time 0.
pub(crate) type Place = (u64, u32);

/// The fields of a hash that store an expiry.
#[derive(Clone, Default)]
pub(super) struct Schedule {
    places: BTreeSet<Place>,
    /// The time up to which expired fields are hidden.
    now: u64,
}

/// The facts about the expiries of a hash's fields by which the keyspace finds the hash.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct FieldTimes {
    /// True if some field has notes on expiries.
    pub(crate) has_notes: bool,
    /// The time at which the next field expires.
    pub(crate) next: Option<u64>,
    /// True if some field has expired content that is not removed yet.
    pub(crate) has_hidden: bool,
    /// True if some expiry is held for a followed Redis.
    pub(crate) has_held: bool,
}

impl FieldTimes {
    /// Returns true if a block cannot hold the fields.
    pub(crate) const fn needs_table(self) -> bool {
        self.has_hidden || self.has_held
    }
}

impl Schedule {
    /// Notes that the expiry of the field at a cell has changed.
    pub(super) fn replace(&mut self, cell: u32, old: Option<Timing>, new: Option<Timing>) {
        let places = |timing: Timing| {
            [
                Some((timing.until, cell)),
                (timing.cleanup > 0).then_some((0, cell)),
            ]
        };
        for place in old.into_iter().flat_map(places).flatten() {
            self.places.remove(&place);
        }
        self.places
            .extend(new.into_iter().flat_map(places).flatten());
    }

    /// Takes the fields that have expired by `now` out of `visible`, and returns their number. If the clock was
    /// set back, it puts fields back.
    pub(super) fn set_time(&mut self, now: u64, visible: &mut Cells) -> usize {
        let before = std::mem::replace(&mut self.now, now);
        let between = self.from((before.min(now).saturating_add(1), 0));
        let cells = between
            .take_while(|(until, _)| *until <= before.max(now))
            .map(|(_, cell)| cell);
        if now < before {
            cells.for_each(|cell| visible.insert(cell));
            return 0;
        }
        cells.map(|cell| visible.remove(cell)).count()
    }

    pub(super) const fn now(&self) -> u64 {
        self.now
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// Returns the fields from a place on.
    pub(super) fn from(&self, place: Place) -> impl Iterator<Item = Place> {
        self.places.range(place..).copied()
    }

    pub(super) fn times(&self) -> FieldTimes {
        let first = |time| {
            self.from((time, 0))
                .next()
                .map(|(until, _)| until)
                .filter(|until| *until != NEVER)
        };
        FieldTimes {
            has_notes: true,
            next: first(self.now.saturating_add(1)),
            has_hidden: first(0).is_some_and(|until| until <= self.now),
            has_held: first(HELD).is_some(),
        }
    }
}
