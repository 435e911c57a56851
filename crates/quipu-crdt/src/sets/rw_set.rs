//! The set in which a concurrent remove wins over an add (RW-Set, remove-wins set).
//!
//! Adding and removing both store an *update* under a new dot, which replaces the element's updates that were seen.
//! An element is in the set if it has updates and all of them are adds.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::borrow::Borrow;
use core::fmt;
use core::hash::{Hash, Hasher};

use smallvec::SmallVec;

use crate::causality::dot_fun::{Change, DotFun};
use crate::{Causal, CausalContext, Dot, DotStore, Overflow, ReplicaId, Writer};

/// A set in which a concurrent remove wins over an add (RW-Set, remove-wins set). The state is `Causal<RwSet<T>>`.
///
/// Each add or remove of an element replaces those that its replica had seen, and a join keeps all that neither side
/// has replaced. An element is in the set if only adds of it remain.
///
/// Use it where a removal must hold, such as for access rights.
///
/// ```
/// use quipu_crdt::{Causal, Lattice, RwSet, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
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
    updates: DotFun<Update<T>>,
    /// The dots of each element's live updates, with true for adds: the inverse of `updates`.
    dots: BTreeMap<T, SmallVec<[(Dot, bool); 1]>>,
    /// The number of elements in the set.
    len: usize,
}

/// An element that was added or removed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(rename = "Mark", rename_all = "snake_case"))]
enum Update<T> {
    Added(T),
    Removed(T),
}

impl<T: Clone + Ord + Hash> RwSet<T> {
    /// Adds an element and returns the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has made 2^64 - 1 changes; then nothing is changed.
    pub fn add(&mut self, writer: &mut Writer<'_>, element: T) -> Result<Self, Overflow> {
        self.update(writer, Update::Added(element))
    }

    /// Removes an element and returns the delta.
    ///
    /// # Errors
    /// As for [`RwSet::add`].
    pub fn remove(&mut self, writer: &mut Writer<'_>, element: T) -> Result<Self, Overflow> {
        self.update(writer, Update::Removed(element))
    }

    /// Stores `update` under a new dot, in place of the element's updates that were seen. Returns the delta.
    fn update(&mut self, writer: &mut Writer<'_>, update: Update<T>) -> Result<Self, Overflow> {
        let dot = writer.dot()?;

        let known: SmallVec<[(Dot, bool); 1]> =
            self.dots.get(update.element()).cloned().unwrap_or_default();
        for (seen, _) in known {
            writer.forget(seen);
            if let Some(old) = self.updates.remove(seen) {
                self.unlink(seen, &old);
            }
        }

        self.link(dot, &update);
        self.updates.insert(dot, update.clone());
        Ok(Self::from_updates(DotFun::of(dot, update)))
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
            .is_some_and(|updates| updates.iter().all(|(_, added)| *added))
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

    /// The updated elements that are in the set, or those that are not.
    fn elements_by_presence(&self, present: bool) -> impl Iterator<Item = &T> + '_ {
        let is_wanted =
            move |updates: &[(Dot, bool)]| updates.iter().all(|(_, added)| *added) == present;
        self.dots
            .iter()
            .filter(move |(_, updates)| is_wanted(updates))
            .map(|(element, _)| element)
    }
}

impl<T: Clone + Ord> RwSet<T> {
    fn from_updates(updates: DotFun<Update<T>>) -> Self {
        let mut set = Self::default();
        for (dot, update) in updates.iter() {
            set.link(dot, update);
        }
        set.updates = updates;
        set
    }

    /// Adds an update to the index `dots`, and updates `len`.
    fn link(&mut self, dot: Dot, update: &Update<T>) {
        let known = self.dots.entry(update.element().clone()).or_default();
        let before = is_present(known);
        known.push((dot, update.is_added()));
        self.len = self.len + usize::from(is_present(known)) - usize::from(before);
    }

    /// Removes an update from the index `dots`, and updates `len`.
    fn unlink(&mut self, dot: Dot, update: &Update<T>) {
        if let Some(known) = self.dots.get_mut(update.element()) {
            let before = is_present(known);
            known.retain(|(other, _)| *other != dot);
            self.len = self.len + usize::from(is_present(known)) - usize::from(before);
            if known.is_empty() {
                self.dots.remove(update.element());
            }
        }
    }
}

/// True if an element with these updates is in the set.
fn is_present(updates: &[(Dot, bool)]) -> bool {
    !updates.is_empty() && updates.iter().all(|(_, added)| *added)
}

impl<T> Update<T> {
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
        self.change_unchecked(replica, |set, writer| set.add(writer, element))
    }

    /// Removes an element and returns the delta.
    ///
    /// # Errors
    /// As for [`RwSet::add`].
    pub fn remove(&mut self, replica: ReplicaId, element: T) -> Result<Self, Overflow> {
        self.change_unchecked(replica, |set, writer| set.remove(writer, element))
    }
}

impl<T: Clone + Ord + Hash> DotStore for RwSet<T> {
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        // The updates are taken out, so that the callback can borrow `self` to update the index.
        let mut updates = core::mem::take(&mut self.updates);
        updates.join_reporting(ours, &other.updates, theirs, |change| match change {
            Change::Added(dot, update) => self.link(dot, update),
            Change::Removed(dot, update) => self.unlink(dot, &update),
        });
        self.updates = updates;
    }

    fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.updates.for_each_dot(visit);
    }

    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        self.updates.dots_within(context)
    }

    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self::from_updates(self.updates.unknown_to(context))
    }

    fn part_within(&self, context: &CausalContext) -> Self {
        Self::from_updates(self.updates.part_within(context))
    }

    fn sample_dots(&self) -> CausalContext {
        self.updates.sample_dots()
    }
}

impl<T> Default for RwSet<T> {
    fn default() -> Self {
        Self {
            updates: DotFun::default(),
            dots: BTreeMap::new(),
            len: 0,
        }
    }
}

impl<T: PartialEq> PartialEq for RwSet<T> {
    fn eq(&self, other: &Self) -> bool {
        self.updates == other.updates
    }
}

impl<T: Eq> Eq for RwSet<T> {}

impl<T: Hash> Hash for RwSet<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.updates.hash(state);
    }
}

impl<T: fmt::Debug> fmt::Debug for RwSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.updates.fmt(f)
    }
}

#[cfg(feature = "serde")]
impl<T: serde::Serialize> serde::Serialize for RwSet<T> {
    /// Serializes as its dots and updates: `[[["n0@1f", 3], {"added": "milk"}]]`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.updates.serialize(serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de, T: serde::Deserialize<'de> + Clone + Ord> serde::Deserialize<'de> for RwSet<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_updates(DotFun::deserialize(deserializer)?))
    }
}
