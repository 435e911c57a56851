//! Grades programs in virtual time. The tests in `web/tests` cover each requirement in the simulator.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use quipu_harness::run::program::scratch_directory;
use quipu_harness::world::lockstep::{Program, Runtime};
use quipu_lessons::grade::{Progress, Rules, SHRINKING, Seeds, Subject, grade};

const COUNTER: &str = r#"
const counts = {};
let me;
const send = (dest, body) => console.log(JSON.stringify({ src: me, dest, body }));
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  const { src, body } = JSON.parse(line);
  const reply = (more) => send(src, { type: `${body.type}_ok`, in_reply_to: body.msg_id, ...more });
  if (body.type === "init") {
    me = body.node_id;
    counts[me] = 0;
    const peers = body.node_ids.filter((node) => node !== me);
    setInterval(() => peers.forEach((peer) => send(peer, { type: "count", count: counts[me], at: Date.now() })), 200);
    reply();
  }
  if (body.type === "count") counts[src] = Math.max(counts[src] ?? 0, body.count);
  if (body.type === "add") counts[me] += body.delta, reply();
  if (body.type === "read") reply({ value: Object.values(counts).reduce((a, b) => a + b) });
});
"#;

const TASK: &str = r#"{"requires": ["count-per-node", "skewed-clocks"], "options": {
    "rate": 20, "timeLimit": 2, "quietTime": 2, "nemesis": ["partition", "no-store"], "strict": true}}"#;

/// Grades `COUNTER` after replacing `from` by `to` in its source, and returns the grade as text.
fn grade_with_replacement(from: &str, to: &str) -> String {
    grade_source(&COUNTER.replace(from, to), TASK)
}

fn grade_source(source: &str, task: &str) -> String {
    grade_from_seed(source, task, None)
}

fn grade_from_seed(source: &str, task: &str, first: Option<u64>) -> String {
    let scratch = scratch_directory(&std::env::temp_dir()).unwrap();
    let file = scratch.path().join("node.cjs");
    std::fs::write(&file, source).unwrap();

    let runtime = Runtime::prepare(
        Path::new("node"),
        &[file.display().to_string()],
        &mut |_| {},
    )
    .unwrap();

    let subject = Subject::program(Program::new(runtime, Duration::from_secs(30)));
    let announced = RefCell::new(Vec::new());
    let mut watch = |progress: Progress| {
        if progress.stage == SHRINKING {
            assert_eq!(
                announced.borrow().len(),
                1,
                "the failure comes before its shrinking"
            );
        }
        ControlFlow::Continue(())
    };
    let announce = |sentence: &str| announced.borrow_mut().push(sentence.to_owned());

    let grade = grade(
        &subject,
        &Rules::parse(task).unwrap(),
        Seeds { count: 2, first },
        &mut watch,
        &announce,
    );
    [announced.take(), grade.lines()].concat().join("\n")
}

#[test]
#[ignore = "needs node"]
fn the_story_of_a_program_has_values_and_marks_the_wrong_merge() {
    let text = grade_with_replacement("body.count)", "2 * body.count)");
    assert!(text.starts_with("The shortest wrong execution:"), "{text}");
    assert!(text.contains("each node's value"), "{text}");
    assert!(text.contains("\nCause: the marked step changes"), "{text}");

    let marked = text.lines().find(|line| line.starts_with('>')).unwrap();
    assert!(marked.contains("count"), "{text}");
}

#[test]
#[ignore = "needs node"]
fn a_failure_beyond_the_short_executions_is_announced_and_shrunk_and_its_seed_runs_first() {
    let source = COUNTER.replace("body.count)", "Math.min(body.count, 7))");
    for (first, seed) in [(None, 0), (Some(77), 77)] {
        let text = grade_from_seed(&source, TASK, first);
        assert!(
            text.starts_with(&format!("The run with seed {seed} fails: ")),
            "{text}"
        );
        assert!(
            text.contains("The shortest failing run that was found:"),
            "{text}"
        );
    }
}

#[test]
#[ignore = "needs node"]
fn each_kind_of_program_gets_its_verdict() {
    let merge = "Math.max(counts[src] ?? 0, body.count)";
    for (from, to, verdict) in [
        (merge, merge, "Solved: correct in 2 runs"),
        ("200", "5000", "Correct, but too slow"),
        (merge, "body.count", "A late message changes the result"),
        (
            "=== \"count\"",
            "=== \"count\" && Date.now() - body.at < 60000",
            "The same run passes with equal clocks",
        ),
        (merge, "0", "Wrong: this execution fails"),
        (merge, "missing()", "missing is not defined"),
    ] {
        let text = grade_with_replacement(from, to);
        println!("{text}\n");
        assert!(text.contains(verdict), "{text}");
    }
}

#[test]
#[ignore = "needs node"]
fn a_confirmation_of_an_older_count_is_found_by_losing_the_newer_one() {
    const CONFIRMING: &str = r#"
const counts = {};
const unconfirmed = new Set();
let me, peers;
const send = (dest, body) => console.log(JSON.stringify({ src: me, dest, body }));
const push = () => unconfirmed.forEach((peer) => send(peer, { type: "count", count: counts[me] }));
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  const { src, body } = JSON.parse(line);
  const reply = (more) => send(src, { type: `${body.type}_ok`, in_reply_to: body.msg_id, ...more });
  if (body.type === "init") {
    me = body.node_id;
    counts[me] = 0;
    peers = body.node_ids.filter((node) => node !== me);
    setInterval(push, 500);
    reply();
  }
  if (body.type === "count") {
    counts[src] = Math.max(counts[src] ?? 0, body.count);
    send(src, { type: "got", count: body.count });
  }
  if (body.type === "got" && body.count === counts[me]) unconfirmed.delete(src);
  if (body.type === "add") {
    counts[me] += body.delta;
    peers.forEach((peer) => unconfirmed.add(peer));
    push();
    reply();
  }
  if (body.type === "read") reply({ value: Object.values(counts).reduce((a, b) => a + b) });
});
"#;
    let task = r#"{"requires": ["loss-recovery"], "options": {"rate": 20, "timeLimit": 1, "quietTime": 1}}"#;

    let text = grade_source(CONFIRMING, task);
    assert!(text.contains("Solved"), "{text}");
    let text = grade_source(
        &CONFIRMING.replace(" && body.count === counts[me]", ""),
        task,
    );
    assert!(
        text.contains("is lost") && text.ends_with("Wrong: this execution fails."),
        "{text}"
    );
}
