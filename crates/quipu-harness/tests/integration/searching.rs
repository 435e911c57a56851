//! Searches every short execution of the counters over seq-kv, under the definition of sequential consistency and on
//! Maelstrom's store.

use std::ops::ControlFlow;
use std::sync::Arc;

use quipu_harness::model_check::{
    Bounds, Demands, Property, Refutation, Rule, SearchError, SearchStats, Verdict, exhaust,
    unlucky_seed,
};
use quipu_harness::world::MakeNode;
use quipu_harness::world::stepped::{Launcher, Simulated};
use quipu_node::nodes::{BuiltIn, Fence, Safeguard, Settings};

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
    kind: BuiltIn,
    settings: &Settings,
    rule: Rule,
    bounds: Bounds,
) -> Result<(Verdict, SearchStats), SearchError> {
    let property = if kind == BuiltIn::Chain {
        Property::Linearizable
    } else {
        Property::CompleteReads
    };

    let seeds = [1, unlucky_seed()];
    let seeds = if settings.fence == Fence::Random {
        &seeds[..]
    } else {
        &seeds[..1]
    };
    // Swapping a sum for itself requires an existing sum.
    let held = (settings.fence == Fence::Identity).then_some(0);

    let demands = Demands {
        property,
        rule,
        held,
    };
    search(kind, settings.clone(), seeds, demands, bounds)
}

fn search(
    kind: BuiltIn,
    settings: Settings,
    seeds: &[u64],
    demands: Demands,
    bounds: Bounds,
) -> Result<(Verdict, SearchStats), SearchError> {
    let make: MakeNode = Arc::new(move || kind.build(&settings));
    let launcher =
        |seed: &u64| Box::new(Simulated::untimed(make.clone(), *seed)) as Box<dyn Launcher>;
    let launchers: Vec<_> = seeds.iter().map(launcher).collect();
    exhaust(&launchers, demands, bounds, &mut |_| {
        ControlFlow::Continue(())
    })
}

fn run_search(
    kind: BuiltIn,
    settings: &Settings,
    rule: Rule,
    bounds: Bounds,
) -> (Verdict, SearchStats) {
    try_search(kind, settings, rule, bounds).expect("the node can be searched")
}

/// Checks that all executions are right, and that there were enough of them. An execution is *cut* if it ends only
/// because no more timers may fire.
#[track_caller]
fn assert_right(kind: BuiltIn, settings: &Settings, rule: Rule, bounds: Bounds) -> SearchStats {
    let (verdict, stats) = run_search(kind, settings, rule, bounds);
    assert_eq!(verdict, Verdict::Right, "{kind} by {rule}");
    assert!(
        stats.count.executions > 100 && stats.reads > 10,
        "{stats:?}"
    );
    assert!(
        stats.count.cut < stats.count.executions,
        "not all of them were cut: {stats:?}"
    );
    assert_eq!(
        stats.count.unanswered, 0,
        "every request is answered: {stats:?}"
    );
    stats
}

#[track_caller]
pub(crate) fn counterexample(
    kind: BuiltIn,
    settings: &Settings,
    rule: Rule,
    bounds: Bounds,
) -> Refutation {
    match run_search(kind, settings, rule, bounds) {
        (Verdict::Wrong(found), _) => found,
        (verdict, stats) => panic!("{kind} by {rule} is {verdict:?}: {stats:?}"),
    }
}

