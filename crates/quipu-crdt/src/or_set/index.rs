//! An index from elements to their dots: a hash table of places that does not hold the elements themselves.
//!
//! A place is a row and a counter in the store of the elements. Comparisons read the element there. A place
//! also holds the element's hash, so that the table can grow, and skip nearly all other elements, without
//! reading an element. An element with several dots has several places.

use core::borrow::Borrow;
use core::hash::{BuildHasher, Hash};
use core::num::NonZeroU64;

use foldhash::fast::FixedState;
use hashbrown::HashTable;
use smallvec::SmallVec;

use crate::Dot;
use crate::dot_fun::{Entry, Leaving, Rows};

/// See the module.
#[derive(Clone)]
pub(super) struct Index {
    places: HashTable<Place>,
    /// The number of different elements.
    elements: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Place {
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
    /// Builds the index of these entries.
    pub(super) fn of<'a, T: Eq + Hash + 'a>(
        rows: &Rows<'_, T>,
        len: usize,
        entries: impl Iterator<Item = Entry<'a, T>>,
    ) -> Self {
        let mut index = Self {
            places: HashTable::with_capacity(len),
            elements: 0,
        };
        entries.for_each(|entry| index.insert(rows, &entry));
        index
    }

    pub(super) const fn elements(&self) -> usize {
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
        let first = self.places.find(spread(hash), |place| place.hash == hash);
        first.is_some_and(|place| {
            place.holds(rows, hash, element) || self.holds_beside_others(rows, hash, element)
        })
    }

    #[inline(never)]
    fn holds_beside_others<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> bool {
        self.places_of(rows, hash, element).next().is_some()
    }

    /// The dots of an element, in any order.
    pub(super) fn dots_of<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> impl Iterator<Item = Dot> {
        self.places_of(rows, hash, element)
            .filter_map(|place| rows.dot(place.row, place.counter))
    }

    /// Adds an entry.
    pub(super) fn insert<T: Eq + Hash>(&mut self, rows: &Rows<'_, T>, entry: &Entry<'_, T>) {
        let place = Place::of(entry);
        self.elements += usize::from(!self.contains(rows, place.hash, entry.value));
        self.insert_place(place);
    }

    /// Adds an element that has no other dot.
    #[inline]
    pub(super) fn insert_new(&mut self, hash: u32, row: u32, counter: NonZeroU64) {
        self.elements += 1;
        self.insert_place(Place { counter, row, hash });
    }

    /// Removes entries, which must still be in their rows.
    pub(super) fn remove_all<T: Eq + Hash>(
        &mut self,
        rows: &Rows<'_, T>,
        leaving: &Leaving<'_, T>,
    ) {
        let each_has_one_place = self.elements == self.places.len();
        // All places are looked up before the first is removed, so that the processor can overlap the memory
        // accesses.
        let found = leaving
            .entries()
            .filter_map(|entry| self.find(Place::of(&entry)));
        for bucket in found.collect::<SmallVec<[usize; 2]>>() {
            if let Ok(entry) = self.places.get_bucket_entry(bucket) {
                let (place, _) = entry.remove();
                let is_elsewhere = !each_has_one_place && self.holds_element_of(rows, place);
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
        let places: SmallVec<[Place; 2]> = self.places_of(rows, hash, element).copied().collect();
        self.elements -= usize::from(!places.is_empty());
        places.iter().for_each(|place| self.remove_place(*place));
        places
            .iter()
            .filter_map(|place| rows.dot(place.row, place.counter))
            .collect()
    }

    #[inline]
    fn places_of<T: Borrow<Q>, Q: Eq + ?Sized>(
        &self,
        rows: &Rows<'_, T>,
        hash: u32,
        element: &Q,
    ) -> impl Iterator<Item = &Place> {
        self.places
            .iter_hash(spread(hash))
            .filter(move |place| place.holds(rows, hash, element))
    }

    #[inline]
    fn insert_place(&mut self, place: Place) {
        if self.places.len() == self.places.capacity() {
            self.grow();
        }
        self.places
            .insert_unique(spread(place.hash), place, |place| spread(place.hash));
    }

    /// Grows the table to four times its size, or to twice its size if it is already large. Each growth
    /// rehashes all places.
    #[inline(never)]
    fn grow(&mut self) {
        let len = self.places.len();
        let more = if len < 1 << 15 { len * 3 } else { len };
        self.places.reserve(more, |place| spread(place.hash));
    }

    fn remove_place(&mut self, place: Place) {
        if let Ok(entry) = self
            .places
            .find_entry(spread(place.hash), |other| *other == place)
        {
            entry.remove();
        }
        self.shrink();
    }

    /// The bucket that a place is in.
    #[inline]
    fn find(&self, place: Place) -> Option<usize> {
        self.places
            .find_bucket_index(spread(place.hash), |other| *other == place)
    }

    /// True if the index has a place for the element at `place`, which must still be in its row.
    fn holds_element_of<T: Eq>(&self, rows: &Rows<'_, T>, place: Place) -> bool {
        rows.get(place.row, place.counter)
            .is_some_and(|element| self.contains(rows, place.hash, element))
    }

    fn shrink(&mut self) {
        // Memory follows the number of elements, with enough spare room that alternating adds and removes do
        // not resize the table.
        if self.places.len() * 8 < self.places.capacity() {
            self.places
                .shrink_to(self.places.len() * 2, |place| spread(place.hash));
        }
    }
}

impl Place {
    #[inline]
    fn of<T: Hash>(entry: &Entry<'_, T>) -> Self {
        Self {
            counter: entry.dot.counter,
            row: entry.row,
            hash: hash_of(entry.value),
        }
    }

    #[inline]
    fn holds<T: Borrow<Q>, Q: Eq + ?Sized>(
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

/// The table takes the position from the low bits and a tag from the highest.
#[inline]
const fn spread(hash: u32) -> u64 {
    (hash as u64) << 32 | hash as u64
}
