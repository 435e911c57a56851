//! Projects under the commands that run nodes, and `quipu check` on a machine that gets in its way.

use std::time::Duration;
use std::{fs, thread};

use rustix::process::{Pid, Signal, kill_process};

use super::{command, quipu};
use crate::{TempDir, run};

#[test]
#[ignore = "needs node"]
fn every_command_in_a_project_runs_its_node() {
    let dir = TempDir::new();
    quipu(&dir, "new 4 --lang js p");
    let inside = |args: &str| {
        let args: Vec<_> = args.split(' ').collect();
        run(env!("CARGO_BIN_EXE_quipu"), &args, dir.path("p/runtime"))
    };

    for args in [
        "test --time-limit 2 --quiet-time 0",
        "explore --virtual --time-limit 1 --seeds 1 --shrink-runs 0",
        "replay --time-limit 1 --seed 1",
        "search",
        "challenge 4",
    ] {
        let outcome = inside(args);
        assert_eq!(outcome.code, Some(1), "{args}: {outcome:?}");
        let output = outcome.stderr + &outcome.stdout;
        assert!(
            output.contains("your project's `../node.js`"),
            "{args}: {output}"
        );
    }
    for args in ["test --node chain --time-limit 5 --seed 1", "challenge"] {
        assert_eq!(inside(args).code, Some(0), "{args}");
    }
}

#[test]
#[ignore = "needs python3"]
fn bin_takes_a_project_or_its_node_file() {
    let dir = TempDir::new();
    quipu(&dir, "new 1 --lang python p");

    for bin in ["p", "p/node.py", "python3 -w echo -- p/node.py"] {
        let outcome = quipu(
            &dir,
            &format!("test --json --nodes 2 --time-limit 2 --virtual --bin {bin}"),
        );
        assert_eq!(outcome.code, Some(1), "{outcome:?}");

        let options = &outcome.json()["options"];
        assert_eq!(options["workload"], "echo", "{options}");
        assert_eq!(options["node_count"], 2, "{options}");
    }
}

#[test]
#[ignore = "needs python3"]
fn an_unwritable_directory_gives_no_verdict() {
    let dir = TempDir::new();
    quipu(&dir, "new 1 --lang python challenge");
    quipu(&dir, "new lost-update --lang python task");
    // A path below a file is unwritable for root too.
    fs::write(dir.path("store"), "").unwrap();

    let mut checks = vec![command(&dir, "check challenge --json")];
    for variable in ["XDG_CACHE_HOME", "TMPDIR"] {
        let mut check = command(&dir, "check task --json");
        check.env(variable, dir.path("store/below"));
        checks.push(check);
    }

    for mut check in checks {
        let output = check.output().unwrap();
        assert_eq!(output.status.code(), Some(254), "{output:?}");
        assert!(output.stdout.is_empty(), "{output:?}");
    }
}

#[test]
#[ignore = "needs python3"]
#[expect(clippy::disallowed_methods, reason = "waits for a process")]
fn an_interrupted_check_leaves_no_temporary_files() {
    let dir = TempDir::new();
    quipu(&dir, "new 4 --lang python p");
    let started = dir.path("started");
    let node = format!(
        "open('{}', 'w').close()\nfor _ in range(10**8): pass\n",
        started.display()
    );
    fs::write(dir.path("p/node.py"), node).unwrap();
    fs::create_dir(dir.path("tmp")).unwrap();

    let mut check = command(&dir, "check p")
        .env("TMPDIR", dir.path("tmp"))
        .spawn()
        .unwrap();
    while !started.exists() {
        assert!(check.try_wait().unwrap().is_none(), "no node has started");
        thread::sleep(Duration::from_millis(10));
    }
    kill_process(Pid::from_child(&check), Signal::INT).unwrap();

    assert_eq!(check.wait().unwrap().code(), Some(130));
    assert_eq!(fs::read_dir(dir.path("tmp")).unwrap().count(), 0);
}
