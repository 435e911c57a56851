//! Runs that released versions saved. Later releases must give them the same verdict, statistics and check results,
//! except for the correction in `remove_wrong_agreement`. Only the shrunk run is executed again.
//!
//! Each directory `tests/released/COMMIT` is a *set*: a run of a node's program, and one that `quipu explore` shrank.
//! A set never changes. This command records the set of the current commit:
//!
//! ```sh
//! QUIPU_RECORD=release cargo test -p quipu --test cli -- --include-ignored saved_runs
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;

use crate::{TempDir, run};

/// The files of a run that are kept: those that `quipu analyze` and `quipu replay` need.
const FILES: [&str; 3] = ["run.json", "history.jsonl", "results.json"];

fn released_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

fn copy_run(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in FILES.iter().filter(|file| from.join(file).exists()) {
        fs::copy(from.join(file), to.join(file)).unwrap();
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn saved_runs_are_checked_and_replayed_with_their_recorded_results() {
    if std::env::var("QUIPU_RECORD").is_ok_and(|what| what == "release") {
        record();
    }

    let mut runs = 0;
    for set in fs::read_dir(released_dir())
        .unwrap()
        .map(|set| set.unwrap().path())
    {
        for name in ["failed", "program"] {
            let dir = TempDir::new();
            copy_run(&set.join(name), &dir.path("run"));
            let mut recorded: Json = serde_json::from_str(&dir.read("run/results.json")).unwrap();
            remove_wrong_agreement(&mut recorded);

            for command in ["analyze run --out again --json", "replay run --json"] {
                let mut current = dir.quipu(command).json();
                // For a run in real time, `replay` prints the stored results as they are.
                if name == "program" && command.starts_with("replay") {
                    remove_wrong_agreement(&mut current);
                }

                for part in [
                    "valid?",
                    "workload",
                    "stats",
                    "reads",
                    "failure-kinds",
                    "faults",
                ] {
                    assert_eq!(
                        current[part],
                        recorded[part],
                        "{part} of `{command}`: {}",
                        set.join(name).display()
                    );
                }

                // Later releases have more options.
                for (option, value) in recorded["options"].as_object().unwrap() {
                    assert_eq!(
                        &current["options"][option], value,
                        "{option} of `{command}`"
                    );
                }
            }

            runs += 1;
        }
    }
    assert!(runs >= 2, "the sets are missing");
}

/// Removes a wrong result of earlier releases, which could report that the final reads agree although they differ.
fn remove_wrong_agreement(results: &mut Json) {
    let finals = results["workload"]["final-reads"].as_array().unwrap();
    if finals.iter().any(|read| *read != finals[0])
        && results["reads"]["final-reads-agree"]["valid?"] == true
    {
        results["reads"]
            .as_object_mut()
            .unwrap()
            .remove("final-reads-agree");
    }
}

/// Records two runs with the current `quipu`, as the set of the current commit.
fn record() {
    let dir = TempDir::new();
    let args = ["rev-parse", "--short=7", "HEAD"];
    let commit = run("git", &args, Path::new(env!("CARGO_MANIFEST_DIR"))).stdout;
    let set = released_dir().join(commit.trim());
    assert!(
        !set.exists(),
        "{} exists: a recorded set never changes",
        set.display()
    );

    let node = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../examples/nodes/swap_counter.py"
    );
    fs::copy(node, dir.path("counter.py")).unwrap();

    let load = "-w g-counter --node-count 2 --time-limit 1";
    dir.quipu(&format!(
        "test --bin ./counter.py {load} --rate 10 --quiet-time 1 --out program"
    ));
    dir.quipu(&format!("explore --node cas {load} --rate 60 --seeds 3000"));

    copy_run(&dir.path("program"), &set.join("program"));
    copy_run(&dir.path("store/g-counter/latest"), &set.join("failed"));
}
