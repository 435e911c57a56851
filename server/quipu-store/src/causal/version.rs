//! Version vectors whose cost does not depend on the age of the cluster.
//!
//! A version has an entry for every incarnation that has ever written, but only a few of them still change. The
//! versions of one store therefore share the entries of its finished incarnations, and each holds only the entries in
//! which it differs from them. Sharing affects only the speed of an operation, and never its result.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;

use quipu_crdt::wire::{self, DecodeError};
use quipu_crdt::{Dot, Lattice, ReplicaId, VersionVector};

/// A set of changes: for each incarnation, the number of its latest one.
#[derive(Clone, Default)]
pub struct Version {
    /// The entries that other versions may share, sorted by incarnation.
    shared: Arc<[(ReplicaId, u64)]>,
    /// The entries that override the shared ones. They can be lower, or 0.
    overrides: BTreeMap<ReplicaId, u64>,
}

impl Version {
    /// Returns the version with the changes of one incarnation up to a number.
    pub fn up_to(incarnation: ReplicaId, number: u64) -> Self {
        Self::from_iter([(incarnation, number)])
    }

    /// Creates a version whose clones share these entries. They must be sorted.
    pub(super) fn sharing(entries: impl Iterator<Item = (ReplicaId, u64)>) -> Self {
        Self {
            shared: entries.collect(),
            overrides: BTreeMap::new(),
        }
    }

    /// Reads the bytes of [`Self::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(wire::decode::<VersionVector>(bytes)?.iter().collect())
    }

    /// Adds the changes of an incarnation up to a number.
    pub fn raise(&mut self, incarnation: ReplicaId, number: u64) {
        if number > self.of(incarnation) {
            self.set(incarnation, number);
        }
    }

    /// Makes this version share its entries with `other`, so that comparing the two is fast.
    pub fn share_with(&mut self, other: &Self) {
        if Arc::ptr_eq(&self.shared, &other.shared) {
            return;
        }

        let mut copy = other.clone();
        for (incarnation, _) in self.newer_than(other).chain(other.newer_than(self)) {
            copy.set(incarnation, self.of(incarnation));
        }
        *self = copy;
    }

    pub(super) fn set(&mut self, incarnation: ReplicaId, number: u64) {
        if number == self.shared_number(incarnation) {
            self.overrides.remove(&incarnation);
        } else {
            self.overrides.insert(incarnation, number);
        }
    }

    /// Returns the number of an incarnation's latest change, or 0.
    pub fn of(&self, incarnation: ReplicaId) -> u64 {
        match self.overrides.get(&incarnation) {
            Some(number) => *number,
            None => self.shared_number(incarnation),
        }
    }

    /// Returns all entries, sorted by incarnation.
    pub fn iter(&self) -> impl Iterator<Item = (ReplicaId, u64)> + use<> {
        self.newer_than(&Self::default())
    }

    /// Returns the entries that are higher than those of `other`, sorted by incarnation.
    pub fn newer_than(&self, other: &Self) -> impl Iterator<Item = (ReplicaId, u64)> + use<> {
        let mut candidates = self.shared_entries_not_in(other);
        candidates.retain(|(incarnation, _)| !self.overrides.contains_key(incarnation));
        candidates.extend(self.overrides.iter().map(|(id, number)| (*id, *number)));
        if !self.shared.is_empty() {
            candidates.extend(other.overrides.keys().map(|id| (*id, self.of(*id))));
        }

        candidates.retain(|(incarnation, number)| *number > other.of(*incarnation));
        candidates.sort();
        candidates.dedup();
        candidates.into_iter()
    }

    /// Returns the changes that both versions have.
    pub fn intersection(&self, other: &Self) -> Self {
        if self.shared.len() > other.shared.len() {
            return other.intersection(self);
        }

        let mut common = self.clone();
        for (incarnation, _) in self.newer_than(other) {
            common.set(incarnation, other.of(incarnation));
        }
        common
    }

    /// Encodes all entries, as a [`VersionVector`] of the library.
    pub fn encode(&self) -> Vec<u8> {
        let mut vector = VersionVector::default();
        for (incarnation, number) in self.iter() {
            let number = NonZeroU64::new(number).expect("an entry is higher than none");
            vector.join(&VersionVector::up_to(Dot::new(incarnation, number)));
        }
        wire::encode(&vector)
    }

    fn shared_number(&self, incarnation: ReplicaId) -> u64 {
        let found = self.shared.binary_search_by(|(id, _)| id.cmp(&incarnation));
        found.map_or(0, |at| self.shared[at].1)
    }

    fn shared_entries_not_in(&self, other: &Self) -> Vec<(ReplicaId, u64)> {
        let mut missing = Vec::new();
        if Arc::ptr_eq(&self.shared, &other.shared) {
            return missing;
        }

        let mut ours = &self.shared[..];
        let mut theirs = &other.shared[..];
        while let Some(entry) = ours.first() {
            match theirs.first() {
                Some(same) if same == entry => (ours, theirs) = (&ours[1..], &theirs[1..]),
                Some(earlier) if earlier < entry => theirs = &theirs[1..],
                _ => {
                    missing.push(*entry);
                    ours = &ours[1..];
                }
            }
        }
        missing
    }
}

