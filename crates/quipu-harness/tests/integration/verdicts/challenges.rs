//! The goals of challenges: nodes that pass Maelstrom's checks but miss a goal, and unusual ones that meet
//! all.

use std::sync::Arc;
use std::time::Duration;

use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{Challenge, Options, Plan, Run};
use quipu_harness::report::summary;
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Fence, Settings};
use quipu_node::{Cx, Event, Overlay, PeerMessage, Reply, Request};

use crate::verdicts::log;
use crate::verdicts::node::{map_replies, node};
use crate::verdicts::swap_counter::{Ack, Reads, swap_counter};

/// Runs the first test of a challenge, with a shorter load.
fn attempt(number: &str, make: &MakeNode) -> (Options, Run, Checked) {
    let challenge: Challenge = number.parse().expect("a known challenge");
    let options = Options {
        time_limit: 3,
        ..challenge.runs(1).swap_remove(0)
    };
    let (run, checked) =
        simulate(&options, &Plan::Random, world_seed(1), make, true).expect("a run");
    (options, run, checked)
}

/// The goals that a node misses although Maelstrom calls its run valid.
fn missed_goals(number: &str, make: &MakeNode) -> Vec<&'static str> {
    let (_, _, checked) = attempt(number, make);
    let missed = checked
        .goals
        .iter()
        .filter(|goal| goal.validity == Some(Validity::Invalid));
    let missed: Vec<_> = missed
        .inspect(|goal| assert!(goal.is_beyond_maelstrom))
        .map(|goal| goal.name.as_str())
        .collect();

    assert_eq!(
        (checked.maelstrom, checked.verdict),
        (Validity::Valid, Validity::of(missed.is_empty()))
    );
    missed
}

pub(crate) fn built_in(kind: BuiltIn, change: fn(&mut Settings)) -> MakeNode {
    let mut settings = Settings::default();
    change(&mut settings);
    Arc::new(move || kind.build(&settings))
}

/// Broadcasts each value once to every peer.
fn to_all_peers() -> MakeNode {
    node(|values, cx, event| {
        log::replicate(values, cx, event, log::every_peer, |log| {
            Reply::Messages(log.into())
        });
    })
}

