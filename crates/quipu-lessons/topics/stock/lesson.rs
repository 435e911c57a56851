//! A check against one replica may use old data; escrow prevents overselling.

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::{NodeKind, Safeguard};

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Extension, Question, Report};
use crate::stats::percent;
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::BoundedCounter,
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 2.0,
        ..challenge_options()
    };
    let unguarded = TestNode::built_in(NodeKind::BoundedCounter, "--without escrow", |settings| {
        settings.without = Some(Safeguard::Escrow);
    });
    let escrow = TestNode::plain(NodeKind::BoundedCounter);
    let comparison = Comparison::run(lab, &unguarded, &escrow, &options, lab.seeds(80))?;

    let availability =
        |found: &quipu_harness::run::explore::Exploration| percent(found.availability());
    let mut failure = vec![Block::text(format!(
        "This PN-Counter sells if the node's own data shows enough stock. Test: {}, with partitions.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: Some(extension()),
        questions: vec![
            Question::new(
                "Can several nodes sell from one stock without coordination and never oversell?",
                format!(
                    "Yes, with rights that are distributed in advance: {} of {} tests oversold, compared \
                     with {} if nodes check the local count. The cost is refused sales: {} of the \
                     operations succeeded, compared with {}.",
                    comparison.correct.rate.hits,
                    comparison.correct.rate.trials,
                    comparison.failing.rate.percent(),
                    availability(&comparison.correct.exploration),
                    availability(&comparison.failing.exploration)
                ),
            ),
            Question::new(
                "How short is the shortest run that oversells?",
                format!(
                    "The shortest failing run found has {} operations.",
                    comparison.shortest_length()
                ),
            ),
        ],
        claims: comparison.claims(),
    })
}

fn extension() -> Extension {
    Extension {
        task:
            "Refuse a negative delta, with error 22, if it could take the total below zero. Give each node \
               the rights to sell what was added there, and transfer rights when a node has none left."
                .into(),
        test_args: "-w bounded-counter --node-count 3 --rate 50 --time-limit 5 --quiet-time 5 --nemesis partition",
    }
}
