//! The size of the dependency graph on long histories. The time is proportional to it.

use quipu_histories::transaction::{ConsistencyModel, check_lists, check_registers};

#[path = "../../../examples/speed/transactions.rs"]
mod transactions;

#[test]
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
