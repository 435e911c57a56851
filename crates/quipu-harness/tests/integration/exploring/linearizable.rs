//! Counters that look like one node: a read contains every add that any node had acknowledged before it began, and no
//! read shows less than an earlier one of any node.

use quipu_harness::check::Checked;
use quipu_harness::history::{
    LatencyDistribution, NemesisKind, Operation, Options, Run, SeqKv, Workload,
};
use quipu_harness::workload::check;
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Fence, Safeguard, Settings};

use crate::exploring::{
    assert_passed, challenge_options, explore_until, lossy_links, node, node_with, node_without,
    seed_factor,
};

/// Checks a run as if one node had served all its operations.
fn as_one_node(options: &Options, run: &Run, _: Checked) -> Checked {
    let history: Vec<_> = run
        .history
        .iter()
        .map(|op| Operation {
            node: 0,
            ..op.clone()
        })
        .collect();

    check(
        &Options {
            node_count: 1,
            ..options.clone()
        },
        &history,
        &[],
    )
}

#[track_caller]
pub(super) fn assert_linearizable(options: &Options, make: &MakeNode, seeds: u64) {
    let found = explore_until(
        options,
        make,
        (seeds * seed_factor(), 2),
        as_one_node,
        &|_| false,
    );
    assert_passed(&found, options, seeds, "linearizability");
}

#[test]
#[ignore = "slow: many seeds"]
fn chain_is_linearizable_on_every_store_and_through_every_fault() {
    // Maelstrom's store can show a node that is 32 or more changes behind an older state than it has already seen.
    let busy = Options {
        node_count: 10,
        concurrency: 30,
        rate: 1000.0,
        time_limit: 2,
        ..challenge_options()
    };
    let rough = Options {
        latency: 10,
        latency_dist: LatencyDistribution::Exponential,
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        ..lossy_links()
    };
    let pn_counter = Options {
        workload: Workload::PnCounter,
        ..rough.clone()
    };
    let stores = [SeqKv::Strict, SeqKv::Adversary].map(|seq_kv| Options {
        seq_kv,
        ..challenge_options()
    });

    for options in [challenge_options(), busy, rough, pn_counter]
        .into_iter()
        .chain(stores)
    {
        assert_linearizable(&options, &node(BuiltIn::Chain), 6);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn slots_and_fresh_fences_are_linearizable_on_maelstroms_store() {
    for node_count in [1, 3, 10] {
        assert_linearizable(
            &Options {
                node_count,
                ..challenge_options()
            },
            &node(BuiltIn::Slots),
            4,
        );
    }

    let fresh = Settings {
        fence: Fence::Fresh,
        ..Settings::default()
    };
    for kind in [BuiltIn::Cas, BuiltIn::Keys] {
        assert_linearizable(&challenge_options(), &node_with(kind, fresh.clone()), 6);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn without_the_barrier_reads_are_stale() {
    for kind in [BuiltIn::Chain, BuiltIn::Slots] {
        let make = node_without(kind, Safeguard::Barrier);
        let found = explore_until(&challenge_options(), &make, (5, 2), as_one_node, &|found| {
            found.failures > 0
        });
        assert!(found.failures > 0, "{kind}");
    }
}
