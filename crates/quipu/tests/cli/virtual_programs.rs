//! Tests of `--virtual`: unchanged programs in the simulator.

use std::fs;

use crate::{Outcome, TempDir};

/// A counter on `seq-kv` for one client, whose reads may be stale. Its arguments are Python code that runs before each
/// add.
const COUNTER: &str = r#"
import json, os, random, sys
def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)
def reply(kind, **fields):
    send(request["src"], dict(fields, type=kind, in_reply_to=request["body"]["msg_id"]))
def ask(kind, **fields):
    send("seq-kv", dict(fields, type=kind, key="total", msg_id=random.randrange(10**9)))
request = None
for line in sys.stdin:
    message = json.loads(line)
    body, me = message["body"], message["dest"]
    if message["src"] != "seq-kv":
        request = message
        print("received", body["type"], file=sys.stderr)
        if body["type"] == "add":
            exec(" ".join(sys.argv[1:]))
        reply("init_ok") if body["type"] == "init" else ask("read")
    elif request is None or request["body"]["type"] == "init":
        pass
    elif body["type"] == "cas_ok":
        reply("add_ok")
    elif body.get("code") == 22:
        ask("read")
    elif request["body"]["type"] == "read":
        reply("read_ok", value=body.get("value", 0))
    else:
        total = body.get("value", 0)
        ask("cas", to=total + request["body"]["delta"], create_if_not_exists=True, **{"from": total})
"#;

fn dir_with_counter() -> TempDir {
    let dir = TempDir::new();
    fs::write(dir.path("counter.py"), COUNTER).unwrap();
    dir
}

/// Tests one node that runs `code` before each add.
fn test_counter(code: &str) -> Outcome {
    // A short timeout could expire in the other cases, on a busy machine.
    let timeout = if code.starts_with("while") { 1 } else { 60 };
    let options = format!("--node-count 1 --time-limit 3 --seed 1 --step-timeout {timeout}");
    dir_with_counter().quipu(&format!(
        "test {options} --virtual --bin counter.py -- {code}"
    ))
}

#[test]
#[ignore = "needs python3"]
fn a_saved_run_with_faults_repeats_exactly_and_keeps_the_logs() {
    let dir = dir_with_counter();
    let options =
        "--node-count 1 --time-limit 9 --nemesis kill,pause --nemesis-interval 3 --seed 1";
    let outcome = dir.quipu(&format!(
        "test {options} --virtual --bin counter.py --out run"
    ));

    let log = dir.read("run/node-logs/n0.log");
    assert!(
        log.matches("received init").count() > 1,
        "the node must restart: {log}\n{outcome:?}"
    );
    assert!(
        dir.read("run/history.jsonl").contains("pause"),
        "{outcome:?}"
    );

    fs::write(dir.path("counter.py"), format!("{COUNTER}# changed")).unwrap();
    fs::create_dir(dir.path("elsewhere")).unwrap();
    let args = ["replay", "../run", "--out", "../again"];
    let replayed = crate::run(env!("CARGO_BIN_EXE_quipu"), &args, dir.path("elsewhere"));
    assert_eq!(replayed.code, outcome.code, "{replayed:?}");
    assert!(
        replayed.stderr.contains("the program has changed"),
        "{replayed:?}"
    );

    for file in ["history.jsonl", "messages.jsonl", "node-logs/n0.log"] {
        assert_eq!(
            dir.read(&format!("run/{file}")),
            dir.read(&format!("again/{file}")),
            "{file}"
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn explore_shrinks_a_failure_and_names_the_stale_read() {
    let options = "--node-count 2 --time-limit 1 --seq-kv adversary --seeds 2 --shrink-runs 4";
    let outcome = dir_with_counter().quipu(&format!(
        "explore {options} --virtual --bin counter.py --json"
    ));
    assert_eq!(outcome.code, Some(1), "{outcome:?}");

    let shortest = &outcome.json()["shortest"];
    assert!(shortest["operations"].as_u64().unwrap() < 20, "{outcome:?}");
    let cause = shortest["results"]["causes"][0]["sentence"]
        .as_str()
        .unwrap();
    assert!(cause.contains("Stale read: seq-kv "), "{cause}");
}

#[test]
#[ignore = "needs python3"]
fn a_program_that_cannot_be_simulated_fails_with_the_cause() {
    let cases = [
        (
            "while True: pass",
            "it ran for 1 s of real time without waiting: an endless loop",
        ),
        (
            "print('x\\n' * 60000, flush=True)",
            "it printed more than 50000 lines on stdout",
        ),
        (
            "open('../count', 'a').write('x'); ask('write', value=os.path.getsize('../count'))",
            "it depends on",
        ),
        (
            "open('now', 'w'); ask('write', value=os.stat('now').st_mtime_ns)",
            "it reads the real clock",
        ),
    ];

    for (code, cause) in cases {
        let outcome = test_counter(code);
        assert_eq!(outcome.code, Some(255), "{outcome:?}");
        assert!(
            outcome
                .stderr
                .contains(&format!("n0 cannot run in virtual time: {cause}")),
            "{outcome:?}"
        );
        assert!(
            outcome.stderr.contains("to run it again: quipu test"),
            "{outcome:?}"
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn mistakes_and_crashes_are_reported_as_in_real_time() {
    let outcome = test_counter("print('adding')");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome
            .line("mistake")
            .starts_with("n0 printed a line on stdout that is not a JSON object")
    );

    let outcome = test_counter("raise KeyError('sum')");
    assert_eq!(outcome.code, Some(255), "{outcome:?}");
    assert!(
        outcome
            .line("mistake")
            .starts_with("n0 exited by itself: exit status: 1"),
        "{outcome:?}"
    );
    assert!(outcome.stdout.contains("KeyError: 'sum'"), "{outcome:?}");
}

#[cfg(feature = "server")]
#[test]
fn virtual_time_is_refused_for_servers_and_implied_for_built_in_nodes() {
    let dir = TempDir::new();
    let outcome = dir.quipu("test --virtual --start true");
    assert_eq!(outcome.code, Some(254), "{outcome:?}");
    assert!(
        outcome.stderr.contains("servers run in real time"),
        "{outcome:?}"
    );

    assert_eq!(
        dir.quipu("test --virtual -w echo --time-limit 1").code,
        Some(0)
    );
}

#[test]
fn explore_counts_the_runs_in_which_a_fault_occurred() {
    let outcome = TempDir::new().quipu("explore -w echo --rate 1 --nemesis partition --seeds 20");
    let line = outcome.line("faults");
    assert!(
        line.starts_with("partition in 1") && line.ends_with("--strict guarantees a partition"),
        "{line}"
    );
}

/// The last key that the node reads is current, and happens to equal the whole sum.
#[test]
fn a_stale_key_is_named_although_another_key_shows_the_sum() {
    let options = "--node-count 2 --rate 4 --time-limit 1 --seed 22 --seeds 1 --shrink-runs 200";
    let outcome = TempDir::new().quipu(&format!("explore --node keys {options}"));
    assert!(
        outcome.line("cause").contains("Stale read: seq-kv "),
        "{outcome:?}"
    );
}
