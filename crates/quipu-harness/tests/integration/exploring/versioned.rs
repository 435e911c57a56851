//! The node `versioned`, the short solution of challenge 4 (the counter). Each test covers one of its rules.

use quipu_harness::history::{NemesisKind, Options, SeqKv};
use quipu_node::nodes::BuiltIn;

use crate::exploring::linearizable::assert_linearizable;
use crate::exploring::{challenge_options, explore_seeds, lossy_links, node};

#[track_caller]
fn assert_right_on_every_store(options: &Options, seeds: u64) {
    for seq_kv in [SeqKv::Maelstrom, SeqKv::Strict, SeqKv::Adversary] {
        let options = Options {
            seq_kv,
            concurrency: 6,
            ..options.clone()
        };
        assert_linearizable(&options, &node(BuiltIn::Versioned), seeds);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn reads_are_fresh_and_every_request_succeeds_in_partitions() {
    let availability = Some(1.0);
    assert_right_on_every_store(
        &Options {
            nemesis: vec![NemesisKind::Partition],
            availability,
            ..challenge_options()
        },
        2,
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn lost_late_and_duplicated_swaps_count_once() {
    assert_right_on_every_store(
        &Options {
            duplicate: 0.1,
            ..lossy_links()
        },
        4,
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn a_restart_loses_no_add() {
    let nemesis = vec![NemesisKind::Partition, NemesisKind::Kill];
    assert_right_on_every_store(
        &Options {
            nemesis,
            ..lossy_links()
        },
        4,
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn no_final_read_publishes_an_add_that_timed_out() {
    let nemesis = vec![NemesisKind::StorePartition];
    let options = Options {
        nemesis,
        nemesis_interval: 6.0,
        concurrency: 6,
        rate: 20.0,
        ..challenge_options()
    };
    assert_linearizable(&options, &node(BuiltIn::Versioned), 20);
}

/// The store is slow and contended, so some swaps succeed after their request has timed out. Final reads time
/// out too, but no read may be wrong.
#[test]
#[ignore = "slow: many seeds"]
fn an_add_that_times_out_gets_an_indefinite_error() {
    let options = Options {
        latency: 200,
        concurrency: 30,
        ..challenge_options()
    };
    let found = explore_seeds(&options, &node(BuiltIn::Versioned), 20);
    assert!(
        found
            .kinds
            .keys()
            .all(|kind| *kind == "a final read is missing"),
        "{:?}",
        found.kinds
    );
}
