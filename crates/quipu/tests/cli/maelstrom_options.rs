//! Maelstrom's command lines, and the warnings about options without effect.

use serde_json::json;

use crate::{TempDir, run};

const QUIPU: &str = env!("CARGO_BIN_EXE_quipu");

#[test]
#[ignore = "slow: starts many processes"]
fn a_command_line_with_every_option_of_maelstrom_runs() {
    let dir = TempDir::new();
    std::fs::write(dir.path("names"), "a\n").unwrap();
    let unused = "--username me --password -secret --ssh-private-key key --strict-host-key-checking --no-ssh \
                  --leave-db-running --logging-json --topology line --key-count 3 --max-txn-length 2 \
                  --max-writes-per-key 2 --consistency-models serializable";
    let line = format!(
        "test -w lin-kv node --workload echo --node n1 --nodes-file names -n c --node-count 5 --concurrency 2n \
         --time-limit 9 --time-limit 1 --rate 20d --availability 1/4 --nemesis-interval 1/2 --latency 1 \
         --latency-dist uniform --log-stderr --log-net-send --log-net-recv --test-count 1 {unused} echo --json"
    );
    let mut args: Vec<_> = line.split(' ').collect();
    args.extend([
        "--bin",
        QUIPU,
        "--nodes",
        "x, y",
        "--nemesis",
        "partition , slow, partition",
    ]);

    let outcome = run(QUIPU, &args, &dir.0);
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    let results = outcome.json();
    let options = [
        "time_limit",
        "rate",
        "availability",
        "nemesis_interval",
        "nemesis",
    ];
    assert_eq!(
        json!(options.map(|name| &results["options"][name])),
        json!([1, 20.0, 0.25, 0.5, ["partition", "slow"]])
    );
    let command = results["command"].as_str().unwrap();
    assert!(command.contains("--nodes a,x,y,n1,c "), "{command}");

    for flag in unused.split(' ').filter(|word| word.starts_with("--")) {
        assert!(
            outcome
                .stderr
                .contains(&format!("warning: {flag} has no effect")),
            "{flag}: {outcome:?}"
        );
    }
    assert!(!format!("{outcome:?}").contains("secret"));
}

#[test]
#[ignore = "slow: starts many processes"]
fn only_options_without_effect_get_a_warning() {
    let dir = TempDir::new();
    for (args, warning) in [
        ("test -w broadcast --topology line --fanout 2", ""),
        ("test --node cas --fence fresh", ""),
        (
            "test --fence fresh",
            "--fence has no effect, because the node chain",
        ),
        (
            "test --topology grid",
            "--topology has no effect, because the workload g-counter",
        ),
        (
            "test --nemesis-interval 3",
            "--nemesis-interval has no effect",
        ),
        ("test --rate 2 --rate 3", "an earlier --rate has no effect"),
        (
            "test --node n1 --node gossip",
            "the names of the nodes have no effect",
        ),
        ("explore --seeds 1 --no-ssh", "--no-ssh has no effect"),
        (
            "explore --seeds 1 --shrink-runs 0 --out run",
            "--out has no effect",
        ),
    ] {
        let outcome = dir.quipu(&format!("{args} --time-limit 2 --seed 1"));
        assert_eq!(outcome.code, Some(0), "{args}: {outcome:?}");

        let warnings = outcome.stderr.matches("warning: ").count();
        assert_eq!(
            warnings,
            usize::from(!warning.is_empty()),
            "{args}: {outcome:?}"
        );
        assert!(outcome.stderr.contains(warning), "{args}: {outcome:?}");
    }
}

#[test]
fn a_number_after_n_names_one_node_and_gets_a_hint() {
    let dir = TempDir::new();
    for (flags, has_hint) in [
        ("-n 5", true),
        ("-n 5 --node-count 1", false),
        ("-n 5 -n 6", false),
        ("-n five", false),
    ] {
        let outcome = dir.quipu(&format!("test -w echo --time-limit 1 --seed 1 {flags}"));
        assert_eq!(outcome.code, Some(0), "{flags}: {outcome:?}");
        let hint = "for 5 nodes, use --node-count 5";
        assert_eq!(outcome.stderr.contains(hint), has_hint, "{outcome:?}");
    }
}
