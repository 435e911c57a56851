//! Counts by key, in space that depends on keys and replicas, and not on the number of changes.
//!
//! Each replica keeps its *total* for a key under one dot, and each of its changes moves that total to a new dot.
//!
//! *Why a removal leaves tombstones.* If it only removed dots, a concurrent change would bring its replica's whole
//! total back. So a removal replaces each total by a *tombstone* with the same sums, which readers subtract:
//!
//! ```text
//! Bob adds 7                        bob:1    total 7
//! Alice removes the key             alice:1  tombstone of bob:1, 7
//! Bob adds 1 at the same time       bob:2    total 8, counted from bob:1        the count is 8 - 7
//! ```
//!
//! A replica whose total was removed starts a new one at zero. Older tombstones do not apply to it, so they can be purged.
//! Only that replica knows that it has made no concurrent change. In `quipu-replica`, it therefore drops them itself.
//!
//! *Why this is no dot store.* An enclosing `OrMap` would remove the dots without leaving tombstones.

use alloc::collections::BTreeMap;
use core::borrow::Borrow;
use core::num::NonZeroU64;
use core::ops::RangeBounds;

use crate::{
    Causal, Dot, DotFun, Lattice, OrMap, Outline, Overflow, ReplicaId, Version, Versioned,
};

/// Counts by key that go up and down, such as the views of pages. Keys can be removed.
///
/// Each replica keeps its own total for a key, and a join keeps the newest total of each replica. A removal records the
/// totals that it has seen, and reads subtract them. So a concurrent change survives, without the removed amount.
///
/// ```
/// use quipu_crdt::{Lattice, PnCounterMap, fresh_replica_id};
///
/// let (alice, bob) = (fresh_replica_id!("alice"), fresh_replica_id!("bob"));
/// let mut at_alice = PnCounterMap::new();
/// let mut at_bob = PnCounterMap::new();
/// at_alice.join(&at_bob.add(bob, "home", 7)?);
///
/// let removed = at_alice.remove(alice, "home")?;
/// let one_more = at_bob.add(bob, "home", 1)?;
/// at_alice.join(&one_more);
/// at_bob.join(&removed);
/// assert_eq!((at_alice.get("home"), at_bob.get("home")), (1, 1));
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// # Concurrent changes
/// | from a count of 7, at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice adds 2, Bob takes 1 | 8 |
/// | Alice removes the key, Bob adds 1 | 1: not 8, and not 0 |
/// | both remove the key | the key is not there |
///
/// *Rule:* a count is the sum of the changes that no removal had seen. A key is in the map while it has such a change,
/// even if their sum is 0.
///
/// # Cost
/// A key has one entry for each replica that has changed it, and one more after a removal. Concurrent removals leave
/// one each. In `quipu-replica`, a removed key goes away once its writers have seen the removal. Elsewhere it takes space
/// until [`PnCounterMap::purge`]. The delta of `add` has one entry, and a version has no keys. For n keys and r replicas,
/// changing a key takes O(log n + log r), and reading it O(log n + r).
///
/// *Source:* Baquero, Almeida and Lerche, *The problem with embedded CRDT counters and a solution*, 2016, for the problem.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(
        transparent,
        bound(deserialize = "K: serde::Deserialize<'de> + Clone + Ord")
    )
)]
pub struct PnCounterMap<K> {
    state: Causal<OrMap<K, DotFun<Entry>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "lowercase", deny_unknown_fields)
)]
enum Entry {
    /// The changes that the replica of the entry's dot has made to the key, from its change number `first` on.
    Total {
        #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
        first: u64,
        sums: Sums,
    },
    /// The removed total that had the dot `of`.
    Tombstone { of: Dot, sums: Sums },
}

/// The sum of some increments, and the sum of some decrements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
struct Sums {
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    added: u64,
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))]
    taken: u64,
}

