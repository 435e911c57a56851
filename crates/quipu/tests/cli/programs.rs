//! Tests with external programs in real time: small ones in Python, and the programs of this package.

use std::fs;
use std::os::unix::fs::PermissionsExt;
#[cfg(target_os = "linux")]
use std::process::{Command, Stdio};
#[cfg(target_os = "linux")]
use std::time::{Duration, Instant};

use crate::{Outcome, TempDir, run};

/// A counter that gossips its own sum. The first argument selects a bug.
const COUNTER: &str = r#"#!/usr/bin/env python3
import json, sys
mistake = sys.argv[1] if len(sys.argv) > 1 else "none"
me, others, shares, seen = None, [], {}, 0
def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)
for line in sys.stdin:
    message = json.loads(line)
    body, client = message["body"], message["src"]
    answer = {"in_reply_to": body.get("msg_id")}
    if body["type"] == "init":
        if mistake == "mute":
            sys.exit("no idea what to do")
        me, others = body["node_id"], [node for node in body["node_ids"] if node != body["node_id"]]
        send(client, dict(answer, type="init_ok"))
    elif body["type"] == "add":
        seen += 1
        if mistake == "garbage" and seen == 2:
            print("adding", flush=True)
        if mistake == "traceback":
            print("\x1b[2JKeyError: 'sum'", file=sys.stderr, flush=True)
            continue
        if mistake == "exit" and seen == 2:
            sys.exit("tired")
        shares[me] = shares.get(me, 0) + body["delta"]
        send(client, dict(answer, type="add_ok"))
        for other in others:
            send(other, {"type": "share", "share": shares[me]})
    elif body["type"] == "read":
        send(client, dict(answer, type="read_ok", value=sum(shares.values())))
    elif body["type"] == "share":
        shares[client] = body["share"]
"#;

fn write_counter(dir: &TempDir) {
    let program = dir.path("counter.py");
    fs::write(&program, COUNTER).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
}

/// Writes [`COUNTER`] to `counter.py`, and runs a short `quipu test` with these further arguments.
fn test_counter(dir: &TempDir, args: &str) -> Outcome {
    write_counter(dir);
    let test =
        "test -w pn-counter --node-count 2 --rate 50 --time-limit 1 --quiet-time 1 --out run";
    dir.quipu(&format!("{test} {args}"))
}

#[test]
#[ignore = "needs python3"]
fn a_program_in_another_language_is_checked() {
    let dir = TempDir::new();
    let outcome = test_counter(&dir, "--json --bin ./counter.py");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let results = outcome.json();
    assert_eq!(
        (&results["valid?"], &results["node"]),
        (&true.into(), &"counter.py".into())
    );
    assert_eq!(results["mistakes"], serde_json::json!([]));
    assert!(dir.path("run/node-logs/n1.log").exists());
    assert!(
        !dir.path("run/run.json").exists(),
        "a run in real time cannot be replayed"
    );
}

