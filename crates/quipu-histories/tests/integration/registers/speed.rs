//! The cost of the linearizability search on long histories, in the steps that `check_within` counts.

use quipu_histories::register::{Verdict, check_within};

#[path = "../../../examples/speed/registers.rs"]
mod registers;

use registers::{Load, history};

/// The number of steps for a history, which must be linearizable.
fn steps(load: &Load) -> u64 {
    let (verdicts, steps) = check_within(&history(load), 10_000_000);
    assert!(
        verdicts
            .into_values()
            .all(|verdict| verdict == Verdict::Linearizable)
    );
    steps
}

#[test]
fn steps_grow_linearly_with_the_operations() {
    for (clients, lost) in [(2, 0.0), (10, 0.0), (10, 0.1), (20, 0.0)] {
        let load = |operations| Load {
            operations,
            keys: 1,
            clients,
            values: 5,
            lost,
            seed: 3,
        };
        let small = steps(&load(2_000));
        let large = steps(&load(4_000));
        assert!(
            large < 3 * small,
            "{clients} clients, {lost} lost: {small} steps, then {large}"
        );
    }
}
