//! Grades programs in virtual time. The tests in `web/tests` cover each requirement in the simulator.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use quipu_harness::run::program::Scratch;
use quipu_harness::world::lockstep::{Program, Runtime};
use quipu_lessons::grade::{Rules, Subject, grade};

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
    setInterval(() => peers.forEach((peer) => send(peer, { type: "count", count: counts[me] })), 200);
    reply();
  }
  if (body.type === "count") counts[src] = Math.max(counts[src] ?? 0, body.count);
  if (body.type === "add") counts[me] += body.delta, reply();
  if (body.type === "read") reply({ value: Object.values(counts).reduce((a, b) => a + b) });
});
"#;

const TASK: &str = r#"{"requires": ["count-per-node"], "options": {
    "rate": 20, "timeLimit": 2, "quietTime": 2, "nemesis": ["partition", "no-store"], "strict": true}}"#;

/// Grades `COUNTER` after replacing `from` by `to` in its source, and returns the grade as text.
fn grade_with_replacement(from: &str, to: &str) -> String {
    let scratch = Scratch::create().unwrap();
    let file = scratch.path().join("node.cjs");
    std::fs::write(&file, COUNTER.replace(from, to)).unwrap();

    let runtime = Runtime::prepare(
        Path::new("node"),
        &[file.display().to_string()],
        &mut |_| {},
    )
    .unwrap();

    let subject = Subject::program(Program::new(runtime, Duration::from_secs(30)));
    grade(&subject, &Rules::parse(TASK).unwrap(), 2, &mut |_| {
        ControlFlow::Continue(())
    })
    .lines()
    .join("\n")
}

#[test]
#[ignore = "needs node"]
fn each_kind_of_program_gets_its_verdict() {
    let merge = "Math.max(counts[src] ?? 0, body.count)";
    for (from, to, verdict) in [
        (merge, merge, "Solved: correct in 2 runs"),
        ("200", "5000", "Correct, but too slow"),
        (merge, "body.count", "A message that arrives twice"),
        (merge, "0", "Wrong: run 1 fails"),
        (merge, "missing()", "missing is not defined"),
    ] {
        let text = grade_with_replacement(from, to);
        println!("{text}\n");
        assert!(text.contains(verdict), "{text}");
    }
}
