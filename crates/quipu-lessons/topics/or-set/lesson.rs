//! A union restores removed elements; an OR-Set does not.

use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::{NodeKind, Safeguard};

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Question, Report};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::OrSet,
        nemesis: vec![NemesisKind::Partition],
        nemesis_interval: 2.0,
        ..challenge_options()
    };
    let union = TestNode::built_in(NodeKind::OrSet, "--without context", |settings| {
        settings.without = Some(Safeguard::Context);
    });
    let set = TestNode::plain(NodeKind::OrSet);
    let comparison = Comparison::run(lab, &union, &set, &options, lab.seeds(60))?;

    let mut failure = vec![Block::text(format!(
        "This set merges by union: a node adds every element that it receives. Test: {}, with partitions.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![
            Question::new(
                "Why does a removed element come back after a merge?",
                format!(
                    "Because the merge treats an old copy as a new element. This happened in {} of the \
                     tests, and the shortest failing run has {} operations. With a causal context, {} of \
                     {} tests failed.",
                    comparison.failing.rate.percent(),
                    comparison.shortest_length(),
                    comparison.correct.rate.hits,
                    comparison.correct.rate.trials
                ),
            ),
            Question::new(
                "Does this happen only during partitions?",
                format!(
                    "No. An add and a remove are also concurrent if neither node has received the other's \
                     message yet. The union's shortest failing run has {} faults.",
                    comparison
                        .shortest
                        .as_ref()
                        .map_or(0, |it| it.schedule.script.faults.len())
                ),
            ),
        ],
        claims: comparison.claims(),
    })
}
