//! The grow-only set (G-Set).

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, btree_set};
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use crate::Lattice;
use crate::lattice::changes_by_comparison;

/// A smaller set is compared as a whole, and keeps no journal.
const MIN_JOURNALED_ELEMENTS: usize = 32;

/// A set whose elements are added and never removed (G-Set). A join is the union.
///
/// ```
/// use quipu_crdt::{GSet, Lattice};
///
/// let mut at_alice = GSet::default();
/// let mut at_bob = GSet::default();
/// at_alice.add("milk");
/// let delta = at_bob.add("eggs");
/// at_alice.join(&delta);
/// assert!(at_alice.iter().eq(&["eggs", "milk"]));
/// assert!(at_alice.add("eggs").is_bottom()); // nothing to send
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice adds `a`, Bob adds `b` | `{a, b}` |
/// | Alice adds `a`, Bob adds `a` | `{a}` |
///
/// # Cost
/// For n elements, inserting and looking up an element take O(log n). A delta of m elements joins in O(m log
/// n). A delta holds only the new element. The set needs no replica ids.
///
/// # Limits
/// Elements cannot be removed. [`OrSet`](crate::OrSet) supports removal.
///
/// *Source:* Shapiro, Preguiça, Baquero and Zawirski, *A comprehensive study of CRDTs*, 2011.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct GSet<T> {
    elements: BTreeSet<T>,
    journal: Journal<T>,
}

/// The elements that were added since the last [`Lattice::take_changes`]. Clones, equality and hashes ignore it.
#[expect(clippy::box_collection, reason = "most sets have no journal")]
struct Journal<T>(Option<Box<BTreeSet<T>>>);

impl<T: Ord + Clone> GSet<T> {
    /// Adds an element and returns the delta: the element, or an empty set if it was already known.
    pub fn add(&mut self, element: T) -> Self {
        let mut delta = Self::default();
        if self.elements.insert(element.clone()) {
            self.record(&element);
            delta.elements.insert(element);
        }
        delta
    }

    /// True if the element is known here.
    pub fn contains<Q: Ord + ?Sized>(&self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.elements.contains(element)
    }

    /// Records a new element in the journal, if there is one. Gives up once a comparison is about as cheap.
    #[inline]
    fn record(&mut self, element: &T) {
        if let Some(added) = &mut self.journal.0 {
            added.insert(element.clone());
            if added.len() > self.elements.len() / 8 {
                self.journal.0 = None;
            }
        }
    }

    /// Returns the journal's elements that `earlier` lacks, unless this set evidently has another origin.
    fn journaled_changes(&mut self, earlier: &Self) -> Option<Self> {
        let mut added = *self.journal.0.take()?;
        added.retain(|element| !earlier.contains(element));

        let ends = [earlier.elements.first(), earlier.elements.last()];
        let is_descendant = earlier.len() + added.len() == self.len()
            && ends.into_iter().flatten().all(|end| self.contains(end));
        is_descendant.then(|| Self::of(added))
    }
}

impl<T> GSet<T> {
    const fn of(elements: BTreeSet<T>) -> Self {
        Self {
            elements,
            journal: Journal(None),
        }
    }

    /// The number of elements known here.
    pub fn len(&self) -> usize {
        self.elements.len()
    }

    /// True if no element is known here.
    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
    }

    /// Iterates over the elements in order.
    pub fn iter(&self) -> btree_set::Iter<'_, T> {
        self.elements.iter()
    }
}

impl<'a, T> IntoIterator for &'a GSet<T> {
    type Item = &'a T;
    type IntoIter = btree_set::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T> IntoIterator for GSet<T> {
    type Item = T;
    type IntoIter = btree_set::IntoIter<T>;

    fn into_iter(self) -> Self::IntoIter {
        self.elements.into_iter()
    }
}

impl<T: Ord> Extend<T> for GSet<T> {
    /// Adds elements without returning a delta.
    fn extend<I: IntoIterator<Item = T>>(&mut self, elements: I) {
        // The journal could only take elements that can be cloned. Without it, the set is compared as a whole.
        self.journal.0 = None;
        self.elements.extend(elements);
    }
}

impl<T: Ord> FromIterator<T> for GSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        Self::of(elements.into_iter().collect())
    }
}

impl<T> Default for GSet<T> {
    fn default() -> Self {
        Self::of(BTreeSet::new())
    }
}

impl<T: Ord + Clone> Lattice for GSet<T> {
    fn join(&mut self, other: &Self) {
        for element in &other.elements {
            if !self.elements.contains(element) {
                self.elements.insert(element.clone());
                self.record(element);
            }
        }
    }

    fn includes(&self, other: &Self) -> bool {
        self.elements.is_superset(&other.elements)
    }

    fn difference(&self, known: &Self) -> Self {
        Self::of(self.elements.difference(&known.elements).cloned().collect())
    }

    fn is_bottom(&self) -> bool {
        self.elements.is_empty()
    }

    fn tracks_replicas(&self) -> bool {
        false
    }

    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        let changes = self
            .journaled_changes(earlier)
            .or_else(|| changes_by_comparison(self, earlier));
        self.journal.0 = (self.len() >= MIN_JOURNALED_ELEMENTS).then(Box::default);
        changes
    }

    fn revert_changes(&mut self, changes: &Self, _: &Self) {
        for element in &changes.elements {
            self.elements.remove(element);
        }
    }

    fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
        let mut piece = Self::default();
        while *budget > 0
            && let Some(element) = additions.elements.pop_first()
        {
            piece.elements.insert(element);
            *budget -= 1;
        }
        piece
    }
}

impl<T> Clone for Journal<T> {
    fn clone(&self) -> Self {
        Self(None)
    }
}

impl<T> PartialEq for Journal<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for Journal<T> {}

impl<T> Hash for Journal<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl<T: Ord + Clone> PartialOrd for GSet<T> {
    /// Orders sets by inclusion. Returns `None` if each has an element that the other lacks.
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl<T: fmt::Debug> fmt::Debug for GSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(&self.elements).finish()
    }
}

#[cfg(feature = "serde")]
mod wire {
    use alloc::collections::BTreeSet;
    use core::fmt;
    use core::marker::PhantomData;

    use serde::de::{Error, SeqAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::GSet;

    impl<T: Serialize> Serialize for GSet<T> {
        /// Serializes as a sequence in order.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq(&self.elements)
        }
    }

    impl<'de, T: Deserialize<'de> + Ord> Deserialize<'de> for GSet<T> {
        /// Human-readable formats may list elements in any order and more than once. Binary formats must list
        /// them in order and once, as replicas write them.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let any_order = deserializer.is_human_readable();
            deserializer.deserialize_seq(ElementsVisitor {
                any_order,
                elements: PhantomData,
            })
        }
    }

    struct ElementsVisitor<T> {
        any_order: bool,
        elements: PhantomData<T>,
    }

    impl<'de, T: Deserialize<'de> + Ord> Visitor<'de> for ElementsVisitor<T> {
        type Value = GSet<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("the elements of a set, in order")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<GSet<T>, A::Error> {
            let mut elements = BTreeSet::new();
            while let Some(element) = seq.next_element()? {
                if !self.any_order && elements.last().is_some_and(|last| *last >= element) {
                    return Err(A::Error::custom("an element is out of order or duplicated"));
                }
                elements.insert(element);
            }
            Ok(GSet::of(elements))
        }
    }
}
