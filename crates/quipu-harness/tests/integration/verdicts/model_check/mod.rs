//! The model checker: the wrong nodes that it must refuse, the correct ones that it must pass, and its explanations.

mod breadth;
mod merge_rules;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::time::Duration;

use quipu_harness::check::{CauseKind, GoalName};
use quipu_harness::history::{Challenge, Operation, Options, Workload};
use quipu_harness::model_check::{
    Counterexample, Faults, Limit, Limits, SearchError, Searched, Spec, search,
};
use quipu_harness::world::MakeNode;
use quipu_harness::world::stepped::Simulated;
use quipu_node::nodes::{BuiltIn, Fence};
use quipu_node::{ErrorKind, Event, Node, NodeId, PeerMessage, Reply, Request, Time, Timer, Value};

use crate::verdicts::challenges::built_in;
use crate::verdicts::log;
use crate::verdicts::node::{map_replies, node};
use crate::verdicts::placement::named;
use crate::verdicts::swap_counter::{Ack, Reads, swap_counter};

const ANY_NETWORK: Faults = Faults {
    kills: false,
    loss: true,
    duplicates: true,
    reordering: true,
    store_loss: false,
};

/// Limits that keep a test short.
const SHALLOW: Limits = Limits {
    depth: 3,
    spare_starts: 0,
    ..Limits::QUICK
};

const ONE_OPERATION: Limits = Limits {
    operations: 1,
    ..SHALLOW
};

fn searched(make: &MakeNode, spec: &Spec, limits: Limits) -> Searched {
    let launcher = Simulated::new(make.clone());
    search(&launcher, spec, limits, &|_| ControlFlow::Continue(())).expect("a search")
}

fn refusal(make: &MakeNode, spec: &Spec) -> Option<Counterexample> {
    searched(make, spec, Limits::QUICK).counterexample
}

fn challenge_4() -> Spec {
    Spec::of_challenge(&Challenge::Counter.runs(1)[0]).expect("it has a search")
}

/// The demands of a task of the course.
fn task(workload: Workload, node_count: u16, faults: Faults) -> Spec {
    let options = Options {
        workload,
        node_count,
        strict: true,
        ..Options::default()
    };
    Spec::new(&options, faults).expect("a workload with a search")
}

fn deltas(found: &Counterexample) -> Vec<i64> {
    found
        .run
        .history
        .iter()
        .filter_map(Operation::delta)
        .collect()
}

/// The labels of the events in the marked step.
fn marked_events(found: &Counterexample) -> Vec<&str> {
    let events = found
        .run
        .trace
        .iter()
        .filter(|event| Some(event.at) == found.marked);
    events.map(|event| event.label.as_str()).collect()
}

#[test]
fn a_lost_update_has_two_adds_no_fault_and_a_mark_on_the_overwrite() {
    let found = refusal(&named("lossy"), &challenge_4()).expect("a counterexample");

    assert_eq!((deltas(&found), &found.faults[..]), (vec![1, 2], &[][..]));
    assert!(marked_events(&found)[0].starts_with("write "), "{found:?}");
    assert_eq!(found.changes.last().map(|it| it.from.is_some()), Some(true));
    let cause = &found.checked.causes[0];
    assert_eq!((cause.kind, cause.is_sure()), (CauseKind::LostUpdate, true));
}

#[test]
fn the_same_node_gets_the_same_result_whatever_the_seed() {
    let traces = [1, 2].map(|seed| {
        let spec = Spec::of_challenge(&Challenge::Counter.runs(seed)[0]).expect("a search");
        refusal(&named("lossy"), &spec)
            .expect("a counterexample")
            .run
            .trace
    });
    assert_eq!(traces[0], traces[1]);
}

