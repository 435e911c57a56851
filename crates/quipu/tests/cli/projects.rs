//! `quipu new` and `quipu check`: the course in the terminal.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use quipu_lessons::task::{Exercise, Language};

use crate::{Ended, Folder};

/// Returns a command whose progress stays in the folder.
fn command(folder: &Folder, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command.args(words.split(' ')).current_dir(&folder.0).env("XDG_STATE_HOME", folder.path("state"));
    command
}

fn quipu(folder: &Folder, words: &str) -> Ended {
    let output = command(folder, words).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Ended { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

/// Checks that the starter builds and fails, and that the solution passes.
fn from_starter_to_solved(folder: &Folder, exercise: Exercise, language: Language) {
    let name = format!("{}-{}", exercise.id(), language.name());
    let created = quipu(folder, &format!("new {} --lang {} {name}", exercise.id(), language.name()));
    assert!(created.code == Some(0) && created.stdout.contains("\nMessages\n"), "{name}: {created:?}");
    let start = quipu(folder, &format!("check {name} --json"));
    assert!(start.code == Some(1) && start.json()["result"] == "failed", "{name}: {start:?}");

    let solution = quipu(folder, &format!("check {name} --solution"));
    if solution.code == Some(0) || matches!(exercise, Exercise::Task(_)) {
        fs::write(folder.path(&name).join(language.source_path()), solution.stdout).unwrap();
        let solved = quipu(folder, &format!("check {name}"));
        assert_eq!(solved.code, Some(0), "{name}: {solved:?}");
    }
}

#[test]
fn new_changes_no_file_and_suggests_names() {
    let folder = Folder::new();
    assert_eq!(quipu(&folder, "new or-set --lang py").code, Some(0));
    fs::write(folder.path("or-set-python/node.py"), "my work").unwrap();
    assert_eq!(quipu(&folder, "new cart --lang python or-set-python").code, Some(254));
    assert_eq!(folder.read("or-set-python/node.py"), "my work");

    assert!(quipu(&folder, "check or-set-python/runtime --hint").stdout.starts_with("Hint 1 of"));
    assert!(quipu(&folder, "check or-set-python --hint").stdout.contains("Hint 2 of"));
    assert!(quipu(&folder, "new gosip --lang go").stderr.contains("did you mean `gossip`?"));
    assert!(quipu(&folder, "check").stderr.contains("is not in a project"));
    let without_tools = command(&folder, "check or-set-python").env("PATH", "").output().unwrap();
    assert!(String::from_utf8_lossy(&without_tools.stderr).contains("install version 3.10"));
}

#[test]
#[ignore = "needs python3"]
fn a_solved_task_is_recorded_and_leads_to_the_next() {
    let folder = Folder::new();
    from_starter_to_solved(&folder, Exercise::all().next().unwrap(), Language::Python);
    assert!(quipu(&folder, "new").stdout.contains("done  lost-update"));
    assert_eq!(quipu(&folder, "check lost-update-python --next").code, Some(0));
    assert!(folder.path("stale-reads-python/node.py").exists());
}

#[test]
#[ignore = "needs node"]
fn watch_checks_again_after_a_save_by_renaming() {
    let folder = Folder::new();
    quipu(&folder, "new lost-update --lang js p");
    fs::write(folder.path("p/node.js"), "first mistake").unwrap();
    let mut watch =
        command(&folder, "check p --watch").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (sender, lines) = mpsc::channel();
    let stdout = BufReader::new(watch.stdout.take().unwrap());
    std::thread::spawn(move || stdout.lines().try_for_each(|line| sender.send(line.unwrap())));
    let shows = |text| {
        std::iter::from_fn(|| lines.recv_timeout(Duration::from_mins(1)).ok()).any(|line| line == text)
    };

    let first = shows("first mistake");
    fs::write(folder.path("p/draft"), "second mistake").unwrap();
    fs::rename(folder.path("p/draft"), folder.path("p/node.js")).unwrap();
    let second = shows("second mistake");
    watch.stdin.take().unwrap().write_all(b"q").unwrap();
    assert_eq!((first, second, watch.wait().unwrap().code()), (true, true, Some(1)));
}

#[test]
#[ignore = "run by the step projects"]
fn every_starter_fails_and_every_solution_passes() {
    for exercise in Exercise::all() {
        for language in Language::ALL {
            from_starter_to_solved(&Folder::new(), exercise, language);
        }
    }
}
