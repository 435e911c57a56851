//! For each anomaly of lists: a history that has only this anomaly, and a similar history without any.

use quipu_histories::transaction::{ConsistencyModel, Transaction, check_lists};

use super::{names, ok, r, w};

type History = Vec<Transaction<Vec<i64>>>;

/// An invocation and a completion with which a transaction overlaps all others.
const CONCURRENT: (u64, u64) = (0, 9);

#[track_caller]
fn assert_only_finding(expected: &str, description: &str, history: &History) {
    let report = check_lists(history, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap();
    assert_eq!(names(&report), [expected], "{:#?}", report.findings);
    assert_eq!(report.findings[0].to_string(), description);
}

#[track_caller]
fn assert_no_findings(history: &History) {
    let report = check_lists(history, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap();
    assert_eq!(report.findings, []);
}

#[test]
fn g0() {
    let history = |y: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1), w(2, 1)]),
            ok(2, CONCURRENT, vec![w(1, 2), w(2, 2)]),
            ok(3, CONCURRENT, vec![r(1, &[1, 2]), r(2, y)]),
        ]
    };
    let description = "T1 wrote 1 to key 1 before T2 wrote 2, T2 wrote 2 to key 2 before T1 wrote 1, so neither can come first";
    assert_only_finding("G0", description, &history(&[2, 1]));
    assert_no_findings(&history(&[1, 2]));
}

#[test]
fn g1c() {
    let history = |x: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1), r(2, &[1])]),
            ok(2, CONCURRENT, vec![w(2, 1), r(1, x)]),
        ]
    };
    let description = "T1 wrote the 1 that T2 read from key 1, T2 wrote the 1 that T1 read from key 2, so neither can come first";
    assert_only_finding("G1c", description, &history(&[1]));
    assert_no_findings(&history(&[]));
}

#[test]
fn g_single() {
    let history = |y: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1), w(2, 1)]),
            ok(2, CONCURRENT, vec![r(1, &[1]), r(2, y)]),
        ]
    };
    let description = "T1 read key 2 before T2 wrote 1, T2 wrote the 1 that T1 read from key 1, so neither can come first";
    assert_only_finding("G-single", description, &history(&[]));
    assert_no_findings(&history(&[1]));
}

#[test]
fn g_nonadjacent() {
    // Two readers see two writes in opposite orders.
    let history = |y: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1)]),
            ok(2, CONCURRENT, vec![w(2, 1)]),
            ok(3, CONCURRENT, vec![r(1, &[]), r(2, &[1])]),
            ok(4, CONCURRENT, vec![r(1, &[1]), r(2, y)]),
        ]
    };
    let description = "T1 read key 1 before T2 wrote 1, T2 wrote the 1 that T3 read from key 1, \
                 T3 read key 2 before T4 wrote 1, T4 wrote the 1 that T1 read from key 2, so none of them can come first";
    assert_only_finding("G-nonadjacent", description, &history(&[]));
    assert_no_findings(&history(&[1]));
}

#[test]
fn g2_item() {
    let history = |y: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![r(1, &[]), w(2, 1)]),
            ok(2, CONCURRENT, vec![r(2, y), w(1, 1)]),
        ]
    };
    let description = "T1 read key 1 before T2 wrote 1, T2 read key 2 before T1 wrote 1, so neither can come first";
    assert_only_finding("G2-item", description, &history(&[]));
    assert_no_findings(&history(&[1]));
}

/// Asserts that the history has the cycle `name` only because its first transaction precedes its second: in session
/// order if they share a process, and in real-time order if they do not.
#[track_caller]
fn assert_cycle_needs_order(name: &str, history: &History) {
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
    assert_no_findings(&history);
}

#[test]
fn cycles_with_the_order_of_a_process_or_of_time() {
    let early = (0, 1);
    let late = (3, 9);
    let reader = ok(5, late, vec![r(1, &[1, 2])]);

    assert_cycle_needs_order(
        "G0",
        &vec![
            ok(1, early, vec![w(1, 2)]),
            ok(1, late, vec![w(1, 1)]),
            reader,
        ],
    );
    assert_cycle_needs_order(
        "G1c",
        &vec![ok(1, early, vec![r(1, &[1])]), ok(1, late, vec![w(1, 1)])],
    );
    assert_cycle_needs_order(
        "G-single",
        &vec![ok(1, early, vec![w(1, 1)]), ok(1, late, vec![r(1, &[])])],
    );

    let fork = vec![
        ok(1, early, vec![w(2, 1)]),
        ok(1, late, vec![r(1, &[])]),
        ok(2, CONCURRENT, vec![w(1, 1)]),
        ok(3, CONCURRENT, vec![r(1, &[1]), r(2, &[])]),
    ];
    assert_cycle_needs_order("G-nonadjacent", &fork);

    let skew = vec![
        ok(1, early, vec![w(2, 1)]),
        ok(1, late, vec![r(1, &[])]),
        ok(2, CONCURRENT, vec![w(1, 1), r(2, &[])]),
    ];
    assert_cycle_needs_order("G2-item", &skew);
}