#[test]
fn every_early_acknowledgement_is_refused_with_a_kill() {
    for ack in [
        Ack::AtOnce,
        Ack::AtOnceIfBusy,
        Ack::AtOnceDuringSwap,
        Ack::WhenSwapIsSent,
        Ack::WhenSwapIsAnswered,
    ] {
        let found = refusal(&swap_counter(ack, Reads::Fenced), &challenge_4());
        let found = found.unwrap_or_else(|| panic!("{ack:?} passes"));
        assert_eq!(found.checked.goals[0].name, GoalName::Stateless, "{ack:?}");
        assert!(
            marked_events(&found).contains(&"add_ok"),
            "{ack:?}: {found:?}"
        );
    }
}

#[test]
fn a_restarted_node_must_accept_adds() {
    let make = node(|state: &mut Option<(Time, Box<dyn Node>)>, cx, event| {
        let (started, counter) = state.get_or_insert_with(|| (cx.now(), named("versioned")()));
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

    let found = refusal(&make, &challenge_4()).expect("a counterexample");
    assert_eq!(found.checked.goals[0].name, GoalName::Recovery);
}

#[test]
fn a_node_that_never_answers_fails_with_one_add() {
    let make = map_replies(BuiltIn::Cas, |(), _, reply| {
        (reply != Reply::AddOk).then_some(reply)
    });
    let found = refusal(&make, &challenge_4()).expect("a counterexample");
    assert_eq!(found.symptom(), "n0 never answers `add 1`");
    assert_eq!(found.breakdown, quipu_harness::model_check::Breakdown::Hang);
}

#[test]
fn a_node_may_refuse_adds_for_a_while_but_not_for_good() {
    let mut spec = challenge_4();
    spec.stale_final_reads = false;
    let refusing = |make: &MakeNode| searched(make, &spec, ONE_OPERATION).counterexample;
    let at_first = map_replies(BuiltIn::Cas, |(), cx, reply| match reply {
        Reply::AddOk if cx.now() < Time::from_millis(1000) => {
            Some(Reply::error(ErrorKind::Crash, "starting"))
        }
        reply => Some(reply),
    });
    assert!(refusing(&at_first).is_none());

    let for_good = map_replies(BuiltIn::Cas, |(), _, reply| match reply {
        Reply::AddOk => Some(Reply::error(ErrorKind::Crash, "broken")),
        reply => Some(reply),
    });
    let found = refusing(&for_good).expect("a counterexample");
    assert_eq!(found.symptom(), "n0 fails to serve `add 8`");
}

/// A node that has never asked the store lags behind the creation of the key, so its read fails.
#[test]
fn a_read_that_fails_hides_no_stale_read_at_another_node() {
    let make = swap_counter(Ack::WhenStored, Reads::RepeatedWithoutDefault(15));
    let limits = Limits {
        operations: 2,
        ..SHALLOW
    };

    let spec = task(Workload::GCounter, 3, Faults::default());
    let found = searched(&make, &spec, limits).counterexample;
    let found = found.expect("a counterexample");
    let kinds: Vec<_> = found.checked.causes.iter().map(|it| it.kind).collect();
    assert!(kinds.contains(&CauseKind::StaleAnswer), "{kinds:?}");
}

#[test]
fn executions_share_the_starts_of_nodes_and_the_search_says_what_it_covered() {
    let make = swap_counter(Ack::WhenStored, Reads::Fenced);
    let Searched {
        coverage,
        counterexample,
        ..
    } = searched(&make, &challenge_4(), Limits::QUICK);

    assert!(counterexample.is_none() && coverage.limit.is_none());
    assert!(
        coverage.executions() > coverage.effort.starts,
        "{coverage:?}"
    );
    assert!(
        coverage.clauses()[0].ends_with("requests, in different orders and with up to 2 faults")
    );
    assert_eq!(
        coverage.clauses()[1],
        "the sum stays right after 105 failed compare-and-swaps in a row"
    );
}

#[test]
fn a_limit_or_the_caller_ends_the_search() {
    let make = swap_counter(Ack::WhenStored, Reads::Fenced);
    for (limits, limit) in [
        (
            Limits {
                starts: 12,
                ..SHALLOW
            },
            Limit::Starts(12),
        ),
        (
            Limits {
                states: 20,
                ..SHALLOW
            },
            Limit::States(20),
        ),
    ] {
        let coverage = searched(&make, &challenge_4(), limits).coverage;
        assert_eq!(coverage.limit, Some(limit));
        assert!(
            coverage
                .clauses()
                .concat()
                .contains("not every execution was tried for: ")
        );
    }

    let ended = search(&Simulated::new(make), &challenge_4(), SHALLOW, &|_| {
        ControlFlow::Break(())
    });
    assert_eq!(ended.err(), Some(SearchError::Interrupted));
}

#[test]
#[ignore = "slow: exhaustive search"]
fn correct_counters_and_those_that_poll_pass() {
    let reading = |reads| swap_counter(Ack::WhenStored, reads);
    let counters = [
        reading(Reads::Polled),
        reading(Reads::Fenced),
        reading(Reads::PolledWithFence),
        built_in(BuiltIn::Keys, |it| it.fence = Fence::Fresh),
        built_in(BuiltIn::Cas, |it| it.fence = Fence::Fresh),
        named("slots"),
        named("locked"),
        named("chain"),
        named("versioned"),
    ];
    for (index, make) in counters.iter().enumerate() {
        let found = refusal(make, &challenge_4());
        assert_eq!(
            found.as_ref().map(Counterexample::symptom),
            None,
            "counter {index}"
        );
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn the_built_in_replicas_pass_on_any_network() {
    for (name, workload) in [
        ("gossip", Workload::PnCounter),
        ("or-set", Workload::OrSet),
        ("mv-register", Workload::MvRegister),
        ("text", Workload::Text),
        ("cart", Workload::Cart),
    ] {
        let result = searched(&named(name), &task(workload, 3, ANY_NETWORK), Limits::QUICK);
        assert_eq!(
            result.counterexample.as_ref().map(Counterexample::symptom),
            None,
            "{name}"
        );
        assert!(result.coverage.executions() > 0, "{name}");
    }
}

#[test]
#[ignore = "slow: exhaustive search"]
fn current_reads_need_a_fence_that_changes_the_store() {
    let mut spec = task(Workload::GCounter, 3, Faults::default());
    spec.current_reads = true;
    let lesson = |reads| {
        let found = refusal(&swap_counter(Ack::WhenStored, reads), &spec)?;
        Some(found.checked.causes[0].lesson)
    };

    assert_eq!(lesson(Reads::Repeated(15)), Some("stale-reads"));
    assert_eq!(lesson(Reads::FencedWithLastSum), Some("fences"));
    assert_eq!(lesson(Reads::Fenced), None);
}

#[test]
fn a_blind_retry_is_wrong_only_if_answers_are_lost_or_slow() {
    let make = built_in(BuiltIn::Cas, |it| {
        it.blind_retry = true;
        it.fence = Fence::Fresh;
    });
    let mut spec = challenge_4();
    let limits = ONE_OPERATION;
    let passed = searched(&make, &spec, limits);
    assert!(passed.counterexample.is_none());
    let slow = passed.slow_store.expect("it relies on timely answers");
    assert_eq!(slow.symptom(), "n1 reads 2 instead of 1");
    assert!(
        searched(&named("versioned"), &spec, limits)
            .slow_store
            .is_none()
    );

    spec.faults.store_loss = true;
    let found = searched(&make, &spec, limits)
        .counterexample
        .expect("a counterexample");
    assert_eq!(found.symptom(), "n1 reads 2 instead of 1");
}

/// In a search, n1's clock is 50 ms ahead. A failure that needs this is dismissed by the replay.
#[test]
fn a_shortcut_of_the_search_never_refuses_a_node() {
    let make = map_replies(BuiltIn::Cas, |(), cx, reply| match reply {
        Reply::Counter(sum)
            if (Time::from_millis(50)..Time::from_millis(100)).contains(&cx.now()) =>
        {
            Some(Reply::Counter(sum + 100))
        }
        reply => Some(reply),
    });
    // Stale final reads would rightly refuse the counter that this node wraps.
    let mut spec = task(Workload::GCounter, 3, Faults::default());
    spec.stale_final_reads = false;
    let result = searched(
        &make,
        &spec,
        Limits {
            depth: 4,
            ..SHALLOW
        },
    );

    assert!(result.counterexample.is_none());
    assert_eq!(result.coverage.limit, Some(Limit::Unrepeatable));
}

#[test]
fn a_delta_that_is_sent_once_survives_only_a_delay() {
    let make =
        node(|deltas, cx, event| log::replicate(deltas, cx, event, log::every_peer, log::sum));
    let is_refused = |faults| {
        let result = searched(&make, &task(Workload::GCounter, 2, faults), SHALLOW);
        result.counterexample.is_some()
    };
    let none = Faults::default();

    assert!(is_refused(Faults { loss: true, ..none }));
    assert!(is_refused(Faults {
        duplicates: true,
        ..none
    }));
    assert!(!is_refused(Faults {
        reordering: true,
        ..none
    }));
    assert!(is_refused(ANY_NETWORK));
}

#[test]
fn an_overwritten_total_is_read_before_the_next_gossip_repairs_it() {
    let make = node(|totals: &mut BTreeMap<NodeId, i128>, cx, event| {
        let own = totals.entry(cx.me().clone()).or_default();
        match event {
            Event::Request {
                from,
                request: Request::Add(delta),
            } => {
                *own += i128::from(delta);
                cx.reply(from, Reply::AddOk);
            }
            Event::Request { from, .. } => cx.reply(from, Reply::Counter(totals.values().sum())),
            Event::Peer {
                from,
                message: PeerMessage::Custom { content },
            } => {
                totals.insert(from, content.as_int().expect("a total"));
            }
            _ => {
                let content = Value::Int(*own);
                cx.send(&log::every_peer(cx)[0], PeerMessage::Custom { content });
                cx.set_timer(Duration::from_millis(60), Timer::Round(0));
            }
        }
    });

    let loss = Faults {
        loss: true,
        ..Faults::default()
    };
    let limits = Limits {
        faults: 1,
        ..SHALLOW
    };
    assert!(
        searched(&make, &task(Workload::GCounter, 2, loss), limits)
            .counterexample
            .is_none()
    );

    let found =
        refusal(&make, &task(Workload::GCounter, 2, ANY_NETWORK)).expect("a counterexample");
    assert_eq!(found.symptom(), "n1 goes from 1 to 0");
}

#[test]
fn an_update_arrives_between_a_message_and_its_acknowledgement() {
    // The acknowledgement of an old total stops the retransmission of a newer one.
    let make = node(
        |(own, other, is_unsent): &mut (i128, i128, bool), cx, event| match event {
            Event::Request {
                from,
                request: Request::Add(delta),
            } => {
                *own += i128::from(delta);
                *is_unsent = true;
                cx.reply(from, Reply::AddOk);
            }
            Event::Request { from, .. } => cx.reply(from, Reply::Counter(*own + *other)),
            Event::Peer {
                from,
                message:
                    PeerMessage::Custom {
                        content: Value::Int(total),
                    },
            } => {
                *other = total.max(*other);
                cx.send(
                    &from,
                    PeerMessage::Custom {
                        content: Value::Null,
                    },
                );
            }
            Event::Peer { .. } => *is_unsent = false,
            _ => {
                if *is_unsent {
                    let content = Value::Int(*own);
                    cx.send(&log::every_peer(cx)[0], PeerMessage::Custom { content });
                }
                cx.set_timer(Duration::from_millis(190), Timer::Round(0));
            }
        },
    );

    // Each of the two searches finds it.
    for faults in [Faults::default(), ANY_NETWORK] {
        let found = refusal(&make, &task(Workload::GCounter, 2, faults));
        assert_eq!(
            found.map(|found| deltas(&found).len()),
            Some(2),
            "{faults:?}"
        );
    }
}
