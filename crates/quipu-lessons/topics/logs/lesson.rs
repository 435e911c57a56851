//! Two servers give two messages the same offset, and one of the messages is lost.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::NodeKind;

use crate::comparison::{Comparison, Measured, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::Table;
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::Kafka,
        time_limit: 5,
        ..challenge_options()
    };
    let seeds = lab.seeds(40);
    let lossy = TestNode::plain(NodeKind::LossyKafka);
    let swapping = TestNode::plain(NodeKind::Kafka);
    let comparison = Comparison::run(lab, &lossy, &swapping, &options, seeds)?;
    let owned = Measured::explore(lab, &TestNode::plain(NodeKind::OwnedKafka), &options, seeds)?;

    let mut failure = vec![Block::text(format!(
        "The node `lossy-kafka` keeps each log in a shared store. To append a message, it reads the log and \
         writes it back with one more message. Test: {}. Then each client reads all logs from the \
         beginning.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    let mut fix = vec![Block::text(
        "The node `kafka` replaces the log only if it has not changed since it was read. It gives each \
         message a random number, so that it can find the message again if the store's reply is lost.",
    )];
    fix.extend(comparison.fix_blocks());
    fix.push(Block::text(
        "`owned-kafka` gives each log an owner, the only server that appends to it, so it needs no store to \
         agree on offsets. Kafka itself works this way, and calls the owner the partition leader.",
    ));
    fix.extend(owned.blocks());
    fix.push(Block::Table(costs(&comparison, &owned)));

    let mut claims = comparison.claims();
    claims.push(Claim::never(&owned.rate));
    claims.push(Claim::new(
        "one owner per log needs fewer messages than compare-and-swap",
        owned.exploration.messages_per_operation()
            < comparison.correct.exploration.messages_per_operation(),
    ));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: None,
        questions: questions(&comparison, &owned),
        claims,
    })
}

fn costs(comparison: &Comparison, owned: &Measured) -> Table {
    let mut table = Table::new(["node", "messages per operation"]);
    for (node, measured) in [("kafka", &comparison.correct), ("owned-kafka", owned)] {
        table.row([
            node.into(),
            format!("{:.1}", measured.exploration.messages_per_operation()),
        ]);
    }
    table
}

fn questions(comparison: &Comparison, owned: &Measured) -> Vec<Question> {
    vec![
        Question::new(
            "The server has acknowledged every message. Can one be missing?",
            format!(
                "Yes, if two servers append to one log without coordination: {} of the tests lost a \
                 message. The shortest failing run found has {} operations.",
                comparison.failing.rate.percent(),
                comparison.shortest_length()
            ),
        ),
        Question::new(
            "Why does each log have one leader in Kafka?",
            format!(
                "Because the leader can assign offsets without asking other servers. Here this takes {:.1} \
                 messages per operation, compared with {:.1} for coordination through a store. The price is \
                 that while the leader is unreachable, nobody can append to its logs.",
                owned.exploration.messages_per_operation(),
                comparison.correct.exploration.messages_per_operation()
            ),
        ),
    ]
}