#[test]
fn g1a() {
    let reader = ok(2, CONCURRENT, vec![r(1, &[1])]);
    let description = "T1 read 1 from key 1, but T2, which wrote it, had failed";
    assert_only_finding(
        "G1a",
        description,
        &vec![Transaction::failed(1, 0, vec![w(1, 1)]), reader.clone()],
    );
    assert_no_findings(&vec![
        Transaction::indeterminate(1, 0, vec![w(1, 1)]),
        reader,
    ]);
}

#[test]
fn g1b() {
    let history = |x: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1), w(1, 2)]),
            ok(2, CONCURRENT, vec![r(1, x)]),
        ]
    };
    let description = "T1 read 1 from key 1, but T2 wrote to that key again after 1";
    assert_only_finding("G1b", description, &history(&[1]));
    assert_no_findings(&history(&[1, 2]));
}

#[test]
fn future_read() {
    let description = "T1 read 1 from key 1 before it wrote 1 itself";
    assert_only_finding(
        "future-read",
        description,
        &vec![ok(1, CONCURRENT, vec![r(1, &[1]), w(1, 1)])],
    );
    assert_no_findings(&vec![ok(
        1,
        CONCURRENT,
        vec![r(1, &[]), w(1, 1), r(1, &[1])],
    )]);
}

#[test]
fn unwritten_read() {
    let history = |x: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1)]),
            ok(2, CONCURRENT, vec![r(1, x)]),
        ]
    };
    assert_only_finding(
        "unwritten-read",
        "T1 read 2 from key 1, but nobody wrote it",
        &history(&[1, 2]),
    );
    assert_no_findings(&history(&[1]));
}

#[test]
fn internal() {
    let description =
        "T1 read key 1 in its action 2, and the result contradicts its earlier actions";
    assert_only_finding(
        "internal",
        description,
        &vec![ok(1, CONCURRENT, vec![w(1, 1), r(1, &[])])],
    );
    assert_no_findings(&vec![ok(1, CONCURRENT, vec![w(1, 1), r(1, &[1])])]);
}

#[test]
fn dirty_update() {
    let history = |x: &[i64]| {
        vec![
            Transaction::failed(1, 0, vec![w(1, 1)]),
            ok(2, CONCURRENT, vec![w(1, 2)]),
            ok(3, CONCURRENT, vec![r(1, x)]),
        ]
    };
    let description = "T1 failed, but the 1 that it wrote to key 1 stayed, and T2 wrote 2 after it";
    assert_only_finding("dirty-update", description, &history(&[1, 2]));
    assert_no_findings(&history(&[2]));
}

#[test]
fn lost_update() {
    let history = |x: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![r(1, &[]), w(1, 1)]),
            ok(2, CONCURRENT, vec![r(1, x), w(1, 2)]),
        ]
    };
    let description = "T1, T2 read the same version of key 1, and each of them replaced it";
    assert_only_finding("lost-update", description, &history(&[]));
    assert_no_findings(&history(&[1]));
}

#[test]
fn incompatible_order() {
    let history = |x: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1)]),
            ok(2, CONCURRENT, vec![w(1, 2)]),
            ok(3, CONCURRENT, vec![r(1, &[1, 2])]),
            ok(4, CONCURRENT, vec![r(1, x)]),
        ]
    };
    let description =
        "T1 read 2 from key 1 where T2 read 1, so they saw the writes in different orders";
    assert_only_finding("incompatible-order", description, &history(&[2]));
    assert_no_findings(&history(&[1]));
}

#[test]
fn duplicate_elements() {
    let history = |x: &[i64]| {
        vec![
            ok(1, CONCURRENT, vec![w(1, 1)]),
            ok(2, CONCURRENT, vec![r(1, x)]),
        ]
    };
    let description = "T1 read 1 twice from key 1, but it was written once";
    assert_only_finding("duplicate-elements", description, &history(&[1, 1]));
    assert_no_findings(&history(&[1]));
}

#[test]
fn a_value_written_twice_cannot_be_checked() {
    let history = vec![
        ok(1, CONCURRENT, vec![w(1, 1)]),
        ok(2, CONCURRENT, vec![w(1, 1)]),
    ];
    let error = check_lists(&history, &ConsistencyModel::STRICT_SERIALIZABLE).unwrap_err();
    assert_eq!(
        error.to_string(),
        "1 was written to key 1 twice, so the history cannot be judged"
    );
    assert_eq!(error.transactions, [0, 1]);
}
