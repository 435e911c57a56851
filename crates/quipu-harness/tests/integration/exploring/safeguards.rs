//! The safeguards of the counters over a store, each with the failure that it prevents.

use quipu_harness::history::{NemesisKind, Options};
use quipu_node::nodes::{BuiltIn, Safeguard};

use crate::exploring::{assert_caught, assert_right, challenge_options, lossy_links, node_without};

#[test]
fn without_settling_an_add_whose_answer_was_lost_counts_twice() {
    // The rate is low, because a busy node learns from its next RPC whether the unanswered swap succeeded.
    let options = Options {
        rate: 3.0,
        loss: 0.05,
        nemesis: Vec::new(),
        ..lossy_links()
    };
    for kind in [BuiltIn::Chain, BuiltIn::Slots] {
        assert_right(&options, kind, 8);
        assert_caught(
            &options,
            &node_without(kind, Safeguard::Settling),
            40,
            "counted twice",
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn without_a_number_for_each_incarnation_a_restarted_counter_loses_adds() {
    let options = Options {
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 2.0,
        ..lossy_links()
    };
    for kind in [BuiltIn::Chain, BuiltIn::Slots] {
        assert_right(&options, kind, 4);
        assert_caught(
            &options,
            &node_without(kind, Safeguard::Incarnation),
            10,
            "lost updates",
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn without_helping_too_few_requests_succeed_with_a_slow_store() {
    let options = Options {
        node_count: 10,
        concurrency: 30,
        latency: 100,
        availability: Some(0.9),
        ..challenge_options()
    };
    assert_right(&options, BuiltIn::Chain, 5);
    assert_caught(
        &options,
        &node_without(BuiltIn::Chain, Safeguard::Helping),
        5,
        "too few operations succeeded",
    );
}
