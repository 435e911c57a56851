//! For each anomaly of registers: a history that has only this anomaly, and a similar history without any.

use quipu_histories::transaction::{ConsistencyModel, Transaction, check_registers};

use super::{get, names, ok, w};

type History = Vec<Transaction<Option<i64>>>;

/// An invocation and a completion with which a transaction overlaps all others.
const CONCURRENT: (u64, u64) = (0, 9);

/// Asserts that `bad` has only the anomaly `expected`, and that `good` has none.
#[track_caller]
fn assert_only_in_bad(expected: &str, bad: &History, good: &History) {
    let report = check_registers(bad, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap();
    assert_eq!(names(&report), [expected], "{:#?}", report.findings);
    let report = check_registers(good, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap();
    assert_eq!(report.findings, []);
}

#[test]
fn cycles() {
    // Each writer read what it replaced, which shows the order of the writes.
    let mixed = |last| {
        vec![
            ok(
                1,
                CONCURRENT,
                vec![get(1, None), w(1, 1), get(2, last), w(2, 1)],
            ),
            ok(
                2,
                CONCURRENT,
                vec![get(1, Some(1)), w(1, 2), get(2, None), w(2, 2)],
            ),
        ]
    };
    let fixed = vec![
        ok(
            1,
            CONCURRENT,
            vec![get(1, None), w(1, 1), get(2, None), w(2, 1)],
        ),
        ok(
            2,
            CONCURRENT,
            vec![get(1, Some(1)), w(1, 2), get(2, Some(1)), w(2, 2)],
        ),
    ];
    assert_only_in_bad("G0", &mixed(Some(2)), &fixed);

    let circle = |x| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1), get(2, Some(1))]),
            ok(2, CONCURRENT, vec![w(2, 1), get(1, x)]),
        ]
    };
    assert_only_in_bad("G1c", &circle(Some(1)), &circle(None));

    let part = |y| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1), w(2, 1)]),
            ok(2, CONCURRENT, vec![get(1, Some(1)), get(2, y)]),
        ]
    };
    assert_only_in_bad("G-single", &part(None), &part(Some(1)));

    let fork = |y| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1)]),
            ok(2, CONCURRENT, vec![w(2, 1)]),
            ok(3, CONCURRENT, vec![get(1, None), get(2, Some(1))]),
            ok(4, CONCURRENT, vec![get(1, Some(1)), get(2, y)]),
        ]
    };
    assert_only_in_bad("G-nonadjacent", &fork(None), &fork(Some(1)));

    let skew = |y| {
        vec![
            ok(1, CONCURRENT, vec![get(1, None), w(2, 1)]),
            ok(2, CONCURRENT, vec![get(2, y), w(1, 1)]),
        ]
    };
    assert_only_in_bad("G2-item", &skew(None), &skew(Some(1)));
}

#[test]
fn an_old_value_after_a_newer_write_had_ended() {
    // Nobody read one value and wrote the other, so only time shows their order.
    let history = |value| {
        vec![
            ok(1, (0, 1), vec![w(1, 1)]),
            ok(2, (2, 3), vec![w(1, 2)]),
            ok(3, (4, 5), vec![get(1, Some(value))]),
        ]
    };
    assert_only_in_bad("G-single-realtime", &history(1), &history(2));
}

#[test]
fn single_reads() {
    let reader = |value| ok(2, CONCURRENT, vec![get(1, Some(value))]);
    let failed = vec![Transaction::failed(1, 0, vec![w(1, 1)]), reader(1)];
    let unknown = vec![Transaction::indeterminate(1, 0, vec![w(1, 1)]), reader(1)];
    assert_only_in_bad("G1a", &failed, &unknown);

    let twice = |value| vec![ok(1, CONCURRENT, vec![w(1, 1), w(1, 2)]), reader(value)];
    assert_only_in_bad("G1b", &twice(1), &twice(2));
    assert_only_in_bad("unwritten-read", &twice(3), &twice(2));

    let own = |value| vec![ok(1, CONCURRENT, vec![w(1, 1), get(1, value)])];
    assert_only_in_bad("internal", &own(None), &own(Some(1)));
    // Only other transactions can have an intermediate read.
    let own = |value| {
        vec![ok(
            1,
            CONCURRENT,
            vec![w(1, 1), w(1, 2), get(1, Some(value))],
        )]
    };
    assert_only_in_bad("internal", &own(1), &own(2));

    let before = |value| vec![ok(1, CONCURRENT, vec![get(1, value), w(1, 1)])];
    assert_only_in_bad("future-read", &before(Some(1)), &before(None));
}

#[test]
fn lost_update() {
    let history = |x| {
        vec![
            ok(1, CONCURRENT, vec![get(1, None), w(1, 1)]),
            ok(2, CONCURRENT, vec![get(1, x), w(1, 2)]),
        ]
    };
    assert_only_in_bad("lost-update", &history(None), &history(Some(1)));
}
