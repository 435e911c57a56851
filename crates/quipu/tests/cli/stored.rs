//! Stored runs: `quipu analyze`, the index of runs, recorded messages and older files. Also `quipu demo`.

use std::fs;
use std::process::Command;

use serde_json::Value as Json;

use crate::TempDir;

#[test]
#[ignore = "slow: long simulation"]
fn analyzing_a_stored_run_gives_its_original_results() {
    let dir = TempDir::new();
    let faults = "--node-count 3 --rate 50 --time-limit 5 --nemesis-interval 2 --strict";
    for (test, code) in [
        ("-w lin-kv --node stale-kv --nemesis partition --seed 1", 1),
        (
            "-w txn-list-append --node stale-txn --nemesis pause --seed 1",
            1,
        ),
        (
            "-w txn-rw-register --node txn --nemesis partition --consistency-models read-committed --seed 1",
            0,
        ),
        ("-w cart --nemesis partition,kill --seed 3", 0),
    ] {
        let ran = dir.quipu(&format!("test {test} {faults} --json"));
        assert_eq!(ran.code, Some(code), "{ran:?}");

        let again = dir.quipu("analyze store/latest --json");
        assert_eq!(again.code, Some(code), "{again:?}");
        let ran = ran.json();
        let again = again.json();
        for part in [
            "valid?",
            "workload",
            "stats",
            "reads",
            "failure-kinds",
            "options",
            "faults",
            "latency-ms",
        ] {
            assert_eq!(again[part], ran[part], "{test}: {part}");
        }

        assert!(
            dir.read("store/latest/analysis/index.html")
                .contains("</html>")
        );
    }

    // The run itself must stay as it was.
    let refused = dir.quipu("analyze store/latest --out store/cart/latest");
    assert_eq!(refused.code, Some(254), "{refused:?}");
    assert!(
        refused.stderr.contains("is the run's own directory"),
        "{refused:?}"
    );
}

#[test]
fn a_history_of_maelstrom_is_checked_and_a_broken_one_explained() {
    let dir = TempDir::new();
    let events = r"{:type :invoke, :process 0, :f :generate, :time 1}
{:type :ok, :process 0, :f :generate, :value 7, :time 2}
{:type :invoke, :process 0, :f :generate, :time 3}
{:type :ok, :process 0, :f :generate, :value 7, :time 4}";
    fs::write(dir.path("history.edn"), events).unwrap();

    let outcome = dir.quipu("analyze history.edn");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert_eq!(outcome.line("workload"), "1 duplicate id, e.g. 7 (2 times)");
    assert!(
        outcome
            .stdout
            .starts_with("Test of `history.edn` with the unique-ids workload\n"),
        "{outcome:?}"
    );
    assert!(
        outcome
            .stdout
            .lines()
            .last()
            .unwrap()
            .starts_with("Analysis invalid!")
    );

    fs::write(dir.path("history.edn"), format!("{events}\n{{:type")).unwrap();
    let outcome = dir.quipu("analyze history.edn");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert_eq!(
        outcome.stderr,
        "warning: the history is truncated; skipping the incomplete line 5\n"
    );

    fs::write(dir.path("history.edn"), format!("{events}\n{{:type]")).unwrap();
    let outcome = dir.quipu("analyze history.edn");
    assert_eq!(outcome.code, Some(254), "{outcome:?}");
    assert_eq!(
        outcome.stderr,
        "error: cannot analyze history.edn: line 5, column 7: `]` does not match\n"
    );
}

#[test]
fn a_history_may_come_from_stdin() {
    let dir = TempDir::new();
    let events = "0\t:invoke\t:txn\t[[:append 1 1]]\n0\t:ok\t:txn\t[[:append 1 1]]\n";
    fs::write(dir.path("printed"), events).unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    let stdin = fs::File::open(dir.path("printed")).unwrap();
    let output = command
        .args(["analyze", "-"])
        .stdin(stdin)
        .current_dir(&dir.0)
        .output()
        .unwrap();

    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(
        stdout.starts_with("Test of `stdin` with the txn-list-append workload\n"),
        "{stdout}"
    );
    assert!(
        stdout.contains("\nmodel        strict-serializable (assumed, "),
        "{stdout}"
    );
    assert!(dir.path("analysis/index.html").exists());
}

