//! `quipu challenge 4` before the end of its official run: the processes that it leaves, and the end of its output.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use rustix::process::{Pid, test_kill_process};

use crate::endings::interrupt;
use crate::{Outcome, TempDir, run};

const QUIPU: &str = env!("CARGO_BIN_EXE_quipu");
const COUNTER: &str = include_str!("foreign_counters/counter.py");
const CHALLENGE: &str = "challenge 4 --out run --bin counter.py";

/// Writes `counter.py` with a replacement. Each node logs its process id.
fn write_counter(from: &str, to: &str) -> TempDir {
    assert!(COUNTER.contains(from), "{from}");
    let log = "import os, sys\nprint('process', os.getpid(), file=sys.stderr, flush=True)\n";

    let dir = TempDir::new();
    fs::write(
        dir.path("counter.py"),
        [log, &COUNTER.replace(from, to)].concat(),
    )
    .unwrap();
    dir
}

/// Asserts that the official run in `run` was stopped, and that its processes are gone.
fn assert_official_run_has_stopped(dir: &TempDir) {
    let results: serde_json::Value = serde_json::from_str(&dir.read("run/results.json")).unwrap();
    assert!(
        results["interrupted?"] == true || results["stats"]["count"].as_u64() > Some(0),
        "{results:#}"
    );

    for node in ["n0", "n1", "n2"] {
        let log = dir.read(&format!("run/node-logs/{node}.log"));
        let id = log.lines().find_map(|line| line.strip_prefix("process "));
        let process = Pid::from_raw(id.unwrap().parse().unwrap()).unwrap();
        assert!(test_kill_process(process).is_err(), "{node} still runs");
    }
}

/// Runs [`CHALLENGE`], and interrupts it at the first line on stderr that begins with `start`.
fn interrupt_at(dir: &TempDir, start: &str) -> Outcome {
    let mut child = Command::new(QUIPU)
        .args(CHALLENGE.split(' '))
        .current_dir(&dir.0)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut lines = Vec::new();
    let mut is_interrupted = false;
    for line in BufReader::new(child.stderr.take().unwrap()).lines() {
        let line = line.unwrap();
        if line.starts_with(start) && !std::mem::replace(&mut is_interrupted, true) {
            interrupt(&child);
        }
        lines.push(line);
    }

    let output = child.wait_with_output().unwrap();
    Outcome {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: lines.join("\n"),
    }
}

/// The lines that a command prints on a terminal, without their colours.
fn on_terminal(dir: &TempDir, args: &str) -> Vec<String> {
    let script = "import os, pty, sys; os.environ['NO_COLOR'] = '1'; pty.spawn(sys.argv[1:])";
    let command: Vec<_> = ["-c", script, QUIPU]
        .into_iter()
        .chain(args.split(' '))
        .collect();
    let output = run("python3", &command, &dir.0).stdout;
    // What precedes the erasure of a line is progress, which nobody sees afterwards.
    let visible = |line: &str| line.rsplit("\x1b[2K").next().unwrap_or(line).to_owned();
    output.lines().map(visible).collect()
}

#[test]
#[ignore = "needs python3"]
fn on_a_terminal_a_refusal_ends_with_its_story_its_lesson_and_the_next_step() {
    let dir = write_counter("\"no mistake\"", "\"resets\"");
    for (args, next) in [
        ("challenge 4 --node cas", "--node versioned"),
        (CHALLENGE, "--bin counter.py"),
    ] {
        let lines = on_terminal(&dir, args);
        let position = |start: &str| {
            let found = lines.iter().rposition(|line| line.starts_with(start));
            found.unwrap_or_else(|| panic!("no `{start}` in {lines:#?}"))
        };

        let order = [
            "The shortest wrong",
            "not met",
            "Maelstrom",
            "lesson",
            "page",
            "Challenge 4 failed",
            "Next, ",
        ];
        assert!(order.map(position).is_sorted(), "{lines:#?}");
        assert!(
            lines[position("Next, ")..].join(" ").contains(next),
            "{lines:#?}"
        );
        assert!(
            !lines.iter().any(|line| line.starts_with("operations")),
            "{lines:#?}"
        );
    }
    assert_official_run_has_stopped(&dir);
}

#[test]
#[ignore = "needs python3"]
fn an_interrupted_challenge_ends_its_official_run() {
    let dir = write_counter("\"no mistake\"", "\"none\"");
    let outcome = interrupt_at(&dir, "in real time");
    assert_eq!(outcome.code, Some(130), "{outcome:?}");
    assert_official_run_has_stopped(&dir);
}

#[test]
#[ignore = "needs python3"]
fn a_crash_on_both_clocks_is_reported_without_the_official_run() {
    let exit = "    if body[\"type\"] == \"add\":\n        sys.exit(\"no adds here\")\n";
    let dispatch = "    if body.get(\"in_reply_to\")";
    let dir = write_counter(dispatch, &[exit, dispatch].concat());

    let outcome = dir.quipu(CHALLENGE);
    assert_eq!(outcome.code, Some(255), "{outcome:?}");
    assert!(
        outcome.line("in real time").contains("exited by itself"),
        "{outcome:?}"
    );
    assert!(outcome.stdout.contains("no adds here"), "{outcome:?}");
    assert!(!outcome.stdout.contains("run 1 of 3"), "{outcome:?}");

    let test = "test --node-count 3 --rate 100 --time-limit 600 --json --bin counter.py";
    let results = dir.quipu(test).json();
    assert_eq!(results["crashed?"], true, "{results:#}");
    assert!(
        results["stats"]["count"].as_u64() < Some(100),
        "it ends with its nodes: {results:#}"
    );
}

/// The path after a refused swap needs two adds that overlap.
#[test]
#[ignore = "needs python3"]
fn a_hang_that_only_the_simulation_has_does_not_count() {
    let success = "== \"cas_ok\":\n            return\n";
    let hang = "        if time.time() < 1.75e9:  # The simulated clock starts in 2023.\n            time.sleep(1000)\n";
    let dir = write_counter(success, &[success, hang].concat());

    let outcome = interrupt_at(&dir, "note: ");
    assert!(
        outcome
            .stderr
            .contains("requests fail only in the simulation"),
        "{outcome:?}"
    );
    assert_eq!(outcome.code, Some(130), "{outcome:?}");
}

#[test]
fn the_command_of_a_lesson_begins_with_the_alias() {
    let dir = TempDir::new();
    for args in [
        "test --node lossy --node-count 3 --rate 100 --time-limit 1",
        "challenge 4 --node lossy",
    ] {
        let output = Command::new(QUIPU)
            .args(args.split(' '))
            .env("QUIPU_COMMAND", "cargo quipu")
            .current_dir(&dir.0)
            .output()
            .unwrap();
        let stdout = String::from_utf8(output.stdout).unwrap();

        let lessons: Vec<_> = stdout
            .lines()
            .filter_map(|line| line.strip_prefix("lesson"))
            .collect();
        let has_alias = |line: &&str| line.trim().starts_with("cargo quipu learn ");
        assert!(
            !lessons.is_empty() && lessons.iter().all(has_alias),
            "{stdout}"
        );
    }
}
