//! `quipu new` and `quipu check`: the course in the terminal.

mod algorithms;
mod commands;
mod error_texts;
mod exercises;
mod habits;
mod launchers;
mod marks;
mod standalone;
mod stderr;
mod stories;
mod timers;
mod verdicts;

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use rustix::process::{Pid, test_kill_process};

use crate::{Outcome, TempDir};

/// Returns a `quipu` command that runs in `dir`, and also stores the learner's progress there.
fn command(dir: &TempDir, args: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command
        .args(args.split(' '))
        .current_dir(&dir.0)
        .env("XDG_STATE_HOME", dir.path("state"));
    command
}

fn quipu(dir: &TempDir, args: &str) -> Outcome {
    let output = command(dir, args).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Outcome {
        code: output.status.code(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    }
}

#[test]
fn new_overwrites_no_file_and_suggests_names() {
    let dir = TempDir::new();
    assert_eq!(quipu(&dir, "new or-set --lang py").code, Some(0));
    fs::write(dir.path("or-set-python/node.py"), "my work").unwrap();
    assert_eq!(
        quipu(&dir, "new cart --lang python or-set-python").code,
        Some(254)
    );
    assert_eq!(dir.read("or-set-python/node.py"), "my work");

    assert!(
        quipu(&dir, "check or-set-python/runtime --hint")
            .stdout
            .starts_with("Hint 1 of")
    );
    assert!(
        quipu(&dir, "check or-set-python --hint")
            .stdout
            .contains("Hint 2 of")
    );

    assert!(
        quipu(&dir, "new gosip --lang go")
            .stderr
            .contains("did you mean `gossip`?")
    );
    assert!(quipu(&dir, "check").stderr.contains("is not in a project"));

    let without_tools = command(&dir, "check or-set-python")
        .env("PATH", "")
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&without_tools.stderr).contains("install version 3.10"));
}

#[test]
fn a_readme_teaches_and_refers_to_nothing_that_it_lacks() {
    let dir = TempDir::new();
    quipu(&dir, "new mv-register --lang go p");
    let readme = dir.read("p/README.md");

    let (teaching, task) = readme.split_once("\n## Task\n").unwrap();
    for part in ["learn or-set`", "## Why it converges", "`context`"] {
        assert!(teaching.contains(part), "{part}");
    }
    assert!(task.contains("name changes with strings"), "{task}");
    for stray in ["(see `changes`)", "text.md", "(browser)", "## Hints"] {
        assert!(!readme.contains(stray), "{stray}");
    }
}

#[test]
fn the_commands_of_a_readme_work_without_an_installed_quipu() {
    let (dir, repository) = (TempDir::new(), TempDir::new());
    let mut new = command(&dir, "new 4 --lang rust it's");
    assert!(
        new.env("QUIPU_COMMAND", "cargo quipu")
            .env_remove("CARGO_MANIFEST_PATH")
            .output()
            .unwrap()
            .status
            .success()
    );

    let readme = dir.read("it's/README.md");
    let line = readme
        .lines()
        .find(|line| line.ends_with("# show the next hint"));
    let arguments = line.unwrap().strip_prefix("cargo quipu ").unwrap();
    let script = format!(r#""$0" {arguments}"#);
    let hint = crate::run(
        "sh",
        &["-c", &script, env!("CARGO_BIN_EXE_quipu")],
        &repository.0,
    );
    assert!(hint.stdout.contains("Hint 1 of"), "{hint:?}");
}

/// The repository is a stand-in with Quipu's aliases, whose program prints how it was started.
#[test]
#[ignore = "slow: runs cargo"]
fn the_alias_of_the_repository_works_inside_a_project() {
    let (repository, elsewhere) = (TempDir::new(), TempDir::new());
    let manifest = "[package]\nname = 'quipu'\nedition = '2024'\n[profile.quick]\ninherits = 'dev'\n[workspace]\n";
    let main = r#"fn main() { println!("{:?} {:?} {:?}", std::env::current_exe(), std::env::var("QUIPU_COMMAND"), std::env::args().skip(1).collect::<Vec<_>>()) }"#;
    for (name, text) in [
        (
            ".cargo/config.toml",
            include_str!("../../../../../.cargo/config.toml"),
        ),
        ("Cargo.toml", manifest),
        (
            "Cargo.lock",
            "version = 4\n[[package]]\nname = 'quipu'\nversion = '0.0.0'\n",
        ),
        ("src/main.rs", main),
    ] {
        fs::create_dir_all(repository.path(name).parent().unwrap()).unwrap();
        fs::write(repository.path(name), text).unwrap();
    }
    let cargo_quipu = |directory| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo
            .args(["quipu", "check", "--hint"])
            .current_dir(directory);
        let output = cargo
            .env("CARGO_TARGET_DIR", repository.path("target"))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };

    let expected = cargo_quipu(repository.path("."));
    for parent in [&repository, &elsewhere] {
        let mut new = command(parent, "new 4 --lang rust p");
        new.env("QUIPU_COMMAND", "cargo quipu");
        new.env("CARGO_MANIFEST_PATH", repository.path("Cargo.toml"));
        assert!(new.output().unwrap().status.success());

        assert!(
            parent
                .read("p/README.md")
                .contains("\ncargo quipu check --hint ")
        );
        assert_eq!(cargo_quipu(parent.path("p")), expected);
    }
}

