//! The size of the dependency graph on long histories. The time is proportional to it.

use quipu_histories::transaction::{ConsistencyModel, check_lists, check_registers};

use super::{get, ok, r, w};

#[path = "../../../examples/speed/transactions.rs"]
mod transactions;

#[test]
#[ignore = "slow: large data"]
fn dependencies_grow_linearly_with_the_transactions() {
    let model = ConsistencyModel::STRICT_SERIALIZABLE;
    let lists = |count| {
        let report = check_lists(
            &transactions::history(count, 10, 1, <[i64]>::to_vec),
            &model,
        )
        .unwrap();
        assert_eq!((report.findings, report.is_complete), (vec![], true));
        report.dependencies
    };
    let registers = |count| {
        let history = transactions::history(count, 10, 1, |list| list.last().copied());
        let report = check_registers(&history, &model).unwrap();
        assert_eq!((report.findings, report.is_complete), (vec![], true));
        report.dependencies
    };
    assert!(lists(10_000) < 22 * lists(5_000) / 10);
    assert!(registers(10_000) < 22 * registers(5_000) / 10);
}

/// A scan of the transaction for each of its actions would take minutes.
#[test]
#[ignore = "slow: large data"]
fn a_transaction_may_touch_many_keys() {
    let model = ConsistencyModel::STRICT_SERIALIZABLE;
    let keys = || 0..50_000;

    let actions = keys().flat_map(|key| [r(key, &[]), w(key, 1)]).collect();
    assert_eq!(
        check_lists(&[ok(0, (0, 1), actions)], &model)
            .unwrap()
            .findings,
        []
    );

    let actions = keys().flat_map(|key| [get(key, None), w(key, 1)]).collect();
    assert_eq!(
        check_registers(&[ok(0, (0, 1), actions)], &model)
            .unwrap()
            .findings,
        []
    );
}
