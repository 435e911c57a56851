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
        problem: vec![
            "A grow-only set can be merged by union. A set with removal cannot: if one node has removed `x` \
             and another still has it, is `x` a new element or a removed one?"
                .into(),
        ],
        failure,
        idea: idea(),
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
                    comparison.shortest.as_ref().map_or(0, |it| it.schedule.script.faults.len())
                ),
            ),
        ],
        claims: comparison.claims(),
    })
}

fn idea() -> Vec<String> {
    vec![
        "The elements alone do not contain the answer. A tombstone for each removed element would, but \
         tombstones are never deleted, and a removed element could never be added again."
            .into(),
        "An OR-Set gives each *add* a unique tag, called a dot, which consists of a replica and a number. \
         It also keeps a summary of all dots it has ever seen, the causal context. Suppose one replica has \
         a dot that the other lacks. If the other's context contains the dot, the element was removed \
         there. If not, the element is new. A remove deletes only the adds that its node has seen, so a \
         concurrent add wins. After a million removals, the context still needs only one number per \
         replica."
            .into(),
    ]
}
