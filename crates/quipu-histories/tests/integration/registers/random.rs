//! Random small histories, checked against all orders.

use fastrand::Rng;
use quipu_histories::register::{Access, Action, Verdict, Violation};
use quipu_histories::{Completion, Operation};

use super::oracle::{apply, has_order, precedes};
use super::{access, verdict};

/// The operations that succeeded.
fn successful(history: &[Operation<Access>]) -> Vec<usize> {
    (0..history.len())
        .filter(|index| history[*index].is_ok())
        .collect()
}

fn action(rng: &mut Rng, values: i64) -> Action {
    let mut value = || rng.i64(0..values);
    let from = value();
    let to = value();
    match rng.u8(0..6) {
        0 => Action::Read(None),
        1 | 2 => Action::Read(Some(from)),
        3 | 4 => Action::Write(from),
        _ => Action::CompareAndSwap { from, to },
    }
}

/// Operations with random times and results. Most of these histories have no order.
fn arbitrary(rng: &mut Rng) -> Vec<Operation<Access>> {
    let length = rng.u32(1..8);
    let span = rng.u64(2..40);
    let values = rng.i64(1..5);
    (0..length)
        .map(|process| {
            let invoked = rng.u64(0..span);
            let completion = match rng.u8(0..10) {
                0 => Completion::Failed,
                1 | 2 => Completion::Indeterminate,
                _ => Completion::Ok(invoked + rng.u64(0..12)),
            };
            Operation {
                process,
                invoked,
                completion,
                action: access(action(rng, values)),
            }
        })
        .collect()
}

/// Operations on a correct register. Half of the time, one of them is then replaced by a random action.
fn nearly_linearizable(rng: &mut Rng) -> Vec<Operation<Access>> {
    let length = rng.u64(3..9);
    let values = rng.i64(1..5);
    let width = rng.u64(1..40);
    let mut value = None;
    let mut history = Vec::new();

    for number in 0..length {
        let at = 100 + 10 * number;
        let mut wanted = action(rng, values);
        if let Action::Read(seen) = &mut wanted {
            *seen = value;
        }

        let after = apply(wanted, value);
        let completion = match rng.u8(0..10) {
            _ if after.is_none() => Completion::Failed,
            0 => Completion::Indeterminate,
            _ => Completion::Ok(at + rng.u64(0..width)),
        };
        value = after.unwrap_or(value);

        let invoked = at - rng.u64(0..width);
        history.push(Operation {
            process: 0,
            invoked,
            completion,
            action: access(wanted),
        });
    }

    if rng.bool() {
        let changed = rng.usize(0..history.len());
        history[changed].action = access(action(rng, values));
    }

    history
}

/// Asserts that the checker agrees with brute force. Returns true if the history is linearizable.
fn check_against_oracle(history: &[Operation<Access>]) -> bool {
    let expected = has_order(history, &successful(history));
    match verdict(history) {
        Verdict::Linearizable => assert!(expected, "no order was missed: {history:#?}"),
        Verdict::Impossible(violation) => {
            assert!(!expected, "there is an order: {history:#?}");
            assert_minimal_conflict(history, &violation);
        }
        Verdict::Unknown => panic!("small histories are always decided"),
    }
    expected
}

/// Checks that the blamed operations contradict each other, and that none can be left out.
fn assert_minimal_conflict(history: &[Operation<Access>], violation: &Violation) {
    let blamed = &violation.operations;
    assert!(violation.is_minimal);
    assert!(
        !has_order(history, blamed),
        "{violation:?} is not a contradiction in {history:#?}"
    );
    for index in blamed {
        let others: Vec<usize> = blamed
            .iter()
            .copied()
            .filter(|other| other != index)
            .collect();
        assert!(
            has_order(history, &others),
            "{violation:?} does not need {index} in {history:#?}"
        );
    }
    assert_valid_order(history, violation);
}

/// Checks that `order` is an order of everything that completed before the failure.
fn assert_valid_order(history: &[Operation<Access>], violation: &Violation) {
    let order: Vec<usize> = violation.order.iter().map(|step| step.operation).collect();
    let mut value = None;
    for (index, step) in violation.order.iter().enumerate() {
        value = apply(history[step.operation].action.action, value).unwrap_or_else(|| {
            panic!("step {index} of {violation:#?} is impossible in {history:#?}");
        });
        assert_eq!(value, step.value);
        let is_late = order[index + 1..]
            .iter()
            .any(|later| precedes(history, *later, step.operation));
        assert!(
            !is_late,
            "step {index} of {violation:#?} is too early in {history:#?}"
        );
    }
    let end = history[violation.failed_at].completed();
    for index in successful(history) {
        assert!(
            order.contains(&index) || history[index].completed() >= end,
            "{index} is missing in {violation:#?} of {history:#?}"
        );
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn verdicts_on_random_histories_match_brute_force() {
    let mut rng = Rng::with_seed(1);
    let possible = (0..20_000)
        .filter(|_| check_against_oracle(&arbitrary(&mut rng)))
        .count();
    assert!(
        (2_000..18_000).contains(&possible),
        "{possible} of 20000 have an order"
    );
}

#[test]
#[ignore = "slow: many random cases"]
fn verdicts_on_histories_with_one_wrong_result_match_brute_force() {
    let mut rng = Rng::with_seed(2);
    let possible = (0..20_000)
        .filter(|_| check_against_oracle(&nearly_linearizable(&mut rng)))
        .count();
    assert!(
        (8_000..18_000).contains(&possible),
        "{possible} of 20000 have an order"
    );
}
