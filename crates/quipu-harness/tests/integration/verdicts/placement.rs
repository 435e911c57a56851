//! Short runs: the faults that a search finds, the unusual nodes that it accepts, and what a counter relies on.

use std::sync::Arc;
use std::time::Duration;

use quipu_harness::cause::account_for_overload;
use quipu_harness::check::{Checked, GoalName, Validity};
use quipu_harness::history::{Challenge, CpuSample, CpuUse, Options, Plan, Run, SetupError};
use quipu_harness::run::placement::{FaultSearch, Trial};
use quipu_harness::run::reliance::Reliance;
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Fence, Settings};
use quipu_node::{Event, Node, Reply, Request, Time};
use quipu_sim::TraceKind;

use crate::verdicts::challenges::built_in;
use crate::verdicts::log;
use crate::verdicts::node::node;
use crate::verdicts::swap_counter::{Ack, Reads, swap_counter};

fn execute(make: &MakeNode, options: &Options) -> Result<(Run, Checked), SetupError> {
    simulate(options, &Plan::Random, world_seed(options.seed), make, true)
}

fn failure(search: &FaultSearch, make: &MakeNode) -> Option<Trial> {
    let searched = search.run(&mut |options| execute(make, options));
    searched.expect("a search").failure
}

/// The fault under which a node fails.
fn fatal_fault(search: &FaultSearch, make: &MakeNode) -> Option<String> {
    let Trial { options, run, .. } = failure(search, make)?;
    Some(
        run.describe_placed_fault(&options)
            .expect("the run without faults passes"),
    )
}

fn challenge_4(seed: u64) -> FaultSearch {
    FaultSearch::of_challenge(&Challenge::Counter.runs(seed), false).expect("it has faults")
}

pub(crate) fn named(name: &str) -> MakeNode {
    let kind: BuiltIn = name.parse().expect("a built-in node");
    Arc::new(move || kind.build(&Settings::default()))
}

#[test]
#[ignore = "slow: many seeds"]
fn every_early_acknowledgement_is_found_whatever_the_limit() {
    for ack in [
        Ack::AtOnce,
        Ack::AtOnceIfBusy,
        Ack::AtOnceDuringSwap,
        Ack::WhenSwapIsSent,
        Ack::WhenSwapIsAnswered,
    ] {
        for seed in 0..3 {
            let search = FaultSearch {
                max_starts: 0,
                ..challenge_4(seed)
            };
            let fault = fatal_fault(&search, &swap_counter(ack, Reads::Fenced));
            assert!(
                fault.is_some_and(|fault| fault.contains("sends `add_ok`")),
                "{ack:?}, seed {seed}"
            );
        }
    }
}

#[test]
fn a_failure_has_one_update_and_one_read_per_node_and_repeats() {
    let make = swap_counter(Ack::AtOnce, Reads::Fenced);
    let trial = failure(&challenge_4(1), &make).expect("a failure");
    assert_eq!(trial.run.history.len(), 4);
    assert_eq!(
        execute(&make, &trial.options).expect("a run").0.trace,
        trial.run.trace
    );
}

