//! The older names give the same results as the new ones.
#![expect(deprecated, reason = "these are the names under test")]

use quipu_histories::{log, register, transaction};

#[test]
fn old_limits_are_the_new_ones() {
    assert_eq!(log::FINDINGS_MAX, log::MAX_FINDINGS);
    assert_eq!(transaction::FINDINGS_MAX, transaction::MAX_FINDINGS);
    assert_eq!(register::STEPS_MAX, register::MAX_STEPS);
}

#[test]
fn words_are_the_description() {
    let finding = log::Finding {
        anomaly: log::Anomaly::Unseen,
        key: 1,
        operations: vec![0],
        messages: vec![log::Message {
            offset: 2,
            value: 3,
        }],
    };
    let offset = |offset: u64| offset.to_string();
    assert_eq!(finding.words(offset), finding.describe(offset));

    let cause = transaction::Cause::Overwrite {
        key: 1,
        before: 2,
        after: 3,
    };
    assert_eq!(cause.words(1, 2), cause.describe(1, 2));
}
