//! The default output of `quipu challenge`: a pass in about 15 lines, and a refusal in about 30.

use std::fs;

use crate::{Outcome, TempDir};

/// A broadcast node that floods its neighbours, and logs each message as Maelstrom's Go library does.
const FLOOD: &str = r#"
import json, sys

seen, neighbours = [], []
for line in sys.stdin:
    message = json.loads(line)
    me, body = message["dest"], message["body"]
    print("2024/01/01 12:00:00 Received", line.strip(), file=sys.stderr)
    send = lambda dest, **body: print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)
    reply = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id", 0)}

    if body["type"] == "topology":
        neighbours = body["topology"][me]
    elif body["type"] == "read":
        reply["messages"] = seen
    elif body["type"] == "broadcast_ok":
        sys.exit("\x1b[31mNo handler\x1b[0m for " + line)
    elif body["type"] == "broadcast" and body["message"] not in seen:
        seen.append(body["message"])
        for peer in neighbours:
            send(peer, type="broadcast", message=body["message"])
    if "msg_id" in body or REPLIES_TO_PEERS:
        send(message["src"], **reply)
"#;

fn flood(replies_to_peers: &str, args: &str) -> Outcome {
    let dir = TempDir::new();
    let source = FLOOD.replace("REPLIES_TO_PEERS", replies_to_peers);
    fs::write(dir.path("node.py"), source).unwrap();
    dir.quipu(&format!("challenge {args} --bin node.py"))
}

#[track_caller]
fn assert_fits(outcome: &Outcome, code: i32, lines: usize) {
    assert_eq!(outcome.code, Some(code), "{outcome:?}");
    assert!(
        outcome.stdout.lines().count() <= lines,
        "{}",
        outcome.stdout
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn a_pass_says_what_it_has_covered() {
    let outcome = TempDir::new().quipu("challenge 4 --node versioned");
    assert_fits(&outcome, 0, 15);
    let covered = outcome.line("covered");
    assert!(
        covered.starts_with("the official test, 14 short runs, a search of "),
        "{covered}"
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn a_refusal_has_one_mark_one_cause_and_the_verdict_of_maelstrom() {
    for (args, maelstrom) in [
        ("4 --node cas --seed 7", "invalid"),
        (
            "4 --node gossip",
            "valid: Fly's own test would pass, because it kills no node",
        ),
        ("5b --node lossy-kafka", "invalid"),
    ] {
        let outcome = TempDir::new().quipu(&format!("challenge {args}"));
        assert_fits(&outcome, 1, 30);
        for start in ["\n>", "\nCause: ", "\nnot met ", "\npage ", "\nNext, "] {
            let text = &outcome.stdout;
            assert_eq!(text.matches(start).count(), 1, "{start}: {text}");
        }
        assert!(
            outcome.line("Maelstrom").starts_with(maelstrom),
            "{outcome:?}"
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn an_exit_shows_one_node_with_its_message_and_its_own_lines() {
    for clock in ["--virtual", "--real-time"] {
        let outcome = flood("True", &format!("3b {clock}"));
        assert_fits(&outcome, 255, 16);

        let text = &outcome.stdout;
        assert!(outcome.line(">").contains("broadcast_ok"), "{text}");
        assert_eq!(text.matches("No handler for").count(), 1, "{text}");
        assert!(
            !text.contains("Received") && !text.contains("not met"),
            "{text}"
        );
    }
}

#[test]
#[ignore = "run by the step challenges"]
fn a_missed_limit_shows_where_the_messages_went() {
    // With `--verbose`, the official runs come before the lost message that this node would not survive.
    let outcome = flood("False", "3d --virtual --verbose");
    let cells = |label| -> Vec<_> { outcome.line(label).split_whitespace().collect() };

    // A grid of 25 nodes has 80 directed links, and 24 messages are enough. Every second operation is a broadcast.
    let [flooding, solution] = [0, 1].map(|it| cells("  all types")[it].parse::<f64>().unwrap());
    assert!(
        (36.0..44.0).contains(&flooding) && solution < 10.0,
        "{outcome:?}"
    );
    assert_eq!(cells("  share with no new value")[0], "70");
    assert_eq!(cells("The slowest value")[2..4], ["8", "hops"]);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_store_does_not_solve_challenge_6() {
    let dir = TempDir::new();
    let outcome = dir.quipu("challenge 6c --node lin-txn");
    assert_fits(&outcome, 1, 30);
    assert!(outcome.stdout.contains("without a store"), "{outcome:?}");

    let list = dir.read("store/index.html");
    assert!(list.contains("nodes replicate by themselves"), "{list}");
}

#[test]
#[ignore = "slow: long simulation"]
fn the_pages_have_the_verdict_the_mark_and_the_command_of_the_terminal() {
    let dir = TempDir::new();
    let counter = env!("CARGO_BIN_EXE_maelstrom-counter");
    let outcome = dir.quipu(&format!("challenge 4 --bin {counter} -- lossy"));
    let page = outcome.line("page");

    let list = dir.read("store/index.html");
    assert!(list.contains("1 run, 1 invalid."), "{list}");
    assert!(
        list.contains(page.strip_prefix("store/").unwrap()),
        "{list}"
    );
    assert!(list.contains("Lost update"), "{list}");

    let page = dir.read(page);
    assert!(page.contains("<title>g-counter on "), "{page}");
    let (_, marked) = outcome.line(">").split_once("ms  ").unwrap();
    assert!(
        page.contains(&format!("This step goes wrong:</b> {marked}")),
        "{page}"
    );
    assert!(
        page.contains("id='command'>quipu challenge 4 --seed 1"),
        "{page}"
    );
}
