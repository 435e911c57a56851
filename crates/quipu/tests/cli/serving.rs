//! Redis-compatible servers under test: our own, and a small one in Python that can lose writes.

use std::fs;

use crate::{Outcome, TempDir};

// The exit codes of `quipu test`.
const VALID: i32 = 0;
const INVALID: i32 = 1;
const UNKNOWN: i32 = 2;
const USAGE_ERROR: i32 = 254;
const CRASH: i32 = 255;

/// A RESP server with `INCRBY` and `GET`. With the argument `forgetful`, it acknowledges every third increment without
/// applying it. With `full`, it rejects those increments.
const COUNTER: &str = r#"
import os, socketserver, sys, threading
totals, lock, changes = {}, threading.Lock(), 0

def answer(words):
    global changes
    if words[0] == "INCRBY":
        changes += 1
        if sys.argv[1] == "full" and changes % 3 == 0:
            return "-OOM command not allowed"
        if sys.argv[1] != "forgetful" or changes % 3:
            totals[words[1]] = totals.get(words[1], 0) + int(words[2])
        return f":{totals[words[1]]}"
    if words[0] == "GET":
        total = str(totals.get(words[1], 0))
        return f"${len(total)}\r\n{total}"
    return ":1" if words[0] == "DEL" else "-ERR unknown command"

class Client(socketserver.StreamRequestHandler):
    def handle(self):
        while head := self.rfile.readline():
            lines = [self.rfile.readline() for _ in range(2 * int(head[1:]))]
            with lock:
                reply = answer([line.strip().decode() for line in lines[1::2]])
            self.wfile.write(reply.encode() + b"\r\n")

class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True

Server(("127.0.0.1", int(os.environ["QUIPU_PORT"])), Client).serve_forever()
"#;

const LOAD: &str = "--rate 100 --time-limit 2 --nemesis-interval 0.5 --seed 1 --out run --json";

/// Runs a test of the servers that `command` starts.
fn run_test(dir: &TempDir, args: &str, command: &str) -> Outcome {
    fs::write(dir.path("counter.py"), COUNTER).unwrap();
    let args = format!("test {args} {LOAD} --start");
    let args: Vec<_> = args.split_whitespace().chain([command]).collect();
    crate::run(env!("CARGO_BIN_EXE_quipu"), &args, &dir.0)
}

#[test]
#[ignore = "slow: waits in real time"]
fn three_sites_count_everything_while_links_are_cut_and_processes_killed() {
    let outcome = run_test(
        &TempDir::new(),
        "-w pn-counter --quiet-time 3 --nemesis partition,kill",
        "quipu serve --consistency decisions",
    );
    // On a busy machine, the kills can leave so many adds indeterminate that the verdict is "unknown".
    assert!(matches!(outcome.code, Some(VALID | UNKNOWN)), "{outcome:?}");
    assert_eq!(outcome.json()["mistakes"], serde_json::json!([]));
}

