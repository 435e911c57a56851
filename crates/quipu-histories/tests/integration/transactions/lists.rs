//! For each anomaly a history of lists that has exactly this one, and a similar one without any.

use quipu_histories::transaction::{ConsistencyModel, Transaction, check_lists};

use super::{names, ok, r, w};

type History = Vec<Transaction<Vec<i64>>>;

/// Concurrent transactions.
const ALL: (u64, u64) = (0, 9);

#[track_caller]
fn has_exactly(expected: &str, words: &str, history: &History) {
    let report = check_lists(history, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap();
    assert_eq!(names(&report), [expected], "{:#?}", report.findings);
    assert_eq!(report.findings[0].to_string(), words);
}

#[track_caller]
fn is_fine(history: &History) {
    let report = check_lists(history, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap();
    assert_eq!(report.findings, []);
}

#[test]
fn g0() {
    let history = |y: &[i64]| {
        vec![
            ok(1, ALL, vec![w(1, 1), w(2, 1)]),
            ok(2, ALL, vec![w(1, 2), w(2, 2)]),
            ok(3, ALL, vec![r(1, &[1, 2]), r(2, y)]),
        ]
    };
    let words = "T1 wrote 1 to key 1 before T2 wrote 2, T2 wrote 2 to key 2 before T1 wrote 1, so neither can come first";
    has_exactly("G0", words, &history(&[2, 1]));
    is_fine(&history(&[1, 2]));
}

#[test]
fn g1c() {
    let history = |x: &[i64]| {
        vec![
            ok(1, ALL, vec![w(1, 1), r(2, &[1])]),
            ok(2, ALL, vec![w(2, 1), r(1, x)]),
        ]
    };
    let words = "T1 wrote the 1 that T2 read from key 1, T2 wrote the 1 that T1 read from key 2, so neither can come first";
    has_exactly("G1c", words, &history(&[1]));
    is_fine(&history(&[]));
}

#[test]
fn g_single() {
    let history = |y: &[i64]| {
        vec![
            ok(1, ALL, vec![w(1, 1), w(2, 1)]),
            ok(2, ALL, vec![r(1, &[1]), r(2, y)]),
        ]
    };
    let words = "T1 read key 2 before T2 wrote 1, T2 wrote the 1 that T1 read from key 1, so neither can come first";
    has_exactly("G-single", words, &history(&[]));
    is_fine(&history(&[1]));
}

#[test]
fn g_nonadjacent() {
    // Two readers see two writes in opposite orders.
    let history = |y: &[i64]| {
        vec![
            ok(1, ALL, vec![w(1, 1)]),
            ok(2, ALL, vec![w(2, 1)]),
            ok(3, ALL, vec![r(1, &[]), r(2, &[1])]),
            ok(4, ALL, vec![r(1, &[1]), r(2, y)]),
        ]
    };
    let words = "T1 read key 1 before T2 wrote 1, T2 wrote the 1 that T3 read from key 1, \
                 T3 read key 2 before T4 wrote 1, T4 wrote the 1 that T1 read from key 2, so none of them can come first";
    has_exactly("G-nonadjacent", words, &history(&[]));
    is_fine(&history(&[1]));
}

#[test]
fn g2_item() {
    let history = |y: &[i64]| {
        vec![
            ok(1, ALL, vec![r(1, &[]), w(2, 1)]),
            ok(2, ALL, vec![r(2, y), w(1, 1)]),
        ]
    };
    let words = "T1 read key 1 before T2 wrote 1, T2 read key 2 before T1 wrote 1, so neither can come first";
    has_exactly("G2-item", words, &history(&[]));
    is_fine(&history(&[1]));
}

/// The same history with one process for the first two transactions, and with a process for each.
#[track_caller]
fn depends_on_order(name: &str, history: &History) {
    let model = ConsistencyModel::STRICT_SERIALIZABLE;
    let mut history = history.clone();
    for (suffix, process) in [("process", 1), ("realtime", 9)] {
        history[1].process = process;
        let report = check_lists(&history, &model).unwrap();
        assert_eq!(
            names(&report),
            [format!("{name}-{suffix}")],
            "{:#?}",
            report.findings
        );
    }
    let report = check_lists(&history, &"serializable".parse().unwrap()).unwrap();
    assert_eq!(report.findings, []);
    history[0].completion = quipu_histories::Completion::Ok(9);
    is_fine(&history);
}

#[test]
fn cycles_with_the_order_of_a_process_or_of_time() {
    let early = (0, 1);
    let late = (3, 9);
    let reader = ok(5, late, vec![r(1, &[1, 2])]);

    depends_on_order(
        "G0",
        &vec![
            ok(1, early, vec![w(1, 2)]),
            ok(1, late, vec![w(1, 1)]),
            reader,
        ],
    );
    depends_on_order(
        "G1c",
        &vec![ok(1, early, vec![r(1, &[1])]), ok(1, late, vec![w(1, 1)])],
    );
    depends_on_order(
        "G-single",
        &vec![ok(1, early, vec![w(1, 1)]), ok(1, late, vec![r(1, &[])])],
    );

    let fork = vec![
        ok(1, early, vec![w(2, 1)]),
        ok(1, late, vec![r(1, &[])]),
        ok(2, ALL, vec![w(1, 1)]),
        ok(3, ALL, vec![r(1, &[1]), r(2, &[])]),
    ];
    depends_on_order("G-nonadjacent", &fork);

    let skew = vec![
        ok(1, early, vec![w(2, 1)]),
        ok(1, late, vec![r(1, &[])]),
        ok(2, ALL, vec![w(1, 1), r(2, &[])]),
    ];
    depends_on_order("G2-item", &skew);
}

#[test]
fn g1a() {
    let reader = ok(2, ALL, vec![r(1, &[1])]);
    let words = "T1 read 1 from key 1, but T2, which wrote it, had failed";
    has_exactly(
        "G1a",
        words,
        &vec![Transaction::failed(1, 0, vec![w(1, 1)]), reader.clone()],
    );
    is_fine(&vec![
        Transaction::indeterminate(1, 0, vec![w(1, 1)]),
        reader,
    ]);
}

#[test]
fn g1b() {
    let history = |x: &[i64]| {
        vec![
            ok(1, ALL, vec![w(1, 1), w(1, 2)]),
            ok(2, ALL, vec![r(1, x)]),
        ]
    };
    let words = "T1 read 1 from key 1, but T2 wrote to that key again after 1";
    has_exactly("G1b", words, &history(&[1]));
    is_fine(&history(&[1, 2]));
}

#[test]
fn future_read() {
    let words = "T1 read 1 from key 1 before it wrote 1 itself";
    has_exactly(
        "future-read",
        words,
        &vec![ok(1, ALL, vec![r(1, &[1]), w(1, 1)])],
    );
    is_fine(&vec![ok(1, ALL, vec![r(1, &[]), w(1, 1), r(1, &[1])])]);
}

#[test]
fn unwritten_read() {
    let history = |x: &[i64]| vec![ok(1, ALL, vec![w(1, 1)]), ok(2, ALL, vec![r(1, x)])];
    has_exactly(
        "unwritten-read",
        "T1 read 2 from key 1, but nobody wrote it",
        &history(&[1, 2]),
    );
    is_fine(&history(&[1]));
}

#[test]
fn internal() {
    let words = "T1 read key 1 in its action 2, and the result contradicts its earlier actions";
    has_exactly(
        "internal",
        words,
        &vec![ok(1, ALL, vec![w(1, 1), r(1, &[])])],
    );
    is_fine(&vec![ok(1, ALL, vec![w(1, 1), r(1, &[1])])]);
}

#[test]
fn dirty_update() {
    let history = |x: &[i64]| {
        vec![
            Transaction::failed(1, 0, vec![w(1, 1)]),
            ok(2, ALL, vec![w(1, 2)]),
            ok(3, ALL, vec![r(1, x)]),
        ]
    };
    let words = "T1 failed, but the 1 that it wrote to key 1 stayed, and T2 wrote 2 after it";
    has_exactly("dirty-update", words, &history(&[1, 2]));
    is_fine(&history(&[2]));
}

#[test]
fn lost_update() {
    let history = |x: &[i64]| {
        vec![
            ok(1, ALL, vec![r(1, &[]), w(1, 1)]),
            ok(2, ALL, vec![r(1, x), w(1, 2)]),
        ]
    };
    let words = "T1, T2 read the same version of key 1, and each of them replaced it";
    has_exactly("lost-update", words, &history(&[]));
    is_fine(&history(&[1]));
}

#[test]
fn incompatible_order() {
    let history = |x: &[i64]| {
        vec![
            ok(1, ALL, vec![w(1, 1)]),
            ok(2, ALL, vec![w(1, 2)]),
            ok(3, ALL, vec![r(1, &[1, 2])]),
            ok(4, ALL, vec![r(1, x)]),
        ]
    };
    let words = "T1 read 2 from key 1 where T2 read 1, so they saw the writes in different orders";
    has_exactly("incompatible-order", words, &history(&[2]));
    is_fine(&history(&[1]));
}

#[test]
fn duplicate_elements() {
    let history = |x: &[i64]| vec![ok(1, ALL, vec![w(1, 1)]), ok(2, ALL, vec![r(1, x)])];
    let words = "T1 read 1 twice from key 1, but it was written once";
    has_exactly("duplicate-elements", words, &history(&[1, 1]));
    is_fine(&history(&[1]));
}

#[test]
fn a_value_written_twice_cannot_be_checked() {
    let history = vec![ok(1, ALL, vec![w(1, 1)]), ok(2, ALL, vec![w(1, 1)])];
    let error = check_lists(&history, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap_err();
    assert_eq!(
        error.to_string(),
        "1 was written to key 1 twice, so the history cannot be judged"
    );
    assert_eq!(error.transactions, [0, 1]);
}
