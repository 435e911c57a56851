//! Tests of single types: their behaviour in given situations, edge cases, and rejected inputs.
//!
//! `tests/laws` tests every type on executions.

mod bounded_counter;
mod compact;
mod composites;
mod dynamic;
mod edges;
mod envelope;
mod fragments;
mod maxima;
mod model;
mod order_types;
mod slots;
mod std_traits;
mod text;
mod traps;
mod wire;

use std::fmt::Debug;

use quipu_crdt::{Lattice, NodeName, ReplicaId};

fn replica(name: &str) -> ReplicaId {
    ReplicaId::new(NodeName::new(name), 1)
}

/// True if `QUIPU_LAWS_SEARCH` is `long`, as in `cargo xtask test --all`. Tests then use larger inputs.
fn is_long_run() -> bool {
    std::env::var("QUIPU_LAWS_SEARCH").is_ok_and(|chosen| chosen == "long")
}

/// Asserts the laws of [`Lattice`] on three states.
fn assert_lattice_laws<S: Lattice + Debug>(a: &S, b: &S, c: &S) {
    let join = |a: &S, b: &S| a.clone().joined(b);
    let ab = join(a, b);
    assert_eq!(ab, join(b, a), "commutative");
    assert_eq!(join(&ab, c), join(a, &join(b, c)), "associative");
    assert_eq!(join(a, a), *a, "idempotent");
    assert_eq!(
        a.includes(b),
        ab == *a,
        "`includes` is the order of the join"
    );
    let difference = a.difference(b);
    assert_eq!(
        join(b, &difference),
        ab,
        "the difference is all that is lacking"
    );
    assert_eq!(
        difference.is_bottom(),
        b.includes(a),
        "and nothing if nothing is"
    );
    assert!(a.includes(&difference));
}
