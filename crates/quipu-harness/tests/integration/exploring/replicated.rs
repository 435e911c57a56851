//! The replicated types under network faults, kills and pauses, and the failure that each has when its safeguard is
//! left out.

use quipu_harness::history::{LatencyDistribution, NemesisKind, Options, Plan, Workload};
use quipu_harness::run::simulate;
use quipu_node::nodes::{BuiltIn, Safeguard};

use crate::exploring::{
    assert_caught, assert_right, challenge_options, node, node_without, shortest,
};

/// For each type: its workload, its node, its safeguard, and the kind of failure without that safeguard.
const TYPES: [(Workload, BuiltIn, Safeguard, &str); 5] = [
    (
        Workload::OrSet,
        BuiltIn::OrSet,
        Safeguard::Context,
        "a removed element came back",
    ),
    (
        Workload::MvRegister,
        BuiltIn::MvRegister,
        Safeguard::Siblings,
        "an acknowledged write is lost",
    ),
    (
        Workload::Cart,
        BuiltIn::Cart,
        Safeguard::Additions,
        "an acknowledged addition is lost",
    ),
    (
        Workload::BoundedCounter,
        BuiltIn::BoundedCounter,
        Safeguard::Escrow,
        "more was sold than was in stock",
    ),
    (
        Workload::Text,
        BuiltIn::Text,
        Safeguard::Origins,
        "two characters appear in different orders",
    ),
];

fn options(workload: Workload) -> Options {
    Options {
        workload,
        loss: 0.05,
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        ..challenge_options()
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn every_type_is_right_through_partitions_kills_and_loss() {
    for (workload, kind, _, _) in TYPES {
        assert_right(&options(workload), kind, 3);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn every_type_is_right_with_reordered_and_duplicated_messages() {
    for (workload, kind, _, _) in TYPES {
        let options = Options {
            latency: 50,
            latency_dist: LatencyDistribution::Exponential,
            duplicate: 0.1,
            nemesis: vec![NemesisKind::Partition, NemesisKind::Pause],
            nemesis_interval: 3.0,
            node_count: 5,
            concurrency: 10,
            ..options(workload)
        };
        assert_right(&options, kind, 1);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn leaving_out_a_safeguard_causes_the_failure_that_it_prevents() {
    for (workload, kind, safeguard, failure) in TYPES {
        assert_caught(
            &options(workload),
            &node_without(kind, safeguard),
            30,
            failure,
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_restart_without_a_new_incarnation_is_found_with_every_type() {
    for (workload, kind, _, _) in TYPES {
        assert_caught(
            &options(workload),
            &node_without(kind, Safeguard::Incarnation),
            30,
            "",
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_shortest_run_in_which_a_removed_element_stays_is_an_add_a_remove_and_a_read() {
    let make = node_without(BuiltIn::OrSet, Safeguard::Context);
    let shortest = shortest(&options(Workload::OrSet), &make, "came back");
    assert_eq!(
        (
            shortest.script.operations.len(),
            shortest.script.final_reads.len()
        ),
        (2, 1),
        "{shortest:?}"
    );
    assert_eq!(
        (shortest.options.node_count, shortest.script.faults.len()),
        (2, 0)
    );
}

/// The first failing run fails only under rare world seeds.
#[test]
#[ignore = "slow: many seeds"]
fn a_rare_failure_also_shrinks_to_a_few_operations() {
    let options = Options {
        strict: false,
        ..options(Workload::OrSet)
    };
    let shortest = shortest(
        &options,
        &node_without(BuiltIn::OrSet, Safeguard::Incarnation),
        "",
    );
    assert!(
        shortest.script.operations.len() + shortest.script.final_reads.len() <= 10,
        "{shortest:?}"
    );
}

/// Only a final read proves a loss, because an ordinary read may precede the message's arrival.
#[test]
fn the_shortest_run_that_loses_a_broadcast_has_a_crash_and_a_final_read() {
    let nemesis = vec![NemesisKind::Kill];
    let options = Options {
        workload: Workload::Broadcast,
        strict: false,
        time_limit: 5,
        nemesis,
        nemesis_interval: 2.0,
        ..challenge_options()
    };

    let shortest = shortest(&options, &node(BuiltIn::Broadcast), "");
    assert_eq!(
        (
            shortest.script.faults.len(),
            shortest.script.final_reads.len()
        ),
        (1, 1),
        "{shortest:?}"
    );
}

#[test]
fn a_seed_gives_the_same_run_twice() {
    for (workload, kind, _, _) in TYPES {
        let options = Options {
            time_limit: 5,
            ..options(workload)
        };
        let run = || {
            simulate(&options, &Plan::Random, 7, &node(kind), true)
                .expect("it runs")
                .0
        };

        let first = run();
        let second = run();
        assert_eq!(first.history, second.history, "{workload}");
        assert_eq!(first.trace, second.trace, "{workload}");
    }
}
