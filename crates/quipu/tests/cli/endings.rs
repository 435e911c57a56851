//! Commands that end early: after Ctrl-C, on a full disk, on a closed pipe, or for a folder with other files.

#[cfg(target_os = "linux")]
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};

use crate::{Ended, Folder};

/// Starts `quipu`, interrupts it after its first progress line, and waits for its end.
fn interrupted(folder: &Folder, words: &str) -> Ended {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command
        .args(words.split_whitespace())
        .current_dir(&folder.0);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut told = BufReader::new(child.stderr.take().unwrap());
    let mut stderr = String::new();
    told.read_line(&mut stderr).unwrap();
    interrupt(&child);
    told.read_to_string(&mut stderr).unwrap();
    let output = child.wait_with_output().unwrap();
    Ended {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr,
    }
}

/// Interrupts twice at once, as `timeout -s INT` does.
fn interrupt(child: &Child) {
    let id = child.id().to_string();
    let sent = Command::new("kill")
        .args(["-s", "INT", &id, &id])
        .status()
        .unwrap();
    assert!(sent.success());
}

#[test]
fn an_interrupted_exploration_gives_the_rate_so_far() {
    let folder = Folder::new();
    let ended = interrupted(
        &folder,
        "explore --node cas --seeds 1000000 --time-limit 2 --jobs 1",
    );
    assert_eq!(ended.code, Some(130), "{ended:?}");
    assert!(ended.line("failed").contains(" = "), "{ended:?}");
    assert!(
        !ended.stdout.contains("The shortest failing run"),
        "nothing is shrunk any more: {ended:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn an_interrupted_test_reports_its_history_and_ends_its_nodes() {
    let folder = Folder::new();
    let program = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../examples/nodes/gossip_counter.py"
    );
    let test = "test -w g-counter --node-count 2 --rate 50 --time-limit 600 --out run --bin";
    let ended = interrupted(&folder, &format!("{test} {program}"));
    assert_eq!(ended.code, Some(130), "{ended:?}");
    assert!(ended.line("interrupted").starts_with("after "), "{ended:?}");
    assert!(
        ended
            .stdout
            .trim_end()
            .ends_with("An unfinished run has no verdict."),
        "{ended:?}"
    );
    let results: serde_json::Value =
        serde_json::from_str(&folder.read("run/results.json")).unwrap();
    assert_eq!(
        (&results["valid?"], &results["interrupted?"]),
        (&"unknown".into(), &true.into())
    );
    assert!(folder.read("run/history.jsonl").lines().count() > 100);
}

#[cfg(target_os = "linux")]
#[test]
fn output_that_cannot_be_written_is_an_error_and_a_closed_pipe_is_none_to_speak_of() {
    let folder = Folder::new();
    let run = |words: &str, stdout: Stdio| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
        command
            .args(words.split_whitespace())
            .current_dir(&folder.0)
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
    for words in [
        "test -w echo --time-limit 1 --json",
        "learn --no-progress",
        "--help",
    ] {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let (code, stderr) = run(words, full.into());
        assert_eq!(code, Some(255), "quipu {words}: {stderr}");
        assert!(
            stderr.starts_with("error: cannot write to stdout: "),
            "quipu {words}: {stderr}"
        );
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        assert_eq!(
            run(words, writer.into()),
            (Some(141), String::new()),
            "quipu {words}"
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_folder_of_somebody_else_is_refused_before_any_work() {
    let folder = Folder::new();
    fs::create_dir(folder.path("photos")).unwrap();
    fs::write(folder.path("photos/index.html"), "mine").unwrap();
    for command in [
        "test --time-limit 1 --out",
        "explore --out",
        "learn --html",
        "learn --pages",
        "compare --out",
    ] {
        let ended = folder.quipu(&format!("{command} photos"));
        assert_eq!(
            (ended.code, &*ended.stdout),
            (Some(254), ""),
            "quipu {command}: {ended:?}"
        );
        assert!(
            ended
                .stderr
                .contains("photos: the directory contains other files"),
            "quipu {command}: {ended:?}"
        );
        let ended = folder.quipu(&format!("{command} /proc/no-such-folder"));
        assert_eq!(ended.code, Some(254), "quipu {command}: {ended:?}");
    }
    assert_eq!(folder.read("photos/index.html"), "mine");
    assert_eq!(fs::read_dir(folder.path("photos")).unwrap().count(), 1);
    for _ in 0..2 {
        let ended = folder.quipu("test -w echo --time-limit 1 --out run");
        assert_eq!(
            ended.code,
            Some(0),
            "the folder of an earlier run is used again: {ended:?}"
        );
    }
}