#[test]
fn the_store_lists_its_runs_and_links_to_the_newest() {
    let dir = TempDir::new();
    for test in [
        "-w echo --seed 1",
        "-w g-counter --seed 2",
        "-w echo --seed 3",
    ] {
        assert_eq!(
            dir.quipu(&format!("test {test} --time-limit 1")).code,
            Some(0)
        );
    }

    let link = |name: &str| {
        fs::read_link(dir.path(name))
            .unwrap()
            .to_str()
            .unwrap()
            .to_owned()
    };
    assert_eq!(link("store/latest"), "echo/echo-3");
    assert_eq!(link("store/current"), "echo/echo-3");
    assert_eq!(link("store/echo/latest"), "echo-3");
    assert_eq!(link("store/g-counter/latest"), "chain-2");

    let page = dir.read("store/index.html");
    let paths = ["echo/echo-1", "echo/echo-3", "g-counter/chain-2"];
    for path in paths {
        assert!(
            page.contains(&format!("href='{path}/index.html'")),
            "{path}"
        );
    }
    assert!(page.contains("3 runs, 3 valid."));
}

#[test]
fn every_message_is_recorded_with_its_fate() {
    let dir = TempDir::new();
    let test = "test -w broadcast --node-count 3 --rate 50 --time-limit 5 --loss 0.2 --duplicate 0.2 --seed 1 --out run";
    assert_eq!(dir.quipu(test).code, Some(0));

    let results: Json = serde_json::from_str(&dir.read("run/results.json")).unwrap();
    let messages = dir.read("run/messages.jsonl");
    let messages: Vec<Json> = messages
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(results["net"]["all"]["send-count"], messages.len());

    let with_fate = |fate: &str| {
        messages
            .iter()
            .filter(|message| message["fate"] == fate)
            .collect::<Vec<_>>()
    };
    assert!(
        with_fate("lost").iter().all(
            |message| message["lost"] == "loss" && message["received"] == serde_json::json!([])
        )
    );
    assert!(
        with_fate("duplicated")
            .iter()
            .all(|message| message["received"].as_array().unwrap().len() == 2)
    );
    assert!(
        !with_fate("lost").is_empty()
            && !with_fate("duplicated").is_empty()
            && !with_fate("delivered").is_empty()
    );

    let request = messages
        .iter()
        .find(|message| message["body"]["type"] == "broadcast")
        .unwrap();
    assert!(
        request["src"].as_str().unwrap().starts_with('c') && request["body"]["message"].is_u64()
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn the_demonstration_passes_with_a_line_for_each_workload() {
    let dir = TempDir::new();
    let outcome = dir.quipu("demo");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let valid = outcome
        .stdout
        .lines()
        .filter(|line| line.starts_with("valid "))
        .count();
    assert!(valid >= 14, "{outcome:?}");
    assert!(
        outcome
            .stdout
            .contains(&format!("\n{valid} of {valid} workloads are valid: ")),
        "{outcome:?}"
    );

    assert_eq!(
        fs::read_dir(&dir.0).unwrap().count(),
        0,
        "it writes no files"
    );
}

#[test]
fn a_saved_run_without_some_options_takes_their_defaults() {
    let dir = TempDir::new();
    assert_eq!(
        dir.quipu("test --time-limit 1 --seed 4 --out run").code,
        Some(0)
    );

    let mut saved: Json = serde_json::from_str(&dir.read("run/run.json")).unwrap();
    let options = saved["options"].as_object_mut().unwrap();
    let newer = [
        "key_count",
        "max_txn_length",
        "max_writes_per_key",
        "max_delta",
        "consistency_models",
        "hop",
        "skew",
        "read_share",
        "idle_nodes",
        "max_operations",
    ];
    for name in newer
        .into_iter()
        .chain(["node_availability", "time_spread"])
    {
        assert!(options.remove(name).is_some(), "{name}");
    }

    fs::write(dir.path("old.json"), saved.to_string()).unwrap();
    let outcome = dir.quipu("replay old.json --out again");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert_eq!(
        dir.read("again/history.jsonl"),
        dir.read("run/history.jsonl")
    );
}
