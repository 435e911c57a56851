//! The safeguards of the counters over a store, each with the failure that it prevents.

use quipu_harness::history::{NemesisKind, Options};
use quipu_node::nodes::{NodeKind, Safeguard};

use crate::exploring::{assert_caught, assert_right, lossy_links, stock, without};

#[test]
fn without_settling_an_add_whose_answer_was_lost_counts_twice() {
    // The next answer shows a busy node whether the lost swap succeeded.
    let options = Options {
        rate: 3.0,
        loss: 0.05,
        nemesis: Vec::new(),
        ..lossy_links()
    };
    for kind in [NodeKind::Chain, NodeKind::Slots] {
        assert_right(&options, kind, 8);
        assert_caught(
            &options,
            &without(kind, Safeguard::Settling),
            40,
            "counted twice",
        );
    }
}

#[test]
fn without_a_number_for_each_incarnation_a_restarted_counter_loses_adds() {
    let options = Options {
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 2.0,
        ..lossy_links()
    };
    for kind in [NodeKind::Chain, NodeKind::Slots] {
        assert_right(&options, kind, 4);
        assert_caught(
            &options,
            &without(kind, Safeguard::Incarnation),
            10,
            "lost updates",
        );
    }
}

#[test]
fn without_help_most_requests_find_no_answer_where_the_store_is_far_away() {
    let options = Options {
        node_count: 10,
        concurrency: 30,
        latency: 100,
        availability: Some(0.9),
        ..stock()
    };
    assert_right(&options, NodeKind::Chain, 5);
    assert_caught(
        &options,
        &without(NodeKind::Chain, Safeguard::Helping),
        5,
        "too few operations succeeded",
    );
}
