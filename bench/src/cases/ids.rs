//! Replica ids for our library and for those that it is compared with, and elements of sets.

use quipu_crdt::{NodeName, ReplicaId};

/// Returns our replica id number `index`: a short name and a pseudo-random incarnation.
pub(crate) fn replica(index: usize) -> ReplicaId {
    ReplicaId::new(
        NodeName::new(&format!("n{index}")),
        fastrand::Rng::with_seed(index as u64).u64(..),
    )
}

/// Returns a pseudo-random id of `bits` bits for author number `index`. Callers pass their library's default width.
pub(crate) fn author(index: usize, bits: u32) -> u64 {
    fastrand::Rng::with_seed(index as u64).u64(1..) >> (u64::BITS - bits)
}

/// Returns `count` pseudo-random replica ids of 64 bits for the other libraries. Every call returns a prefix of the
/// same sequence.
pub(crate) fn actor_ids(count: usize) -> Vec<u64> {
    let mut random = fastrand::Rng::with_seed(7);
    (0..count).map(|_| random.u64(1..)).collect()
}

/// Returns `count` pseudo-random set elements of 64 bits. Every call returns a prefix of the same sequence.
pub(crate) fn elements(count: usize) -> Vec<u64> {
    let mut random = fastrand::Rng::with_seed(42);
    (0..count).map(|_| random.u64(..)).collect()
}
