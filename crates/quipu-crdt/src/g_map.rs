//! The standard `BTreeMap` as a grow-only map of states (G-Map).

use alloc::collections::BTreeMap;

use crate::{Lattice, Versioned};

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

    fn has_gaps(&self) -> bool {
        self.values().any(T::has_gaps)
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
