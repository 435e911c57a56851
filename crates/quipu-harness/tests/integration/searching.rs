//! Searches every short execution of the counters over seq-kv, under the definition of sequential consistency and on
//! Maelstrom's store.

use std::ops::ControlFlow;

use quipu_harness::run::search::{
    Bounds, Counterexample, Property, Rule, SearchStats, Searched, Unsearchable, Verdict, search,
    unlucky_seed,
};
use quipu_node::nodes::{BuiltIn, Fence, NodeKind, Safeguard, Settings};

const BOUNDS: Bounds = Bounds {
    nodes: 2,
    operations: 3,
    lose: 0,
    timers: 2,
    states: 5_000_000,
};

/// Settings with three attempts per loop.
fn settings() -> Settings {
    Settings {
        attempts: 3,
        ..Settings::default()
    }
}

fn fenced(fence: Fence) -> Settings {
    Settings {
        fence,
        ..settings()
    }
}

fn without(safeguard: Safeguard) -> Settings {
    Settings {
        without: Some(safeguard),
        ..settings()
    }
}

/// Searches for a violation of linearizability in `chain`. For other nodes, it checks only that each read contains the
/// adds that were acknowledged before it began.
fn try_search(
    kind: NodeKind,
    settings: &Settings,
    rule: Rule,
    bounds: Bounds,
) -> Result<(Verdict, SearchStats), Unsearchable> {
    let property = if kind == NodeKind::Chain {
        Property::Linearizable
    } else {
        Property::CompleteReads
    };

    let make = || kind.build(settings);
    let seeds = [1, unlucky_seed()];
    let seeds = if settings.fence == Fence::Random {
        &seeds[..]
    } else {
        &seeds[..1]
    };
    // Swapping a sum for itself requires an existing sum.
    let held = (settings.fence == Fence::Identity).then_some(0);

    search(
        &Searched {
            make: &make,
            rule,
            property,
            held,
            seeds,
        },
        &bounds,
        &mut |_| ControlFlow::Continue(()),
    )
}

fn run_search(
    kind: NodeKind,
    settings: &Settings,
    rule: Rule,
    bounds: Bounds,
) -> (Verdict, SearchStats) {
    try_search(kind, settings, rule, bounds).expect("the node can be searched")
}

/// Checks that all executions are right, and that there were enough of them. An execution is *cut* if it ends only
/// because no more timers may fire.
#[track_caller]
fn assert_right(kind: NodeKind, settings: &Settings, rule: Rule, bounds: Bounds) -> SearchStats {
    let (verdict, stats) = run_search(kind, settings, rule, bounds);
    assert_eq!(verdict, Verdict::Right, "{kind} by {rule}");
    assert!(stats.executions > 100 && stats.reads > 10, "{stats:?}");
    assert!(
        stats.cut < stats.executions,
        "not all of them were cut: {stats:?}"
    );
    assert_eq!(stats.unanswered, 0, "every request is answered: {stats:?}");
    stats
}

#[track_caller]
fn counterexample(
    kind: NodeKind,
    settings: &Settings,
    rule: Rule,
    bounds: Bounds,
) -> Counterexample {
    match run_search(kind, settings, rule, bounds) {
        (Verdict::Wrong(found), _) => found,
        (verdict, stats) => panic!("{kind} by {rule} is {verdict:?}: {stats:?}"),
    }
}

/// Checks that the shortest counterexample has this many client operations.
#[track_caller]
fn assert_wrong(kind: NodeKind, settings: &Settings, rule: Rule, operations: usize) {
    let found = counterexample(kind, settings, rule, BOUNDS);
    assert_eq!(found.operations, operations, "{found:#?}");
}

/// True if the environment variable `QUIPU_EXHAUSTIVE` asks for longer executions, which take minutes.
fn is_long() -> bool {
    std::env::var_os("QUIPU_EXHAUSTIVE").is_some()
}