#[test]
#[ignore = "slow: waits in real time"]
fn two_sites_hand_out_each_job_once_and_lock_for_one_client() {
    for workload in ["queue", "lock"] {
        let dir = TempDir::new();
        let outcome = run_test(
            &dir,
            &format!("-w {workload} --node-count 2 --quiet-time 3 --strict"),
            "quipu serve",
        );
        assert_eq!(outcome.code, Some(VALID), "{outcome:?}");

        let again = dir.quipu("analyze run --json");
        assert_eq!(
            again.json()["workload"],
            outcome.json()["workload"],
            "{again:?}"
        );
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_fault_schedule_kills_the_home_for_good_and_only_an_elected_one_is_replaced() {
    let test = |command: &str| {
        let load = "test -w queue --rate 100 --concurrency 3n --time-limit 13 --quiet-time 2 --out run --json";
        let args: Vec<_> = load
            .split(' ')
            .chain(["--faults", "3:kill:n0", "--start", command])
            .collect();
        crate::run(env!("CARGO_BIN_EXE_quipu"), &args, &TempDir::new().0)
    };

    let fixed = std::thread::spawn(move || test("quipu serve --failover no"));
    let elected = test("quipu serve");

    // A valid verdict also needs the final reads of the dead site's clients.
    assert_eq!(elected.code, Some(VALID), "{elected:?}");
    let outage = &elected.json()["outage"];
    assert_eq!(outage["healthy-nodes"], serde_json::json!(["n1", "n2"]));
    assert_eq!(outage["recovered?"], true, "{elected:?}");

    let fixed = fixed.join().unwrap();
    assert_eq!(fixed.json()["outage"]["recovered?"], false, "{fixed:?}");
}

#[test]
#[ignore = "slow: waits in real time"]
fn messages_between_servers_are_not_reported_as_zero() {
    let dir = TempDir::new();
    let outcome = run_test(
        &dir,
        "-w g-counter --node-count 1 --quiet-time 1",
        "quipu serve",
    );
    assert_eq!(
        outcome.json()["server-messages-unknown?"],
        true,
        "{outcome:?}"
    );
    assert!(
        !dir.read("run/index.html")
            .contains("Messages per operation")
    );

    let again = dir.quipu("analyze run");
    assert_eq!(again.code, Some(VALID), "{again:?}");
    assert!(!again.stdout.contains("per operation"), "{again:?}");
}

#[test]
fn a_fault_schedule_needs_servers_that_the_test_starts() {
    let outcome = TempDir::new().quipu("test --faults 1:kill:n0");
    assert_eq!(
        (outcome.code, &*outcome.stdout),
        (Some(USAGE_ERROR), ""),
        "{outcome:?}"
    );
    assert!(
        outcome.stderr.contains("--faults requires --start"),
        "{outcome:?}"
    );
}

/// Runs `lin-kv` and `txn-list-append`, each against three sites with latency and faults.
fn run_linearizability_tests(command: &str) -> [Outcome; 2] {
    // With this seed, the home is available for about half of the time.
    let load = "--rate 60 --concurrency 2n --time-limit 6 --quiet-time 0 --seed 8 --out run --json";
    let faults = "--latency 20 --nemesis partition,kill,pause --nemesis-interval 2";

    let test = |workload| {
        let args = format!("test -w {workload} {load} {faults} --start");
        let dir = TempDir::new();
        let args: Vec<_> = args.split_whitespace().chain([command]).collect();
        crate::run(env!("CARGO_BIN_EXE_quipu"), &args, &dir.0)
    };

    std::thread::scope(|scope| {
        let tests =
            ["lin-kv", "txn-list-append"].map(|workload| scope.spawn(move || test(workload)));
        tests.map(|test| test.join().unwrap())
    })
}

#[test]
#[ignore = "slow: waits in real time"]
fn three_sites_without_settings_are_linearizable() {
    for outcome in run_linearizability_tests("quipu serve") {
        assert_eq!(outcome.code, Some(VALID), "{outcome:?}");
        assert!(
            outcome.json()["stats"]["ok-count"].as_u64() >= Some(30),
            "{outcome:?}"
        );
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn merging_keys_are_not_linearizable() {
    for outcome in run_linearizability_tests("quipu serve --consistency decisions --failover no") {
        assert_eq!(outcome.code, Some(INVALID), "{outcome:?}");
        assert_eq!(outcome.json()["workload"]["valid?"], false, "{outcome:?}");
    }
}

#[test]
#[ignore = "needs python3"]
fn a_server_that_loses_acknowledged_changes_is_detected() {
    let one = "-w g-counter --node-count 1 --quiet-time 0";
    let correct =
        std::thread::spawn(move || run_test(&TempDir::new(), one, "python3 counter.py correct"));
    let forgetful = run_test(&TempDir::new(), one, "python3 counter.py forgetful");
    assert_eq!(forgetful.code, Some(INVALID), "{forgetful:?}");
    let correct = correct.join().unwrap();
    assert_eq!(correct.code, Some(VALID), "{correct:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_refused_change_is_a_definite_failure() {
    let one = "-w g-counter --node-count 1 --quiet-time 0";
    let outcome = run_test(&TempDir::new(), one, "python3 counter.py full");
    let stats = &outcome.json()["stats"];
    assert_eq!(
        (outcome.code, &stats["info-count"]),
        (Some(VALID), &serde_json::json!(0)),
        "{outcome:?}"
    );
    assert_ne!(stats["fail-count"], 0, "{outcome:?}");
}

#[test]
#[ignore = "slow: waits in real time"]
fn servers_that_do_not_know_each_other_disagree() {
    let dir = TempDir::new();
    let outcome = run_test(
        &dir,
        "-w g-counter --node-count 2 --quiet-time 0",
        "unset QUIPU_PEER; quipu serve",
    );
    assert_eq!(outcome.code, Some(INVALID), "{outcome:?}");
}

#[test]
fn a_server_that_does_not_start_ends_the_test_with_its_last_output() {
    let outcome = run_test(&TempDir::new(), "-w g-counter", "echo no licence; exit 3");
    assert_eq!(
        (outcome.code, &*outcome.stdout),
        (Some(CRASH), ""),
        "{outcome:?}"
    );
    assert!(
        outcome.stderr.contains("n0 ended while it was starting"),
        "{outcome:?}"
    );
    assert!(outcome.stderr.contains("no licence"), "{outcome:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_server_that_ends_while_another_starts_is_named_with_its_own_output() {
    let command = "echo output of $QUIPU_SITE
        if [ $QUIPU_SITE = n1 ]; then touch second; exec sleep 60; fi
        python3 counter.py honest &
        until [ -e second ]; do sleep 0.1; done";
    let outcome = run_test(&TempDir::new(), "-w g-counter --node-count 2", command);
    assert_eq!(outcome.code, Some(CRASH), "{outcome:?}");
    for expected in ["n0 ended while n1 was starting", "output of n0"] {
        assert!(outcome.stderr.contains(expected), "{outcome:?}");
    }
}

#[test]
fn an_unreachable_server_is_wrong_usage() {
    let outcome = TempDir::new().quipu("test --redis 127.0.0.1:1");
    assert_eq!(
        (outcome.code, &*outcome.stdout),
        (Some(USAGE_ERROR), ""),
        "{outcome:?}"
    );
    assert!(
        outcome.stderr.contains("127.0.0.1:1 cannot be reached"),
        "{outcome:?}"
    );
}
