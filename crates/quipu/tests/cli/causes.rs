//! The causes that a failed run of an external program reports.

use std::fs;

use crate::Folder;

#[test]
#[ignore = "needs python3"]
fn a_counter_that_reads_old_states_is_told_which_answer_was_old() {
    let folder = Folder::new();
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/nodes/swap_counter.py");
    let options = "-w g-counter --node-count 3 --rate 50 --time-limit 1 --quiet-time 0.5 --seq-kv adversary";
    let ended = folder.quipu(&format!("test {options} --out run --bin {program}"));
    assert_eq!(ended.code, Some(1), "{ended:?}");
    let cause = ended.line("cause");
    assert!(cause.contains("is based on an old state of seq-kv"), "{ended:?}");
    assert_eq!(ended.line("lesson"), "quipu learn stale-reads");
    let page = folder.read("run/index.html");
    assert!(page.contains("Why it failed") && page.contains("class='message stale decisive'"));

    let again = folder.quipu("replay run --story");
    assert_eq!(again.code, Some(1), "{again:?}");
    assert!(again.stdout.contains("from an old state"), "the story is told from what was saved: {again:?}");
    assert!(again.stdout.contains(&format!("Cause: {cause}.")), "{again:?}");
    assert!(again.line("again").starts_with("quipu test -w g-counter"), "{again:?}");
}

/// Keeps each log in the memory of the node that was asked.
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
    let folder = Folder::new();
    fs::write(folder.path("logs.py"), LOGS).unwrap();
    let options = "-w kafka --node-count 2 --concurrency 2n --rate 100 --time-limit 2 --quiet-time 0.5";
    let ended = folder.quipu(&format!("test {options} --out run --bin python3 -- logs.py"));
    assert_eq!(ended.code, Some(1), "{ended:?}");
    assert!(
        ended.line("cause").contains(" keeps its data to itself, and sends nothing to other nodes"),
        "{ended:?}"
    );
    assert_eq!(ended.line("lesson"), "quipu learn logs");
}

/// The harness contains names of lessons, but does not depend on the lessons.
#[test]
fn every_lesson_that_a_cause_names_exists() {
    let lessons = [
        "amnesia",
        "fences",
        "g-counter",
        "gossip",
        "key-per-node",
        "linearizability",
        "logs",
        "lost-update",
        "retries",
        "stale-reads",
        "transactions",
    ];
    for name in lessons {
        assert!(quipu_lessons::find(name).is_some(), "{name}");
    }
}
