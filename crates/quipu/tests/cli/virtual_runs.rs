//! Built-in nodes in virtual time: verdicts, files and repeated runs.

use crate::{Outcome, TempDir};

const TEST: &str = "test -w g-counter --node-count 3 --rate 100 --time-limit 5";

/// Returns a seed with which the node `cas` fails [`TEST`].
fn failing_seed(dir: &TempDir) -> u64 {
    let outcome = dir.quipu("explore --node cas --time-limit 5 --seeds 20 --shrink-runs 0 --json");
    outcome.json()["first-failure"].as_u64().unwrap()
}

#[test]
fn a_valid_run_exits_with_0_and_writes_all_its_files() {
    let dir = TempDir::new();
    let outcome = dir.quipu(&format!("{TEST} --nemesis partition --seed 3 --out run"));
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(
        outcome
            .stdout
            .lines()
            .last()
            .unwrap()
            .starts_with("Everything looks good!")
    );
    assert_eq!(outcome.stderr, "");

    let results: serde_json::Value = serde_json::from_str(&dir.read("run/results.json")).unwrap();
    assert_eq!(
        (&results["valid?"], &results["seed"]),
        (&true.into(), &3.into())
    );

    let history = dir.read("run/history.jsonl");
    let events = history
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let finals = events
        .filter(|event| event["final"] == true && event["type"] == "ok")
        .count();
    assert_eq!(finals, 3, "every worker reads once more");

    assert!(dir.read("run/index.html").contains("</html>"));
    for node in ["n0", "n1", "n2"] {
        assert!(
            dir.read(&format!("run/node-logs/{node}.log"))
                .contains("read_ok")
        );
    }
}

#[test]
fn an_invalid_run_exits_with_1_and_says_what_is_wrong() {
    let dir = TempDir::new();
    let seed = failing_seed(&dir);
    let plain = dir.quipu(&format!("{TEST} --node cas --seed {seed}"));
    assert_eq!(plain.code, Some(1), "{plain:?}");
    assert!(
        plain.line("workload").contains(" final reads "),
        "{plain:?}"
    );
    assert!(
        plain
            .stdout
            .lines()
            .last()
            .unwrap()
            .starts_with("Analysis invalid!")
    );

    let json = dir.quipu(&format!("{TEST} --node cas --seed {seed} --json"));
    assert_eq!(json.code, Some(1));
    let results = json.json();
    assert_eq!(
        (&results["valid?"], &results["workload"]["valid?"]),
        (&false.into(), &false.into())
    );
    assert_eq!(
        json.stdout,
        dir.read(&format!("store/g-counter/cas-{seed}/results.json"))
    );
}

#[test]
fn a_run_without_a_verdict_exits_with_2() {
    let dir = TempDir::new();
    let outcome = dir.quipu("test -w g-set --rate 0 --time-limit 1 --json");
    assert_eq!(outcome.code, Some(2), "{outcome:?}");
    assert_eq!(outcome.json()["valid?"], "unknown");
}

/// Every way to repeat a run gives the same history, byte for byte.
#[test]
fn a_run_can_be_replayed_from_its_directory_and_from_the_printed_command() {
    let dir = TempDir::new();
    let faults = "--nemesis partition,kill --loss 0.01 --latency 5 --latency-dist exponential";
    let outcome = dir.quipu(&format!(
        "{TEST} {faults} --seed 5 --node slots --lease 700 --out first"
    ));
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let first = dir.read("first/history.jsonl");
    let expect_same_history = |outcome: Outcome, out: &str| {
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
        assert!(
            dir.read(&format!("{out}/history.jsonl")) == first,
            "{out} has another history"
        );
    };

    let again = outcome.line("again").strip_prefix("quipu ").unwrap();
    expect_same_history(dir.quipu(&format!("{again} --out again")), "again");
    expect_same_history(dir.quipu("replay first --out replayed"), "replayed");
    expect_same_history(
        dir.quipu("replay first/run.json --story --out told"),
        "told",
    );

    let as_replay = again.replacen("test", "replay", 1);
    expect_same_history(
        dir.quipu(&format!("{as_replay} --out by-flags")),
        "by-flags",
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn several_tests_in_a_row_continue_with_the_next_seed_and_stop_at_the_first_failure() {
    let dir = TempDir::new();
    let outcome = dir.quipu("test --time-limit 1 --test-count 3 --seed 40 --out runs");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let heads: Vec<_> = outcome
        .stdout
        .lines()
        .filter(|line| line.starts_with("Test of `chain`"))
        .collect();
    assert_eq!(heads.len(), 3, "{outcome:?}");
    assert!(heads[2].ends_with("seed 42"));
    assert!(dir.path("runs/2/results.json").exists());

    let seed = failing_seed(&dir);
    let outcome = dir.quipu(&format!("{TEST} --node cas --seed {seed} --test-count 3"));
    assert_eq!(outcome.code, Some(1));
    assert_eq!(
        outcome
            .stdout
            .matches("Test of `cas` with the g-counter workload")
            .count(),
        1
    );
}

#[test]
#[cfg(feature = "server")]
fn the_nodes_with_the_servers_store_survive_partitions_and_kills() {
    let dir = TempDir::new();
    for node in ["store -w pn-counter", "store-set -w or-set"] {
        let faults = "--nemesis partition,kill --nemesis-interval 2 --time-limit 10";
        let outcome = dir.quipu(&format!(
            "test --node {node} --node-count 3 {faults} --seed 1"
        ));
        assert_eq!(outcome.code, Some(0), "{outcome:?}");
    }
}
