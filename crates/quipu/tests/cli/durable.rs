//! `--durable`: processes that are killed, the directory of their records, and nodes that refuse the flag.

use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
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

#[test]
fn durable_sets_keep_their_elements_when_they_are_killed() {
    for (node, change, field) in [
        (
            "broadcast",
            json!({"type": "broadcast", "message": 7}),
            "messages",
        ),
        ("g-set", json!({"type": "add", "element": 7}), "value"),
    ] {
        let dir = TempDir::new();
        Process::start(&dir, &[node, "--durable"]).call(change);
        let read = Process::start(&dir, &[node, "--durable"]).call(json!({"type": "read"}));
        assert_eq!(read[field], json!([7]), "{node}");
    }
}

#[test]
fn a_node_without_a_disk_refuses_the_flag_except_in_a_saved_run() {
    let dir = TempDir::new();
    for command in [
        "node echo",
        "test -w g-counter",
        "explore -w cart --without incarnation",
    ] {
        let refused = dir.quipu(&format!("{command} --durable"));
        assert!(refused.stderr.contains("omit --durable"), "{command}");
    }

    let saved = json!({
        "version": 1,
        "node_arguments": ["--node", "chain", "--durable"],
        "options": {"time_limit": 5},
        "world_seed": 1,
    });
    std::fs::write(dir.path("run.json"), saved.to_string()).unwrap();
    let replayed = dir.quipu("replay run.json");
    assert!(
        replayed.stdout.contains("looks good"),
        "{}",
        replayed.stderr
    );
}

/// Runs a script in `dir` as the temporary directory. Its command `add` starts a durable counter, adds 1 and reads.
/// Returns the values read.
fn reads_of_script(dir: &TempDir, shell: &Path, script: &str) -> Vec<i64> {
    let requests = [
        json!({"type": "init", "msg_id": 1, "node_id": "n0", "node_ids": ["n0"]}),
        json!({"type": "add", "msg_id": 2, "delta": 1}),
        json!({"type": "read", "msg_id": 3}),
    ];
    let lines = requests.map(|body| json!({"src": "c0", "dest": "n0", "body": body}).to_string());
    std::fs::write(dir.path("input"), lines.join("\n") + "\n").unwrap();

    let output = Command::new(shell)
        .arg("-c")
        .arg(format!(
            "add() {{ \"$0\" gossip --durable <input; }}; {script}; true"
        ))
        .arg(env!("CARGO_BIN_EXE_maelstrom-counter"))
        .current_dir(&dir.0)
        .env("TMPDIR", dir.0.path())
        .output()
        .unwrap();

    let replies = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Json>();
    replies
        .filter_map(|reply| reply.unwrap()["body"]["value"].as_i64())
        .collect()
}

#[test]
fn in_the_temporary_directory_records_belong_to_the_parent_process() {
    let dir = TempDir::new();
    for _ in 0..2 {
        assert_eq!(
            reads_of_script(&dir, Path::new("/bin/sh"), "add; add"),
            [1, 2]
        );
    }
}

#[test]
#[cfg(target_os = "linux")]
fn each_test_of_one_maelstrom_process_has_its_own_records() {
    let dir = TempDir::new();
    std::os::unix::fs::symlink("/bin/sh", dir.path("java")).unwrap();

    // The subshell stands for a wrapper script.
    let script = "for test in a b; do mkdir $test; exec 3>$test/jepsen.log; add; (add; true); done";
    assert_eq!(
        reads_of_script(&dir, &dir.path("java"), script),
        [1, 2, 1, 2]
    );
    assert!(dir.path("b/node-records/n0.records").exists());
}
