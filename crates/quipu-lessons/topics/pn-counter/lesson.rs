//! Counting up and down, and the effect of merging only one half.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::NodeKind;

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::test_node::TestNode;
use crate::toys::{Gossiping, Halves, PerNode, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::PnCounter,
        quiet_time: 1.0,
        ..challenge_options()
    };
    let seeds = lab.seeds(80);
    let half = TestNode::gossiping("decrements not merged", || {
        Gossiping::at_once(Halves::merging_increments_only(), ROUND)
    });
    let whole = TestNode::gossiping("both halves merged", || {
        Gossiping::at_once(Halves::merging_both(), ROUND)
    });
    let comparison = Comparison::run(lab, &half, &whole, &options, seeds)?;

    let single = TestNode::gossiping("one number per node, also decreased", || {
        Gossiping::at_once(PerNode::default(), ROUND)
    });
    let single = Measured::explore(lab, &single, &options, seeds)?;
    let built_in = Measured::explore(lab, &TestNode::plain(NodeKind::Gossip), &options, seeds)?;

    let mut failure = vec![
        Block::text(format!(
            "The first attempt is a G-Counter in which a node may also decrease its own number. The \
             maximum then restores the larger number from before the decrement. Test: {}.",
            describe_test(&options)
        )),
        Block::Rate(single.rate.clone()),
        Block::text(
            "The second attempt uses two G-Counters, one for increments and one for decrements. The value \
             is their difference. This variant has a bug that is easy to overlook in a review: `merge` \
             merges only the first counter.",
        ),
    ];
    failure.extend(comparison.failure_blocks());

    let mut fix = comparison.fix_blocks();
    fix.push(Block::text(
        "The PN-Counter of the library, gossiped between the nodes:",
    ));
    fix.extend(built_in.blocks());

    let mut claims = comparison.claims();
    claims.push(Claim::happens(&single.rate));
    claims.push(Claim::never(&built_in.rate));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: vec![
            Question::new(
                "Why are two counters needed, and not one that goes up and down?",
                format!(
                    "Because a merge cannot distinguish a decrement from an old value: {} of the tests \
                     failed with one number per node, and {} of {} with two.",
                    single.rate.percent(),
                    comparison.correct.rate.hits,
                    comparison.correct.rate.trials
                ),
            ),
            Question::new(
                "What kind of test catches a merge that forgets a field?",
                format!(
                    "One with several replicas: {} of the tests here failed, and the shortest failing run \
                     has {} operations.",
                    comparison.failing.rate.percent(),
                    comparison.shortest_length()
                ),
            ),
        ],
        claims,
    })
}
