//! `quipu new` and `quipu check`: the course in the terminal.

mod exercises;

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use crate::{Ended, Folder};

/// Returns a command whose progress stays in the folder.
fn command(folder: &Folder, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command
        .args(words.split(' '))
        .current_dir(&folder.0)
        .env("XDG_STATE_HOME", folder.path("state"));
    command
}

fn quipu(folder: &Folder, words: &str) -> Ended {
    let output = command(folder, words).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Ended {
        code: output.status.code(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    }
}

#[test]
fn new_changes_no_file_and_suggests_names() {
    let folder = Folder::new();
    assert_eq!(quipu(&folder, "new or-set --lang py").code, Some(0));
    fs::write(folder.path("or-set-python/node.py"), "my work").unwrap();
    assert_eq!(
        quipu(&folder, "new cart --lang python or-set-python").code,
        Some(254)
    );
    assert_eq!(folder.read("or-set-python/node.py"), "my work");

    assert!(
        quipu(&folder, "check or-set-python/runtime --hint")
            .stdout
            .starts_with("Hint 1 of")
    );
    assert!(
        quipu(&folder, "check or-set-python --hint")
            .stdout
            .contains("Hint 2 of")
    );
    assert!(
        quipu(&folder, "new gosip --lang go")
            .stderr
            .contains("did you mean `gossip`?")
    );
    assert!(
        quipu(&folder, "check")
            .stderr
            .contains("is not in a project")
    );
    let without_tools = command(&folder, "check or-set-python")
        .env("PATH", "")
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&without_tools.stderr).contains("install version 3.10"));
}

#[test]
fn hints_are_in_the_language_of_the_project() {
    let folder = Folder::new();
    for (language, code) in [
        ("go", "map[string]int"),
        ("rust", "BTreeMap"),
        ("js", "Object.fromEntries"),
    ] {
        quipu(
            &folder,
            &format!("new shared-integer --lang {language} {language}"),
        );
        assert!(
            !quipu(&folder, &format!("check {language} --hint"))
                .stdout
                .contains(code)
        );
        assert!(
            quipu(&folder, &format!("check {language} --hint"))
                .stdout
                .contains(code)
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn a_solved_exercise_is_recorded_and_leads_to_the_next() {
    let folder = Folder::new();
    quipu(&folder, "new 1 --lang python p");
    // An editor on Windows adds a byte order mark and carriage returns.
    let save = |name, text: &str| {
        fs::write(
            folder.path(name),
            format!("\u{feff}{}", text.replace('\n', "\r\n")),
        )
        .unwrap();
    };
    save("p/quipu.json", &folder.read("p/quipu.json"));
    save(
        "p/node.py",
        &folder
            .read("p/node.py")
            .replace(r#""echo": """#, r#""echo": event["echo"]"#),
    );

    let solved = quipu(&folder, "check p");
    assert!(
        solved.code == Some(0) && solved.stdout.contains("1 of 14 challenges"),
        "{solved:?}"
    );
    assert!(quipu(&folder, "new").stdout.contains("done  1 "));
    assert_eq!(quipu(&folder, "check p --next").code, Some(0));
    assert!(folder.path("challenge-2-python/node.py").exists());
}

#[test]
fn the_next_part_of_a_challenge_starts_with_the_learners_code() {
    let folder = Folder::new();
    quipu(&folder, "new 3a --lang go p");
    fs::write(folder.path("p/main.go"), "my work").unwrap();
    assert_eq!(quipu(&folder, "check p --next").code, Some(0));
    assert_eq!(folder.read("challenge-3b-go/main.go"), "my work");
}

#[test]
#[ignore = "needs node"]
fn watch_checks_again_after_a_save_by_renaming() {
    let folder = Folder::new();
    quipu(&folder, "new lost-update --lang js p");
    fs::write(folder.path("p/node.js"), "first mistake").unwrap();
    let mut watch = command(&folder, "check p --watch")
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
    fs::write(folder.path("p/draft"), "second mistake").unwrap();
    fs::rename(folder.path("p/draft"), folder.path("p/node.js")).unwrap();
    let second = shows("second mistake");
    watch.stdin.take().unwrap().write_all(b"q").unwrap();
    assert_eq!(
        (first, second, watch.wait().unwrap().code()),
        (true, true, Some(1))
    );
}

#[test]
#[ignore = "needs node"]
fn a_program_that_cannot_start_gets_cause_and_cure() {
    let folder = Folder::new();
    quipu(&folder, "new lost-update --lang js p");
    fs::write(folder.path("p/node.js"), "export function node() {}").unwrap();
    let module = quipu(&folder, "check p --json").json();
    assert!(
        module["result"] == "does-not-build"
            && module["lines"].to_string().contains("plain script"),
        "{module}"
    );

    fs::remove_file(folder.path("p/node.js")).unwrap();
    assert!(
        quipu(&folder, "check p")
            .stdout
            .contains("p/node.js is missing")
    );
}