/// The newest total of one replica for one key.
struct Contribution {
    dot: Dot,
    first: u64,
    sums: Sums,
    /// The part of `sums` that removals had seen.
    removed: Sums,
}

impl<K: Clone + Ord> PnCounterMap<K> {
    /// Adds `change`, which may be negative, to the count of a key, and returns the delta. `replica` must be the
    /// caller's own id. Adding 0 changes nothing.
    ///
    /// # Errors
    /// [`Overflow`] if the replica's sum of increments or of decrements for this key, or its number of changes, would
    /// exceed 2^64 - 1. Nothing is changed then.
    pub fn add(&mut self, replica: ReplicaId, key: K, change: i64) -> Result<Self, Overflow> {
        let mut delta = Self::default();
        if change == 0 {
            return Ok(delta);
        }

        let dot = dot_after(replica, self.state.context.largest(replica))?;
        let mut total = (dot.counter.get(), Sums::default());
        if let Some(entries) = self.state.get(&key) {
            for (previous, first, sums) in totals_of(entries, replica) {
                total = (first, sums);
                delta.state.context.insert(previous);
            }
        }

        let (first, sums) = (total.0, total.1.plus(change)?);
        delta.insert_new(key, DotFun::of(dot, Entry::Total { first, sums }));
        self.join(&delta);
        Ok(delta)
    }

    /// Removes a key with the changes that are known here, and returns the delta. Concurrent changes still count.
    ///
    /// # Errors
    /// [`Overflow`] if the replica would exceed 2^64 - 1 changes. Nothing is changed then.
    #[doc(alias = "delete")]
    pub fn remove<Q: Ord + ?Sized>(&mut self, replica: ReplicaId, key: &Q) -> Result<Self, Overflow>
    where
        K: Borrow<Q>,
    {
        let delta = self.removal(replica, self.state.get_key_value(key))?;
        self.join(&delta);
        Ok(delta)
    }

    /// Removes all keys that are known here, and returns the delta.
    ///
    /// # Errors
    /// As for [`PnCounterMap::remove`].
    pub fn clear(&mut self, replica: ReplicaId) -> Result<Self, Overflow> {
        let delta = self.removal(replica, self.state.iter())?;
        self.join(&delta);
        Ok(delta)
    }

    /// Frees the space of all removed keys, and returns the delta. One replica does this for all.
    ///
    /// Call it when no change that is concurrent with their removal can still arrive, as for the keys of past days.
    /// Such a change would still count, but **it would bring back its replica's removed changes** of that key.
    pub fn purge(&mut self) -> Self {
        let mut delta = Self::default();
        for entries in self.state.values() {
            if count(entries).is_none() {
                entries
                    .iter()
                    .for_each(|(dot, _)| delta.state.context.insert(dot));
            }
        }

        self.join(&delta);
        delta
    }

    /// The count of a key, or 0 if the key is not in the map.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> i128
    where
        K: Borrow<Q>,
    {
        self.state.get(key).and_then(count).unwrap_or(0)
    }

