//! The lesson on the node `chain`: a counter in one key whose values never repeat.

use quipu_harness::history::{Options, SeqKv};
use quipu_node::nodes::{NodeKind, Safeguard};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::Table;
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(60);
    let options = Options {
        seq_kv: SeqKv::Adversary,
        ..challenge_options()
    };
    let untagged = TestNode::built_in(NodeKind::Chain, "--without barrier", |settings| {
        settings.without = Some(Safeguard::Barrier);
    });
    let chain = TestNode::plain(NodeKind::Chain);
    let comparison = Comparison::run(lab, &untagged, &chain, &options, seeds)?;

    let mut table = Table::new(["store", "failed tests", "messages per operation"]);
    let mut claims = comparison.claims();
    for store in [SeqKv::Maelstrom, SeqKv::Strict, SeqKv::Adversary] {
        let options = Options {
            seq_kv: store,
            strict: true,
            ..options.clone()
        };
        let measured = Measured::explore(lab, &chain, &options, seeds)?;
        let each = format!("{:.1}", measured.exploration.messages_per_operation());
        table.row([store.to_string(), measured.rate.stats(), each]);
        claims.push(Claim::never(&measured.rate));
    }

    let mut failure = vec![Block::text(format!(
        "In the node `chain`, every operation ends with a successful swap of one key. This variant does \
         not swap for reads. The store always gives the worst answer that sequential consistency allows. \
         Test: {}.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    let mut fix = comparison.fix_blocks();
    fix.push(Block::text(
        "`chain` with every single read checked (`--strict`), on three stores:",
    ));
    fix.push(Block::Table(table));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: vec![
            Question::new(
                "Can a linearizable counter be built on a store that is only sequentially consistent?",
                format!(
                    "Yes, with compare-and-swap and values that never repeat: {} of {} tests failed on the \
                     worst-case store. If reads do not swap, {} failed.",
                    comparison.correct.rate.hits,
                    comparison.correct.rate.trials,
                    comparison.failing.rate.percent()
                ),
            ),
            Question::new(
                "What does it cost?",
                format!(
                    "{:.1} messages per operation here, and all operations share one key.",
                    comparison.correct.exploration.messages_per_operation()
                ),
            ),
        ],
        claims,
    })
}
