//! A sequentially consistent store may return old states.

use quipu_harness::history::Options;
use quipu_node::nodes::{Fence, NodeKind};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    // Only the last few adds decide whether a final read is stale, so a short load suffices.
    let options = Options {
        time_limit: 1,
        ..challenge_options()
    };
    let seeds = lab.seeds(60);
    let cas = TestNode::plain(NodeKind::Cas);
    let fenced = TestNode::built_in(NodeKind::Cas, "--fence fresh", |settings| {
        settings.fence = Fence::Fresh;
    });
    let comparison = Comparison::run(lab, &cas, &fenced, &options, seeds)?;

    let long_quiet = Options {
        quiet_time: 1000.0,
        ..options.clone()
    };
    let long_quiet = Measured::explore(lab, &cas, &long_quiet, seeds)?;
    let (by_nodes, few, many) = by_nodes(lab, &cas, &options, seeds)?;

    let mut failure = vec![Block::text(format!(
        "The node `cas` loses no update: it adds by compare-and-swap and repeats the swap until it \
         succeeds. Its reads are plain reads. Test: {}.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());
    failure.push(Block::text(format!(
        "Waiting longer does not help. The same test with {} s without requests before the final reads, \
         instead of {} s:",
        1000, options.quiet_time
    )));
    failure.push(Block::Rate(long_quiet.rate.clone()));
    failure.push(Block::text(
        "With more nodes, more tests fail, because more nodes can lag behind:",
    ));
    failure.push(Block::Table(by_nodes));

    let mut claims = comparison.claims();
    claims.push(Claim::new(
        "a longer quiet time makes no significant difference",
        !comparison.failing.rate.exceeds(&long_quiet.rate)
            && !long_quiet.rate.exceeds(&comparison.failing.rate),
    ));
    claims.push(Claim::new(
        "more nodes fail more often",
        many.share() > few.share(),
    ));

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![
            Question::new(
                "Is it enough to wait until the system is quiet?",
                format!(
                    "No. After {} s without requests {} of the tests failed, and after {} s {}. The two \
                     intervals overlap.",
                    options.quiet_time,
                    comparison.failing.rate.percent(),
                    1000,
                    long_quiet.rate.percent()
                ),
            ),
            Question::new(
                "Many tests fail. How many reads are stale?",
                format!(
                    "{} of the final reads. Each test has {} of them and fails if one is wrong.",
                    comparison.failing.wrong_finals().percent(),
                    options.concurrency
                ),
            ),
        ],
        claims,
    })
}

/// Measures the failure rate with 2, 5 and 10 nodes. Returns the table, the rate with 2 nodes, and the rate with 10.
fn by_nodes(
    lab: &Lab<'_>,
    node: &TestNode,
    options: &Options,
    seeds: u64,
) -> Result<(Table, Rate, Rate), LessonError> {
    let mut table = Table::new(["nodes", "failed tests"]);
    let mut rates = Vec::new();
    for count in [2_u16, 5, 10] {
        let options = Options {
            node_count: count,
            concurrency: u32::from(count),
            ..options.clone()
        };
        let rate = Measured::explore(lab, node, &options, seeds)?.rate;
        table.row([count.to_string(), rate.stats()]);
        rates.push(rate);
    }

    let many = rates.pop().unwrap_or_else(|| Rate::new("", 0, 0));
    Ok((table, rates.swap_remove(0), many))
}