#[test]
fn a_restarted_node_must_accept_adds() {
    let make = node(|state: &mut Option<(Time, Box<dyn Node>)>, cx, event| {
        let (started, counter) = state.get_or_insert_with(|| (cx.now(), named("slots")()));
        let is_add = matches!(
            event,
            Event::Request {
                request: Request::Add(_),
                ..
            }
        );
        if *started == Time::ZERO || !is_add {
            counter.step(cx, event);
        }
    });

    let trial = failure(&challenge_4(1), &make).expect("a failure");
    let recovery = trial
        .checked
        .goals
        .iter()
        .find(|goal| goal.name == GoalName::Recovery);
    assert_eq!(
        recovery.and_then(|goal| goal.validity),
        Some(Validity::Invalid)
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn correct_counters_survive_every_fault_and_are_classified() {
    let reading = |reads| swap_counter(Ack::WhenStored, reads);
    let counters = [
        (reading(Reads::Repeated(15)), Reliance::LuckyReads),
        (reading(Reads::Polled), Reliance::LuckyReads),
        (reading(Reads::Fenced), Reliance::MaelstromStore),
        (reading(Reads::PolledWithFence), Reliance::MaelstromStore),
        (
            built_in(BuiltIn::Keys, |it| it.fence = Fence::Fresh),
            Reliance::MaelstromStore,
        ),
        (named("slots"), Reliance::MaelstromStore),
        (named("locked"), Reliance::MaelstromStore),
        (named("chain"), Reliance::SequentialConsistency),
        (named("versioned"), Reliance::SequentialConsistency),
    ];

    for (seed, (make, reliance)) in (0..).zip(counters) {
        let found = Reliance::find(seed, &mut |options| execute(&make, options));
        assert_eq!(
            (fatal_fault(&challenge_4(seed), &make), found.expect("runs")),
            (None, Some(reliance)),
            "counter {seed}"
        );
    }
}

#[test]
fn a_fence_that_changes_nothing_is_luck_and_a_counter_in_memory_has_no_class() {
    let classify = |make| Reliance::find(1, &mut |options| execute(&make, options)).expect("runs");
    for make in [
        built_in(BuiltIn::Cas, |it| it.fence = Fence::Identity),
        built_in(BuiltIn::Cas, |it| it.fence = Fence::Constant),
        swap_counter(Ack::WhenStored, Reads::FencedWithLastSum),
    ] {
        assert_eq!(classify(make), Some(Reliance::LuckyReads));
    }
    assert_eq!(classify(named("gossip")), None);
}

#[test]
fn a_wrong_read_that_is_not_stale_gives_no_class() {
    for error in [-1, 1] {
        let make = swap_counter(Ack::WhenStored, Reads::FencedButOff(error));
        let mut has_stale_answer = false;
        let found = Reliance::find(1, &mut |options| {
            execute(&make, options).inspect(|(run, _)| {
                has_stale_answer = run.trace.iter().any(
                    |event| matches!(&event.kind, TraceKind::Observed(seen) if seen.held != seen.latest),
                );
            })
        });
        assert_eq!((found.expect("runs"), has_stale_answer), (None, true));
    }
}

#[test]
fn a_failure_on_an_overloaded_machine_gives_no_class() {
    // Its reads take 160 ms.
    let make = swap_counter(Ack::WhenStored, Reads::Repeated(15));
    let classify = |waiting| {
        let mut is_overloaded = false;
        let found = Reliance::find(1, &mut |options| {
            let (mut run, mut checked) = execute(&make, options)?;
            let cpu = CpuUse {
                running: Duration::ZERO,
                waiting: Duration::from_millis(waiting),
            };
            let sample = CpuSample {
                from: run.healed,
                to: run.healed + Duration::from_millis(500),
                nodes: [(1, cpu)].into(),
                ..CpuSample::default()
            };
            account_for_overload(options, &[sample], &mut run, &mut checked);
            is_overloaded = Reliance::is_hidden_by_overload(&checked);
            Ok::<_, SetupError>((run, checked))
        });
        (found.expect("runs"), is_overloaded)
    };

    assert_eq!(classify(5), (Some(Reliance::LuckyReads), false));
    assert_eq!(classify(120), (None, true));
}

#[test]
#[ignore = "slow: many seeds"]
fn the_solutions_of_the_challenges_with_faults_survive_them() {
    let mut searched = Vec::new();
    for challenge in Challenge::all() {
        if let Some(search) = FaultSearch::of_challenge(&challenge.runs(1), false) {
            assert_eq!(
                fatal_fault(&search, &named(challenge.solution().name())),
                None,
                "{challenge}"
            );
            searched.push(challenge.to_string());
        }
    }
    assert_eq!(searched, ["2", "3c", "3d", "3e", "4", "6b", "6c"]);
}

#[test]
fn ids_from_a_clock_in_milliseconds_collide() {
    let make = node(|(): &mut (), cx, event| {
        if let Event::Request { from, .. } = event {
            let id = format!("{}-{}", cx.me(), cx.now().as_nanos() / 1_000_000);
            cx.reply(from, Reply::Id(id.as_str().into()));
        }
    });

    for seed in 0..10 {
        let search = FaultSearch::of_challenge(&Challenge::UniqueIds.runs(seed), false)
            .expect("it has faults");
        assert!(failure(&search, &make).is_some(), "seed {seed}");
    }
}

#[test]
fn a_value_that_is_broadcast_once_is_lost_with_its_message() {
    let make = node(|values, cx, event| {
        log::replicate(values, cx, event, log::every_peer, |log| {
            Reply::Messages(log.into())
        });
    });
    let runs = Challenge::FaultTolerantBroadcast.runs(1);
    let search = FaultSearch::of_challenge(&runs, false).expect("it has faults");
    assert!(fatal_fault(&search, &make).is_some_and(|fault| fault.ends_with("is lost")));
}
