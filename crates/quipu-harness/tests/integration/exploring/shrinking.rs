//! Shrinking within the small budget of a program.

use std::cell::Cell;
use std::ops::ControlFlow;

use quipu_harness::history::{Action, LatencyDistribution, Options, Plan, Script, Workload};
use quipu_harness::run::shrink::{Budget, ScriptedRun, shrink_program};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Safeguard};

use super::{challenge_options, lossy_links, node, node_without};

/// Shrinks the first four failing seeds, with a load like that of a task. Asserts that each keeps to the budget.
fn quickly_shrunk(options: &Options, make: &MakeNode) -> Vec<Script> {
    let shrunk = |seed| {
        let options = Options {
            seed,
            time_limit: 3,
            quiet_time: 2.0,
            ..options.clone()
        };
        let world_seed = world_seed(seed);
        let (run, checked) = simulate(&options, &Plan::Random, world_seed, make, false).ok()?;
        let failing = ScriptedRun {
            options,
            script: run.script(),
            world_seed,
            kind: checked.kinds.first()?,
        };

        let starts = Cell::new(0);
        let messages = Cell::new(0);
        let attempt = |options: &Options, plan: &Plan, seed| {
            assert!(starts.get() < 250 && messages.get() < 10_000);
            let (run, checked) = simulate(options, plan, seed, make, false).ok()?;
            starts.set(starts.get() + options.node_count);
            messages.set(messages.get() + run.network.all.send_count);
            Some((run, checked))
        };
        let mut watch = |_: &ScriptedRun, _| ControlFlow::Continue(());
        Some(
            shrink_program(failing, &attempt, Budget::QUICK, &mut watch)
                .0
                .script,
        )
    };

    let scripts: Vec<_> = (0..30).filter_map(shrunk).take(4).collect();
    assert_eq!(scripts.len(), 4);
    scripts
}

#[test]
fn a_lost_update_shrinks_to_adds_of_1_and_2() {
    let options = Options {
        latency: 5,
        ..challenge_options()
    };
    for script in quickly_shrunk(&options, &node(BuiltIn::Lossy)) {
        let actions: Vec<_> = script.operations.iter().map(|op| &op.action).collect();
        assert!(
            matches!(
                actions[..],
                [Action::Add(1), Action::Add(2)]
                    | [Action::Add(2), Action::Add(1)]
                    | [Action::Add(1)]
            ),
            "{script:?}"
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_wrong_merge_shrinks_to_a_few_operations() {
    for (workload, kind, safeguard) in [
        (Workload::OrSet, BuiltIn::OrSet, Safeguard::Context),
        (
            Workload::MvRegister,
            BuiltIn::MvRegister,
            Safeguard::Siblings,
        ),
        (Workload::Cart, BuiltIn::Cart, Safeguard::Additions),
        (Workload::Text, BuiltIn::Text, Safeguard::Origins),
    ] {
        let options = Options {
            workload,
            rate: 50.0,
            latency: 10,
            latency_dist: LatencyDistribution::Exponential,
            ..lossy_links()
        };
        let scripts = quickly_shrunk(&options, &node_without(kind, safeguard));
        let lengths: Vec<_> = scripts.iter().map(|it| it.operations.len()).collect();
        // A client places its edits in the text that it has read, so reads remain.
        let longest = if workload == Workload::Text { 6 } else { 4 };
        assert!(
            lengths.iter().all(|length| *length <= longest),
            "{workload}: {lengths:?}"
        );
    }
}
