//! A lock or a fresh write makes reads current on Maelstrom's store, but not on every sequentially consistent one.
//! An identity swap fails even on Maelstrom's store.

use quipu_harness::history::{Options, SeqKv};
use quipu_node::nodes::{Fence, NodeKind};

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let usual = challenge_options();
    let seeds = lab.seeds(40);
    let adversarial = Options {
        seq_kv: SeqKv::Adversary,
        ..usual.clone()
    };
    let fresh = TestNode::built_in(NodeKind::Cas, "--fence fresh", |settings| {
        settings.fence = Fence::Fresh;
    });
    let chain = TestNode::plain(NodeKind::Chain);
    let comparison = Comparison::run(lab, &fresh, &chain, &adversarial, seeds)?;

    let mut table = Table::new(["counter", "on Maelstrom's store", "on the worst-case store"]);
    let mut rates: Vec<(Rate, Rate)> = Vec::new();
    let identity = TestNode::built_in(NodeKind::Cas, "--fence identity", |settings| {
        settings.fence = Fence::Identity;
    });
    for node in [
        &identity,
        &TestNode::plain(NodeKind::Locked),
        &fresh,
        &chain,
    ] {
        let on_maelstrom = Measured::explore(lab, node, &usual, seeds)?.rate;
        let on_adversary = Measured::explore(lab, node, &adversarial, seeds)?.rate;
        table.row([
            node.label.clone(),
            on_maelstrom.stats(),
            on_adversary.stats(),
        ]);
        rates.push((on_maelstrom, on_adversary));
    }

    let mut failure = vec![Block::text(format!(
        "There are three common ways to make the next read current: swapping the value for itself, taking a \
         lock, and writing a fresh value. This test writes a fresh value, on a store that always gives the \
         worst answer that sequential consistency allows (`--seq-kv adversary`). Test: {}.",
        describe_test(&adversarial)
    ))];
    failure.extend(comparison.failure_blocks());
    failure.push(Block::text(
        "All three on both stores, and `chain` from the next lesson:",
    ));
    failure.push(Block::Table(table));

    let mut claims = comparison.claims();
    let [
        (swapped, _),
        (locked, locked_adversarial),
        (written, written_adversarial),
        _,
    ] = &rates[..]
    else {
        unreachable!("four counters are measured");
    };
    claims.push(Claim::happens(swapped));
    claims.push(Claim::never(locked));
    claims.push(Claim::never(written));
    claims.push(Claim::new(
        "lock and fresh write fail on the worst-case store",
        locked_adversarial.hits > 0 && written_adversarial.hits > 0,
    ));

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![
            Question::new(
                "Your read takes a lock first. Can it be stale?",
                format!(
                    "Not on Maelstrom's store, in {} tests. On a store that gives the worst allowed \
                     answers, {} of the tests failed.",
                    locked.trials,
                    locked_adversarial.percent()
                ),
            ),
            Question::new(
                "Does a compare-and-swap from the value to itself make the next read current?",
                format!(
                    "No. It changes nothing, so even Maelstrom's store may answer it from an old state: {} \
                     of the tests failed.",
                    swapped.percent()
                ),
            ),
        ],
        claims,
    })
}
