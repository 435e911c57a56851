//! Tests of the process world with real child processes: small Python nodes, some of them wrong.
//!
//! No test relies on sleeping. Every step waits for a message or for the end of something.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod beginners;
mod directories;
mod faults;
mod messages;
mod mistakes;
mod start;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use quipu_harness::history::Mistake;
use quipu_harness::world::process::{Launch, NodeNames, ProcessConfig, ProcessWorld};
use quipu_harness::world::{Arrival, World};
use quipu_maelstrom::ReplyShape;
use quipu_node::Request;
use quipu_sim::{NetworkConfig, SeqKvModel};

/// Common code of the nodes: reads messages, keeps a counter in memory, and calls the test's `handle` for requests
/// after init.
const PRELUDE: &str = r#"#!/usr/bin/env python3
import json, os, sys
me, others, counter = None, [], 0
def say(text):
    sys.stdout.write(text + "\n")
    sys.stdout.flush()
def send(dest, body):
    say(json.dumps({"src": me, "dest": dest, "body": body}))
def reply(message, body):
    send(message["src"], dict(body, in_reply_to=message["body"]["msg_id"]))
def serve(message):
    global counter
    body = message["body"]
    if body["type"] == "add":
        counter += body["delta"]
        reply(message, {"type": "add_ok"})
    elif body["type"] == "read":
        reply(message, {"type": "read_ok", "value": counter})
def main(handle, on_init=lambda message: reply(message, {"type": "init_ok"})):
    global me, others
    for line in sys.stdin:
        message = json.loads(line)
        if message["body"]["type"] == "init":
            me, others = message["body"]["node_id"], message["body"]["node_ids"]
            on_init(message)
        else:
            handle(message)
"#;

/// A temporary directory for one test, removed at the end.
struct TempDir(tempfile::TempDir);

impl TempDir {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn file(&self, name: &str, text: &str, mode: u32) -> PathBuf {
        let path = self.0.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        path
    }

    /// Writes a Python node that consists of [`PRELUDE`] and `script`, and returns the configuration that runs it.
    fn config(&self, script: &str, node_count: u16) -> ProcessConfig {
        let program = self.file("node", &format!("{PRELUDE}{script}\n"), 0o755);
        ProcessConfig {
            launch: Launch::new(&program, Vec::new()).unwrap(),
            node_count,
            names: NodeNames::default(),
            network: NetworkConfig {
                hop: Duration::ZERO,
                ..NetworkConfig::default()
            },
            seq_kv: SeqKvModel::Maelstrom,
            seed: 1,
            logs: self.0.path().to_owned(),
            directories: self.0.path().join("files"),
            init_within: Duration::from_secs(10),
            trace: false,
            like_maelstrom: false,
            echo_stderr: false,
        }
    }

    fn start(&self, script: &str, node_count: u16) -> ProcessWorld {
        ProcessWorld::start(self.config(script, node_count)).unwrap()
    }
}

/// The next reply to any client. Fails if none arrives within 20 s.
fn next_reply(world: &mut ProcessWorld) -> Arrival {
    let until = world.now() + Duration::from_secs(20);
    world.run_until(until).expect("a reply")
}

/// Sends a read of the counter, and waits for the next reply.
fn read(world: &mut ProcessWorld, client: u32, node: u16) -> Arrival {
    world.request(client, node, 1, &Request::Read, ReplyShape::ReadCounter);
    next_reply(world)
}

/// Asserts that there is exactly one mistake, and returns it.
fn only_mistake(mistakes: &[Mistake]) -> &Mistake {
    assert_eq!(mistakes.len(), 1, "{mistakes:?}");
    &mistakes[0]
}

/// True if the process is running. A zombie does not count as running.
#[cfg(target_os = "linux")]
fn is_running(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}
