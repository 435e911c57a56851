//! Two transactions that each miss the other's write, and what consistency models promise.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::NodeKind;

use crate::comparison::{Comparison, Measured, challenge_options, describe_load};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::{Rate, Table};
use crate::test_node::TestNode;

/// Consistency models, from strong to weak.
const MODELS: [&str; 3] = ["strict-serializable", "serializable", "read-committed"];

/// The nodes in the table.
const NODES: [NodeKind; 4] = [
    NodeKind::LinTxn,
    NodeKind::StaleTxn,
    NodeKind::Txn,
    NodeKind::DirtyTxn,
];

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = options_for_model("serializable");
    let local = TestNode::plain(NodeKind::Txn);
    let central = TestNode::plain(NodeKind::LinTxn);
    let comparison = Comparison::run(lab, &local, &central, &options, lab.seeds(30))?;
    let rates = rates(lab, lab.seeds(15))?;

    let mut failure = vec![Block::text(format!(
        "The node `txn` answers from its own copy of the registers, and tells the other nodes afterwards. A \
         transaction has up to {} reads and writes. Test: {}. A test fails if the transactions could not \
         have run one after the other.",
        options.max_txn_length,
        describe_load(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    let mut fix = comparison.fix_blocks();
    fix.push(Block::text(
        "Not every program needs the strongest model. Failed tests of four nodes under three models:",
    ));
    fix.push(Block::Table(table(&rates)));

    let mut claims = comparison.claims();
    claims.extend(models_differ(&rates));

    Ok(Report {
        setup: Some(setup()),
        failure,
        fix,
        extension: None,
        questions: questions(&comparison, &rates),
        claims,
    })
}

fn options_for_model(model: &str) -> Options {
    let consistency_models = model.parse().unwrap_or_default();
    Options {
        workload: Workload::TxnRwRegister,
        time_limit: 2,
        consistency_models,
        ..challenge_options()
    }
}

/// The rates of failed tests, indexed by [`NODES`] and then by [`MODELS`].
fn rates(lab: &Lab<'_>, seeds: u64) -> Result<Vec<[Rate; 3]>, LessonError> {
    let of_node = |kind| {
        let node = TestNode::plain(kind);
        let rate = |model| {
            Ok::<_, LessonError>(
                Measured::explore(lab, &node, &options_for_model(model), seeds)?.rate,
            )
        };
        let [strict, serializable, committed] = MODELS;
        Ok([rate(strict)?, rate(serializable)?, rate(committed)?])
    };
    NODES.into_iter().map(of_node).collect()
}

fn table(rates: &[[Rate; 3]]) -> Table {
    let [strict, serializable, committed] = MODELS;
    let mut table = Table::new(["node", strict, serializable, committed]);
    for (node, rates) in NODES.iter().zip(rates) {
        let [strict, serializable, committed] = rates.each_ref().map(Rate::percent);
        table.row([node.to_string(), strict, serializable, committed]);
    }
    table
}

/// Claims that each node keeps its promise, and no stronger one.
fn models_differ(rates: &[[Rate; 3]]) -> Vec<Claim> {
    let fails = |node: usize| {
        rates
            .get(node)
            .map(|rates| rates.each_ref().map(|rate| rate.hits > 0))
    };
    [
        (
            "`lin-txn` satisfies all three models",
            [false, false, false],
        ),
        (
            "`stale-txn` is serializable, but not strictly",
            [true, false, false],
        ),
        (
            "`txn` is read committed, but not serializable",
            [true, true, false],
        ),
        (
            "`dirty-txn` satisfies none of the three models",
            [true, true, true],
        ),
    ]
    .into_iter()
    .enumerate()
    .map(|(node, (text, expected))| Claim::new(text, fails(node) == Some(expected)))
    .collect()
}

fn setup() -> String {
    String::from(
        "The strongest model in these tests is *strict* serializability: a transaction that begins after \
         another has ended also comes later in the order.",
    )
}

fn questions(comparison: &Comparison, rates: &[[Rate; 3]]) -> Vec<Question> {
    let percent = |node: usize, model: usize| {
        rates
            .get(node)
            .map_or_else(String::new, |rates| rates[model].percent())
    };
    let messages = |found: &quipu_harness::run::explore::Exploration| {
        format!(
            "{:.1}",
            found.server_messages as f64 / found.operations.max(1) as f64
        )
    };
    vec![
        Question::new(
            "What does a transaction cost if it has to be serializable?",
            format!(
                "Here it costs {} messages between servers instead of {}, plus a wait for the store, which \
                 must be reachable. The cheaper node answers at once, even if it is cut off from all \
                 others.",
                messages(&comparison.correct.exploration),
                messages(&comparison.failing.exploration)
            ),
        ),
        Question::new(
            "A database is serializable. Can a read return old data?",
            format!(
                "Yes. Serializable means that some order explains everything, and a read may be placed \
                 early in it. `stale-txn` failed {} of the tests for `serializable`, and {} for \
                 `strict-serializable`.",
                percent(1, 1),
                percent(1, 0)
            ),
        ),
    ]
}
