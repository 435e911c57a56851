//! Random small histories of a database with old snapshots, lost writes and dirty reads.

use fastrand::Rng;
use quipu_histories::Completion;
use quipu_histories::transaction::{
    Action, ConsistencyModel, Order, Report, Transaction, check_lists, check_registers,
};

use super::oracle::has_order;

const MODELS: [(&str, Order); 3] = [
    ("serializable", Order::Data),
    ("strong-session-serializable", Order::Session),
    ("strict-serializable", Order::RealTime),
];

/// Generates a history of a faulty database. `read_result` computes the result of a read from the values written to its
/// key.
fn history<R>(rng: &mut Rng, read_result: fn(&[i64]) -> R) -> Vec<Transaction<R>> {
    let keys = rng.u64(1..4);
    let width = rng.u64(1..60);
    let errors = rng.u8(0..3);
    let mut versions = vec![vec![Vec::new(); 3]];
    let mut next = 0;
    (0..rng.u64(2..7))
        .map(|number| {
            // The transactions of a process may overlap; their order is that of their invocations.
            let end = 10 * (100 + number) + number;
            let invoked = end - 10 * (rng.u64(0..width) / 10);
            let completion = match rng.u8(0..12) {
                0 => Completion::Failed,
                1 => Completion::Indeterminate,
                _ => Completion::Ok(end + rng.u64(0..width)),
            };
            let is_old = rng.u8(0..4) < errors;
            let snapshot = if is_old {
                rng.usize(0..versions.len())
            } else {
                versions.len() - 1
            };
            let mut view = versions[snapshot].clone();
            let mut written = versions.last().unwrap().clone();
            let action = (0..rng.usize(1..5)).map(|_| {
                let key = rng.u64(0..keys);
                let index = usize::try_from(key).unwrap();
                if rng.bool() {
                    return Action::Read {
                        key,
                        result: read_result(&view[index]),
                    };
                }
                next += 1;
                view[index].push(next);
                written[index].push(next);
                Action::Write { key, value: next }
            });
            let action = action.collect();
            let is_applied = match completion {
                Completion::Ok(_) => rng.u8(0..20) >= errors,
                Completion::Failed => rng.u8(0..8) < errors,
                Completion::Indeterminate => rng.bool(),
            };
            if is_applied {
                versions.push(written);
            }
            Transaction {
                process: rng.u32(0..3),
                invoked,
                completion,
                action,
            }
        })
        .collect()
}

/// Compares `check` with brute force on random histories under each model, and asserts that it has no false findings.
/// Returns the numbers of valid cases, of invalid cases, and of invalid cases that `check` missed.
fn compare<R: Clone + std::fmt::Debug>(
    seed: u64,
    read_result: fn(&[i64]) -> R,
    read_matches: fn(&R, &[i64]) -> bool,
    check: impl Fn(&[Transaction<R>], &ConsistencyModel) -> Report,
) -> [usize; 3] {
    let mut rng = Rng::with_seed(seed);
    let mut counts = [0; 3];
    for _ in 0..10_000 {
        let history = history(&mut rng, read_result);
        for (name, order) in MODELS {
            let report = check(&history, &name.parse().unwrap());
            let is_possible = has_order(&history, order, read_matches);
            assert!(report.is_complete);
            assert!(
                !is_possible || report.findings.is_empty(),
                "{name}: {report:#?} is wrong in {history:#?}"
            );
            counts[usize::from(!is_possible)] += 1;
            counts[2] += usize::from(!is_possible && report.findings.is_empty());
        }
    }
    counts
}

#[test]
#[ignore = "slow: many random cases"]
fn verdicts_on_lists_match_brute_force() {
    let check = |history: &[_], model: &_| check_lists(history, model).unwrap();
    let [possible, impossible, missed] = compare(
        1,
        <[i64]>::to_vec,
        |result, list| result.as_slice() == list,
        check,
    );
    assert_eq!(missed, 0);
    assert!(
        possible > 2_000 && impossible > 2_000,
        "{possible} and {impossible}"
    );
}

#[test]
#[ignore = "slow: many random cases"]
fn registers_have_no_false_findings_and_few_missing_ones() {
    let check = |history: &[_], model: &_| check_registers(history, model).unwrap();
    let read_matches = |result: &Option<i64>, list: &[i64]| *result == list.last().copied();
    let [possible, impossible, missed] =
        compare(2, |list| list.last().copied(), read_matches, check);
    assert!(
        10 * missed < impossible,
        "{missed} of {impossible} are missed"
    );
    assert!(
        possible > 2_000 && impossible > 2_000,
        "{possible} and {impossible}"
    );
}
