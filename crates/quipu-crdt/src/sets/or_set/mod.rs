//! The set in which a concurrent add wins over a remove (OR-Set, observed-remove set, add-wins set).
//!
//! Each add stores the element under a new dot. A remove deletes the dots of the element that were seen.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};

use smallvec::SmallVec;

use crate::causality::dot_fun::{DotFun, Step};
use crate::{Causal, CausalContext, Dot, DotStore, Overflow, ReplicaId, Writer};

mod index;

use index::{Index, hash_of};

/// A set in which a concurrent add wins over a remove (OR-Set, add-wins set). The state is `Causal<OrSet<T>>`.
///
/// Each add gives its element a unique tag, called a *dot*, and each state remembers all dots that it has seen. A join
/// keeps a dot that both sides have. It keeps a dot that only one side has if the other has never seen it; otherwise
/// the other has removed it. An element is in the set while it has a dot.
///
/// ```
/// use quipu_crdt::{Causal, Lattice, OrSet, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<OrSet<String>> = Causal::default();
/// at_alice.add(alice, "milk".into())?;
/// at_alice.add(alice, "tea".into())?;
/// let mut at_bob = at_alice.clone();
///
/// let removed = at_alice.clear(alice);
/// let added = at_bob.add(bob, "milk".into())?;
/// at_alice.join(&added);
/// at_bob.join(&removed);
/// assert_eq!(at_alice.value(), ["milk"]);
/// assert_eq!(at_alice, at_bob);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | `milk` is in the set; at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice removes `milk`, Bob adds `milk` | in the set |
/// | Alice removes `milk`, Bob removes `milk` | not in the set |
/// | Alice clears the set, Bob adds `tea` | `{tea}` |
///
/// *Rule:* an element is in the set if one of its adds was not seen by any remove, or later add, of that element.
///
/// # Cost
/// For n elements, adding, removing and looking up take O(1) on average, regardless of the number of
/// replicas. Joins and memory are those of [`DotFun`]. Sets with more than 32 elements also have an index of
/// 19 to 78 bytes for each element. Removed elements take no memory.
///
/// # Limits
/// The set cannot limit the number of its elements, since two replicas may add the last one at the same time.
/// The index has a fixed hash function. An attacker who chooses the elements can make look-ups take O(n); to
/// prevent this, use elements whose `Hash` is keyed.
///
/// *Source:* Shapiro et al., *Conflict-free Replicated Data Types*, 2011; Bieniusa et al., *An optimized conflict-free
/// replicated set*, 2012; the deltas follow Almeida, Shoker and Baquero, 2018.
#[derive(Clone)]
pub struct OrSet<T> {
    elements: DotFun<T>,
    /// An index from elements to their dots. It exists if and only if `elements` has the representation of `DotFun` for
    /// many values, not the short list.
    index: Option<Box<Index>>,
}

impl<T: Clone + Ord + Hash> OrSet<T> {
    /// Adds an element and returns the delta. The element's earlier dots are replaced by the new one.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    #[expect(clippy::inline_always, reason = "see `Causal::end`")]
    #[inline(always)]
    pub fn add(&mut self, writer: &mut Writer<'_>, element: T) -> Result<Self, Overflow> {
        let dot = writer.dot()?;

        // The new dot replaces the dots of this element that were seen here.
        let hash = hash_of(&element);
        self.remove_dots_of(writer, hash, &element);

        let delta = Self {
            elements: DotFun::of(dot, element.clone()),
            index: None,
        };

        let row = self.elements.insert_with_row(dot, element);
        match &mut self.index {
            Some(index) => index.insert_new(hash, row, dot.counter),
            None => self.update_repr(),
        }
        Ok(delta)
    }