#[test]
#[ignore = "slow: many seeds"]
fn the_solution_of_every_challenge_meets_its_goals() {
    for challenge in Challenge::all() {
        let solution = challenge.solution();
        let make: MakeNode = Arc::new(move || solution.build(&Settings::default()));
        for options in challenge.runs(1) {
            let options = Options {
                time_limit: 2,
                ..options
            };
            let (_, checked) =
                simulate(&options, &Plan::Random, world_seed(1), &make, false).expect("a run");
            assert_eq!(
                checked.verdict,
                Validity::Valid,
                "{challenge}: {:#?}",
                summary::goals(&checked)
            );
            assert!(checked.goals.len() >= 2, "{challenge}");
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn broadcast_must_meet_the_limits_of_its_challenge() {
    let over_the_grid = built_in(BuiltIn::Broadcast, |settings| {
        settings.gossip.overlay = Overlay::Given;
    });

    assert_eq!(
        missed_goals("3d", &over_the_grid),
        ["median-latency", "maximum-latency"]
    );
    assert_eq!(missed_goals("3d", &to_all_peers()), [""; 0]);

    let in_batches = built_in(BuiltIn::Broadcast, |settings| {
        settings.gossip.flush = Duration::from_millis(500);
    });
    assert!(missed_goals("3d", &in_batches).contains(&"maximum-latency"));
    assert_eq!(missed_goals("3e", &in_batches), [""; 0]);

    let twice = node(|values, cx, event| {
        let peers_twice = |cx: &Cx<'_>| [log::every_peer(cx), log::every_peer(cx)].concat();
        log::replicate(values, cx, event, peers_twice, |log| {
            Reply::Messages(log.into())
        });
    });
    assert_eq!(missed_goals("3e", &twice), ["messages-per-operation"]);
}

#[test]
fn a_single_node_must_list_a_value_at_once() {
    let lagging = map_replies(
        BuiltIn::Broadcast,
        |last: &mut Option<Reply>, cx, reply| match reply {
            Reply::Messages(_) if cx.now().as_secs_f64() < 5.0 => {
                last.replace(reply.clone()).or(Some(reply))
            }
            other => Some(other),
        },
    );
    assert_eq!(missed_goals("3a", &lagging), ["read-your-writes"]);
}

#[test]
fn every_node_must_answer_its_final_read() {
    let unresponsive = map_replies(BuiltIn::Gossip, |(), cx, reply| {
        (cx.now().as_secs_f64() < 10.0 || cx.me().as_str() != "n1").then_some(reply)
    });
    assert_eq!(
        missed_goals("4", &unresponsive),
        ["final-reads-present", "seq-kv-requests"]
    );
}

/// The goals that a node does not meet in the two runs of challenge 4 that Maelstrom lacks.
fn unmet_goals_of_extra_runs(make: &MakeNode, seed: u64) -> Vec<&'static str> {
    let runs = Challenge::Counter
        .runs(seed)
        .into_iter()
        .filter(|options| options.extra_run.is_some());
    let results = runs.map(|options| {
        simulate(&options, &Plan::Random, world_seed(seed), make, true).expect("a run")
    });
    let goals = results.flat_map(|(_, checked)| checked.goals);
    goals
        .filter(|goal| goal.validity > Some(Validity::Valid))
        .map(|goal| goal.name.as_str())
        .collect()
}

#[test]
#[ignore = "slow: many seeds"]
fn flaky_counters_fail_challenge_4_with_every_seed() {
    let flaky = [
        ("cas", built_in(BuiltIn::Cas, |_| {})),
        ("keys", built_in(BuiltIn::Keys, |_| {})),
        (
            "identity swap",
            built_in(BuiltIn::Cas, |settings| settings.fence = Fence::Identity),
        ),
        (
            "constant fence",
            built_in(BuiltIn::Cas, |settings| settings.fence = Fence::Constant),
        ),
    ];

    for (name, make) in flaky {
        for seed in 0..100 {
            assert!(
                unmet_goals_of_extra_runs(&make, seed).contains(&"fresh-reads"),
                "{name}, seed {seed}"
            );
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_fence_that_writes_the_last_sum_fails_challenge_4() {
    let make = swap_counter(Ack::WhenStored, Reads::FencedWithLastSum);
    for seed in 0..10 {
        let unmet = unmet_goals_of_extra_runs(&make, seed);
        assert!(unmet.contains(&"fresh-reads"), "seed {seed}");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn correct_counters_pass_challenge_4_with_every_seed() {
    let correct = [
        (
            "fenced cas",
            built_in(BuiltIn::Cas, |settings| settings.fence = Fence::Fresh),
        ),
        (
            "fenced keys",
            built_in(BuiltIn::Keys, |settings| settings.fence = Fence::Fresh),
        ),
        ("locked", built_in(BuiltIn::Locked, |_| {})),
        ("slots", built_in(BuiltIn::Slots, |_| {})),
        ("chain", built_in(BuiltIn::Chain, |_| {})),
    ];

    for (name, make) in correct {
        for seed in 0..100 {
            assert_eq!(
                unmet_goals_of_extra_runs(&make, seed),
                [""; 0],
                "{name}, seed {seed}"
            );
        }
    }
}

#[test]
fn a_counter_must_be_stateless_and_use_the_store() {
    let in_memory = built_in(BuiltIn::Gossip, |_| {});
    assert_eq!(missed_goals("4", &in_memory), ["seq-kv-requests"]);
    assert!(unmet_goals_of_extra_runs(&in_memory, 1).contains(&"stateless"));

    let on_disk = built_in(BuiltIn::Gossip, |settings| settings.durable = true);
    assert!(unmet_goals_of_extra_runs(&on_disk, 1).contains(&"stateless"));
}

#[test]
fn committed_offsets_must_reach_the_other_node() {
    assert_eq!(
        missed_goals("5b", &built_in(BuiltIn::OwnedKafka, |_| {})),
        ["commits-shared"]
    );
}

#[test]
fn a_node_that_sends_each_value_once_never_passes_by_luck() {
    for seed in 0..20 {
        let options = Challenge::FaultTolerantBroadcast.runs(seed).swap_remove(0);
        let (_, checked) = simulate(
            &options,
            &Plan::Random,
            world_seed(seed),
            &to_all_peers(),
            false,
        )
        .expect("a run");
        assert_eq!(checked.verdict, Validity::Invalid, "seed {seed}");
    }
}

#[test]
fn messages_that_trigger_each_other_are_reported_and_gossip_is_not() {
    let is_reported = |make: &MakeNode| {
        let options = Options {
            node_count: 2,
            concurrency: 2,
            time_limit: 1,
            quiet_time: 1.0,
            ..Options::default()
        };

        let (run, checked) =
            simulate(&options, &Plan::Random, world_seed(1), make, true).expect("a run");
        summary::lines(&options, &run, &checked)
            .iter()
            .any(|line| line.starts_with("endless"))
    };

    let ping_pong = node(|(), cx, event| match event {
        Event::Request { from, request } => {
            for peer in log::every_peer(cx) {
                cx.send(
                    &peer,
                    PeerMessage::Custom {
                        content: "ping".into(),
                    },
                );
            }
            cx.reply(
                from,
                if request == Request::Read {
                    Reply::Counter(0)
                } else {
                    Reply::AddOk
                },
            );
        }
        Event::Peer { from, message } => cx.send(&from, message),
        _ => {}
    });

    assert!(is_reported(&ping_pong));
    assert!(!is_reported(&built_in(BuiltIn::Gossip, |it| it
        .gossip
        .interval =
        Duration::from_millis(10))));
}

#[test]
fn a_wrong_reply_is_shown_with_its_request() {
    let forgetful = map_replies(BuiltIn::Txn, |count: &mut u32, _, reply| {
        *count += 1;
        Some(if *count == 7 {
            Reply::Transacted([].into())
        } else {
            reply
        })
    });

    let (options, run, checked) = attempt("6a", &forgetful);
    let lines = summary::lines(&options, &run, &checked);

    let body = |name: &str| {
        let line = lines
            .iter()
            .find(|line| line.starts_with(name))
            .expect("the line is there");
        serde_json::from_str::<serde_json::Value>(&line[line.find('{').expect("a body")..])
            .expect("JSON")
    };

    let request = body("request");
    let reply = body("reply");
    assert_eq!(
        (&reply["txn"], &reply["in_reply_to"]),
        (&serde_json::json!([]), &request["msg_id"])
    );
    assert_ne!(request["txn"], reply["txn"]);
}
