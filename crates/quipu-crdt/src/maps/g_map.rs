//! The standard `BTreeMap` as a grow-only map of states (G-Map).

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::{Lattice, Outline, ReplicaId, Versioned};

/// A grow-only map: a join keeps the keys of both sides, and joins the values of equal keys.
///
/// The values can be any states, including [`BoundedCounter`](crate::BoundedCounter)s and long [`Text`](crate::Text)s.
/// A delta is a map of the values' deltas:
///
/// ```
/// use std::collections::BTreeMap;
///
/// use quipu_crdt::{Lattice, PnCounter, fresh_replica_id};
///
/// let alice = fresh_replica_id!("alice");
/// let mut at_alice = BTreeMap::<&str, PnCounter>::new();
/// let mut at_bob = at_alice.clone();
///
/// let added = at_alice.entry("tea").or_default().add(alice, 2)?;
/// at_bob.join(&BTreeMap::from([("tea", added)]));
/// assert_eq!(at_bob["tea"].value(), 2);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// **Never remove or overwrite an entry.** The next join brings it back, and may hide the changes that you have made
/// since. Use an [`OrMap`](crate::OrMap) for keys that can be removed.
impl<K: Clone + Ord, T: Lattice> Lattice for BTreeMap<K, T> {
    fn join(&mut self, other: &Self) {
        for (key, theirs) in other {
            if let Some(ours) = self.get_mut(key) {
                ours.join(theirs);
            } else {
                self.insert(key.clone(), theirs.clone());
            }
        }
    }

    fn includes(&self, other: &Self) -> bool {
        other
            .iter()
            .all(|(key, theirs)| self.get(key).is_some_and(|ours| ours.includes(theirs)))
    }

    fn difference(&self, known: &Self) -> Self {
        missing(self, known, T::difference)
    }

    fn is_bottom(&self) -> bool {
        self.is_empty()
    }

    fn tracks_replicas(&self) -> bool {
        self.values().any(T::tracks_replicas)
    }

    /// Visits every key, because the standard map has no place for a journal. Its values can have one.
    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        let mut changes = Self::new();
        let mut earlier = earlier.iter().peekable();
        for (key, value) in self {
            let Some((_, before)) = earlier.next_if(|(other, _)| *other == key) else {
                changes.insert(key.clone(), value.clone());
                continue;
            };

            let delta = value.take_changes(before)?;
            if !delta.is_bottom() {
                changes.insert(key.clone(), delta);
            }
        }

        // A key that was removed is never reached.
        earlier.next().is_none().then_some(changes)
    }

    fn revert_changes(&mut self, changes: &Self, earlier: &Self) {
        for (key, delta) in changes {
            match (self.get_mut(key), earlier.get(key)) {
                (Some(value), Some(before)) => value.revert_changes(delta, before),
                _ => drop(self.remove(key)),
            }
        }
    }

    fn split_off_future(&mut self, stored: &Self, now: Duration) -> Self {
        let empty = T::default();
        let mut early = Self::new();
        for (key, value) in self {
            let part = value.split_off_future(stored.get(key).unwrap_or(&empty), now);
            if !part.is_bottom() {
                early.insert(key.clone(), part);
            }
        }
        early
    }

    fn defend_defaults(&self, changes: &Self) -> Option<Self> {
        let empty = T::default();
        let mut delta = None;
        for (key, value) in changes {
            if let Some(part) = self.get(key).unwrap_or(&empty).defend_defaults(value) {
                let parts = delta.get_or_insert_with(Self::new);
                parts.extend((!part.is_bottom()).then(|| (key.clone(), part)));
            }
        }
        delta
    }

    fn spent_tombstones(&self, changes: &Self, is_own: &dyn Fn(ReplicaId) -> bool) -> Self {
        let entry = |(key, value): (&K, &T)| {
            let part = self.get(key)?.spent_tombstones(value, is_own);
            (!part.is_bottom()).then(|| (key.clone(), part))
        };
        changes.iter().filter_map(entry).collect()
    }

    fn has_deleted_text(&self) -> bool {
        self.values().any(T::has_deleted_text)
    }

    fn take_piece(&self, additions: &mut Self, budget: &mut usize) -> Self {
        let mut piece = Self::new();
        while *budget > 0
            && let Some((key, mut rest)) = additions.pop_first()
        {
            let part = match self.get(&key) {
                Some(value) if !rest.is_bottom() => value.take_piece(&mut rest, budget),
                _ => {
                    *budget -= 1;
                    piece.insert(key, T::default());
                    continue;
                }
            };

            if !rest.is_bottom() {
                additions.insert(key.clone(), rest);
            }
            piece.insert(key, part);
        }
        piece
    }
}

impl<K: Clone + Ord, T: Versioned> Versioned for BTreeMap<K, T> {
    type Version = BTreeMap<K, T::Version>;

    fn version(&self) -> Self::Version {
        self.iter()
            .map(|(key, value)| (key.clone(), value.version()))
            .collect()
    }

    fn since(&self, version: &Self::Version) -> Self {
        missing(self, version, T::since)
    }

    fn outline(&self, version: &Self::Version) -> Outline<Self> {
        let empty = T::default().version();
        let mut outline = Outline::<Self>::default();
        for (key, value) in self {
            let known = version.get(key);
            outline.insert(key, value.outline(known.unwrap_or(&empty)));
            if known.is_none() {
                outline.additions.entry(key.clone()).or_default();
            }
        }
        outline
    }

    fn has_gaps(&self) -> bool {
        self.values().any(T::has_gaps)
    }
}

impl<K: Clone + Ord, T: Lattice> Outline<BTreeMap<K, T>> {
    /// Adds the outline of one value, unless it is empty.
    pub(crate) fn insert(&mut self, key: &K, value: Outline<T>) {
        if !value.additions.is_bottom() {
            self.additions.insert(key.clone(), value.additions);
        }
        if !value.removals.is_bottom() {
            self.removals.insert(key.clone(), value.removals);
        }
    }
}

/// The part of `map` that a peer lacks. A key that is new to the peer counts even if its value is empty.
fn missing<K: Clone + Ord, T: Lattice, V>(
    map: &BTreeMap<K, T>,
    peer: &BTreeMap<K, V>,
    missing_of_value: impl Fn(&T, &V) -> T,
) -> BTreeMap<K, T> {
    let entry = |(key, value): (&K, &T)| {
        let Some(known) = peer.get(key) else {
            return Some((key.clone(), value.clone()));
        };
        let delta = missing_of_value(value, known);
        (!delta.is_bottom()).then(|| (key.clone(), delta))
    };
    map.iter().filter_map(entry).collect()
}