/// Checks that the shortest counterexample has this many client operations.
#[track_caller]
fn assert_wrong(kind: BuiltIn, settings: &Settings, rule: Rule, operations: usize) {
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
        assert_right(BuiltIn::Chain, &settings(), rule, chain_bounds());
        // Each node swaps for itself, so their swaps obstruct each other.
        let stats = assert_right(
            BuiltIn::Chain,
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
    assert_right(BuiltIn::Chain, &settings, Rule::Definition, bounds);
}

#[test]
#[ignore = "slow: exhaustive search"]
fn chain_is_linearizable_when_an_answer_is_lost() {
    let bounds = Bounds {
        operations: 2,
        lose: 1,
        ..chain_bounds()
    };
    assert_right(BuiltIn::Chain, &settings(), Rule::Definition, bounds);

    // On Maelstrom's store, a timer takes the search beyond its limit of states.
    let bounds = Bounds {
        timers: 0,
        ..bounds
    };
    assert_right(BuiltIn::Chain, &settings(), Rule::Maelstrom, bounds);
}

#[test]
fn chain_is_wrong_without_settling() {
    let bounds = Bounds {
        operations: 2,
        lose: 1,
        ..chain_bounds()
    };
    let found = counterexample(
        BuiltIn::Chain,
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
    let settings = Settings {
        attempts: 2,
        ..settings()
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
            let demands = Demands {
                rule,
                property: Property::Linearizable,
                held: None,
            };

            let (verdict, stats) =
                search(BuiltIn::Versioned, settings.clone(), &[1], demands, bounds).unwrap();
            assert_eq!(verdict, Verdict::Right, "by {rule} with {bounds}");
            assert!(stats.reads > 10 && stats.count.unanswered == 0, "{stats:?}");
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
        (BuiltIn::Slots, settings()),
        (BuiltIn::Locked, settings()),
        (BuiltIn::Locked, unfenced),
        (BuiltIn::Cas, fenced(Fence::Fresh)),
        (BuiltIn::Keys, fenced(Fence::Fresh)),
    ] {
        assert_right(kind, &settings, Rule::Maelstrom, BOUNDS);
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn slots_and_fenced_locks_are_right_on_maelstroms_store_when_an_answer_is_lost() {
    let bounds = Bounds { lose: 1, ..BOUNDS };
    assert_right(BuiltIn::Cas, &fenced(Fence::Fresh), Rule::Maelstrom, bounds);

    // A lock takes ten messages, so its executions are long.
    let kinds = if is_long() {
        &[BuiltIn::Slots, BuiltIn::Locked][..]
    } else {
        &[BuiltIn::Slots]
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
        BuiltIn::Keys,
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
    let twice = counterexample(BuiltIn::Cas, &blind, Rule::Maelstrom, bounds);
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
        (BuiltIn::Lossy, settings()),
        (BuiltIn::Cas, settings()),
        (BuiltIn::Cas, fenced(Fence::Identity)),
        (BuiltIn::Cas, fenced(Fence::Constant)),
        (BuiltIn::Cas, fenced(Fence::Random)),
        (BuiltIn::Cas, fenced(Fence::Fresh)),
        (BuiltIn::Keys, settings()),
        (BuiltIn::Keys, fenced(Fence::Fresh)),
        (BuiltIn::Locked, settings()),
        (BuiltIn::Locked, unfenced),
        (BuiltIn::Slots, settings()),
    ] {
        assert_wrong(kind, &settings, Rule::Definition, 2);
    }
}

#[test]
fn the_classic_mistakes_are_refuted_on_maelstroms_store_too() {
    assert_wrong(BuiltIn::Lossy, &settings(), Rule::Maelstrom, 2);
    assert_wrong(BuiltIn::Cas, &settings(), Rule::Maelstrom, 2);
    assert_wrong(BuiltIn::Cas, &fenced(Fence::Identity), Rule::Maelstrom, 2);
    assert_wrong(BuiltIn::Keys, &settings(), Rule::Maelstrom, 2);
    assert_wrong(
        BuiltIn::Slots,
        &without(Safeguard::Barrier),
        Rule::Maelstrom,
        2,
    );
    // The first write of the constant, and of a random number that is drawn again later, still moves the node to a
    // newer state.
    assert_wrong(BuiltIn::Cas, &fenced(Fence::Constant), Rule::Maelstrom, 3);
    assert_wrong(BuiltIn::Cas, &fenced(Fence::Random), Rule::Maelstrom, 3);
}

#[test]
fn an_identity_swap_may_succeed_on_an_old_state() {
    for rule in [Rule::Definition, Rule::Maelstrom] {
        let found = counterexample(BuiltIn::Cas, &fenced(Fence::Identity), rule, BOUNDS);
        let swap = "key counter from 0 to 0, and seq-kv accepts, although n0 has already set it";
        assert!(
            found.story.iter().any(|sentence| sentence.contains(swap)),
            "{found:#?}"
        );
    }
}

#[test]
fn unsupported_bounds_are_refused() {
    for bounds in [
        Bounds { nodes: 4, ..BOUNDS },
        Bounds {
            operations: 9,
            ..BOUNDS
        },
    ] {
        let error = try_search(BuiltIn::Cas, &settings(), Rule::Maelstrom, bounds).unwrap_err();
        assert!(error.to_string().contains("1 to 3 nodes and 2 to 8"));
    }

    let (verdict, stats) = run_search(
        BuiltIn::Chain,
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
    let search_seeds = |seeds: &[u64], states| {
        let demands = Demands {
            rule: Rule::Definition,
            property: Property::CompleteReads,
            held: None,
        };
        let bounds = Bounds { states, ..BOUNDS };
        search(BuiltIn::Cas, settings(), seeds, demands, bounds).expect("the node can be searched")
    };

    let (Verdict::Wrong(found), stats) = search_seeds(&[1], BOUNDS.states) else {
        panic!("plain reads may be stale");
    };
    assert!(found.is_shortest);

    // The search reaches its limit of states at the start of the second seed.
    let (verdict, _) = search_seeds(&[1, 2], stats.states + 1);
    let expected = Refutation {
        is_shortest: false,
        ..found
    };
    assert_eq!(verdict, Verdict::Wrong(expected));
}
