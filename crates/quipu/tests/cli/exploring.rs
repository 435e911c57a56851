//! `quipu explore`: failure rates, the shortest failing run, and its JSON.

use crate::TempDir;

#[test]
#[ignore = "slow: many seeds"]
fn the_failure_of_cas_is_found_and_shrunk_to_one_add_and_one_read() {
    let dir = TempDir::new();
    let outcome = dir.quipu("explore --node cas -w g-counter --seeds 20 --out shrunk");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(outcome.line("failed").contains(" of 20 = "));
    assert!(
        outcome
            .stdout
            .contains("stale: adds are missing from a final read")
    );
    assert!(
        outcome
            .stdout
            .contains("shrunk to 2 operations, 2 nodes, 0 faults"),
        "{outcome:?}"
    );
    assert!(
        outcome.stdout.contains(" to add 1"),
        "the story begins with the add: {outcome:?}"
    );
    assert!(
        outcome.stdout.contains(" read 0, but the sum should be 1"),
        "{outcome:?}"
    );

    let again = outcome.line("again").strip_prefix("quipu ").unwrap();
    let replayed = dir.quipu(&format!("{again} --out replayed"));
    assert_eq!(replayed.code, Some(1), "{replayed:?}");
    assert_eq!(
        dir.read("replayed/history.jsonl"),
        dir.read("shrunk/history.jsonl")
    );
    assert!(
        replayed.stdout.contains(" read 0, but the sum should be 1"),
        "the replay prints the same story"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn the_first_failing_seed_is_given_with_its_command() {
    let dir = TempDir::new();
    let outcome = dir.quipu("explore --node cas --time-limit 5 --seeds 20 --shrink-runs 0");
    let (_, command) = outcome.line("first").split_once(": quipu ").unwrap();
    let alone = dir.quipu(command);
    assert_eq!(alone.code, Some(1), "`quipu {command}`: {alone:?}");
}

#[test]
#[ignore = "slow: many seeds"]
fn the_json_of_an_exploration_is_one_document() {
    let dir = TempDir::new();
    let failing = dir.quipu("explore --node cas --time-limit 5 --seeds 20 --json --out shrunk");
    assert_eq!(failing.code, Some(1));

    let found = failing.json();
    assert_eq!(found["seeds"], 20);
    let failures = found["failures"].as_u64().unwrap();
    assert!(
        (1..20).contains(&failures),
        "cas fails often, and not always: {failures}"
    );
    assert_eq!(
        (
            &found["shortest"]["operations"],
            &found["shortest"]["nodes"]
        ),
        (&2.into(), &2.into())
    );
    assert_eq!(found["shortest"]["results"]["valid?"], false);
    assert_eq!(found["shortest"]["folder"], "shrunk");

    let right = dir.quipu(
        "explore --node chain --time-limit 5 --seeds 20 --nemesis partition --strict --json",
    );
    assert_eq!(right.code, Some(0));
    let found = right.json();
    assert_eq!(
        (&found["failures"], found["shortest"].is_null()),
        (&0.into(), true)
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn the_same_seeds_give_the_same_exploration_on_any_number_of_cores() {
    let dir = TempDir::new();
    let explore_with_jobs = |jobs| {
        let command = "explore --node keys --time-limit 5 --seeds 20 --shrink-runs 0 --json";
        dir.quipu(&format!("{command} --jobs {jobs}")).json()
    };
    assert_eq!(explore_with_jobs(1), explore_with_jobs(3));
}

#[test]
#[ignore = "slow: many seeds"]
fn each_kind_of_failure_has_a_seed_and_a_wrong_answer_is_shrunk_before_unavailability() {
    let dir = TempDir::new();
    let test = "--node gossip --node-count 3 --nemesis kill --nemesis-interval 1 --rate 10 --time-limit 3 --availability 1";
    let explore = |seed| format!("explore {test} --seed {seed} --seeds 20 --shrink-runs 20");
    let starts_unavailable = |seed| {
        let found = dir.quipu(&format!("{} --json", explore(seed))).json();
        (found["first-failure"] != found["first-wrong-answer"]).then_some((seed, found))
    };
    let (first, found) = (0..10).find_map(starts_unavailable).unwrap();

    let kinds = found["failure-kinds"].as_array().unwrap();
    assert_eq!(kinds[0]["unavailability"], false, "{found}");
    assert_eq!(found["shortest"]["kind"], kinds[0]["kind"], "{found}");
    assert_eq!(found["shortest"]["seed"], found["first-wrong-answer"]);

    let summary = dir.quipu(&explore(first));
    for entry in kinds {
        let kind = entry["kind"].as_str().unwrap();
        let seed = &entry["seed"];
        let line = format!("{}   {kind} (first: seed {seed})", entry["runs"]);
        assert!(summary.stdout.contains(&line), "{line}: {summary:?}");

        let alone = dir
            .quipu(&format!("test {test} --seed {seed} --json"))
            .json();
        assert!(
            alone["failure-kinds"].to_string().contains(kind),
            "seed {seed}"
        );
    }
}
