//! Replica ids for our library and for the peers, and elements of sets.

use quipu_crdt::{NodeName, ReplicaId};

/// Returns our id number `index`: a short name and a random incarnation.
pub(crate) fn replica(index: usize) -> ReplicaId {
    ReplicaId::new(
        NodeName::new(&format!("n{index}")),
        fastrand::Rng::with_seed(index as u64).u64(..),
    )
}

/// Returns the random part of an author's id in a text, with as many bits as the library chooses by default.
pub(crate) fn author(index: usize, bits: u32) -> u64 {
    fastrand::Rng::with_seed(index as u64).u64(1..) >> (u64::BITS - bits)
}

/// Returns the first ids of the peers: random numbers of 64 bits.
pub(crate) fn numbers(count: usize) -> Vec<u64> {
    let mut random = fastrand::Rng::with_seed(7);
    (0..count).map(|_| random.u64(1..)).collect()
}

/// Returns `count` different elements of 64 random bits, always the same.
pub(crate) fn elements(count: usize) -> Vec<u64> {
    let mut random = fastrand::Rng::with_seed(42);
    (0..count).map(|_| random.u64(..)).collect()
}