#[test]
#[ignore = "needs python3"]
fn a_swap_that_cannot_create_its_key_is_not_told_to_retry() {
    let dir = TempDir::new();
    quipu(&dir, "new compare-and-swap --lang python p");
    let solution = quipu(&dir, "check p --solution").stdout;
    fs::write(dir.path("p/node.py"), solution.replace(", create=True", "")).unwrap();

    let outcome = quipu(&dir, "check p");
    assert!(
        outcome.line("Cause:").starts_with("Missing key: "),
        "{outcome:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn a_python_project_finds_its_runtime_with_a_safe_path() {
    let dir = TempDir::new();
    quipu(&dir, "new lost-update --lang python p");
    let output = command(&dir, "check p")
        .env("PYTHONSAFEPATH", "1")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("Cause: Lost update"), "{output:?}");
}

#[test]
fn a_challenge_has_a_maelstrom_command_for_each_official_run() {
    let dir = TempDir::new();
    let flags = |challenge: &str| {
        quipu(&dir, &format!("new {challenge} --lang js {challenge}"));
        let readme = dir.read(&format!("{challenge}/README.md"));
        let commands = readme
            .lines()
            .filter_map(|line| line.split_once(" --node-count "));
        commands
            .map(|(_, flags)| flags.to_owned())
            .collect::<Vec<_>>()
    };

    assert_eq!(
        flags("4"),
        ["3 --time-limit 20 --rate 100 --nemesis partition"]
    );
    let broadcast = "25 --time-limit 20 --rate 100 --latency 100";
    assert_eq!(
        flags("3d"),
        [broadcast, &format!("{broadcast} --nemesis partition")]
    );
    let txn = "2 --time-limit 20 --rate 1000 --concurrency 2n --consistency-models read-committed";
    assert_eq!(
        flags("6c"),
        [format!("{txn} --availability total --nemesis partition")]
    );
}