    /// Removes an element and returns the delta. Adds that are not known here stay. The returned store is always
    /// empty: the removed dots are recorded in `writer`, and become the context of the delta.
    pub fn remove<Q: Eq + Hash + ?Sized>(&mut self, writer: &mut Writer<'_>, element: &Q) -> Self
    where
        T: Borrow<Q>,
    {
        self.remove_dots_of(writer, hash_of(element), element);
        self.update_repr();
        Self::default()
    }

    /// Removes all elements that are known here and returns the delta.
    pub fn clear(&mut self, writer: &mut Writer<'_>) -> Self {
        writer.forget_all(&self.elements.dots());
        *self = Self::default();
        Self::default()
    }

    /// True if the element is in the set.
    #[inline]
    pub fn contains<Q: Eq + Hash + ?Sized>(&self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        match (self.elements.rows(), &self.index) {
            (Some(rows), Some(index)) => index.contains(&rows, hash_of(element), element),
            _ => self
                .elements
                .iter()
                .any(|(_, other)| Borrow::<Q>::borrow(other) == element),
        }
    }

    /// The number of different elements.
    pub fn len(&self) -> usize {
        self.index
            .as_ref()
            .map_or_else(|| self.iter().count(), |index| index.element_count())
    }

    /// True if there is no element.
    pub fn is_empty(&self) -> bool {
        self.elements.is_empty()
    }

    /// The elements, each once, in the order of their first dots. Equal states give the same order.
    pub fn iter(&self) -> impl Iterator<Item = &T> + '_ {
        self.elements
            .iter()
            .filter(|(dot, element)| self.is_first(*dot, element))
            .map(|(_, element)| element)
    }

    /// The elements in ascending order.
    pub fn value(&self) -> Vec<&T> {
        let mut elements: Vec<&T> = self.iter().collect();
        elements.sort_unstable();
        elements
    }

    /// The live dots of an element in ascending order. They belong to the adds that no remove or later add of the
    /// element has seen.
    pub fn dots_of<Q: Eq + Hash + ?Sized>(&self, element: &Q) -> impl Iterator<Item = Dot>
    where
        T: Borrow<Q>,
    {
        let mut dots: SmallVec<[Dot; 1]> = match (self.elements.rows(), &self.index) {
            (Some(rows), Some(index)) => index.dots_of(&rows, hash_of(element), element).collect(),
            _ => self.scan_for_dots(element).collect(),
        };
        dots.sort_unstable();
        dots.into_iter()
    }

    /// True if `dot` is the smallest live dot of `element`.
    fn is_first(&self, dot: Dot, element: &T) -> bool {
        match (self.elements.rows(), &self.index) {
            (Some(_), Some(index)) if index.element_count() == self.elements.len() => true,
            (Some(rows), Some(index)) => index
                .dots_of(&rows, hash_of(element), element)
                .all(|other| dot <= other),
            _ => self.scan_for_dots(element).all(|other| dot <= other),
        }
    }

    /// The dots of an element, found by a scan. Only small sets, which have no index, use it.
    fn scan_for_dots<Q: Eq + ?Sized>(&self, element: &Q) -> impl Iterator<Item = Dot>
    where
        T: Borrow<Q>,
    {
        self.elements
            .iter()
            .filter(move |(_, other)| Borrow::<Q>::borrow(*other) == element)
            .map(|(dot, _)| dot)
    }

