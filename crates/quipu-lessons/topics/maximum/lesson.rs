//! One shared number merged by maximum loses concurrent increments; one number per node does not.

use quipu_harness::history::Options;

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Question, Report};
use crate::test_node::TestNode;
use crate::toys::{Gossiping, OneNumber, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        quiet_time: 1.0,
        ..challenge_options()
    };
    let one = TestNode::gossiping("one shared number", || {
        Gossiping::at_once(OneNumber::default(), ROUND)
    });
    let each = TestNode::gossiping("one number per node", || {
        Gossiping::at_once(PerNode::default(), ROUND)
    });
    let comparison = Comparison::run(lab, &one, &each, &options, lab.seeds(80))?;

    let mut failure = vec![Block::text(format!(
        "Each node keeps the sum, sends it to the others after every add, and keeps the larger one. There \
         are no faults. Test: {}.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![Question::new(
            "Two replicas of a G-Counter are incremented at the same moment, then merged by maximum. \
                 What is lost?",
            format!(
                "Nothing: {} of {} tests failed. With one shared number {} failed, and the shortest \
                     failing run found has {} operations.",
                comparison.correct.rate.hits,
                comparison.correct.rate.trials,
                comparison.failing.rate.percent(),
                comparison.shortest_length()
            ),
        )],
        claims: comparison.claims(),
    })
}
