//! Commands that end early: after Ctrl-C, on a full disk, on a closed pipe, or for a directory with other files.

#[cfg(target_os = "linux")]
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};

use crate::{Outcome, TempDir};

/// Starts `quipu`, interrupts it after the first progress line that `is_due` accepts, and waits for its end.
fn run_and_interrupt(dir: &TempDir, args: &str, is_due: fn(&str) -> bool) -> Outcome {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command.args(args.split_whitespace()).current_dir(&dir.0);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut reader = BufReader::new(child.stderr.take().unwrap());
    let mut stderr = String::new();
    while !stderr.lines().last().is_some_and(is_due) {
        assert_ne!(reader.read_line(&mut stderr).unwrap(), 0, "{stderr}");
    }
    interrupt(&child);
    reader.read_to_string(&mut stderr).unwrap();

    let output = child.wait_with_output().unwrap();
    Outcome {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr,
    }
}

/// Interrupts twice at once, as `timeout -s INT` does.
pub(crate) fn interrupt(child: &Child) {
    let id = child.id().to_string();
    let sent = Command::new("kill")
        .args(["-s", "INT", &id, &id])
        .status()
        .unwrap();
    assert!(sent.success());
}

#[test]
#[ignore = "slow: many seeds"]
fn an_interrupted_exploration_gives_the_rate_so_far() {
    let dir = TempDir::new();
    let outcome = run_and_interrupt(
        &dir,
        "explore --node cas --seeds 1000000 --time-limit 2 --jobs 1",
        |_| true,
    );
    assert_eq!(outcome.code, Some(130), "{outcome:?}");
    assert!(outcome.line("failed").contains(" = "), "{outcome:?}");
    assert!(
        !outcome.stdout.contains("The shortest failing run"),
        "nothing is shrunk any more: {outcome:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn an_interrupted_test_reports_its_history_and_ends_its_nodes() {
    let dir = TempDir::new();
    let program = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../examples/nodes/gossip_counter.py"
    );
    let test = "test -w g-counter --node-count 2 --rate 50 --time-limit 600 --out run --bin";
    let outcome = run_and_interrupt(&dir, &format!("{test} {program}"), |line| {
        let succeeded = line
            .split_once("load: ")
            .and_then(|(_, rest)| rest.split(' ').next());
        succeeded.is_some_and(|count| count.parse::<u32>().unwrap() > 100)
    });

    assert_eq!(outcome.code, Some(130), "{outcome:?}");
    assert!(
        outcome.line("interrupted").starts_with("after "),
        "{outcome:?}"
    );
    assert!(
        outcome
            .stdout
            .trim_end()
            .ends_with("An unfinished run has no verdict."),
        "{outcome:?}"
    );

    let results: serde_json::Value = serde_json::from_str(&dir.read("run/results.json")).unwrap();
    assert_eq!(
        (&results["valid?"], &results["interrupted?"]),
        (&"unknown".into(), &true.into())
    );
    assert!(dir.read("run/history.jsonl").lines().count() > 100);
}

#[cfg(target_os = "linux")]
#[test]
fn output_that_cannot_be_written_is_an_error_and_a_closed_pipe_is_silent() {
    let dir = TempDir::new();
    let run = |args: &str, stdout: Stdio| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
        command
            .args(args.split_whitespace())
            .current_dir(&dir.0)
            .stdout(stdout);
        let output = command
            .stderr(Stdio::piped())
            .spawn()
            .unwrap()
            .wait_with_output()
            .unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };

    for args in [
        "test -w echo --time-limit 1 --json",
        "learn --no-progress",
        "--help",
    ] {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let (code, stderr) = run(args, full.into());
        assert_eq!(code, Some(255), "quipu {args}: {stderr}");
        assert!(
            stderr.starts_with("error: cannot write to stdout: "),
            "quipu {args}: {stderr}"
        );

        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        assert_eq!(
            run(args, writer.into()),
            (Some(141), String::new()),
            "quipu {args}"
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: starts many processes"]
fn a_directory_with_other_files_is_refused_before_any_work() {
    let dir = TempDir::new();
    fs::create_dir(dir.path("photos")).unwrap();
    fs::write(dir.path("photos/index.html"), "mine").unwrap();

    for command in [
        "test --time-limit 1 --out",
        "explore --out",
        "learn --html",
        "learn --pages",
        "compare --out",
    ] {
        let outcome = dir.quipu(&format!("{command} photos"));
        assert_eq!(
            (outcome.code, &*outcome.stdout),
            (Some(254), ""),
            "quipu {command}: {outcome:?}"
        );
        assert!(
            outcome
                .stderr
                .contains("photos: the directory contains other files"),
            "quipu {command}: {outcome:?}"
        );

        let outcome = dir.quipu(&format!("{command} /proc/no-such-folder"));
        assert_eq!(outcome.code, Some(254), "quipu {command}: {outcome:?}");
    }

    assert_eq!(dir.read("photos/index.html"), "mine");
    assert_eq!(fs::read_dir(dir.path("photos")).unwrap().count(), 1);
    for _ in 0..2 {
        let outcome = dir.quipu("test -w echo --time-limit 1 --out run");
        assert_eq!(
            outcome.code,
            Some(0),
            "the directory of an earlier run is used again: {outcome:?}"
        );
    }
}
