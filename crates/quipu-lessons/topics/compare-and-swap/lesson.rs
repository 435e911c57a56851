//! Compare-and-swap loses no update, but the last read can still be stale.

use quipu_harness::workload::is_lost_add;
use quipu_node::nodes::{Fence, NodeKind};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::Table;
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = challenge_options();
    let seeds = lab.seeds(80);
    let fenced = |kind| {
        TestNode::built_in(kind, "--fence fresh", |settings| {
            settings.fence = Fence::Fresh;
        })
    };
    let lossy = fenced(NodeKind::Lossy);
    let cas = fenced(NodeKind::Cas);
    let comparison = Comparison::run(lab, &lossy, &cas, &options, seeds)?;
    let unfenced = Measured::explore(lab, &TestNode::plain(NodeKind::Cas), &options, seeds)?;

    let lost_update_count = |measured: &Measured| {
        measured
            .exploration
            .kinds
            .iter()
            .filter(|(kind, _)| is_lost_add(kind))
            .map(|(_, count)| *count)
            .sum::<u64>()
    };
    let mut table = Table::new([
        "counter",
        "failed tests",
        "with lost updates",
        "messages per operation",
    ]);
    for (name, measured) in [
        (
            "read, add, write; fresh value before reads",
            &comparison.failing,
        ),
        ("compare-and-swap, plain reads", &unfenced),
        (
            "compare-and-swap, fresh value before reads",
            &comparison.correct,
        ),
    ] {
        table.row([
            name.into(),
            measured.rate.stats(),
            lost_update_count(measured).to_string(),
            format!("{:.1}", measured.exploration.messages_per_operation()),
        ]);
    }

    let mut failure = vec![Block::text(format!(
        "Both nodes of this lesson write a fresh value before each read, which makes the read current. So \
         only `add` can fail. Test: {}.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    let mut fix = comparison.fix_blocks();
    fix.push(Block::Table(table));

    let mut claims = comparison.claims();
    claims.push(Claim::new(
        "with plain reads, tests fail although no update is lost",
        unfenced.rate.hits > 0 && lost_update_count(&unfenced) == 0,
    ));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: questions(&comparison, &unfenced, options.node_count),
        claims,
    })
}

fn questions(comparison: &Comparison, unfenced: &Measured, node_count: u16) -> Vec<Question> {
    vec![
        Question::new(
            "What does optimistic concurrency cost?",
            format!(
                "{:.1} messages per operation with swaps and {:.1} without, at this rate and with {} \
                 nodes. Retries after refused swaps make the difference.",
                comparison.correct.exploration.messages_per_operation(),
                comparison.failing.exploration.messages_per_operation(),
                node_count
            ),
        ),
        Question::new(
            "Is a compare-and-swap counter correct?",
            format!(
                "Its adds are correct: no update was lost in {} tests. Its plain reads are not: {} of the \
                 tests ended with a stale read.",
                unfenced.rate.trials,
                unfenced.rate.percent()
            ),
        ),
    ]
}
