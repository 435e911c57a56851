//! For each kind of contradiction: a history that has it, and a similar history that is linearizable.

use quipu_histories::Operation;
use quipu_histories::register::{Access, Action, Verdict, check};

use super::{access, verdict, violation};

/// Builds a history of successful operations, one process each. A line is the invocation, the completion and the
/// action.
fn history(lines: &[(u64, u64, Action)]) -> Vec<Operation<Access>> {
    let operation = |(process, line): (u32, &(u64, u64, Action))| {
        Operation::ok(process, line.0, line.1, access(line.2))
    };
    (0..).zip(lines).map(operation).collect()
}

fn explanation(lines: &[(u64, u64, Action)]) -> String {
    violation(&history(lines)).reason.to_string()
}

const fn read(value: i64) -> Action {
    Action::Read(Some(value))
}

const fn swap(from: i64, to: i64) -> Action {
    Action::CompareAndSwap { from, to }
}

use Action::Write;

#[test]
fn a_value_that_was_never_written() {
    let lines = [(0, 1, Write(1)), (2, 3, read(2)), (4, 5, Write(2))];
    assert_eq!(
        explanation(&lines),
        "read 2 succeeded, but nothing wrote 2 before it ended"
    );
    let lines = [(0, 1, Write(1)), (2, 4, read(2)), (3, 5, Write(2))];
    assert_eq!(verdict(&history(&lines)), Verdict::Linearizable);
}

#[test]
fn an_old_value() {
    let lines = [(0, 1, Write(3)), (2, 3, Write(4)), (4, 5, read(3))];
    let violation = violation(&history(&lines));
    let expected = "read 3 began after write 4 had ended, and nothing wrote 3 afterwards";
    assert_eq!(violation.reason.to_string(), expected);
    assert_eq!(
        (violation.operations, violation.sources),
        (vec![1, 2], vec![0])
    );
    assert_eq!(violation.order.len(), 2);
    let lines = [(0, 1, Write(3)), (2, 4, Write(4)), (3, 5, read(3))];
    assert_eq!(verdict(&history(&lines)), Verdict::Linearizable);
}

#[test]
fn a_register_that_is_absent_after_a_write() {
    let lines = [(0, 1, Write(3)), (2, 3, Action::Read(None))];
    assert_eq!(
        explanation(&lines),
        "a read found no key, although it began after write 3 had ended, and nothing removed the key afterwards"
    );
    let lines = [(0, 2, Write(3)), (1, 3, Action::Read(None))];
    assert_eq!(verdict(&history(&lines)), Verdict::Linearizable);
}

#[test]
fn two_swaps_of_one_value() {
    let lines = [(0, 1, Write(1)), (2, 5, swap(1, 2)), (3, 6, swap(1, 3))];
    let expected = "compare-and-swap 1 to 2 and compare-and-swap 1 to 3 both succeeded, but nothing wrote 1 in between";
    assert_eq!(explanation(&lines), expected);
    let lines = [
        (0, 1, Write(1)),
        (2, 5, swap(1, 2)),
        (3, 6, swap(1, 3)),
        (4, 7, Write(1)),
    ];
    assert_eq!(verdict(&history(&lines)), Verdict::Linearizable);
}

#[test]
fn two_values_at_once() {
    let lines = [
        (0, 1, Write(1)),
        (0, 1, Write(2)),
        (2, 5, read(1)),
        (3, 6, swap(2, 3)),
    ];
    let expected = "read 1 and compare-and-swap 2 to 3 overlapped, and neither can come first: \
                    nothing wrote 2 after read 1, and nothing wrote 1 after compare-and-swap 2 to 3";
    assert_eq!(explanation(&lines), expected);
    let lines = [
        (0, 1, Write(1)),
        (0, 3, Write(2)),
        (2, 5, read(1)),
        (3, 6, swap(2, 3)),
    ];
    assert_eq!(verdict(&history(&lines)), Verdict::Linearizable);
}

#[test]
fn a_value_that_comes_back() {
    let lines = [
        (0, 9, Write(1)),
        (0, 9, Write(2)),
        (1, 2, read(1)),
        (3, 4, read(2)),
        (5, 6, read(1)),
    ];
    let expected = "read 1, read 2 and read 1 came one after the other, and nothing wrote 1 again";
    assert_eq!(explanation(&lines), expected);
    let lines = [
        (0, 9, Write(1)),
        (0, 9, Write(2)),
        (1, 2, read(1)),
        (3, 5, read(2)),
        (4, 6, read(1)),
    ];
    assert_eq!(verdict(&history(&lines)), Verdict::Linearizable);
}

#[test]
fn a_complex_reason_lists_the_operations() {
    // Two readers see two writes in opposite orders.
    let lines = [
        (0, 9, Write(1)),
        (0, 9, Write(2)),
        (1, 3, read(1)),
        (1, 3, read(2)),
        (4, 6, read(2)),
        (4, 6, read(1)),
    ];
    let expected = "no order explains these operations: read 1, read 2, read 2, read 1";
    assert_eq!(explanation(&lines), expected);
    assert_eq!(verdict(&history(&lines[..5])), Verdict::Linearizable);
}

#[test]
fn indeterminate_operations_may_happen_late_or_never_but_only_once() {
    let mut lines = history(&[(2, 3, Write(2)), (4, 5, read(1)), (6, 7, Write(2))]);
    lines.push(Operation::indeterminate(9, 0, access(Write(1))));
    assert_eq!(verdict(&lines), Verdict::Linearizable);
    lines.push(Operation::ok(10, 8, 9, access(read(1))));
    assert!(matches!(verdict(&lines), Verdict::Impossible(_)));
    lines.push(Operation::indeterminate(11, 0, access(Write(1))));
    assert_eq!(verdict(&lines), Verdict::Linearizable);
}

#[test]
fn failed_operations_did_not_happen() {
    let mut lines = history(&[(2, 3, read(1))]);
    lines.push(Operation::failed(9, 0, access(Write(1))));
    assert!(matches!(verdict(&lines), Verdict::Impossible(_)));
}

#[test]
fn keys_are_independent() {
    let mut lines = history(&[(0, 1, Write(1)), (2, 3, read(1))]);
    lines.push(Operation::ok(
        9,
        4,
        5,
        Access {
            key: 8,
            action: read(1),
        },
    ));
    let verdicts = check(&lines);
    assert_eq!(verdicts[&7], Verdict::Linearizable);
    assert!(matches!(&verdicts[&8], Verdict::Impossible(violation) if violation.operations == [2]));
}
