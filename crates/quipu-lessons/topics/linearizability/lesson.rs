//! A linearizable register looks like one copy; a sequentially consistent one may return old values.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::NodeKind;

use crate::comparison::{Comparison, Measured, challenge_options, describe_load};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Extension, Question, Report};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::LinKv,
        time_limit: 5,
        ..challenge_options()
    };
    let seeds = lab.seeds(60);
    let stale = TestNode::plain(NodeKind::StaleKv);
    let comparison = Comparison::run(
        lab,
        &stale,
        &TestNode::plain(NodeKind::LinKv),
        &options,
        seeds,
    )?;

    let one_server = Options {
        node_count: 1,
        ..options.clone()
    };
    let mut alone = Measured::explore(lab, &stale, &one_server, seeds)?;
    alone.rate.what = format!("{} with one server: failed tests", stale.label);

    let mut failure = vec![Block::text(format!(
        "The node `stale-kv` keeps the registers in a store that is only sequentially consistent. Clients \
         read, write and compare-and-swap. Test: {}. A test fails if no order of the operations on a single \
         register explains the replies.",
        describe_load(&options)
    ))];
    failure.extend(comparison.failure_blocks());
    failure.push(Block::text(
        "The same program passes every test if there is only one server:",
    ));
    failure.push(Block::Rate(alone.rate.clone()));

    let mut claims = comparison.claims();
    claims.push(Claim::never(&alone.rate));

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: Some(extension()),
        questions: questions(&comparison, &alone),
        claims,
    })
}

fn extension() -> Extension {
    Extension {
        task:
            "Forward the requests `read`, `write` and `cas` of the workload `lin-kv` to `seq-kv`. Then make \
               these registers linearizable. That is easy with the store `lin-kv`. It is harder with \
               `seq-kv`, as the lesson `chain` shows."
                .into(),
        test_args: "-w lin-kv --node-count 3 --rate 100 --time-limit 5",
    }
}

fn questions(comparison: &Comparison, alone: &Measured) -> Vec<Question> {
    vec![
        Question::new(
            "What is the difference between linearizable and sequentially consistent?",
            format!(
                "Both have one order for all operations, but only a linearizable order agrees with real \
                 time. Here the weaker store failed {} of the tests, and the shortest failing run has {} \
                 operations.",
                comparison.failing.rate.percent(),
                comparison.shortest_length()
            ),
        ),
        Question::new(
            "All tests pass on the developer's machine. What do they prove?",
            format!(
                "Little, if one server runs there: {} of {} tests failed with one server, and {} of {} with \
                 three. A server that did all the writes has seen all of them.",
                alone.rate.hits,
                alone.rate.trials,
                comparison.failing.rate.hits,
                comparison.failing.rate.trials
            ),
        ),
    ]
}