    /// Removes an element's dots from the store and the index, and records their removal in `writer`. The caller must
    /// then insert an element or call [`OrSet::update_repr`].
    #[inline]
    fn remove_dots_of<Q: Eq + ?Sized>(&mut self, writer: &mut Writer<'_>, hash: u32, element: &Q)
    where
        T: Borrow<Q>,
    {
        // Usually the element is not in the set.
        match (self.elements.rows(), &self.index) {
            (Some(rows), Some(index)) if !index.contains(&rows, hash, element) => {}
            _ => self.remove_dots_slow(writer, hash, element),
        }
    }

    /// The slow path of [`OrSet::remove_dots_of`], for an element that may be in the set.
    #[inline(never)]
    fn remove_dots_slow<Q: Eq + ?Sized>(&mut self, writer: &mut Writer<'_>, hash: u32, element: &Q)
    where
        T: Borrow<Q>,
    {
        let dots: SmallVec<[Dot; 1]> = match (self.elements.rows(), &mut self.index) {
            (Some(rows), Some(index)) => index.take(&rows, hash, element),
            _ => self.scan_for_dots(element).collect(),
        };

        for dot in dots {
            writer.forget(dot);
            self.elements.remove_keeping_rows(dot);
        }
    }

    /// Converts the elements to the representation that suits their number, and creates or drops the index.
    #[inline]
    fn update_repr(&mut self) {
        self.elements.shrink_repr();
        if self.elements.rows().is_some() != self.index.is_some() {
            self.rebuild_index();
        }
    }

    /// Builds the index if the elements have the representation for many values, and drops it if they are a list.
    #[inline(never)]
    fn rebuild_index(&mut self) {
        let elements = &self.elements;
        let index = elements
            .rows()
            .map(|rows| Index::of(&rows, elements.len(), elements.entries()));
        self.index = index.map(Box::new);
    }
}

impl<T: Clone + Ord + Hash> Causal<OrSet<T>> {
    /// Adds an element in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// As for [`OrSet::add`].
    #[expect(clippy::inline_always, reason = "see `Causal::end`")]
    #[inline(always)]
    pub fn add(&mut self, replica: ReplicaId, element: T) -> Result<Self, Overflow> {
        if self.has_caches() {
            return self.change_with_caches(replica, |set, writer| set.add(writer, element));
        }

        let (set, mut writer) = self.begin(replica);
        let delta = set.add(&mut writer, element)?;
        Ok(Self::end(&mut writer, delta))
    }

    /// Removes an element and returns the delta, which is empty if the element is not in the set. Adds that
    /// are not known here stay.
    pub fn remove<Q: Eq + Hash + ?Sized>(&mut self, replica: ReplicaId, element: &Q) -> Self
    where
        T: Borrow<Q>,
    {
        self.remove_unchecked(replica, |set, writer| set.remove(writer, element))
    }

    /// Removes all elements that are known here and returns the delta.
    pub fn clear(&mut self, replica: ReplicaId) -> Self {
        self.remove_unchecked(replica, OrSet::clear)
    }
}

impl<T: Clone + Ord + Hash> DotStore for OrSet<T> {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        if ours.is_empty() {
            self.clone_from(other);
            return;
        }

        // The index follows each change that the join makes to the store.
        let mut index = self.index.as_deref_mut();
        self.elements
            .join_watched(ours, &other.elements, theirs, |elements, step| {
                if let (Some(rows), Some(index)) = (elements.rows(), &mut index) {
                    match step {
                        Step::Leaving(leaving) => index.remove_all(&rows, &leaving),
                        Step::Arrived(entry) => index.insert(&rows, &entry),
                    }
                }
            });
        self.update_repr();
    }

    fn is_empty(&self) -> bool {
        self.elements.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.elements.for_each_dot(visit);
    }

    fn dots(&self) -> CausalContext {
        self.elements.dots()
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        self.elements.dots_within(context)
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self::from(self.elements.unknown_to(context))
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        Self::from(self.elements.part_within(context))
    }

    fn sample_dots(&self) -> CausalContext {
        self.elements.sample_dots()
    }
}

impl<T: Clone + Ord + Hash> From<DotFun<T>> for OrSet<T> {
    /// Creates the set with these adds.
    fn from(elements: DotFun<T>) -> Self {
        let mut set = Self {
            elements,
            index: None,
        };
        set.update_repr();
        set
    }
}

impl<T> Default for OrSet<T> {
    #[inline]
    fn default() -> Self {
        Self {
            elements: DotFun::default(),
            index: None,
        }
    }
}

impl<T: PartialEq> PartialEq for OrSet<T> {
    fn eq(&self, other: &Self) -> bool {
        self.elements == other.elements
    }
}

impl<T: Eq> Eq for OrSet<T> {}

impl<T: Hash> Hash for OrSet<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.elements.hash(state);
    }
}

impl<T: fmt::Debug> fmt::Debug for OrSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.elements.fmt(f)
    }
}

#[cfg(feature = "serde")]
impl<T: serde::Serialize> serde::Serialize for OrSet<T> {
    /// Serializes as its dots and elements: see [`DotFun`].
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.elements.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de, T: serde::Deserialize<'de> + Clone + Ord + Hash> serde::Deserialize<'de> for OrSet<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from(DotFun::deserialize(deserializer)?))
    }
}
