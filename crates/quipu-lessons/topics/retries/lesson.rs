//! A lost reply does not mean a lost add.

use std::time::Duration;

use quipu_harness::history::Options;
use quipu_node::nodes::{Fence, NodeKind, Settings};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let loss = 0.01;
    let seeds = lab.seeds(60);
    let options = Options {
        loss,
        ..challenge_options()
    };
    let retry_blindly = |settings: &mut Settings| {
        settings.fence = Fence::Fresh;
        settings.blind_retry = true;
        settings.question_timeout = Duration::from_millis(300);
    };
    let flags = "--fence fresh --blind-retry --question-timeout 300";
    let blind = TestNode::built_in(NodeKind::Cas, flags, retry_blindly);
    let chain = TestNode::plain(NodeKind::Chain);
    let comparison = Comparison::run(lab, &blind, &chain, &options, seeds)?;

    let reporting_unknown = TestNode::built_in(NodeKind::Cas, "--fence fresh", |settings| {
        settings.fence = Fence::Fresh;
    });
    let mut table = Table::new([
        "messages lost",
        "retried",
        "reported as unknown",
        "checked, then retried",
    ]);
    let mut claims = comparison.claims();
    let mut rate_at_low_loss = String::new();
    for loss in [0.0, 0.001, 0.01] {
        let options = Options {
            loss,
            ..options.clone()
        };
        let rate = |node: &TestNode, behaviour: &str| -> Result<Rate, LessonError> {
            let rate = Measured::explore(lab, node, &options, seeds)?.rate;
            Ok(Rate {
                what: format!("{behaviour}, {} % lost: failed tests", 100.0 * loss),
                ..rate
            })
        };
        let blind = rate(&blind, "retried")?;
        let reporting_unknown = rate(&reporting_unknown, "reported as unknown")?;
        let settled = rate(&chain, "checked, then retried")?;

        table.row([
            format!("{} %", 100.0 * loss),
            blind.stats(),
            reporting_unknown.stats(),
            settled.stats(),
        ]);
        claims.extend([Claim::never(&reporting_unknown), Claim::never(&settled)]);
        if loss == 0.0 {
            claims.push(Claim::never(&blind));
        } else if loss < 0.005 {
            claims.push(Claim::happens(&blind));
            rate_at_low_loss = blind.percent();
        }
    }

    let mut failure = vec![Block::text(format!(
        "This compare-and-swap counter retries if the store's reply does not arrive. {} % of all messages \
         between nodes and the store are lost. Test: {}.",
        100.0 * loss,
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    let mut fix = comparison.fix_blocks();
    fix.push(Block::Table(table));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: questions(&comparison, &rate_at_low_loss, loss),
        claims,
    })
}

fn questions(comparison: &Comparison, rate_at_low_loss: &str, loss: f64) -> Vec<Question> {
    let available =
        |measured: &Measured| crate::stats::percent(measured.exploration.availability());
    vec![
        Question::new(
            "One message in a thousand is lost, and the client retries. Does it matter?",
            format!(
                "Yes. At 0.1 % loss, {rate_at_low_loss} of the tests with {} operations counted an add twice. At {} \
                 % loss, {} did.",
                comparison.failing.exploration.operations
                    / comparison.failing.exploration.seeds.max(1),
                100.0 * loss,
                comparison.failing.rate.percent()
            ),
        ),
        Question::new(
            "What does a correct retry cost?",
            format!(
                "{:.1} messages per operation instead of {:.1}; {} of the operations succeeded, and {} \
                 with blind retries.",
                comparison.correct.exploration.messages_per_operation(),
                comparison.failing.exploration.messages_per_operation(),
                available(&comparison.correct),
                available(&comparison.failing)
            ),
        ),
    ]
}