impl Lattice for Version {
    fn join(&mut self, other: &Self) {
        // The larger shared part is the more recent one, which later versions will share too.
        if self.shared.len() < other.shared.len() {
            let ours = std::mem::replace(self, other.clone());
            return self.join(&ours);
        }
        self.extend(other.newer_than(self));
    }

    fn includes(&self, other: &Self) -> bool {
        other.newer_than(self).next().is_none()
    }

    fn difference(&self, known: &Self) -> Self {
        self.newer_than(known).collect()
    }

    fn is_bottom(&self) -> bool {
        self.overrides.values().all(|number| *number == 0)
            && self.shared.iter().all(|(id, _)| self.of(*id) == 0)
    }
}

impl Extend<(ReplicaId, u64)> for Version {
    fn extend<I: IntoIterator<Item = (ReplicaId, u64)>>(&mut self, entries: I) {
        for (incarnation, number) in entries {
            self.raise(incarnation, number);
        }
    }
}

impl FromIterator<(ReplicaId, u64)> for Version {
    fn from_iter<I: IntoIterator<Item = (ReplicaId, u64)>>(entries: I) -> Self {
        let mut version = Self::default();
        version.extend(entries);
        version
    }
}

impl PartialEq for Version {
    fn eq(&self, other: &Self) -> bool {
        self.includes(other) && other.includes(self)
    }
}

impl Eq for Version {}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::array::from_fn;

    use super::*;

    const COUNT: usize = 4;

    fn id(at: usize) -> ReplicaId {
        ReplicaId::new("paris".into(), at as u64)
    }

    fn numbers_of(version: &Version) -> [u64; COUNT] {
        from_fn(|at| version.of(id(at)))
    }

    #[test]
    fn no_result_depends_on_the_shared_entries() {
        for seed in 0..2000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let bases: [Version; 2] = from_fn(|_| {
                let entries = (0..COUNT).map(|at| (id(at), rng.u64(..3)));
                Version::sharing(entries.filter(|(_, number)| *number > 0))
            });
            let [(mut one, ours), (other, theirs)] = from_fn(|_| {
                let numbers: [u64; COUNT] = from_fn(|_| rng.u64(..3));
                let mut version = bases.get(rng.usize(..3)).cloned().unwrap_or_default();
                (0..COUNT).for_each(|at| version.set(id(at), numbers[at]));
                (version, numbers)
            });

            let newer = (0..COUNT).filter(|at| ours[*at] > theirs[*at]);
            assert!(
                one.newer_than(&other)
                    .eq(newer.map(|at| (id(at), ours[at]))),
                "seed {seed}"
            );

            let check = |version: &Version, pick: fn(u64, u64) -> u64| {
                let expected: [u64; COUNT] = from_fn(|at| pick(ours[at], theirs[at]));
                assert_eq!(numbers_of(version), expected, "seed {seed}");
            };
            check(&one.clone().joined(&other), u64::max);
            check(&one.intersection(&other), u64::min);
            check(&Version::decode(&one.encode()).unwrap(), |ours, _| ours);
            one.share_with(&other);
            check(&one, |ours, _| ours);
        }
    }
}
