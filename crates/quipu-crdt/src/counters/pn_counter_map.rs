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
//!
//! *Why this is no dot store.* An enclosing `OrMap` would remove the dots without leaving tombstones.

use alloc::collections::{BTreeMap, BTreeSet};
use core::borrow::Borrow;
use core::num::NonZeroU64;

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
/// one each. A removed key takes space until [`PnCounterMap::purge`]. The delta of `add` has one entry, and a version
/// has no keys. For n keys and r replicas, reading or changing a key takes O(log n + r log r).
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
        self.write_total(&mut delta, dot, key, change.into())?;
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

    /// Moves the counts of the `ended` replicas to `replica`, the caller's own id, and returns the delta. No count
    /// changes, and the ended replicas no longer take space in each key.
    ///
    /// The caller must ensure three conditions, which this method cannot check:
    /// - All changes of the ended replicas have arrived here. A later one would bring its replica's whole total back.
    /// - Nobody else retires them, or they count twice. This holds if each node retires only its own earlier ids.
    /// - Nobody removes a key at the same time. The moved count would survive that removal.
    ///
    /// # Errors
    /// As for [`PnCounterMap::add`].
    pub fn retire(&mut self, replica: ReplicaId, ended: &[ReplicaId]) -> Result<Self, Overflow> {
        let ended: BTreeSet<_> = ended.iter().filter(|id| **id != replica).collect();
        let mut delta = Self::default();
        let mut last = self.state.context.largest(replica);

        for (key, entries) in self.state.iter() {
            for (dot, entry) in entries.iter() {
                if ended.contains(&entry.contributor(dot)) {
                    delta.state.context.insert(dot);
                }
            }

            let mut moved = contributions(entries);
            moved.retain(|id, _| ended.contains(id));
            if !moved.is_empty() {
                let dot = dot_after(replica, last)?;
                last = dot.counter.get();
                self.write_total(
                    &mut delta,
                    dot,
                    key.clone(),
                    moved.values().map(Contribution::value).sum(),
                )?;
            }
        }

        self.join(&delta);
        Ok(delta)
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

    /// The number of keys. This reads the whole map.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// True if there is no key.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Adds `change` to the total of the replica of `dot`, and moves that total to `dot`. Only `delta` is changed.
    fn write_total(
        &self,
        delta: &mut Self,
        dot: Dot,
        key: K,
        change: i128,
    ) -> Result<(), Overflow> {
        let entries = self.state.get(&key).into_iter().flat_map(DotFun::iter);
        let own = entries.filter(|(other, _)| other.replica == dot.replica);

        let mut total = (dot.counter.get(), Sums::default());
        for (previous, entry) in own {
            if let Entry::Total { first, sums } = *entry {
                total = (first, sums);
                delta.state.context.insert(previous);
            }
        }

        let (first, sums) = total;
        let sums = sums.plus(change)?;
        delta.insert_new(key, DotFun::of(dot, Entry::Total { first, sums }));
        Ok(())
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

    /// True if a peer has entries of a replica that has no total left here, as after [`PnCounterMap::retire`].
    fn may_have_retired_totals_of(&self, peer: &Version) -> bool {
        let known = self.state.context.rows().map(|(replica, _)| replica);
        let mut candidates: BTreeSet<_> = known.filter(|id| peer.has_live_values(*id)).collect();

        for (dot, entry) in self.state.values().flat_map(DotFun::iter) {
            if candidates.is_empty() {
                break;
            }
            if matches!(entry, Entry::Total { .. }) {
                candidates.remove(&dot.replica);
            }
        }
        !candidates.is_empty()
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

/// The count of a key, or `None` if all of its changes were removed.
fn count(entries: &DotFun<Entry>) -> Option<i128> {
    contributions(entries)
        .values()
        .map(Contribution::value)
        .reduce(|sum, value| sum + value)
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
    fn plus(mut self, change: i128) -> Result<Self, Overflow> {
        let sum = if change < 0 {
            &mut self.taken
        } else {
            &mut self.added
        };
        let amount = u64::try_from(change.unsigned_abs()).map_err(|_| Overflow)?;
        *sum = sum.checked_add(amount).ok_or(Overflow)?;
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

        // A moved count must arrive together with the removal of its old total, or the peer would count both.
        if self.may_have_retired_totals_of(version) {
            outline.removals = self.since(version);
            return outline;
        }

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
