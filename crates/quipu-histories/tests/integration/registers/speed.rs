//! The cost of the linearizability search on long histories, in the steps that `check_within` counts.

use quipu_histories::Operation;
use quipu_histories::register::{Access, Action, Verdict, check_within};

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

/// Each round leaves an indeterminate write and swap behind, with values of their own.
#[test]
fn old_indeterminate_operations_cost_no_steps() {
    let steps = |rounds: u32| {
        let round = |round: u32| {
            let (at, value) = (10 * u64::from(round), 10 * i64::from(round));
            let access = |action| Access { key: 0, action };
            let swap = Action::CompareAndSwap {
                from: value,
                to: value + 1,
            };
            [
                Operation::indeterminate(0, at, access(Action::Write(value))),
                Operation::indeterminate(1, at, access(swap)),
                Operation::indeterminate(2, at, access(Action::Write(value + 2))),
                Operation::ok(3, at + 1, at + 2, access(Action::Read(Some(value + 2)))),
            ]
        };

        let history: Vec<_> = (0..rounds).flat_map(round).collect();
        let (verdicts, steps) = check_within(&history, 1_000_000);
        assert_eq!(verdicts[&0], Verdict::Linearizable);
        steps
    };
    assert!(steps(2_000) <= 11 * steps(200));
}

/// The value 1 returns once more often than it was written, so the contradiction needs all reads.
#[test]
fn a_long_contradiction_is_not_minimized() {
    let access = |action| Access { key: 0, action };
    let mut history = vec![Operation::indeterminate(0, 0, access(Action::Write(1))); 34];
    for at in (0..35).map(|round| 10 * round) {
        history.push(Operation::ok(1, at, at + 1, access(Action::Write(2))));
        history.push(Operation::ok(
            1,
            at + 2,
            at + 3,
            access(Action::Read(Some(1))),
        ));
    }

    let verdict = &check_within(&history, 10_000_000).0[&0];
    assert!(
        matches!(verdict, Verdict::Impossible(violation) if !violation.is_minimal),
        "{verdict:?}"
    );
}
