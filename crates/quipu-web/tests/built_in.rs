//! The calls of the course with built-in nodes, which need no JavaScript.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::ops::ControlFlow;

use quipu_lessons::grade::{self, parse_options};
use quipu_web::cluster::{self, Message, Setup};
use quipu_web::lesson;
use quipu_web::subject::built_in;
use serde_json::{Value as Json, json};

fn play(node: &str, latency: u64, actions: &Json) -> Result<cluster::Trace, quipu_web::Error> {
    let setup =
        json!({ "nodeCount": 3, "seed": 1, "latency": latency, "until": 2000, "actions": actions });
    let setup: Setup = serde_json::from_value(setup).unwrap();
    cluster::play(&built_in(node)?, &setup)
}

#[test]
fn a_failed_run_marks_the_message_that_decided_it() {
    let options = parse_options(r#"{"rate": 20, "timeLimit": 3}"#).unwrap();
    let lossy = built_in("lossy").unwrap();
    let failed = grade::many(&lossy, &options, 20, false).unwrap();
    assert!(failed.done == 20 && failed.failed > 0, "{failed:?}");

    let options = parse_options(
        &json!({ "rate": 20, "timeLimit": 3, "seed": failed.first_failure }).to_string(),
    );
    let report = grade::test(&lossy, &options.unwrap(), "", &[]).unwrap();
    assert!(!report.valid);
    assert_eq!(
        report.story.iter().filter(|line| line.guilty).count(),
        1,
        "{:?}",
        report.story
    );
    assert!(report.story.last().unwrap().text.starts_with("Cause: "));
}

#[test]
fn a_valid_run_has_no_shortest_failure() {
    let options = parse_options(r#"{"rate": 20, "timeLimit": 2}"#).unwrap();
    let chain = built_in("chain").unwrap();
    assert!(grade::test(&chain, &options, "", &[]).unwrap().valid);
    assert!(
        grade::shortest_failure(&chain, &options, &mut |_| ControlFlow::Continue(()))
            .unwrap()
            .is_none()
    );
}

#[test]
fn a_cut_link_loses_messages_until_it_is_repaired() {
    let add = |at: u64| json!({ "at": at, "node": "n0", "request": { "type": "add", "delta": 1 } });
    let read = json!({ "at": 1900, "node": "n1", "request": { "type": "read" } });
    let actions = json!([{ "at": 5, "cut": ["n0", "n1"] }, add(10), { "at": 900, "heal": ["n1", "n0"] }, read]);
    let trace = play("gossip", 5, &actions).unwrap();

    let between =
        |message: &&Message| message.from == "n0" && message.to == "n1" && message.sent < 890.0;
    let missing: Vec<_> = trace.messages.iter().filter(between).collect();
    assert!(
        !missing.is_empty() && missing.iter().all(|message| message.arrived.is_none()),
        "{missing:?}"
    );

    let last = trace.replies.last().unwrap();
    assert_eq!(
        (last.request, &last.body),
        (3, &json!({ "type": "read_ok", "value": 1 }))
    );
}

#[test]
fn a_node_can_be_cut_off_from_the_stores() {
    let add = |at: u64, node: &str| json!({ "at": at, "node": node, "request": { "type": "add", "delta": 1 } });
    let actions = json!([
        { "at": 5, "cut": ["n0", "seq-kv"] },
        add(10, "n0"),
        add(20, "n1"),
        { "at": 1500, "heal": ["seq-kv", "n0"] },
        add(1600, "n0"),
    ]);
    let trace = play("lossy", 5, &actions).unwrap();

    let arrived = |message: &&Message| message.to == "seq-kv" && message.arrived.is_some();
    let senders: Vec<_> = trace
        .messages
        .iter()
        .filter(arrived)
        .map(|message| &*message.from)
        .collect();
    assert_eq!(
        (senders.first(), senders.last()),
        (Some(&"n1"), Some(&"n0")),
        "{senders:?}"
    );
}

#[test]
fn the_trace_has_the_states_of_stores_and_the_crashes_of_nodes() {
    let add = json!({ "at": 10, "node": "n0", "request": { "type": "add", "delta": 4 } });
    let trace = play("lossy", 5, &json!([add, { "at": 500, "kill": "n0" }])).unwrap();

    let states: Vec<_> = trace
        .states
        .iter()
        .map(|state| (state.node.as_str(), state.state.clone()))
        .collect();
    assert_eq!(states.len(), 2, "{states:?}");
    assert_eq!(states[0].0, "seq-kv");
    assert!(
        states[0]
            .1
            .as_object()
            .unwrap()
            .values()
            .any(|value| *value == 4)
    );
    assert_eq!(states[1], ("n0", Json::Null));
}

#[test]
fn an_invalid_action_fails_with_its_reason() {
    for (action, message) in [
        (json!({ "at": 1, "kill": "n3" }), "there is no node `n3`"),
        (
            json!({ "at": 1, "node": "n0", "request": { "type": "add" } }),
            "`add` needs a `delta`",
        ),
    ] {
        assert!(
            play("gossip", 1, &json!([action]))
                .is_err_and(|error| error.to_string().contains(message))
        );
    }
}

#[test]
fn a_lesson_is_html_with_its_rates() {
    let lesson = lesson::measure("fixed-point", Some(20)).unwrap();
    assert!(lesson.confirmed && lesson.html.contains("(0 of 20 tests failed)"));
    assert!(lesson::measure("astrology", None).is_err());
}

#[test]
#[ignore = "slow: long simulation"]
fn the_shortest_failure_of_a_lossy_counter_ends_with_its_cause() {
    let lossy = built_in("lossy").unwrap();
    for seed in 0..5 {
        let options = json!({ "rate": 50, "timeLimit": 2, "latency": 5, "seed": seed }).to_string();
        let shortest =
            grade::shortest_failure(&lossy, &parse_options(&options).unwrap(), &mut |_| {
                ControlFlow::Continue(())
            })
            .unwrap()
            .unwrap();
        let last = &shortest.story.last().unwrap().text;
        assert!(
            last.starts_with("Cause: "),
            "seed {seed}: {:?}",
            shortest.story
        );
    }
}

#[test]
fn requests_do_not_queue_behind_messages_in_flight() {
    let add = |at: u64, node: &str| json!({ "at": at, "node": node, "request": { "type": "add", "delta": 1 } });
    let actions: Vec<_> = (1..30)
        .map(|turn| add(50 * turn, if turn % 2 == 0 { "n0" } else { "n1" }))
        .collect();
    let trace = play("gossip", 200, &json!(actions)).unwrap();
    for request in trace
        .messages
        .iter()
        .filter(|message| message.kind == "request")
    {
        assert!(request.arrived.unwrap() - request.sent < 2.0, "{request:?}");
    }
}
