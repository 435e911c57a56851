//! The input and the output of [`exhaust`](crate::exhaust): the bounds of an exhaustive search, and its statistics.

use std::fmt;

/// The bounds of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of replicas, 2 or 3.
    pub replicas: u8,
    /// The maximum number of operations in an execution, over all replicas.
    pub operations: u8,
    /// The maximum number of joins with another replica's state or with a delta. The joins that only check a global
    /// state do not count.
    pub deliveries: u8,
    /// The maximum number of restarts. In a restart, a node loses its state and becomes a new replica.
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

/// The statistics of an exhaustive search that found no failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Census {
    /// The bounds of the search.
    pub bounds: Bounds,
    /// The number of different operations that the search tried.
    pub alphabet: usize,
    /// The number of global states. A global state is the set of operations made so far, and the subset of them that
    /// each replica knows.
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
