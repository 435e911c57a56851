//! Runs that released versions saved. Every later release judges them and repeats them as then.
//!
//! `tests/released/COMMIT` has a run of a program, and one that `quipu explore` shortened. A set never changes. This
//! records the current program:
//!
//! ```sh
//! QUIPU_RECORD=release cargo test -p quipu --test cli saved_runs
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;

use crate::{Folder, run};

/// The files of a run that are kept. The others follow from them.
const FILES: [&str; 3] = ["run.json", "history.jsonl", "results.json"];

fn sets() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released")
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in FILES.iter().filter(|file| from.join(file).exists()) {
        fs::copy(from.join(file), to.join(file)).unwrap();
    }
}

#[test]
fn saved_runs_are_judged_and_repeated_as_then() {
    if std::env::var("QUIPU_RECORD").is_ok_and(|what| what == "release") {
        record();
    }
    let mut runs = 0;
    for set in fs::read_dir(sets()).unwrap().map(|set| set.unwrap().path()) {
        for name in ["failed", "program"] {
            let folder = Folder::new();
            copy(&set.join(name), &folder.path("run"));
            let mut then: Json = serde_json::from_str(&folder.read("run/results.json")).unwrap();
            correct(&mut then);
            for command in ["analyze run --out again --json", "replay run --json"] {
                let mut now = folder.quipu(command).json();
                // For a run in real time, `replay` prints the stored results as they are.
                if name == "program" && command.starts_with("replay") {
                    correct(&mut now);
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
                        now[part],
                        then[part],
                        "{part} of `{command}`: {}",
                        set.join(name).display()
                    );
                }
                // Later releases have more options.
                for (option, value) in then["options"].as_object().unwrap() {
                    assert_eq!(&now["options"][option], value, "{option} of `{command}`");
                }
            }
            runs += 1;
        }
    }
    assert!(runs >= 2, "the sets are missing");
}

/// Removes a wrong result: releases reported that final reads agree even if a wrong one differed.
fn correct(results: &mut Json) {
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

fn record() {
    let folder = Folder::new();
    let words = ["rev-parse", "--short=7", "HEAD"];
    let commit = run("git", &words, Path::new(env!("CARGO_MANIFEST_DIR"))).stdout;
    let set = sets().join(commit.trim());
    assert!(
        !set.exists(),
        "{} exists: a recorded set never changes",
        set.display()
    );
    let node = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../examples/nodes/swap_counter.py"
    );
    fs::copy(node, folder.path("counter.py")).unwrap();
    let load = "-w g-counter --node-count 2 --time-limit 1";
    folder.quipu(&format!(
        "test --bin ./counter.py {load} --rate 10 --quiet-time 1 --out program"
    ));
    folder.quipu(&format!("explore --node cas {load} --rate 60 --seeds 3000"));
    copy(&folder.path("program"), &set.join("program"));
    copy(&folder.path("store/g-counter/latest"), &set.join("failed"));
}