/// The checks alone find no error, because the harness continues to read the node's output.
#[test]
#[ignore = "needs python3"]
fn garbage_on_stdout_makes_the_run_invalid_and_the_last_line_says_why() {
    let dir = TempDir::new();
    let outcome = test_counter(&dir, "--bin ./counter.py -- garbage");

    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome
            .stdout
            .contains("mistake      n0 printed a line on stdout that is not a JSON object")
    );
    assert!(
        outcome
            .stdout
            .contains("of its stdout: not JSON at column 1: expected value: adding"),
        "{outcome:?}"
    );
    assert!(
        !outcome.line("final reads").contains("no answer"),
        "{outcome:?}"
    );

    let last = outcome.stdout.lines().last().unwrap();
    let why = "n0, n1 printed a line on stdout that is not a JSON object; Maelstrom ignores all later messages of such a node.";
    assert!(
        last.starts_with("Analysis invalid!") && last.ends_with(why),
        "{last}"
    );
    assert!(
        outcome
            .line("again")
            .ends_with("--bin ./counter.py -- garbage"),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn an_interpreter_on_the_path_finds_a_script_in_the_current_directory() {
    let dir = TempDir::new();
    let outcome = test_counter(&dir, "--bin python3 -- counter.py");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(
        outcome
            .line("again")
            .ends_with("--bin python3 -- counter.py"),
        "{outcome:?}"
    );
}

/// Maelstrom ignores a node after garbage on its stdout, so there are no final reads. Maelstrom calls that valid; here
/// the verdict is unknown.
#[test]
#[ignore = "needs python3"]
fn like_maelstrom_a_run_without_final_reads_is_unknown_and_invalid_if_strict() {
    let garbage_args = "--seed 1 --like-maelstrom --bin ./counter.py -- garbage";
    // Both runs mostly wait for client timeouts.
    let other = std::thread::spawn(move || {
        test_counter(&TempDir::new(), &format!("--strict {garbage_args}"))
    });
    let outcome = test_counter(&TempDir::new(), garbage_args);

    assert_eq!(outcome.code, Some(2), "{outcome:?}");
    assert!(
        outcome.line("note").ends_with("would call this run valid"),
        "{outcome:?}"
    );
    assert!(
        outcome.line("final reads").contains("no answer"),
        "{outcome:?}"
    );
    assert!(
        outcome
            .line("every read")
            .starts_with("final-reads-present: "),
        "{outcome:?}"
    );
    assert!(
        outcome.line("again").contains("--like-maelstrom"),
        "{outcome:?}"
    );

    let strict = other.join().unwrap();
    assert_eq!(strict.code, Some(1), "{strict:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_node_that_exits_makes_the_run_a_crash() {
    let dir = TempDir::new();
    let outcome = test_counter(&dir, "--bin ./counter.py -- exit");
    assert_eq!(outcome.code, Some(255), "{outcome:?}");
    assert!(
        outcome
            .stdout
            .contains(" exited by itself: exit status: 1 after"),
        "{outcome:?}"
    );
    assert!(
        outcome.stdout.contains("    tired"),
        "its last output is shown: {outcome:?}"
    );

    // Either node can be the first to get two adds.
    let last = outcome.stdout.lines().last().unwrap();
    assert!(
        last.starts_with("Crashed: n0") || last.starts_with("Crashed: n1"),
        "the verdict of the checks is not the last word: {last}"
    );
}

#[test]
fn the_reason_of_a_crash_is_shown_before_its_long_trace() {
    let dir = TempDir::new();
    let script = "read -r init; echo 'panic: no coffee' >&2; seq -f '  frame %g' 30 >&2; exit 2\n";
    fs::write(dir.path("panic.sh"), script).unwrap();
    let outcome =
        dir.quipu("test -w echo --node-count 1 --time-limit 1 --out run --bin sh -- panic.sh");
    assert_eq!(outcome.code, Some(255), "{outcome:?}");
    for line in ["panic: no coffee", "frame 1", "frame 30"] {
        assert!(
            outcome.stderr.lines().any(|logged| logged.trim() == line),
            "{line}: {outcome:?}"
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn a_node_that_does_not_answer_init_ends_the_test_at_once() {
    let dir = TempDir::new();
    let outcome = test_counter(&dir, "--bin ./counter.py -- mute");
    assert_eq!(
        (outcome.code, &*outcome.stdout),
        (Some(255), ""),
        "{outcome:?}"
    );
    let first = outcome.stderr.lines().next().unwrap();
    assert!(
        first.starts_with("error: n") && first.contains("exited by itself: exit status: 1"),
        "{first}"
    );
    assert!(
        outcome.stderr.contains("    no idea what to do"),
        "{outcome:?}"
    );
    assert!(
        outcome.stderr.contains("run/node-logs"),
        "it says where the logs are: {outcome:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn the_summary_of_a_failed_run_shows_the_end_of_a_nodes_stderr() {
    let outcome = test_counter(&TempDir::new(), "--seed 1 --bin ./counter.py -- traceback");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome.line("stderr").starts_with("the last lines of n"),
        "{outcome:?}"
    );
    assert!(
        outcome.stdout.contains("\n    KeyError: 'sum'\n"),
        "no control characters: {outcome:?}"
    );
}

/// The node ignores the end of its stdin, and a wrapper script started it.
#[cfg(target_os = "linux")]
#[test]
fn nothing_is_left_running_when_the_harness_is_killed() {
    let dir = TempDir::new();
    fs::write(
        dir.path("wrapper"),
        "sh -c 'echo $$ >&2; exec sleep 1000'\n",
    )
    .unwrap();

    let mut args = vec!["test", "-w", "echo", "--node-count", "1", "--out", "run"];
    args.extend(["--bin", "sh", "--", "./wrapper"]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    let mut harness = command
        .args(args)
        .current_dir(&dir.0)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    let logged_pid = || fs::read_to_string(dir.path("run/node-logs/n0.log")).unwrap_or_default();
    wait_until("the node's start", || logged_pid().ends_with('\n'));
    harness.kill().unwrap();
    harness.wait().unwrap();

    let stat = format!("/proc/{}/stat", logged_pid().trim());
    // The node must be gone, or a zombie.
    wait_until("the node's end", || {
        !fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "))
    });
}

/// Polls `done` until it returns true. Panics after a minute, with `what` in the message.
#[cfg(target_os = "linux")]
#[expect(clippy::disallowed_methods, reason = "processes run in real time")]
fn wait_until(what: &str, done: impl Fn() -> bool) {
    let begin = Instant::now();
    while !done() {
        assert!(
            begin.elapsed() < Duration::from_mins(1),
            "still waiting: {what}"
        );
        std::thread::sleep(Duration::from_millis(2));
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn our_own_programs_pass_their_own_test() {
    let dir = TempDir::new();
    let counter = env!("CARGO_BIN_EXE_maelstrom-counter");
    let quipu = env!("CARGO_BIN_EXE_quipu");
    let short = "--node-count 3 --rate 50 --time-limit 1 --nemesis partition --strict";
    // Gossiping nodes need some quiet time before the final reads: a partition may last until the load ends, and the
    // next round of anti-entropy may start two seconds later.
    for (workload, quiet, program) in [
        ("g-counter", 0.5, counter.to_owned()),
        ("pn-counter", 0.5, format!("{counter} -- --node slots")),
        ("g-set", 6.0, format!("{quipu} -- node g-set")),
        ("broadcast", 6.0, format!("{quipu} -- node broadcast")),
        ("unique-ids", 0.5, format!("{quipu} -- node unique-ids")),
        ("echo", 0.5, format!("{quipu} -- node echo")),
    ] {
        let outcome = dir.quipu(&format!(
            "test -w {workload} --quiet-time {quiet} {short} --bin {program}"
        ));
        assert_eq!(outcome.code, Some(0), "{workload}: {outcome:?}");
        assert!(
            !outcome.stdout.contains("mistake"),
            "{workload}: {outcome:?}"
        );
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn nodes_can_have_any_names() {
    let dir = TempDir::new();
    fs::write(dir.path("names"), "alpha\n\nbeta\n").unwrap();
    let node = format!("--bin {} -- node broadcast", env!("CARGO_BIN_EXE_quipu"));
    let test = "test -w broadcast --nodes-file names -n n0 --rate 50 --time-limit 1 --quiet-time 1 --out run";

    let outcome = dir.quipu(&format!("{test} {node}"));
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert_eq!(outcome.line("nodes"), "n0 is alpha, n1 is beta, n2 is n0");

    let messages = dir.read("run/messages.jsonl");
    assert!(messages.contains(r#""node_ids":["alpha","beta","n0"]"#));
    assert!(
        messages.contains(r#""topology":{"alpha":["beta","n0"]"#),
        "{messages}"
    );

    fs::write(dir.path("empty"), "\n").unwrap();
    for (names, error) in [
        (["--nodes", "a, a"], "two nodes are called `a`"),
        (["--nodes-file", "empty"], "empty contains no node names"),
    ] {
        let args: Vec<_> = ["test"]
            .into_iter()
            .chain(names)
            .chain(node.split(' '))
            .collect();
        let outcome = run(env!("CARGO_BIN_EXE_quipu"), &args, &dir.0);
        assert_eq!(
            (outcome.code, outcome.stderr.trim()),
            (Some(254), &*format!("error: {error}"))
        );
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn an_exploration_of_a_program_counts_its_failures() {
    let dir = TempDir::new();
    let counter = env!("CARGO_BIN_EXE_maelstrom-counter");
    let options = "-w g-counter --rate 50 --time-limit 1 --quiet-time 2 --seeds 2 --jobs 2 --json";
    let outcome = dir.quipu(&format!("explore {options} --bin {counter} -- gossip"));
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    let found = outcome.json();
    assert_eq!(
        (&found["seeds"], &found["failures"]),
        (&2.into(), &0.into())
    );
    assert_eq!(found["node"], "maelstrom-counter gossip");
}

#[test]
#[ignore = "needs python3"]
fn an_exploration_names_mistakes_and_leaves_the_page_of_each_run() {
    let dir = TempDir::new();
    write_counter(&dir);
    let options =
        "-w pn-counter --node-count 1 --rate 50 --time-limit 1 --quiet-time 0.2 --seeds 2 --jobs 2";
    let garbage = dir.quipu(&format!(
        "explore {options} --bin ./counter.py --out runs -- garbage"
    ));

    assert_eq!(garbage.code, Some(1), "{garbage:?}");
    assert_eq!(
        garbage.line("mistake"),
        "in 2 runs a node printed a line on stdout that is not a JSON object (first: seed 0)"
    );
    assert!(dir.read("runs/1/results.json").contains("adding"));
    assert!(dir.path("runs/1/index.html").exists());
    assert!(
        garbage.line("page").contains("runs/0/index.html"),
        "{garbage:?}"
    );

    let exit = dir.quipu(&format!(
        "explore {options} --bin ./counter.py --json -- exit"
    ));
    assert_eq!(exit.code, Some(255), "{exit:?}");
    assert_eq!(
        exit.json()["mistakes"],
        serde_json::json!([{"kind": "exited", "runs": 2, "seed": 0}])
    );
}
