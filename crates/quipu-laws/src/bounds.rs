//! The bounds of an exhaustive search, and its size.

use std::fmt;

/// The bounds of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of replicas, 2 or 3.
    pub replicas: u8,
    /// The number of operations, at any of the replicas.
    pub operations: u8,
    /// The number of joins with another replica's state or a delta. The final joins of all replicas do not count.
    pub deliveries: u8,
    /// The number of times that a replica loses everything and restarts as a new one.
    pub restarts: u8,
    /// The number of distinct operations to try. They are taken from the start of
    /// [`Subject::alphabet`](crate::Subject::alphabet).
    pub kinds: usize,
}

impl Bounds {
    /// Creates bounds for three replicas, the whole alphabet of operations, and no restarts.
    pub const fn new(operations: u8, deliveries: u8) -> Self {
        Self {
            replicas: 3,
            operations,
            deliveries,
            restarts: 0,
            kinds: usize::MAX,
        }
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            replicas,
            operations,
            deliveries,
            restarts,
            ..
        } = self;
        write!(
            f,
            "{replicas} replicas, {operations} operations, {deliveries} deliveries, {restarts} restarts"
        )
    }
}

/// The size of a completed search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Census {
    /// The bounds of the search.
    pub bounds: Bounds,
    /// The number of operations that each edit could choose from.
    pub alphabet: usize,
    /// The number of global states. A global state is the set of operations made, and what each replica knows of them.
    pub states: u64,
    /// The number of transitions between global states.
    pub transitions: u64,
    /// The number of distinct states of single replicas.
    pub replica_states: u64,
}

impl fmt::Display for Census {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            bounds,
            alphabet,
            states,
            transitions,
            replica_states,
        } = self;
        write!(
            f,
            "all executions of {bounds}, {alphabet} kinds of operation: {states} states, {transitions} \
             transitions, {replica_states} states of a replica"
        )
    }
}
