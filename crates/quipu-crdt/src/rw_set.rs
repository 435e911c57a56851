//! The set in which a concurrent remove wins over an add (RW-Set, remove-wins set).
//!
//! Adding and removing both store a mark under a new dot, which replaces the element's marks that were seen.
//! An element is in the set if it has marks and all of them are adds.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};

use smallvec::SmallVec;

use crate::dot_fun::{Change, DotFun};
use crate::{Causal, CausalContext, Dot, DotStore, Overflow, ReplicaId, Writer};

/// A set in which a concurrent remove wins over an add (RW-Set, remove-wins set). The state is `Causal<RwSet<T>>`.
///
/// Use it where a removal must hold, such as for access rights.
///
/// ```
/// use quipu_crdt::{Causal, Lattice, NodeName, ReplicaId, RwSet};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| ReplicaId::new(NodeName::new(name), 1));
/// let mut at_alice: Causal<RwSet<&str>> = Causal::default();
/// at_alice.add(alice, "mallory")?;
/// let mut at_bob = at_alice.clone();
///
/// let removed = at_alice.remove(alice, "mallory")?;
/// at_bob.add(bob, "mallory")?;
/// at_bob.join(&removed);
/// assert!(!at_bob.contains("mallory"));
/// at_bob.add(bob, "mallory")?; // has seen the removal
/// assert!(at_bob.contains("mallory"));
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice removes `milk`, Bob adds `milk` | not in the set |
/// | Alice adds `milk`, Bob adds `milk` | in the set |
/// | Alice removes `milk`, which is not in the set, Bob adds it | not in the set |
///
/// *Rule:* take the adds and removes of an element that no later one had seen. The element is in the set if
/// there is at least one, and all are adds.
///
/// # Cost
/// For n elements, present or removed, adding, removing and looking up take O(log n). **A removed element
/// stays in memory** until it is added again. Use an [`OrSet`](crate::OrSet) if elements come and go. In an
/// [`OrMap`](crate::OrMap), removing the key forgets the whole set.
///
/// *Source:* Bieniusa et al., *Brief announcement: semantics of eventually consistent replicated sets*, 2012;
/// the remove-wins set of Antidote, 2016.
#[derive(Clone)]
pub struct RwSet<T> {
    marks: DotFun<Mark<T>>,
    /// The dots of each element's live marks, with true for adds: the inverse of `marks`.
    dots: BTreeMap<T, SmallVec<[(Dot, bool); 1]>>,
    /// The number of elements in the set.
    len: usize,
}

/// An element that was added or removed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename_all = "snake_case"))]
enum Mark<T> {
    Added(T),
    Removed(T),
}

impl<T: Clone + Ord + Hash> RwSet<T> {
    /// Adds an element and returns the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    pub fn add(&mut self, writer: &mut Writer<'_>, element: T) -> Result<Self, Overflow> {
        self.mark(writer, Mark::Added(element))
    }

    /// Removes an element and returns the delta.
    ///
    /// # Errors
    /// As for [`RwSet::add`].
    pub fn remove(&mut self, writer: &mut Writer<'_>, element: T) -> Result<Self, Overflow> {
        self.mark(writer, Mark::Removed(element))
    }

    /// Stores `mark` under a new dot, in place of the element's marks that were seen. Returns the delta.
    fn mark(&mut self, writer: &mut Writer<'_>, mark: Mark<T>) -> Result<Self, Overflow> {
        let dot = writer.dot()?;

        let known: SmallVec<[(Dot, bool); 1]> =
            self.dots.get(mark.element()).cloned().unwrap_or_default();
        for (seen, _) in known {
            writer.forget(seen);
            if let Some(old) = self.marks.remove(seen) {
                self.unlink(seen, &old);
            }
        }

        self.link(dot, &mark);
        self.marks.insert(dot, mark.clone());
        Ok(Self::from_marks(DotFun::of(dot, mark)))
    }
}

impl<T: Ord> RwSet<T> {
    /// True if the element is in the set.
    pub fn contains<Q: Ord + ?Sized>(&self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.dots
            .get(element)
            .is_some_and(|marks| marks.iter().all(|(_, added)| *added))
    }
}

impl<T> RwSet<T> {
    /// The number of elements in the set.
    pub fn len(&self) -> usize {
        self.len
    }

