//! One key per node: no contention, but stale reads. A swap makes the next read current.

use quipu_harness::workload::is_stale_read;
use quipu_node::nodes::NodeKind;

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = challenge_options();
    let seeds = lab.seeds(100);
    let keys = TestNode::plain(NodeKind::Keys);
    let slots = TestNode::plain(NodeKind::Slots);
    let comparison = Comparison::run(lab, &keys, &slots, &options, seeds)?;
    let cas = Measured::explore(lab, &TestNode::plain(NodeKind::Cas), &options, seeds)?;

    let mut failure = vec![Block::text(format!(
        "In the node `keys`, each node writes only its own key, and a read sums all keys. Test: {}.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());
    failure.push(Block::text(
        "For comparison, one shared key with compare-and-swap and plain reads:",
    ));
    failure.push(Block::Rate(cas.rate.clone()));

    let mut claims = comparison.claims();
    claims.push(Claim::new(
        "one key per node fails less often than one shared key with plain reads",
        comparison.failing.rate.share() < cas.rate.share(),
    ));
    claims.push(Claim::new(
        "no update is lost: every failure is a stale read",
        {
            comparison
                .failing
                .exploration
                .kinds
                .keys()
                .all(|kind| is_stale_read(kind))
        },
    ));

    Ok(Report {
        setup: Some(setup()),
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![
            Question::new(
                "A hot counter is split into one row per writer. What improves, and what does not?",
                format!(
                    "There is no contention: {:.1} messages per operation, independent of the other \
                     writers. Reads are still stale: {} of the tests ended with a stale read, and {} with \
                     one shared key.",
                    comparison.failing.exploration.messages_per_operation(),
                    comparison.failing.rate.percent(),
                    cas.rate.percent()
                ),
            ),
            Question::new(
                "What does a current read cost?",
                format!(
                    "{:.1} messages per operation with a swap before each read; {} of {} tests failed.",
                    comparison.correct.exploration.messages_per_operation(),
                    comparison.correct.rate.hits,
                    comparison.correct.rate.trials
                ),
            ),
        ],
        claims,
    })
}

fn setup() -> String {
    String::from(
        "The fixed node, `slots`, changes its own key by compare-and-swap, also before a read.",
    )
}
