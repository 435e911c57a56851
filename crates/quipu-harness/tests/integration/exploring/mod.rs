//! Explores runs of the built-in nodes in the simulator over many seeds, with different stores and faults.
//!
//! `QUIPU_TIMES=30` runs 30 times as many seeds for the correct nodes, as `cargo xtask test --all` does.

mod counters;
mod linearizable;
mod logs;
mod replicated;
mod safeguards;
mod services;
mod shrinking;
mod versioned;

use std::ops::ControlFlow;
use std::sync::Arc;

use quipu_harness::check::Checked;
use quipu_harness::history::{NemesisKind, Options, Plan, Run, SetupError};
use quipu_harness::run::explore::{Exploration, SeedResult, explore};
use quipu_harness::run::shrink::{ScriptedRun, shrink};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Safeguard, Settings};

fn node_with(kind: BuiltIn, settings: Settings) -> MakeNode {
    Arc::new(move || kind.build(&settings))
}

fn node(kind: BuiltIn) -> MakeNode {
    node_with(kind, Settings::default())
}

fn node_without(kind: BuiltIn, safeguard: Safeguard) -> MakeNode {
    node_with(
        kind,
        Settings {
            without: Some(safeguard),
            ..Settings::default()
        },
    )
}

/// The options of challenge 4, with `strict` and without faults.
fn challenge_options() -> Options {
    Options {
        node_count: 3,
        concurrency: 3,
        rate: 100.0,
        time_limit: 20,
        strict: true,
        ..Options::default()
    }
}

/// Options with partitions, and with lost and duplicated messages.
fn lossy_links() -> Options {
    Options {
        loss: 0.02,
        duplicate: 0.02,
        nemesis: vec![NemesisKind::Partition],
        ..challenge_options()
    }
}

/// Runs up to `seeds` seeds on `jobs` threads, and stops early once `enough` returns true. `recheck` may replace the
/// verdict of each run.
fn explore_until(
    options: &Options,
    make: &MakeNode,
    (seeds, jobs): (u64, usize),
    recheck: fn(&Options, &Run, Checked) -> Checked,
    enough: &(dyn Fn(&Exploration) -> bool + Sync),
) -> Exploration {
    let run_seed = |seed| -> Result<SeedResult, SetupError> {
        let options = Options {
            seed,
            ..options.clone()
        };
        let (run, checked) = simulate(&options, &Plan::Random, world_seed(seed), make, false)?;
        let checked = recheck(&options, &run, checked);
        Ok(SeedResult::of(&run, checked))
    };

    let watch = |found: &Exploration| {
        if enough(found) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };

    explore(0, seeds, jobs, &run_seed, &watch).expect("built-in nodes answer the set-up")
}

fn explore_seeds(options: &Options, make: &MakeNode, seeds: u64) -> Exploration {
    explore_until(options, make, (seeds, 2), |_, _, checked| checked, &|_| {
        false
    })
}

/// The factor by which `QUIPU_TIMES` multiplies the number of seeds for correct nodes.
fn seed_factor() -> u64 {
    std::env::var("QUIPU_TIMES").map_or(1, |text| text.parse().expect("a number"))
}

/// Checks that the runs of a correct node pass. `seeds` is their number without `QUIPU_TIMES`.
///
/// No node passes every seed: the faults can leave too few answers for a verdict, and random loss can drop every attempt
/// of a final read. So one in 50 of the additional seeds may end in these ways. None may have a wrong answer.
#[track_caller]
fn assert_passed(found: &Exploration, options: &Options, seeds: u64, what: &str) {
    let lost_reads = match found.kinds.get("a final read is missing") {
        Some(runs) if options.loss > 0.0 => *runs,
        _ => 0,
    };
    let has_other_failures =
        found.failures > lost_reads || found.kinds.values().sum::<u64>() > lost_reads;
    let tolerated = found.seeds.saturating_sub(seeds) / 50;

    assert!(
        !has_other_failures && lost_reads + found.unknown <= tolerated,
        "{what}: {} failed, first seed {:?}: {:?}; {} without a verdict, first {:?}; {options:?}",
        found.failures,
        found.first_failure,
        found.kinds,
        found.unknown,
        found.first_unknown,
    );
}

/// Checks that a built-in node [passes](assert_passed).
#[track_caller]
fn assert_right(options: &Options, kind: BuiltIn, seeds: u64) {
    let found = explore_seeds(options, &node(kind), seeds * seed_factor());
    assert_passed(&found, options, seeds, &kind.to_string());
}

/// Checks that one of the seeds has a kind of failure whose name contains `kind`.
#[track_caller]
fn assert_caught(options: &Options, make: &MakeNode, seeds: u64, kind: &str) {
    let caught = |found: &Exploration| found.kinds.keys().any(|name| name.contains(kind));
    let found = explore_until(options, make, (seeds, 2), |_, _, checked| checked, &caught);
    assert!(
        caught(&found),
        "no `{kind}` in {seeds} seeds: {:?}",
        found.kinds
    );
}

/// Shrinks the first run whose kind of failure contains `kind`, and asserts that the shrunk run still fails.
fn shortest(options: &Options, make: &MakeNode, kind: &str) -> ScriptedRun {
    let failing = (0..20).find_map(|seed| {
        let options = Options {
            seed,
            ..options.clone()
        };
        let world_seed = world_seed(seed);
        let (run, checked) =
            simulate(&options, &Plan::Random, world_seed, make, false).expect("it runs");
        let kind = *checked.kinds.iter().find(|found| found.contains(kind))?;
        Some(ScriptedRun {
            options,
            script: run.script(),
            world_seed,
            kind,
        })
    });
    let failing = failing.expect("one of 20 seeds fails");

    let (shortest, effort) = shrink(failing, make, 30_000, &mut |_, _| ControlFlow::Continue(()));
    assert!(!effort.exhausted);

    let plan = Plan::Script(shortest.script.clone());
    let (_, again) =
        simulate(&shortest.options, &plan, shortest.world_seed, make, false).expect("it runs");
    assert!(
        again.kinds.contains(&shortest.kind),
        "what was shrunk still fails when it is run again"
    );
    shortest
}
