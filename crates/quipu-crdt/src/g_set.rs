//! The grow-only set (G-Set).

use alloc::collections::{BTreeSet, btree_set};
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;

use crate::Lattice;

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
}

impl<T: Ord + Clone> GSet<T> {
    /// Adds an element and returns the delta: the element, or an empty set if it was already known.
    pub fn add(&mut self, element: T) -> Self {
        let mut delta = Self::default();
        if self.elements.insert(element.clone()) {
            delta.elements.insert(element);
        }
        delta
    }

    /// The older name of [`Self::add`].
    #[deprecated(since = "0.1.5", note = "renamed to `add`")]
    #[inline]
    pub fn insert(&mut self, element: T) -> Self {
        self.add(element)
    }

    /// True if the element is known here.
    pub fn contains<Q: Ord + ?Sized>(&self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.elements.contains(element)
    }
}

impl<T> GSet<T> {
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
        self.elements.extend(elements);
    }
}

impl<T: Ord> FromIterator<T> for GSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        Self {
            elements: elements.into_iter().collect(),
        }
    }
}

impl<T> Default for GSet<T> {
    fn default() -> Self {
        Self {
            elements: BTreeSet::new(),
        }
    }
}

impl<T: Ord + Clone> Lattice for GSet<T> {
    fn join(&mut self, other: &Self) {
        for element in &other.elements {
            if !self.elements.contains(element) {
                self.elements.insert(element.clone());
            }
        }
    }

    fn includes(&self, other: &Self) -> bool {
        self.elements.is_superset(&other.elements)
    }

    fn difference(&self, known: &Self) -> Self {
        Self {
            elements: self.elements.difference(&known.elements).cloned().collect(),
        }
    }

    fn is_bottom(&self) -> bool {
        self.elements.is_empty()
    }

    fn tracks_replicas(&self) -> bool {
        false
    }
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
            Ok(GSet { elements })
        }
    }
}
