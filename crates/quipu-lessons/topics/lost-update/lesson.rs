//! Two servers read the same sum, and one add is lost.

use quipu_harness::workload::is_lost_add;
use quipu_node::nodes::{Fence, NodeKind};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = challenge_options();
    let lossy = TestNode::built_in(NodeKind::Lossy, "--fence fresh", |settings| {
        settings.fence = Fence::Fresh;
    });
    let chain = TestNode::plain(NodeKind::Chain);
    let plain = Measured::explore(
        lab,
        &TestNode::plain(NodeKind::Lossy),
        &options,
        lab.seeds(60),
    )?;
    let comparison = Comparison::run(lab, &lossy, &chain, &options, lab.seeds(60))?;

    let wrong = comparison.failing.wrong_finals();
    let operations =
        comparison.failing.exploration.operations / comparison.failing.exploration.seeds.max(1);
    let mut failure = vec![Block::text(format!(
        "The node `lossy` does this. Test: {}. A test fails if a final read returns a sum that no order of \
         the acknowledged adds can produce.",
        describe_test(&options)
    ))];
    failure.push(Block::Rate(plain.rate.clone()));
    failure.push(Block::text(
        "The node has two bugs: it loses updates, and its reads may be stale. Stale reads are the next \
         lesson. To isolate lost updates, this variant writes a fresh value before each read, which makes \
         the read current (`--fence fresh`):",
    ));
    failure.extend(comparison.failure_blocks());

    let mut claims = comparison.claims();
    claims.push(Claim::happens(&plain.rate));
    let kinds = &comparison.failing.exploration.kinds;
    claims.push(Claim::new(
        "with current reads, every failure is a lost update",
        !kinds.is_empty() && kinds.keys().all(|kind| is_lost_add(kind)),
    ));

    Ok(Report {
        setup: Some(setup()),
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![
            Question::new(
                "How likely is a lost update if it requires two requests within a few milliseconds?",
                format!(
                    "It is unlikely for one pair of requests, but likely in a whole test. With about \
                     {operations} operations per test, {} of the tests failed, and {} of all final reads were \
                     wrong.",
                    comparison.failing.rate.percent(),
                    wrong.percent()
                ),
            ),
            Question::new(
                "How short is the shortest run that loses an update?",
                format!(
                    "The shortest run found here has {} operations, including reads.",
                    comparison.shortest_length()
                ),
            ),
        ],
        claims,
    })
}

fn setup() -> String {
    String::from(
        "These tests have several servers, so the sum has to stay in the store. The fixed node uses \
         compare-and-swap, which a later topic explains.",
    )
}
