//! The search is broad: background work hides no bug, and no verdict is left to luck.

use super::*;

#[test]
#[ignore = "slow: ten searches"]
fn polling_hides_no_early_acknowledgement() {
    for reads in [Reads::Polled, Reads::PolledWithFence] {
        for ack in [
            Ack::AtOnce,
            Ack::AtOnceIfBusy,
            Ack::AtOnceDuringSwap,
            Ack::WhenSwapIsSent,
            Ack::WhenSwapIsAnswered,
        ] {
            let found = refusal(&swap_counter(ack, reads), &challenge_4());
            let goal = found.map(|found| found.checked.goals[0].name);
            assert_eq!(goal, Some(GoalName::Stateless), "{ack:?}, {reads:?}");
        }
    }
}

#[test]
fn an_idle_node_stays_behind_however_often_it_reads() {
    let symptom = |reads| {
        let make = swap_counter(Ack::WhenStored, reads);
        let found = searched(&make, &challenge_4(), ONE_OPERATION).counterexample?;
        Some(found.symptom().to_owned())
    };

    for repeats in [0, 4, 15, 100] {
        let symptom = symptom(Reads::Repeated(repeats));
        assert_eq!(symptom.as_deref(), Some("n1 reads 0 instead of 1"));
    }
    for reads in [Reads::Polled, Reads::Fenced] {
        assert_eq!(symptom(reads), None, "{reads:?}");
    }
}

#[test]
fn a_read_that_needs_an_earlier_add_fails_alone() {
    let make = map_replies(BuiltIn::Slots, |(), _, reply| match reply {
        Reply::Counter(0) => Some(Reply::error(ErrorKind::Crash, "no key")),
        reply => Some(reply),
    });
    let found = refusal(&make, &challenge_4()).expect("a counterexample");
    assert_eq!((deltas(&found), found.faults), (vec![], vec![]));
}

#[test]
#[ignore = "slow: a storm of messages"]
fn one_scenario_cannot_use_up_the_limits_of_the_others() {
    // An add of 2 sets off a storm of timers. The bug needs a kill, which comes at a later level.
    let make = node(|counter: &mut Option<Box<dyn Node>>, cx, event| {
        let is_add_of_2 = matches!(
            event,
            Event::Request {
                request: Request::Add(2),
                ..
            }
        );
        if is_add_of_2 || matches!(event, Event::Timer(_)) {
            return cx.set_timer(Duration::from_micros(10), Timer::Round(0));
        }
        let make = swap_counter(Ack::AtOnce, Reads::Fenced);
        counter.get_or_insert_with(|| make()).step(cx, event);
    });

    let result = searched(&make, &challenge_4(), SHALLOW);
    assert!(matches!(result.coverage.limit, Some(Limit::Steps(_))));
    let found = result.counterexample.expect("a counterexample");
    assert_eq!(found.faults, ["n0 is killed"]);
}

#[test]
fn a_replica_must_not_take_an_equal_sum_for_an_equal_state() {
    let make = node(|(own, other): &mut (i128, i128), cx, event| match event {
        Event::Request {
            from,
            request: Request::Add(delta),
        } => {
            *own += i128::from(delta);
            cx.reply(from, Reply::AddOk);
        }
        Event::Request { from, .. } => cx.reply(from, Reply::Counter(*own + *other)),
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } => {
            let total = content.as_int().expect("a total");
            if total != *own {
                *other = total.max(*other);
            }
        }
        _ => {
            let content = Value::Int(*own);
            cx.send(&log::every_peer(cx)[0], PeerMessage::Custom { content });
            cx.set_timer(Duration::from_millis(200), Timer::Round(0));
        }
    });

    let found = refusal(&make, &task(Workload::GCounter, 2, ANY_NETWORK));
    assert_eq!(found.as_ref().map(deltas), Some(vec![1, 1]));
}

#[test]
#[ignore = "slow: seven searches"]
fn the_challenges_of_logs_are_searched() {
    let spec = |it: Challenge| Spec::of_challenge(&it.runs(1)[0]).expect("a search");
    assert!(refusal(&named("lossy-kafka"), &spec(Challenge::MultiNodeLog)).is_some());

    for challenge in [Challenge::SingleNodeLog, Challenge::MultiNodeLog] {
        for name in ["kafka", "owned-kafka", "replicated-kafka"] {
            let result = searched(&named(name), &spec(challenge), Limits::QUICK);
            let symptom = result.counterexample.as_ref().map(Counterexample::symptom);
            assert_eq!((symptom, result.coverage.limit), (None, None), "{name}");
        }
    }
}
