//! Compares the evidence of one passing test with that of thousands.

use quipu_harness::history::{NemesisKind, Options};
use quipu_node::nodes::{Fence, NodeKind};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::percent;
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let many = lab.seeds(2_000);
    let few = many.min(150);
    let options = Options {
        time_limit: 20,
        nemesis: vec![NemesisKind::Partition],
        ..challenge_options()
    };
    let random = TestNode::built_in(NodeKind::Cas, "--fence random", |settings| {
        settings.fence = Fence::Random;
    });
    let gossip = TestNode::plain(NodeKind::Gossip);
    let keys = TestNode::plain(NodeKind::Keys);

    let comparison = Comparison::run(lab, &keys, &gossip, &options, few)?;
    let rare = Measured::explore(lab, &random, &options, few)?;
    let all = Measured::explore(
        lab,
        &gossip,
        &Options {
            strict: true,
            ..options.clone()
        },
        many,
    )?;

    let three_passes = (1.0 - comparison.failing.rate.share()).powi(3);
    let mut failure = vec![Block::text(format!(
        "The official test of the challenge: {}, with partitions. The node `keys` is wrong, but it passes \
         most of its tests.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());
    failure.push(Block::text(format!(
        "It would pass three tests in a row with a probability of {}. Other bugs are rarer. The next node \
         writes a random number below 100 before each read. Sometimes the store already holds this number, \
         so the write changes nothing:",
        percent(three_passes)
    )));
    failure.extend(rare.blocks());

    let (_, high) = all.rate.interval();
    let mut fix = comparison.fix_blocks();
    fix.push(Block::text(format!(
        "The same node on {many} seeds, with every single read checked \
        (`--strict`):"
    )));
    fix.extend(all.blocks());

    let mut claims = comparison.claims();
    claims.push(Claim::never(&all.rate));
    claims.push(Claim::new(
        "the random write fails far less often than plain reads",
        comparison.failing.rate.exceeds(&rare.rate),
    ));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: vec![
            Question::new(
                "Your CI ran the test once, and it passed. How sure are you?",
                format!(
                    "A node that fails {} of the tests passes three in a row with a probability of {}. \
                     After {} seeds without a failure, the failure rate is below {:.3} % (95 % \
                     confidence).",
                    comparison.failing.rate.percent(),
                    percent(three_passes),
                    all.rate.trials,
                    100.0 * high
                ),
            ),
            Question::new(
                "Do partitions cause the failures of this node?",
                format!(
                    "No. It talks only to the store, which stays reachable. It failed in {} of the tests \
                     here, about as often as without partitions in the lesson `key-per-node`.",
                    comparison.failing.rate.percent()
                ),
            ),
        ],
        claims,
    })
}