/// Bounds for `chain`, whose nodes use timers while they wait for each other. Every timer that may fire multiplies the
/// number of executions, so none does by default.
fn chain_bounds() -> Bounds {
    let timers = u8::from(is_long());
    Bounds {
        timers,
        states: 50_000_000,
        ..BOUNDS
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn chain_is_linearizable_on_every_sequentially_consistent_store() {
    for rule in [Rule::Definition, Rule::Maelstrom] {
        assert_right(NodeKind::Chain, &settings(), rule, chain_bounds());
        // Each node swaps for itself, so their swaps obstruct each other.
        let stats = assert_right(
            NodeKind::Chain,
            &without(Safeguard::Helping),
            rule,
            chain_bounds(),
        );
        assert!(stats.states > 4000, "{stats:?}");
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn chain_is_linearizable_with_three_nodes() {
    let bounds = Bounds {
        nodes: 3,
        operations: 2,
        ..BOUNDS
    };
    let settings = Settings {
        attempts: 1,
        ..settings()
    };
    assert_right(NodeKind::Chain, &settings, Rule::Definition, bounds);
}

#[test]
#[ignore = "slow: exhaustive search"]
fn chain_is_linearizable_when_an_answer_is_lost() {
    let bounds = Bounds {
        operations: 2,
        lose: 1,
        ..chain_bounds()
    };
    assert_right(NodeKind::Chain, &settings(), Rule::Definition, bounds);

    // On Maelstrom's store, a timer takes the search beyond its limit of states.
    let bounds = Bounds {
        timers: 0,
        ..bounds
    };
    assert_right(NodeKind::Chain, &settings(), Rule::Maelstrom, bounds);
}

#[test]
fn chain_is_wrong_without_settling() {
    let bounds = Bounds {
        operations: 2,
        lose: 1,
        ..chain_bounds()
    };
    let found = counterexample(
        NodeKind::Chain,
        &without(Safeguard::Settling),
        Rule::Maelstrom,
        bounds,
    );
    assert!(
        found
            .story
            .iter()
            .any(|sentence| sentence.contains("gives up waiting")),
        "{found:#?}"
    );
}

#[test]
fn versioned_is_linearizable_on_every_sequentially_consistent_store() {
    let make = || {
        BuiltIn::Versioned.build(&Settings {
            attempts: 2,
            ..settings()
        })
    };

    for rule in [Rule::Definition, Rule::Maelstrom] {
        for bounds in [
            BOUNDS,
            Bounds {
                operations: 2,
                lose: 1,
                ..BOUNDS
            },
        ] {
            let searched = Searched {
                make: &make,
                rule,
                property: Property::Linearizable,
                held: None,
                seeds: &[1],
            };

            let (verdict, stats) =
                search(&searched, &bounds, &mut |_| ControlFlow::Continue(())).unwrap();
            assert_eq!(verdict, Verdict::Right, "by {rule} with {bounds}");
            assert!(stats.reads > 10 && stats.unanswered == 0, "{stats:?}");
        }
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn slots_locks_and_fresh_values_are_right_on_maelstroms_store() {
    let unfenced = Settings {
        fencing: false,
        ..settings()
    };
    for (kind, settings) in [
        (NodeKind::Slots, settings()),
        (NodeKind::Locked, settings()),
        (NodeKind::Locked, unfenced),
        (NodeKind::Cas, fenced(Fence::Fresh)),
        (NodeKind::Keys, fenced(Fence::Fresh)),
    ] {
        assert_right(kind, &settings, Rule::Maelstrom, BOUNDS);
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn slots_and_fenced_locks_are_right_on_maelstroms_store_when_an_answer_is_lost() {
    let bounds = Bounds { lose: 1, ..BOUNDS };
    assert_right(
        NodeKind::Cas,
        &fenced(Fence::Fresh),
        Rule::Maelstrom,
        bounds,
    );

    // A lock takes ten messages, so its executions are long.
    let kinds = if is_long() {
        &[NodeKind::Slots, NodeKind::Locked][..]
    } else {
        &[NodeKind::Slots]
    };
    for kind in kinds {
        assert_right(
            *kind,
            &settings(),
            Rule::Maelstrom,
            Bounds {
                operations: 2,
                ..bounds
            },
        );
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn a_lost_answer_breaks_blind_writes_and_blind_retries() {
    let bounds = Bounds { lose: 1, ..BOUNDS };
    let keys = counterexample(
        NodeKind::Keys,
        &fenced(Fence::Fresh),
        Rule::Maelstrom,
        bounds,
    );
    assert_eq!(keys.operations, 3, "{keys:#?}");
    assert!(
        keys.story
            .iter()
            .any(|sentence| sentence.contains("late: ")),
        "{keys:#?}"
    );

    let blind = Settings {
        blind_retry: true,
        ..fenced(Fence::Fresh)
    };
    let twice = counterexample(NodeKind::Cas, &blind, Rule::Maelstrom, bounds);
    assert!(
        twice.violation.ends_with("read 2; acceptable: 1"),
        "{twice:#?}"
    );
}

#[test]
fn the_other_counters_are_wrong_on_some_sequentially_consistent_store() {
    let unfenced = Settings {
        fencing: false,
        ..settings()
    };
    for (kind, settings) in [
        (NodeKind::Lossy, settings()),
        (NodeKind::Cas, settings()),
        (NodeKind::Cas, fenced(Fence::Identity)),
        (NodeKind::Cas, fenced(Fence::Constant)),
        (NodeKind::Cas, fenced(Fence::Random)),
        (NodeKind::Cas, fenced(Fence::Fresh)),
        (NodeKind::Keys, settings()),
        (NodeKind::Keys, fenced(Fence::Fresh)),
        (NodeKind::Locked, settings()),
        (NodeKind::Locked, unfenced),
        (NodeKind::Slots, settings()),
    ] {
        assert_wrong(kind, &settings, Rule::Definition, 2);
    }
}

#[test]
fn the_classic_mistakes_are_refuted_on_maelstroms_store_too() {
    assert_wrong(NodeKind::Lossy, &settings(), Rule::Maelstrom, 2);
    assert_wrong(NodeKind::Cas, &settings(), Rule::Maelstrom, 2);
    assert_wrong(NodeKind::Cas, &fenced(Fence::Identity), Rule::Maelstrom, 2);
    assert_wrong(NodeKind::Keys, &settings(), Rule::Maelstrom, 2);
    assert_wrong(
        NodeKind::Slots,
        &without(Safeguard::Barrier),
        Rule::Maelstrom,
        2,
    );
    // The first write of the constant, and of a random number that is drawn again later, still moves the node to a
    // newer state.
    assert_wrong(NodeKind::Cas, &fenced(Fence::Constant), Rule::Maelstrom, 3);
    assert_wrong(NodeKind::Cas, &fenced(Fence::Random), Rule::Maelstrom, 3);
}

#[test]
fn an_identity_swap_may_succeed_on_an_old_state() {
    for rule in [Rule::Definition, Rule::Maelstrom] {
        let found = counterexample(NodeKind::Cas, &fenced(Fence::Identity), rule, BOUNDS);
        let swap = "cas counter 0 -> 0; seq-kv answers: cas_ok, from an old state";
        assert!(
            found.story.iter().any(|sentence| sentence.contains(swap)),
            "{found:#?}"
        );
    }
}

#[test]
fn unsupported_nodes_and_bounds_are_refused() {
    let refused =
        |kind, bounds| try_search(kind, &settings(), Rule::Maelstrom, bounds).expect_err("refused");
    assert_eq!(
        refused(NodeKind::Gossip, BOUNDS),
        Unsearchable::NotOverAStore
    );
    assert_eq!(
        refused(NodeKind::Cas, Bounds { nodes: 4, ..BOUNDS }),
        Unsearchable::Bounds
    );
    assert_eq!(
        refused(
            NodeKind::Cas,
            Bounds {
                operations: 9,
                ..BOUNDS
            }
        ),
        Unsearchable::Bounds
    );

    let (verdict, stats) = run_search(
        NodeKind::Chain,
        &settings(),
        Rule::Definition,
        Bounds {
            states: 1000,
            ..BOUNDS
        },
    );
    assert_eq!((verdict, stats.states), (Verdict::GivenUp, 1000));
}

#[test]
fn a_search_that_gives_up_keeps_the_counterexample_that_it_has_found() {
    let make = || NodeKind::Cas.build(&settings());
    let search_seeds = |seeds: &[u64], states| {
        let searched = Searched {
            make: &make,
            rule: Rule::Definition,
            property: Property::CompleteReads,
            held: None,
            seeds,
        };
        let bounds = Bounds { states, ..BOUNDS };
        search(&searched, &bounds, &mut |_| ControlFlow::Continue(()))
            .expect("the node can be searched")
    };

    let (Verdict::Wrong(found), stats) = search_seeds(&[1], BOUNDS.states) else {
        panic!("plain reads may be stale");
    };
    assert!(found.is_shortest);

    // The search reaches its limit of states at the start of the second seed.
    let (verdict, _) = search_seeds(&[1, 2], stats.states + 1);
    let expected = Counterexample {
        is_shortest: false,
        ..found
    };
    assert_eq!(verdict, Verdict::Wrong(expected));
}
