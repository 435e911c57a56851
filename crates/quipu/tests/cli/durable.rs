//! `maelstrom-counter gossip --durable` as a process that is killed.

use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use serde_json::{Value as Json, json};

use crate::TempDir;

/// A node process. Dropping it kills the process.
struct Process {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts the node in the directory and initialises it.
    fn start(dir: &TempDir, args: &[&str]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_maelstrom-counter"));
        command
            .args(args)
            .current_dir(&dir.0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let input = child.stdin.take().unwrap();
        let output = child.stdout.take().unwrap();
        let mut process = Self {
            child,
            input,
            output: BufReader::new(output).lines(),
        };

        let init = json!({"type": "init", "node_id": "n0", "node_ids": ["n0"]});
        assert_eq!(process.call(init)["type"], "init_ok");
        process
    }

    /// Sends a request and returns the body of the reply.
    fn call(&mut self, mut body: Json) -> Json {
        body["msg_id"] = 1.into();
        writeln!(
            self.input,
            "{}",
            json!({"src": "c0", "dest": "n0", "body": body})
        )
        .unwrap();
        let reply: Json = serde_json::from_str(&self.output.next().unwrap().unwrap()).unwrap();
        reply["body"].clone()
    }

    fn add(&mut self, delta: i64) {
        assert_eq!(
            self.call(json!({"type": "add", "delta": delta}))["type"],
            "add_ok"
        );
    }

    fn read(&mut self) -> Json {
        self.call(json!({"type": "read"}))["value"].clone()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process cannot catch SIGKILL, so it flushes nothing.
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

#[test]
fn a_durable_counter_keeps_acknowledged_adds_when_it_is_killed() {
    let dir = TempDir::new();
    for (delta, sum) in [(5, 5), (7, 12), (0, 12)] {
        let mut node = Process::start(&dir, &["gossip", "--durable"]);
        node.add(delta);
        assert_eq!(node.read(), sum);
    }
    assert!(dir.path("n0.records").exists());
}

#[test]
fn a_counter_that_is_not_durable_leaves_no_file_and_starts_from_zero() {
    let dir = TempDir::new();
    Process::start(&dir, &["gossip"]).add(5);
    assert_eq!(Process::start(&dir, &["gossip"]).read(), 0);
    assert_eq!(std::fs::read_dir(&dir.0).unwrap().count(), 0);
}
