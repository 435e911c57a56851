//! `quipu search`: the table of all counters, one counterexample, the JSON, and the search of a program.

use crate::TempDir;

#[test]
#[ignore = "slow: exhaustive search"]
fn the_table_has_the_documented_verdict_for_each_counter() {
    let dir = TempDir::new();
    let outcome = dir.quipu("search --operations 3");
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(
        outcome
            .stdout
            .starts_with("2 nodes, up to 3 client operations"),
        "the bounds come first: {outcome:?}"
    );

    let row = |name: &str| {
        outcome
            .stdout
            .lines()
            .find(|line| line.contains(name))
            .unwrap()
    };

    assert_eq!(
        row("(chain)").matches("| right: all ").count(),
        2,
        "{outcome:?}"
    );
    for refuted in [
        "plain read |",
        "identity CAS",
        "constant written",
        "random 0..99",
    ] {
        assert_eq!(row(refuted).matches("| wrong: ").count(), 2, "{outcome:?}");
    }

    for (name, executions) in [
        ("key per node, fresh", "327,716"),
        ("lock in the store |", "13,016,843"),
        ("(slots)", "430,804,904"),
        ("(chain)", "276"),
    ] {
        assert!(
            row(name).contains(&format!("all {executions} ")),
            "{outcome:?}"
        );
    }

    for name in ["CAS loop, fresh value", "lock in the store |", "(slots)"] {
        assert!(
            row(name).contains("| wrong: 2 operations, ") && row(name).contains("| right: all "),
            "{outcome:?}"
        );
    }
}

#[test]
fn a_counterexample_is_shown_with_the_order_that_makes_it_legal() {
    let dir = TempDir::new();
    let outcome = dir.quipu("search --node slots --store definition");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    for sentence in [
        "wrong        after 2 client operations, in 5 steps; nothing shorter is wrong",
        "  7. n1 tells c5 that the value is 0",
        "Result: the read, begun after every add was acknowledged, is wrong: n1 read 0; acceptable: 1.",
        "One order of the store's operations explains every answer:",
    ] {
        assert!(outcome.stdout.contains(sentence), "{outcome:?}");
    }
}

#[test]
fn the_json_of_a_search_is_one_document() {
    let dir = TempDir::new();
    let outcome = dir.quipu("search --node cas --fence fresh --operations 2 --json");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");

    let document = outcome.json();
    assert_eq!(
        (&document["operations"], &document["lose"]),
        (&2.into(), &0.into())
    );

    let results = document["results"].as_array().unwrap();
    assert_eq!(results.len(), 2, "one for each store: {document}");
    assert_eq!(
        (&results[0]["store"], &results[0]["verdict"]),
        (&"definition".into(), &"wrong".into())
    );
    assert_eq!(results[0]["counterexample"]["operations"], 2);
    assert_eq!(
        (&results[1]["store"], &results[1]["verdict"]),
        (&"maelstrom".into(), &"right".into())
    );
    assert!(results[1]["counterexample"].is_null());
}

#[test]
#[ignore = "slow: exhaustive search"]
fn more_states_than_allowed_give_no_verdict() {
    let dir = TempDir::new();
    let outcome = dir.quipu("search --node chain --store definition --states 1000");
    assert_eq!(outcome.code, Some(2), "{outcome:?}");
    assert!(outcome.line("unknown").contains("--states"), "{outcome:?}");
}

