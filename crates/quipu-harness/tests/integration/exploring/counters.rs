//! Counters under different stores and faults.

use quipu_harness::history::{Answer, NemesisKind, Options, Plan, Run, SeqKv, Workload};
use quipu_harness::run::simulate;
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Fence, Settings};

use crate::exploring::{
    assert_caught, assert_right, challenge_options, explore_seeds, explore_until, lossy_links,
    node, node_with, shortest,
};

const OVER_A_STORE: [BuiltIn; 6] = [
    BuiltIn::Lossy,
    BuiltIn::Cas,
    BuiltIn::Keys,
    BuiltIn::Locked,
    BuiltIn::Slots,
    BuiltIn::Chain,
];

fn fenced(kind: BuiltIn, fence: Fence) -> MakeNode {
    node_with(
        kind,
        Settings {
            fence,
            ..Settings::default()
        },
    )
}

fn adversary() -> Options {
    Options {
        seq_kv: SeqKv::Adversary,
        ..challenge_options()
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_right_counters_survive_partitions() {
    let options = Options {
        nemesis: vec![NemesisKind::Partition],
        ..challenge_options()
    };
    for kind in [BuiltIn::Chain, BuiltIn::Slots, BuiltIn::Gossip] {
        assert_right(&options, kind, 15);
        assert_right(
            &Options {
                workload: Workload::PnCounter,
                ..options.clone()
            },
            kind,
            8,
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_right_counters_survive_loss_and_duplication_on_links_to_peers_and_store() {
    for kind in [BuiltIn::Chain, BuiltIn::Slots, BuiltIn::Gossip] {
        assert_right(&lossy_links(), kind, 15);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn counters_whose_state_is_in_the_store_survive_kills() {
    let options = Options {
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        ..challenge_options()
    };
    for kind in [BuiltIn::Chain, BuiltIn::Slots] {
        assert_right(&options, kind, 15);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_killed_gossip_node_loses_adds_unless_they_were_durable() {
    let options = Options {
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        ..challenge_options()
    };
    assert_caught(&options, &node(BuiltIn::Gossip), 60, "lost updates");

    let durable = node_with(
        BuiltIn::Gossip,
        Settings {
            durable: true,
            ..Settings::default()
        },
    );
    let found = explore_seeds(&options, &durable, 20);
    assert_eq!(
        found.failures, 0,
        "{:?}, first seed {:?}",
        found.kinds, found.first_failure
    );
}

/// Adds without an answer may hide lost ones, so a seed without a verdict is not a failure.
#[test]
#[ignore = "slow: many seeds"]
fn counters_at_a_leader_lose_nothing_under_any_fault_unless_they_only_read_and_write() {
    let kills = Options {
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        ..challenge_options()
    };
    let pauses = Options {
        nemesis: vec![NemesisKind::Pause],
        ..challenge_options()
    };
    // Requests to the leader are not retried, so a final read may get no answer.
    let links = Options {
        strict: false,
        ..lossy_links()
    };
    let right = [BuiltIn::Leader, BuiltIn::LeaderLock, BuiltIn::Quorum];
    let replicated = [BuiltIn::FullState, BuiltIn::Gossip, BuiltIn::BoundedCounter];

    for workload in [Workload::GCounter, Workload::Counters] {
        let mut kinds = right.to_vec();
        if workload == Workload::Counters {
            kinds.extend(replicated);
        }

        for kind in kinds {
            for options in [&kills, &pauses, &links] {
                let options = Options {
                    workload,
                    ..options.clone()
                };
                let found = explore_seeds(&options, &node(kind), 8);
                assert_eq!(
                    found.failures, 0,
                    "{kind}: {:?}, seed {:?}",
                    found.kinds, found.first_failure
                );
            }
        }

        let options = Options {
            workload,
            ..challenge_options()
        };
        assert_caught(&options, &node(BuiltIn::LeaderLossy), 10, "lost updates");
        assert_eq!(
            explore_seeds(&options, &node(BuiltIn::LeaderCas), 8).failures,
            0
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn chain_and_gossip_are_right_on_every_sequentially_consistent_store() {
    for seq_kv in [SeqKv::Strict, SeqKv::Adversary] {
        let options = Options {
            seq_kv,
            ..challenge_options()
        };
        assert_right(&options, BuiltIn::Chain, 20);
        assert_right(&options, BuiltIn::Gossip, 10);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_adversary_catches_counters_that_rely_on_maelstroms_store() {
    assert_caught(&adversary(), &node(BuiltIn::Slots), 60, "stale");
    assert_caught(&adversary(), &node(BuiltIn::Locked), 120, "stale");
    for fence in [
        Fence::Fresh,
        Fence::Identity,
        Fence::Constant,
        Fence::Random,
    ] {
        assert_caught(&adversary(), &fenced(BuiltIn::Cas, fence), 10, "stale");
        assert_caught(&adversary(), &fenced(BuiltIn::Keys, fence), 10, "stale");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn retrying_blindly_counts_twice_and_reporting_does_not() {
    let options = Options {
        loss: 0.01,
        ..challenge_options()
    };
    let fresh = Settings {
        fence: Fence::Fresh,
        ..Settings::default()
    };

    assert_caught(
        &options,
        &node_with(
            BuiltIn::Cas,
            Settings {
                blind_retry: true,
                ..fresh.clone()
            },
        ),
        10,
        "counted twice",
    );

    let found = explore_seeds(&options, &node_with(BuiltIn::Cas, fresh), 20);
    assert!(
        found
            .kinds
            .keys()
            .all(|kind| !kind.contains("counted twice")),
        "{:?}",
        found.kinds
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn a_lock_without_fencing_corrupts_when_its_holder_pauses_and_with_it_does_not() {
    // Twenty milliseconds of latency keep the lock held most of the time, so that pauses hit its holder.
    let options = Options {
        nemesis: vec![NemesisKind::Pause],
        nemesis_interval: 3.0,
        latency: 20,
        strict: false,
        ..challenge_options()
    };

    let unfenced = node_with(
        BuiltIn::Locked,
        Settings {
            fencing: false,
            ..Settings::default()
        },
    );
    assert_caught(&options, &unfenced, 60, "lost updates");

    let found = explore_seeds(&options, &node(BuiltIn::Locked), 20);
    assert!(
        found
            .kinds
            .keys()
            .all(|kind| !kind.contains("lost updates")),
        "{:?}",
        found.kinds
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn the_result_does_not_depend_on_the_number_of_threads() {
    let make = node(BuiltIn::Cas);
    let explore_with = |jobs| {
        explore_until(
            &challenge_options(),
            &make,
            (20, jobs),
            |_, _, checked| checked,
            &|_| false,
        )
    };
    assert_eq!(explore_with(1), explore_with(3));
}

#[test]
fn a_seed_gives_the_same_run_twice() {
    let options = Options {
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        ..lossy_links()
    };
    for kind in OVER_A_STORE.into_iter().chain([BuiltIn::Gossip]) {
        let run = || {
            simulate(&options, &Plan::Random, 7, &node(kind), true)
                .expect("it runs")
                .0
        };
        let first = run();
        let second = run();
        assert_eq!(first.history, second.history);
        assert_eq!(first.trace, second.trace);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_random_run_and_its_script_have_the_same_history() {
    for (workload, kind) in [
        (Workload::GCounter, BuiltIn::Cas),
        (Workload::Kafka, BuiltIn::LossyKafka),
    ] {
        let options = Options {
            workload,
            nemesis: vec![NemesisKind::Partition],
            ..challenge_options()
        };

        let make = node(kind);
        let (drawn, _) = simulate(&options, &Plan::Random, 11, &make, false).expect("it runs");
        let plan = Plan::Script(drawn.script());
        let (scripted, _) = simulate(&options, &plan, 11, &make, false).expect("it runs");

        let without_finals = |run: &Run| -> Vec<_> {
            run.history
                .iter()
                .filter(|op| !op.is_final)
                .cloned()
                .collect()
        };
        assert_eq!(without_finals(&drawn), without_finals(&scripted));
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_shortest_failing_cas_run_is_one_add_on_one_node_and_one_read_on_another() {
    let shortest = shortest(
        &Options {
            strict: false,
            ..challenge_options()
        },
        &node(BuiltIn::Cas),
        "",
    );

    let operations = &shortest.script.operations;
    assert_eq!(
        (operations.len(), shortest.script.final_reads.len()),
        (1, 1),
        "{shortest:?}"
    );
    assert_ne!(
        shortest.options.node_of(operations[0].worker),
        shortest.options.node_of(shortest.script.final_reads[0])
    );
    assert_eq!(shortest.options.node_count, 2);
}

#[test]
#[ignore = "slow: many seeds"]
fn every_request_is_answered_in_time_whatever_the_network_does() {
    for (loss, latency) in [(0.02, 0), (0.3, 5), (1.0, 0), (0.02, 100)] {
        let options = Options {
            loss,
            latency,
            duplicate: 0.05,
            concurrency: 30,
            time_limit: 5,
            ..challenge_options()
        };

        for (kind, seed) in OVER_A_STORE
            .into_iter()
            .flat_map(|kind| [(kind, 0), (kind, 1)])
        {
            let (run, _) =
                simulate(&options, &Plan::Random, seed, &node(kind), false).expect("it runs");

            let unanswered = run
                .history
                .iter()
                .filter(|op| op.answer == Answer::Missing)
                .count();
            assert_eq!(
                (unanswered, &run.mistakes[..]),
                (0, &[][..]),
                "{kind}, seed {seed}: {options:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn chain_stays_available_with_many_nodes_or_a_slow_store() {
    for (node_count, latency, availability) in
        [(1, 0, 1.0), (3, 0, 1.0), (10, 0, 1.0), (3, 50, 0.95)]
    {
        let options = Options {
            node_count,
            latency,
            availability: Some(availability),
            ..challenge_options()
        };
        assert_right(&options, BuiltIn::Chain, 5);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn messages_per_operation_stay_within_their_known_ranges() {
    for (kind, expected) in [
        (BuiltIn::Lossy, 2.6..2.8),
        (BuiltIn::Cas, 2.9..3.3),
        (BuiltIn::Keys, 5.2..5.5),
        (BuiltIn::Locked, 9.5..11.0),
        (BuiltIn::Slots, 4.5..4.8),
        (BuiltIn::Chain, 3.2..3.5),
    ] {
        let messages = explore_seeds(&challenge_options(), &node(kind), 5).messages_per_operation();
        assert!(expected.contains(&messages), "{kind}: {messages:.2}");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_lock_of_a_killed_holder_is_taken_over() {
    let options = Options {
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 4.0,
        latency: 5,
        ..challenge_options()
    };
    assert_right(&options, BuiltIn::Locked, 10);
}
