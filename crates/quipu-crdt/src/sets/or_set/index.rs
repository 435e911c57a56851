//! An index from elements to their dots: a hash table of locations that does not hold the elements themselves.
//!
//! A *location* is a row and a dot's counter in the dot store, where a *row* holds the entries of one replica.
//! Comparisons read the element there. A location also holds the element's hash, so that the table can grow, and skip
//! nearly all other elements, without reading an element. An element with several dots has several locations.

use core::borrow::Borrow;
use core::hash::{BuildHasher, Hash};
use core::num::NonZeroU64;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use smallvec::SmallVec;

use crate::Dot;
use crate::causality::dot_fun::{Entry, Leaving, Rows};

/// A hash table with the location of each live dot.
#[derive(Clone)]
pub(super) struct Index {
    locations: HashTable<Location>,
    /// The number of different elements.
    elements: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Location {
    counter: NonZeroU64,
    row: u32,
    hash: u32,
}

/// 32 bits of a hash of the element, the same in every run.
#[inline]
#[expect(clippy::cast_possible_truncation, reason = "the halves")]
pub(super) fn hash_of<T: Hash + ?Sized>(element: &T) -> u32 {
    let hash = FixedState::default().hash_one(element);
    (hash ^ (hash >> 32)) as u32
}

impl Index {
    /// Builds the index of these entries. `len` is their number.
    pub(super) fn of<'a, T: Eq + Hash + 'a>(
        rows: &Rows<'_, T>,
        len: usize,
        entries: impl Iterator<Item = Entry<'a, T>>,
    ) -> Self {
        let mut index = Self {
            locations: HashTable::with_capacity(len),
            elements: 0,
        };
        entries.for_each(|entry| index.insert(rows, &entry));
        index
    }

    pub(super) const fn element_count(&self) -> usize {
        self.elements
    }

    #[inline]
    pub(super) fn contains<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> bool {
        // Compares only hashes first, which is fast. Different elements rarely have the same hash.
        let first = self
            .locations
            .find(spread(hash), |location| location.hash == hash);
        first.is_some_and(|location| {
            location.refers_to(rows, hash, element) || self.contains_slow(rows, hash, element)
        })
    }

    /// The slow path of [`Index::contains`], after a hash collision.
    #[inline(never)]
    fn contains_slow<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> bool {
        self.locations_of(rows, hash, element).next().is_some()
    }

    /// The dots of an element, in any order.
    pub(super) fn dots_of<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> impl Iterator<Item = Dot> {
        self.locations_of(rows, hash, element)
            .filter_map(|location| rows.dot(location.row, location.counter))
    }

    /// Adds an entry.
    pub(super) fn insert<T: Eq + Hash>(&mut self, rows: &Rows<'_, T>, entry: &Entry<'_, T>) {
        let location = Location::of(entry);
        self.elements += usize::from(!self.contains(rows, location.hash, entry.value));
        self.insert_location(location);
    }

    /// Adds an element that has no other dot.
    #[inline]
    pub(super) fn insert_new(&mut self, hash: u32, row: u32, counter: NonZeroU64) {
        self.elements += 1;
        self.insert_location(Location { counter, row, hash });
    }

    /// Removes entries, which must still be in their rows.
    pub(super) fn remove_all<T: Eq + Hash>(
        &mut self,
        rows: &Rows<'_, T>,
        leaving: &Leaving<'_, T>,
    ) {
        let each_has_one_dot = self.elements == self.locations.len();

        // All locations are looked up before the first is removed, so that the CPU can overlap the memory
        // accesses.
        let found = leaving
            .entries()
            .filter_map(|entry| self.find(Location::of(&entry)));
        for bucket in found.collect::<SmallVec<[usize; 2]>>() {
            if let Ok(entry) = self.locations.get_bucket_entry(bucket) {
                let (location, _) = entry.remove();
                let is_elsewhere = !each_has_one_dot && self.holds_element_of(rows, location);
                self.elements -= usize::from(!is_elsewhere);
            }
        }

        self.shrink();
    }

    /// Removes all dots of an element and returns them. They must still be in their rows.
    pub(super) fn take<T: Borrow<Q>, Q: Eq + ?Sized>(
        &mut self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> SmallVec<[Dot; 1]> {
        let locations: SmallVec<[Location; 2]> =
            self.locations_of(rows, hash, element).copied().collect();
        self.elements -= usize::from(!locations.is_empty());
        locations
            .iter()
            .for_each(|location| self.remove_location(*location));
        locations
            .iter()
            .filter_map(|location| rows.dot(location.row, location.counter))
            .collect()
    }

    #[inline]
    fn locations_of<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> impl Iterator<Item = &Location> {
        self.locations
            .iter_hash(spread(hash))
            .filter(move |location| location.refers_to(rows, hash, element))
    }

    #[inline]
    fn insert_location(&mut self, location: Location) {
        if self.locations.len() == self.locations.capacity() {
            self.grow();
        }
        self.locations
            .insert_unique(spread(location.hash), location, |location| {
                spread(location.hash)
            });
    }

    /// Grows the table to four times its size, or to twice its size if it is already large. Each growth
    /// rehashes all locations.
    #[inline(never)]
    fn grow(&mut self) {
        let len = self.locations.len();
        let more = if len < 1 << 15 { len * 3 } else { len };
        self.locations
            .reserve(more, |location| spread(location.hash));
    }

    fn remove_location(&mut self, location: Location) {
        if let Ok(entry) = self
            .locations
            .find_entry(spread(location.hash), |other| *other == location)
        {
            entry.remove();
        }
        self.shrink();
    }

    /// The bucket that a location is in.
    #[inline]
    fn find(&self, location: Location) -> Option<usize> {
        self.locations
            .find_bucket_index(spread(location.hash), |other| *other == location)
    }

    /// True if the index has a location for the element at `location`, which must still be in its row.
    fn holds_element_of<T: Eq>(&self, rows: &Rows<'_, T>, location: Location) -> bool {
        rows.get(location.row, location.counter)
            .is_some_and(|element| self.contains(rows, location.hash, element))
    }

    /// Shrinks the table if it is less than an eighth full.
    fn shrink(&mut self) {
        // Memory follows the number of elements, with enough spare room that alternating adds and removes do
        // not resize the table.
        if self.locations.len() * 8 < self.locations.capacity() {
            self.locations
                .shrink_to(self.locations.len() * 2, |location| spread(location.hash));
        }
    }
}

impl Location {
    #[inline]
    fn of<T: Hash>(entry: &Entry<'_, T>) -> Self {
        Self {
            counter: entry.dot.counter,
            row: entry.row,
            hash: hash_of(entry.value),
        }
    }

    /// True if `element`, whose hash is `hash`, is stored at this location.
    #[inline]
    fn refers_to<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> bool {
        self.hash == hash
            && rows
                .get(self.row, self.counter)
                .is_some_and(|other| Borrow::<Q>::borrow(other) == element)
    }
}

/// Extends a 32-bit hash to 64 bits. The table takes the bucket from the low bits and a tag from the highest bits.
#[inline]
const fn spread(hash: u32) -> u64 {
    (hash as u64) << 32 | hash as u64
}
