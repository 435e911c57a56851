//! The causes that a failed run of an external program reports.

use std::fs;

use crate::TempDir;

#[test]
#[ignore = "needs python3"]
fn a_counter_that_reads_old_states_gets_the_stale_read_as_its_cause() {
    let dir = TempDir::new();
    let program = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../examples/nodes/swap_counter.py"
    );
    let options =
        "-w g-counter --node-count 3 --rate 50 --time-limit 1 --quiet-time 0.5 --seq-kv adversary";
    let outcome = dir.quipu(&format!("test {options} --out run --bin {program}"));

    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let cause = outcome.line("cause");
    assert!(cause.contains("Stale read: seq-kv "), "{outcome:?}");
    assert_eq!(outcome.line("lesson"), "quipu learn stale-reads");

    let page = dir.read("run/index.html");
    assert!(page.contains("Why it failed") && page.contains("class='message stale decisive'"));

    let again = dir.quipu("replay run --story");
    assert_eq!(again.code, Some(1), "{again:?}");
    assert!(
        again.stdout.contains(" has already set it to "),
        "the story is built from the saved run: {again:?}"
    );
    assert!(
        again.stdout.contains(&format!("Cause: {cause}.")),
        "{again:?}"
    );
    assert!(
        again.line("again").starts_with("quipu test -w g-counter"),
        "{again:?}"
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_run_in_real_time_is_shown_with_its_verdict_reasons_and_story_and_is_copied() {
    let dir = TempDir::new();
    let node = format!("--bin {} node echo", env!("CARGO_BIN_EXE_quipu"));
    let load = "--node-count 1 --rate 100 --time-limit 1 --quiet-time 0 --availability 1";
    let tested = dir.quipu(&format!("test {load} --out run {node}"));
    assert!(tested.stderr.contains("default is -w lin-kv"), "{tested:?}");

    let expect = |args: &str, step: &str| {
        let outcome = dir.quipu(&format!("replay {args} --story"));
        assert_eq!((outcome.code, &*outcome.stderr), (tested.code, ""));
        assert_eq!(outcome.stdout.lines().last(), tested.stdout.lines().last());
        assert!(outcome.line("  1.").contains(step), "{outcome:?}");

        let reason = format!("reason       {}", tested.line("availability"));
        assert!(outcome.stdout.contains(&reason), "{outcome:?}");
    };
    expect("run --out ./run", "client c");
    expect("run --out copy", "client c");
    for file in ["index.html", "history.jsonl", "node-logs/n0.log"] {
        assert_eq!(
            dir.read(&format!("copy/{file}")),
            dir.read(&format!("run/{file}"))
        );
    }

    // Saved results may lack the reasons, and `quipu analyze` saves no messages.
    let older = dir.read("copy/results.json").replace("reasons", "other");
    fs::write(dir.path("copy/results.json"), older).unwrap();
    fs::remove_file(dir.path("copy/messages.jsonl")).unwrap();
    expect("copy", "process 0 asks n0");
}

#[test]
fn a_saved_cause_without_a_lesson_recommends_none() {
    let dir = TempDir::new();
    let results = r#"{"valid?": false, "causes": [{"sentence": "No reply", "lesson": ""}]}"#;
    fs::create_dir(dir.path("run")).unwrap();
    fs::write(dir.path("run/results.json"), results).unwrap();

    let outcome = dir.quipu("replay run");
    assert_eq!(outcome.line("Possible cause:"), "No reply.");
    assert!(!outcome.stdout.contains("quipu learn"), "{outcome:?}");
}

/// Runs `mistaken_counter.py` with a mistake, and returns the first cause that is reported. Checks that the summary and
/// the page show the log of a node that the cause names.
fn cause_of(dir: &TempDir, mistake: &str, options: &str) -> String {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/mistaken_counter.py");
    let load = "-w g-counter --rate 100 --time-limit 1 --quiet-time 1 --latency 20 --seed 1";
    let checks = "--strict --node-availability 0.95";
    let outcome = dir.quipu(&format!(
        "test {load} {checks} {options} --out run --bin python3 -- {program} {mistake}"
    ));
    assert_eq!(outcome.code, Some(1), "{mistake}: {outcome:?}");

    // Other bugs leave the same trace as these.
    let is_ambiguous = ["blocks", "drops-answers", "no-reply", "floats"].contains(&mistake);
    let cause = outcome
        .line(if is_ambiguous { "possible" } else { "cause" })
        .to_owned();

    // The log belongs to a node that the cause names, and the page shows it too.
    let node = outcome
        .line("stderr")
        .trim_start_matches("the last lines of ")
        .trim_end_matches("'s log:");
    assert!(
        cause.contains(node) && outcome.stdout.contains(&format!("    {node} got ")),
        "{mistake}: {outcome:?}"
    );

    assert!(
        outcome.stdout.contains("  1. ") && outcome.stdout.contains(" asks n"),
        "{mistake}: {outcome:?}"
    );

    let page = dir.read("run/index.html");
    assert!(
        page.contains("Why it failed") && page.contains(&format!("{node} got ")),
        "{mistake}"
    );
    cause
}

#[test]
#[ignore = "needs python3"]
fn common_mistakes_are_named_in_virtual_time() {
    let dir = TempDir::new();
    for (mistake, expected) in [
        ("ignores", "Failed compare-and-swap ignored: "),
        ("gives-up", "Gave up too early: "),
        ("sleeps", "Stalled after a failed compare-and-swap: "),
        ("reads-forever", "Endless retries: after lin-kv refused "),
        ("no-reread", "Retry without rereading: "),
        ("no-create", "lacks create_if_not_exists"),
        ("never-unlocks", "Lock not released: "),
        ("blocks", "Blocked read loop: "),
        ("drops-answers", "Answer ignored: "),
        ("no-reply", " did not answer `add "),
        ("maximum", "Maximum of totals: "),
        ("overwrite", "Total overwritten: "),
        ("floats", "Rounding error: "),
        ("slow", "gossips too slowly"),
    ] {
        let cause = cause_of(&dir, mistake, "--virtual --node-count 3");
        assert!(cause.contains(expected), "{mistake}: {cause}");
    }

    let cause = cause_of(&dir, "overlaps", "--virtual --node-count 1 --concurrency 3");
    assert!(cause.starts_with("Overlapping swaps: "), "{cause}");
}

#[test]
#[ignore = "needs python3"]
fn common_mistakes_are_named_in_real_time() {
    let dir = TempDir::new();
    for (mistake, options, expected) in [
        // With one client for each node, the swaps of equal adds cannot be confused, so the cause is always certain.
        (
            "ignores",
            "--concurrency 3",
            "Failed compare-and-swap ignored: ",
        ),
        ("blocks", "", "Blocked read loop: "),
    ] {
        let cause = cause_of(
            &dir,
            mistake,
            format!("--node-count 3 {options}").trim_end(),
        );
        assert!(cause.starts_with(expected), "{mistake}: {cause}");
    }
}

#[test]
#[ignore = "needs python3"]
fn a_second_init_ok_is_named() {
    let dir = TempDir::new();
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/mistaken_counter.py");
    let options = "-w g-counter --node-count 1 --time-limit 1 --virtual";
    let outcome = dir.quipu(&format!(
        "test {options} --bin python3 -- {program} init-twice"
    ));
    assert!(
        outcome
            .line("mistake")
            .starts_with("n0 answered init twice: "),
        "{outcome:?}"
    );
}

#[test]
fn the_page_and_the_list_name_the_challenge_and_the_page_has_its_goals() {
    let dir = TempDir::new();
    let outcome = dir.quipu("challenge 1 --seed 1");
    let page = dir.read(outcome.line("page"));
    assert!(
        page.contains("<h1>Challenge 1: Echo") && page.contains(">Goals</h2>"),
        "{outcome:?}"
    );
    assert!(dir.read("store/index.html").contains(">Challenge 1: Echo"));
}

/// A node for the `kafka` workload that keeps its logs in memory and never replicates them.
const LOGS: &str = r#"#!/usr/bin/env python3
import json, sys
me, logs, committed = None, {}, {}
def answer(kind, body):
    if kind == "send":
        log = logs.setdefault(body["key"], [])
        log.append([len(log), body["msg"]])
        return {"offset": len(log) - 1}
    if kind == "poll":
        since = lambda key, offset: [entry for entry in logs.get(key, []) if entry[0] >= offset]
        return {"msgs": {key: since(key, offset) for key, offset in body["offsets"].items()}}
    if kind == "list_committed_offsets":
        return {"offsets": {key: committed[key] for key in body["keys"] if key in committed}}
    committed.update(body.get("offsets", {}))
    return {}
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    me = body.get("node_id", me)
    reply = dict(answer(body["type"], body), type=body["type"] + "_ok", in_reply_to=body["msg_id"])
    print(json.dumps({"src": me, "dest": message["src"], "body": reply}), flush=True)
"#;

#[test]
#[ignore = "needs python3"]
fn logs_in_the_memory_of_each_node_are_named() {
    let dir = TempDir::new();
    fs::write(dir.path("logs.py"), LOGS).unwrap();

    let options =
        "-w kafka --node-count 2 --concurrency 2n --rate 100 --time-limit 2 --quiet-time 0.5";
    let outcome = dir.quipu(&format!(
        "test {options} --out run --bin python3 -- logs.py"
    ));

    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(
        outcome
            .line("cause")
            .contains(" had kept its data to itself"),
        "{outcome:?}"
    );
    assert_eq!(outcome.line("lesson"), "quipu learn logs");
}

/// The harness contains names of lessons, but does not depend on the lessons.
#[test]
fn every_lesson_that_a_cause_names_exists() {
    for name in quipu_harness::cause::LESSONS {
        assert!(quipu_lessons::outline::find(name).is_some(), "{name}");
    }
}
