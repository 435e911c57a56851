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
        problem: vec![
            "A merge by maximum seems to discard information: of 5 and 7, only 7 remains. Does a G-Counter \
             lose concurrent increments?"
                .into(),
        ],
        failure,
        idea: idea(),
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

fn idea() -> Vec<String> {
    vec![
        "Two nodes both have 5. Each adds 1 and sends 6. The maximum of 6 and 6 is 6, so one add is lost. \
         Taking the maximum is not the mistake. The mistake is that the same number stands for two \
         different adds."
            .into(),
        "With one number per node, each number has a single writer and never decreases. So the larger of \
         two values is the *later* one, and it includes everything that the smaller one includes. \
         Concurrent increments change different numbers, and the sum contains both."
            .into(),
    ]
}