    /// True if the key is in the map.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.state.get(key).and_then(count).is_some()
    }

    /// The keys and their counts, in the order of the keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, i128)> + '_ {
        self.state
            .iter()
            .filter_map(|(key, entries)| Some((key, count(entries)?)))
    }

    /// The keys in a range and their counts, in the order of the keys. A range that ends before it begins is empty.
    ///
    /// ```
    /// use quipu_crdt::{PnCounterMap, fresh_replica_id};
    ///
    /// let paris = fresh_replica_id!("paris");
    /// let mut visits = PnCounterMap::new();
    /// for day in 1..=31 {
    ///     visits.add(paris, day, 10)?;
    /// }
    /// assert_eq!(visits.range(8..15).map(|(_, count)| count).sum::<i128>(), 70);
    /// # Ok::<(), quipu_crdt::Overflow>(())
    /// ```
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(
        &self,
        keys: R,
    ) -> impl DoubleEndedIterator<Item = (&K, i128)>
    where
        K: Borrow<Q>,
    {
        self.state
            .range(keys)
            .filter_map(|(key, entries)| Some((key, count(entries)?)))
    }

    /// The number of keys. This reads the whole map.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// True if there is no key.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Builds the delta that replaces each contribution to these keys by a tombstone.
    fn removal<'a>(
        &'a self,
        replica: ReplicaId,
        keys: impl IntoIterator<Item = (&'a K, &'a DotFun<Entry>)>,
    ) -> Result<Self, Overflow> {
        let mut delta = Self::default();
        let mut last = self.state.context.largest(replica);

        for (key, entries) in keys {
            let contributions = contributions(entries);
            for (dot, entry) in entries.iter() {
                if contributions.contains_key(&entry.contributor(dot)) {
                    delta.state.context.insert(dot);
                }
            }

            let mut tombstones = DotFun::default();
            for Contribution { dot: of, sums, .. } in contributions.into_values() {
                let dot = dot_after(replica, last)?;
                last = dot.counter.get();
                tombstones.insert(dot, Entry::Tombstone { of, sums });
            }
            delta.insert_new(key.clone(), tombstones);
        }
        Ok(delta)
    }

    /// Adds the entries of a further key to a delta.
    fn insert_new(&mut self, key: K, entries: DotFun<Entry>) {
        let mut store = OrMap::default();
        store.insert_new(key, entries);
        self.state.join(&store.into());
    }
}

/// The dot that follows the change number `last` of `replica`.
fn dot_after(replica: ReplicaId, last: u64) -> Result<Dot, Overflow> {
    let counter = NonZeroU64::MIN.checked_add(last).ok_or(Overflow)?;
    Ok(Dot::new(replica, counter))
}

/// The totals of one replica with their dots and first change numbers, oldest first.
fn totals_of(
    entries: &DotFun<Entry>,
    replica: ReplicaId,
) -> impl Iterator<Item = (Dot, u64, Sums)> {
    entries
        .iter_of(replica)
        .filter_map(|(dot, entry)| match *entry {
            Entry::Total { first, sums } => Some((dot, first, sums)),
            Entry::Tombstone { .. } => None,
        })
}

/// The count of a key, or `None` if all of its changes were removed.
fn count(entries: &DotFun<Entry>) -> Option<i128> {
    let mut sum = 0;
    let mut previous = None;
    for (dot, entry) in entries.iter() {
        match entry {
            Entry::Total { sums, .. } if previous != Some(dot.replica) => sum += sums.value(),
            _ => {
                let contributions = contributions(entries);
                let values = contributions.values().map(Contribution::value);
                return values.reduce(|sum, value| sum + value);
            }
        }
        previous = Some(dot.replica);
    }
    previous.map(|_| sum)
}

/// The totals of a key that have a change which no removal had seen.
fn contributions(entries: &DotFun<Entry>) -> BTreeMap<ReplicaId, Contribution> {
    // While a delta is missing, a replica can have several totals. Dots ascend, so the newest one stays.
    let mut totals = BTreeMap::new();
    for (dot, entry) in entries.iter() {
        if let Entry::Total { first, sums } = *entry {
            let removed = Sums::default();
            let total = Contribution {
                dot,
                first,
                sums,
                removed,
            };
            totals.insert(dot.replica, total);
        }
    }

    for (_, entry) in entries.iter() {
        if let Entry::Tombstone { of, sums } = *entry
            && let Some(total) = totals.get_mut(&of.replica)
        {
            if of >= total.dot {
                totals.remove(&of.replica);
            } else if of.counter.get() >= total.first {
                // Concurrent removals have seen prefixes of the same changes, so only the longest is subtracted.
                total.removed.added = total.removed.added.max(sums.added);
                total.removed.taken = total.removed.taken.max(sums.taken);
            }
        }
    }
    totals
}