#[test]
fn hints_are_in_the_language_of_the_project() {
    let dir = TempDir::new();
    for (language, code) in [
        ("go", "map[string]int"),
        ("rust", "BTreeMap"),
        ("js", "Object.fromEntries"),
    ] {
        quipu(
            &dir,
            &format!("new shared-integer --lang {language} {language}"),
        );
        assert!(
            !quipu(&dir, &format!("check {language} --hint"))
                .stdout
                .contains(code)
        );
        assert!(
            quipu(&dir, &format!("check {language} --hint"))
                .stdout
                .contains(code)
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn a_solved_exercise_is_recorded_and_leads_to_the_next() {
    let dir = TempDir::new();
    quipu(&dir, "new 1 --lang python p");
    // An editor on Windows adds a byte order mark and carriage returns.
    let save = |name, text: &str| {
        fs::write(
            dir.path(name),
            format!("\u{feff}{}", text.replace('\n', "\r\n")),
        )
        .unwrap();
    };

    save("p/quipu.json", &dir.read("p/quipu.json"));
    save(
        "p/node.py",
        &dir.read("p/node.py")
            .replace(r#""echo": """#, r#""echo": event["echo"]"#),
    );

    let solved = quipu(&dir, "check p");
    assert!(
        solved.code == Some(0) && solved.stdout.contains("1 of 14 challenges"),
        "{solved:?}"
    );
    assert!(quipu(&dir, "new").stdout.contains("done  1 "));
    assert_eq!(quipu(&dir, "check p --next").code, Some(0));
    assert!(dir.path("challenge-2-python/node.py").exists());
}

#[test]
fn the_next_part_of_a_challenge_starts_with_the_learners_code() {
    let dir = TempDir::new();
    quipu(&dir, "new 3a --lang go p");
    fs::write(dir.path("p/main.go"), "my work").unwrap();
    assert_eq!(quipu(&dir, "check p --next").code, Some(0));
    assert_eq!(dir.read("challenge-3b-go/main.go"), "my work");
}

#[test]
#[ignore = "needs node"]
fn watch_checks_again_after_a_save_by_renaming() {
    let dir = TempDir::new();
    quipu(&dir, "new lost-update --lang js p");
    fs::write(dir.path("p/node.js"), "first mistake").unwrap();

    let mut watch = command(&dir, "check p --watch")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let (sender, lines) = mpsc::channel();
    let stdout = BufReader::new(watch.stdout.take().unwrap());
    std::thread::spawn(move || {
        stdout
            .lines()
            .try_for_each(|line| sender.send(line.unwrap()))
    });

    let shows = |text| {
        std::iter::from_fn(|| lines.recv_timeout(Duration::from_mins(1)).ok())
            .any(|line| line == text)
    };

    let first = shows("first mistake");
    fs::write(dir.path("p/draft"), "second mistake").unwrap();
    fs::rename(dir.path("p/draft"), dir.path("p/node.js")).unwrap();
    let second = shows("second mistake");
    watch.stdin.take().unwrap().write_all(b"q").unwrap();
    assert_eq!(
        (first, second, watch.wait().unwrap().code()),
        (true, true, Some(1))
    );
}

#[test]
fn sigterm_during_a_build_stops_the_compiler() {
    // This `cargo` records its process id, sends SIGTERM to `quipu check`, and keeps running.
    const CARGO: &str = r#"#!/bin/sh
        [ "$1" = --version ] && exit
        echo $$ > compiler.pid
        kill $PPID
        exec /bin/sleep 60
    "#;

    let dir = TempDir::new();
    fs::write(dir.path("cargo"), CARGO).unwrap();
    fs::set_permissions(dir.path("cargo"), fs::Permissions::from_mode(0o755)).unwrap();
    quipu(&dir, "new lost-update --lang rust p");

    let check = command(&dir, "check p")
        .env("PATH", dir.0.path())
        .env("XDG_CACHE_HOME", dir.path("cache"))
        .output()
        .unwrap();
    assert_eq!(check.status.code(), Some(143), "{check:?}");

    let compiler = Pid::from_raw(dir.read("p/compiler.pid").trim().parse().unwrap()).unwrap();
    assert!(
        test_kill_process(compiler).is_err(),
        "the compiler still runs"
    );
}

#[test]
#[ignore = "needs node"]
fn a_program_that_cannot_start_gets_a_cause_and_a_hint() {
    let dir = TempDir::new();
    quipu(&dir, "new lost-update --lang js p");
    fs::write(dir.path("p/node.js"), "export function node() {}").unwrap();
    let module = quipu(&dir, "check p --json").json();
    assert!(
        module["result"] == "does-not-build"
            && module["lines"].to_string().contains("plain script"),
        "{module}"
    );

    fs::remove_file(dir.path("p/node.js")).unwrap();
    assert!(
        quipu(&dir, "check p")
            .stdout
            .contains("p/node.js is missing")
    );
}
