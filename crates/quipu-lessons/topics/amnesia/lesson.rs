//! A replica that lost its newest changes must not continue under its old id.

use quipu_crdt::{Causal, DotStore, Lattice, NodeName, OrSet, ReplicaId};
use quipu_harness::history::{NemesisKind, Options, Workload};
use quipu_node::nodes::{NodeKind, Safeguard};

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::diagram::Diagram;
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Extension, Question, Report, Story};
use crate::test_node::TestNode;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::OrSet,
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 3.0,
        time_limit: 20,
        rate: 20.0,
        loss: 0.05,
        ..challenge_options()
    };
    let forgetful = TestNode::built_in(NodeKind::OrSet, "--without incarnation", |settings| {
        settings.without = Some(Safeguard::Incarnation);
    });
    let set = TestNode::plain(NodeKind::OrSet);
    let comparison = Comparison::run(lab, &forgetful, &set, &options, lab.seeds(80))?;
    let (old_id_story, is_lost_with_old_id) = restore_from_backup(false)?;
    let (new_id_story, is_lost_with_new_id) = restore_from_backup(true)?;

    let mut failure = vec![
        Block::text(
            "The data type without a network: a node is restored from a backup and keeps its old \
            replica id.",
        ),
        Block::Story(old_id_story),
        Block::text(format!(
            "Nodes in a test: they are killed at random, lose what was not yet durable, and restart with \
             their old id. {} % of the messages between nodes are lost. Test: {}.",
            100.0 * options.loss,
            describe_test(&options)
        )),
    ];
    failure.extend(comparison.failure_blocks());

    let mut fix = vec![Block::Story(new_id_story)];
    fix.extend(comparison.fix_blocks());

    let mut claims = comparison.claims();
    claims.push(Claim::new(
        "an add is lost under the old id, and none under a new id",
        is_lost_with_old_id && !is_lost_with_new_id,
    ));

    Ok(Report {
        setup: None,
        failure,
        fix,
        extension: Some(extension()),
        questions: vec![Question::new(
            "You restore one replica of a CRDT from a backup. What must change before it starts?",
            format!(
                "Its replica id. With the old id, {} of the tests with killed nodes failed. With a new \
                     id at each start, {} of {} failed.",
                comparison.failing.rate.percent(),
                comparison.correct.rate.hits,
                comparison.correct.rate.trials
            ),
        )],
        claims,
    })
}

fn extension() -> Extension {
    Extension {
        task:
            "Add a number to the tags of your set that is drawn at each start. Compare the results with and \
               without it when nodes are killed."
                .into(),
        test_args: "-w or-set --node-count 3 --rate 50 --time-limit 5 --quiet-time 5 --nemesis kill",
    }
}

/// n0 adds `a`, sends it to n1, is restored to its initial state, adds `b`, and sends it to n1. Returns the story, and
/// true if n1 does not show `b`.
fn restore_from_backup(has_new_id: bool) -> Result<(Story, bool), LessonError> {
    let id = |incarnation| ReplicaId::new(NodeName::new("n0"), incarnation);
    let mut diagram = Diagram::new();
    let mut at_0 = Causal::<OrSet<&str>>::default();
    let mut at_1 = Causal::<OrSet<&str>>::default();

    let first = at_0.add(id(1), "a")?;
    diagram.request(0, "add a", &format!("ok: {}", dots_text(&first)));
    at_1.join(&first);
    diagram.send(0, 1, &dots_text(&first), &elements_text(&at_1));

    at_0 = Causal::default();
    diagram.restart(0, "is restored to its initial state");
    let second = at_0.add(id(if has_new_id { 2 } else { 1 }), "b")?;
    diagram.request(0, "add b", &format!("ok: {}", dots_text(&second)));
    at_1.join(&second);
    diagram.send(0, 1, &dots_text(&second), &elements_text(&at_1));

    let is_lost = !at_1.contains(&"b");
    if is_lost {
        diagram.wrong_request(
            1,
            "read",
            &elements_text(&at_1),
            "b was acknowledged and n1 has received it, but n1 does not show it",
        );
    } else {
        diagram.request(1, "read", &elements_text(&at_1));
        diagram.conclude("nothing is lost.");
    }

    let title = if has_new_id {
        "The same schedule with a new id after the loss"
    } else {
        "Restored with the old id"
    };
    Ok((diagram.into_story(title), is_lost))
}

fn dots_text(delta: &Causal<OrSet<&str>>) -> String {
    delta
        .store()
        .dots()
        .dots()
        .map(|dot| dot.to_string())
        .collect::<Vec<_>>()
        .join(", ")
}

fn elements_text(set: &Causal<OrSet<&str>>) -> String {
    let elements: Vec<&str> = set.iter().copied().collect();
    format!("{{{}}}", elements.join(", "))
}