impl Entry {
    /// The replica whose changes this entry under `dot` describes.
    const fn contributor(&self, dot: Dot) -> ReplicaId {
        match self {
            Self::Total { .. } => dot.replica,
            Self::Tombstone { of, .. } => of.replica,
        }
    }
}

impl Contribution {
    fn value(&self) -> i128 {
        self.sums.value() - self.removed.value()
    }
}

impl Sums {
    fn plus(mut self, change: i64) -> Result<Self, Overflow> {
        let sum = if change < 0 {
            &mut self.taken
        } else {
            &mut self.added
        };
        *sum = sum.checked_add(change.unsigned_abs()).ok_or(Overflow)?;
        Ok(self)
    }

    fn value(self) -> i128 {
        i128::from(self.added) - i128::from(self.taken)
    }
}

impl<K> Default for PnCounterMap<K> {
    fn default() -> Self {
        Self {
            state: Causal::default(),
        }
    }
}

impl<K: Clone + Ord> Lattice for PnCounterMap<K> {
    fn join(&mut self, other: &Self) {
        self.state.join(&other.state);
    }

    fn includes(&self, other: &Self) -> bool {
        self.state.includes(&other.state)
    }

    fn difference(&self, known: &Self) -> Self {
        Self {
            state: self.state.difference(&known.state),
        }
    }

    fn is_bottom(&self) -> bool {
        self.state.is_bottom()
    }

    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        let state = self.state.take_changes(&earlier.state)?;
        Some(Self { state })
    }

    fn revert_changes(&mut self, changes: &Self, earlier: &Self) {
        self.state.revert_changes(&changes.state, &earlier.state);
    }

    fn spent_tombstones(&self, changes: &Self, is_own: &dyn Fn(ReplicaId) -> bool) -> Self {
        let own_tombstone = |(dot, entry): (Dot, &Entry)| match *entry {
            Entry::Tombstone { of, .. } if is_own(of.replica) => Some((dot, of)),
            _ => None,
        };

        let mut delta = Self::default();
        for (key, changed) in changes.state.iter() {
            if changed.iter().any(|entry| own_tombstone(entry).is_some())
                && let Some(entries) = self.state.get(key)
            {
                for (dot, of) in entries.iter().filter_map(own_tombstone) {
                    if totals_of(entries, of.replica).all(|(_, first, _)| first > of.counter.get())
                    {
                        delta.state.context.insert(dot);
                    }
                }
            }
        }
        delta
    }

    fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
        Self {
            state: self.state.take_piece(&mut additions.state, budget),
        }
    }
}

impl<K: Clone + Ord> Versioned for PnCounterMap<K> {
    type Version = Version;

    fn version(&self) -> Version {
        self.state.version()
    }

    fn since(&self, version: &Version) -> Self {
        Self {
            state: self.state.since(version),
        }
    }

    fn outline(&self, version: &Version) -> Outline<Self> {
        let mut outline = Outline::<Self>::default();
        self.state
            .outline(version)
            .put_into(&mut outline, |map| &mut map.state);
        outline
    }

    fn has_gaps(&self) -> bool {
        self.state.has_gaps()
    }
}

#[cfg(feature = "wire")]
mod field {
    use alloc::vec::Vec;

    use serde::Serialize;
    use serde::de::DeserializeOwned;

    use super::{DotFun, Entry, PnCounterMap};
    use crate::wire::open::{Field, States};
    use crate::wire::{DecodeError, EncodeError, Encoded, Kind};

    impl Encoded for DotFun<Entry> {
        fn kinds(kinds: &mut Vec<Kind>) {
            kinds.push(Kind::PnCounterMap);
        }
    }

    impl<K: Serialize + DeserializeOwned + Clone + Ord> Field for PnCounterMap<K> {
        fn put_into(&self, states: &mut States, name: &str) -> Result<(), EncodeError> {
            self.state.put_into(states, name)
        }

        fn take_from(states: &mut States, name: &str) -> Result<Self, DecodeError> {
            Field::take_from(states, name).map(|state| Self { state })
        }
    }
}