#[test]
#[ignore = "needs python3"]
fn a_program_gets_its_counterexample_or_its_coverage() {
    let dir = TempDir::new();
    dir.quipu("new or-set --lang python set");
    let command = "search -w or-set --bin set/runtime/main.py --operations 2";

    let wrong = dir.quipu(command);
    assert_eq!(wrong.code, Some(1), "{wrong:?}");
    assert!(wrong.line(">").contains("merge"), "{wrong:?}");
    assert!(
        wrong
            .line("Wrong:")
            .contains("shows 7, although it was removed"),
        "{wrong:?}"
    );
    let report = dir.quipu(&format!("{command} --json")).json();
    assert!(report["counterexample"]["marked"].is_u64(), "{report:#}");

    let solution = dir.quipu("check set --solution").stdout;
    std::fs::write(dir.path("set/node.py"), solution).unwrap();
    let right = dir.quipu(command);
    assert_eq!(right.code, Some(0), "{right:?}");
    assert!(
        right.line("Right:").starts_with("no failure in "),
        "{right:?}"
    );

    let cut = dir.quipu(&format!("{command} --starts 15"));
    assert_eq!(cut.code, Some(2), "{cut:?}");
    assert!(
        cut.line("Unknown:")
            .contains("not every execution was tried for: "),
        "{cut:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn a_crash_in_one_execution_is_shown_with_the_way_to_it() {
    let dir = TempDir::new();
    dir.quipu("new 4 --lang python counter");
    let solution = dir.quipu("check counter --solution").stdout;
    let brittle = solution.replace(r#"!= "precondition-failed":"#, "== 1 / 0:");
    std::fs::write(dir.path("counter/node.py"), brittle).unwrap();

    let outcome = dir.quipu("search --bin counter/runtime/main.py");
    assert_eq!(outcome.code, Some(255), "{outcome:?}");
    assert!(
        outcome.line(">").contains(" tries to change"),
        "{outcome:?}"
    );
    assert!(outcome.stdout.contains("ZeroDivisionError"), "{outcome:?}");
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_counter_gets_the_same_verdict_as_a_program_and_as_a_built_in_node() {
    let dir = TempDir::new();
    let quipu = env!("CARGO_BIN_EXE_quipu");
    for (node, store, code) in [
        ("cas", "", 1),
        ("cas --fence fresh", "--store maelstrom", 0),
        ("cas --fence fresh", "--store definition", 1),
    ] {
        for subject in [
            format!("--node {node}"),
            format!("--bin {quipu} -- node {node}"),
        ] {
            let outcome = dir.quipu(&format!("search --operations 2 {store} {subject}"));
            assert_eq!(outcome.code, Some(code), "{outcome:?}");
        }
    }
}

/// A log with one key for each message. A poll skips an offset that is reserved, but not yet written.
const SKIPPING_LOG: &str = r#"
async def reserve(kv, key):
    while True:
        offset = await kv.read(key, 0)
        try:
            await kv.cas(key, offset, offset + 1, create=True)
            return offset
        except Exception:
            pass

async def messages(kv, key, first):
    for offset in range(first, await kv.read(key, 0)):
        message = await kv.read(f"{key}/{offset}", "unwritten")
        if message == "unwritten":
            continue
        yield [offset, message]

async def node(event, cx):
    kv = cx.kv("lin-kv")
    if event["type"] == "send":
        offset = await reserve(kv, event["key"])
        await kv.write(f"{event['key']}/{offset}", event["msg"])
        cx.reply(event, {"type": "send_ok", "offset": offset})
    elif event["type"] == "poll":
        logs = {}
        for key, first in event["offsets"].items():
            logs[key] = [entry async for entry in messages(kv, key, first)]
        cx.reply(event, {"type": "poll_ok", "msgs": logs})
    elif event["type"] == "commit_offsets":
        cx.state.setdefault("commits", {}).update(event["offsets"])
        cx.reply(event, {"type": "commit_offsets_ok"})
    elif event["type"] == "list_committed_offsets":
        commits = cx.state.get("commits", {})
        offsets = {key: commits[key] for key in event["keys"] if key in commits}
        cx.reply(event, {"type": "list_committed_offsets_ok", "offsets": offsets})
"#;

#[test]
#[ignore = "needs python3"]
fn a_poll_must_stop_at_a_gap_and_may_take_many_hops() {
    let dir = TempDir::new();
    dir.quipu("new 5b --lang python log");
    let program = "-w kafka --bin log/runtime/main.py";
    let search = format!("search --nodes 2 --operations 3 --starts 300 {program}");

    std::fs::write(dir.path("log/node.py"), SKIPPING_LOG).unwrap();
    let wrong = dir.quipu(&search);
    assert!(
        wrong.line("Wrong:").contains("no poll returned it"),
        "{wrong:?}"
    );

    let stopping = SKIPPING_LOG.replace("continue", "break");
    let inverted = stopping.replace("if key in commits", "if key not in commits");
    std::fs::write(dir.path("log/node.py"), inverted).unwrap();
    let wrong = dir.quipu(&search);
    assert!(
        wrong.line("Wrong:").contains("lists no offset"),
        "{wrong:?}"
    );

    std::fs::write(dir.path("log/node.py"), stopping).unwrap();
    let right = dir.quipu(&search);
    assert_eq!(right.code, Some(0), "{right:?}");

    // The final poll fetches over a hundred messages, at 60 ms each.
    let slow = dir.quipu(&format!(
        "test --virtual --seed 1 --node-count 1 --time-limit 100 --hop 30 {program}"
    ));
    assert_eq!(slow.code, Some(0), "{slow:?}");
}

#[test]
fn a_search_that_is_not_offered_names_the_alternative() {
    let dir = TempDir::new();
    for (flags, hint) in [
        ("-w broadcast", "choose one of g-counter"),
        ("-w cart --faults kill", "--nemesis kill"),
        ("-w text --current-reads", "g-counter"),
        ("--node cas", "cannot be used with"),
    ] {
        let outcome = dir.quipu(&format!("search --bin false {flags}"));
        assert_eq!(outcome.code, Some(254), "{outcome:?}");
        assert!(outcome.stderr.contains(hint), "{outcome:?}");
    }
}

/// Without this, no operation would begin, and the search would report that it has found no failure.
#[test]
#[ignore = "needs node"]
fn a_node_that_sleeps_often_before_it_answers_init_is_searched() {
    let source = r#"
        let sum = 0;
        require("readline").createInterface({ input: process.stdin }).on("line", async (line) => {
          const { src, dest, body } = JSON.parse(line);
          for (let naps = 0; body.type === "init" && naps < 200; naps++) await new Promise((wake) => setTimeout(wake, 1));
          sum += body.delta ?? 0;
          const reply = { type: `${body.type}_ok`, in_reply_to: body.msg_id, value: body.type === "read" ? sum : undefined };
          console.log(JSON.stringify({ src: dest, dest: src, body: reply }));
        });"#;
    let dir = TempDir::new();
    std::fs::write(dir.path("local.js"), source).unwrap();

    let outcome = dir.quipu("search --bin local.js");
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    assert!(outcome.stdout.contains("asks n0 to add 1"), "{outcome:?}");
}
