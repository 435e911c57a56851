//! Counting without a store: send the state, not the operation.

use quipu_harness::history::{NemesisKind, Options};

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Question, Report};
use crate::test_node::TestNode;
use crate::toys::{DeltasOnce, Gossiping, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 2.0,
        quiet_time: 1.0,
        ..challenge_options()
    };
    let deltas = TestNode::custom("each add sent once", DeltasOnce::default);
    let counter = TestNode::gossiping("state sent each round", || {
        Gossiping::in_rounds(PerNode::default(), ROUND)
    });
    let comparison = Comparison::run(lab, &deltas, &counter, &options, lab.seeds(100))?;

    let mut failure = vec![Block::text(format!(
        "This node sends each add to its peers once, and adds every number that it receives. Test: {}, \
         with partitions between nodes.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    let duplicated = Options {
        nemesis: Vec::new(),
        duplicate: 0.02,
        ..options.clone()
    };
    let twice = lab.explore(&deltas, &duplicated, lab.seeds(100))?;
    let twice = crate::stats::Rate::new(
        "each add sent once, 2 % of messages delivered twice: failed tests",
        twice.failures,
        twice.seeds,
    );
    failure.push(Block::text(
        "Messages that arrive twice are as harmful as lost ones:",
    ));
    failure.push(Block::Rate(twice.clone()));

    let mut claims = comparison.claims();
    claims.push(crate::report::Claim::happens(&twice));

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![
            Question::new(
                "Why not send the adds through a reliable queue between the nodes?",
                format!(
                    "Because exactly-once delivery is expensive. With adds sent once as plain messages, {} \
                     of the tests failed under partitions, and {} when 2 % of the messages arrived twice. \
                     With states instead of adds, {} of {} failed on the same network.",
                    comparison.failing.rate.percent(),
                    twice.percent(),
                    comparison.correct.rate.hits,
                    comparison.correct.rate.trials
                ),
            ),
            Question::new(
                "What does it cost to send the state?",
                format!(
                    "{:.1} messages per operation here, each with one number per node. The message size \
                     grows with the number of nodes, not with the number of adds.",
                    comparison.correct.exploration.messages_per_operation()
                ),
            ),
        ],
        claims,
    })
}