    /// True if no element is in the set. Removed ones may still be remembered: see [`RwSet::removed`].
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The elements in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &T> + '_ {
        self.elements_by_presence(true)
    }

    /// The elements in ascending order.
    pub fn value(&self) -> Vec<&T> {
        self.iter().collect()
    }

    /// The elements whose removal is remembered. They are not in the set.
    pub fn removed(&self) -> impl Iterator<Item = &T> + '_ {
        self.elements_by_presence(false)
    }

    /// The marked elements that are in the set, or those that are not.
    fn elements_by_presence(&self, present: bool) -> impl Iterator<Item = &T> + '_ {
        let is_wanted =
            move |marks: &[(Dot, bool)]| marks.iter().all(|(_, added)| *added) == present;
        self.dots
            .iter()
            .filter(move |(_, marks)| is_wanted(marks))
            .map(|(element, _)| element)
    }
}

impl<T: Clone + Ord> RwSet<T> {
    fn from_marks(marks: DotFun<Mark<T>>) -> Self {
        let mut set = Self::default();
        for (dot, mark) in marks.iter() {
            set.link(dot, mark);
        }
        set.marks = marks;
        set
    }

    /// Adds a mark to the index `dots`, and updates `len`.
    fn link(&mut self, dot: Dot, mark: &Mark<T>) {
        let known = self.dots.entry(mark.element().clone()).or_default();
        let before = is_present(known);
        known.push((dot, mark.is_added()));
        self.len = self.len + usize::from(is_present(known)) - usize::from(before);
    }

    /// Removes a mark from the index `dots`, and updates `len`.
    fn unlink(&mut self, dot: Dot, mark: &Mark<T>) {
        if let Some(known) = self.dots.get_mut(mark.element()) {
            let before = is_present(known);
            known.retain(|(other, _)| *other != dot);
            self.len = self.len + usize::from(is_present(known)) - usize::from(before);
            if known.is_empty() {
                self.dots.remove(mark.element());
            }
        }
    }
}

/// True if an element with these marks is in the set.
fn is_present(marks: &[(Dot, bool)]) -> bool {
    !marks.is_empty() && marks.iter().all(|(_, added)| *added)
}

impl<T> Mark<T> {
    const fn element(&self) -> &T {
        match self {
            Self::Added(element) | Self::Removed(element) => element,
        }
    }

    const fn is_added(&self) -> bool {
        matches!(self, Self::Added(_))
    }
}

impl<T: Clone + Ord + Hash> Causal<RwSet<T>> {
    /// Adds an element in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// As for [`RwSet::add`].
    pub fn add(&mut self, replica: ReplicaId, element: T) -> Result<Self, Overflow> {
        self.change(replica, |set, writer| set.add(writer, element))
    }

    /// Removes an element and returns the delta.
    ///
    /// # Errors
    /// As for [`RwSet::add`].
    pub fn remove(&mut self, replica: ReplicaId, element: T) -> Result<Self, Overflow> {
        self.change(replica, |set, writer| set.remove(writer, element))
    }
}

impl<T: Clone + Ord + Hash> DotStore for RwSet<T> {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        // The marks are taken out, so that the callback can borrow `self` to update the index.
        let mut marks = core::mem::take(&mut self.marks);
        marks.join_reporting(ours, &other.marks, theirs, |change| match change {
            Change::Added(dot, mark) => self.link(dot, mark),
            Change::Removed(dot, mark) => self.unlink(dot, &mark),
        });
        self.marks = marks;
    }

    fn is_empty(&self) -> bool {
        self.marks.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.marks.for_each_dot(visit);
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        self.marks.dots_within(context)
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self::from_marks(self.marks.unknown_to(context))
    }
}

impl<T> Default for RwSet<T> {
    fn default() -> Self {
        Self {
            marks: DotFun::default(),
            dots: BTreeMap::new(),
            len: 0,
        }
    }
}

impl<T: PartialEq> PartialEq for RwSet<T> {
    fn eq(&self, other: &Self) -> bool {
        self.marks == other.marks
    }
}

impl<T: Eq> Eq for RwSet<T> {}

impl<T: Hash> Hash for RwSet<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.marks.hash(state);
    }
}

impl<T: fmt::Debug> fmt::Debug for RwSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.marks.fmt(f)
    }
}

#[cfg(feature = "serde")]
impl<T: serde::Serialize> serde::Serialize for RwSet<T> {
    /// Serializes as its dots and marks: `[[["n0@1f", 3], {"added": "milk"}]]`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.marks.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de, T: serde::Deserialize<'de> + Clone + Ord> serde::Deserialize<'de> for RwSet<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_marks(DotFun::deserialize(deserializer)?))
    }
}
