//! Tests of the library as its users see it. The programs in `examples/` run as their first lines describe
//! and print the output shown there, and the compiler's errors suggest the right types.

mod hints;

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");

/// The code blocks in the module comment of an example: the command, and its output.
fn blocks(example: &str) -> Vec<String> {
    let source = fs::read_to_string(format!("{PACKAGE}/examples/{example}.rs")).expect("is there");
    let head = source.lines().map_while(|line| line.strip_prefix("//!"));
    let text: Vec<&str> = head
        .map(|line| line.strip_prefix(' ').unwrap_or(line))
        .collect();
    text.join("\n")
        .split("```")
        .skip(1)
        .step_by(2)
        .map(|block| block.replacen("text\n", "", 1))
        .collect()
}

/// Builds the command that runs an example in `directory`, from the `cargo run` line in its comment. Uses the program
/// that `cargo test` has built if that is up to date, and `cargo run` otherwise.
fn command(line: &str, directory: &Path) -> Command {
    let test = env::current_exe().expect("this test");
    let profile = test.ancestors().nth(2).expect("target/debug/deps/examples");
    let example = line.strip_prefix("cargo run --package quipu-crdt --all-features --example ");
    let example = example.unwrap_or_else(|| panic!("{line}"));
    let built = profile.join("examples").join(example);

    let modified_at = |path: &Path| path.metadata().and_then(|data| data.modified()).ok();
    let source = Path::new(PACKAGE)
        .join("examples")
        .join(example)
        .with_extension("rs");

    let mut command =
        if modified_at(&built) > modified_at(&source).max(modified_at(&hints::library())) {
            Command::new(built)
        } else {
            let mut cargo = Command::new(env!("CARGO"));
            cargo
                .args(["run", "--quiet", "--manifest-path"])
                .arg(format!("{PACKAGE}/Cargo.toml"));
            cargo
                .arg("--target-dir")
                .arg(profile.parent().expect("target"));
            cargo.args(["--all-features", "--example", example, "--"]);
            cargo
        };

    command.current_dir(directory);
    command
}

fn assert_prints_documented_output(example: &str) {
    let [line, printed] = &blocks(example)[..] else {
        panic!("{example}: a command, and what it prints")
    };
    let output = command(line.trim(), Path::new(PACKAGE))
        .output()
        .expect("cargo runs");
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        *printed,
        "{output:?}"
    );
    assert!(output.status.success());
}

#[test]
fn three_phones_exchange_files() {
    assert_prints_documented_output("phones");
}

#[test]
fn two_editors_show_one_text() {
    assert_prints_documented_output("editors");
}

/// A running counter service. Dropping this value kills it.
struct Service {
    process: Child,
    address: String,
}

impl Service {
    /// Starts a service, and returns it with the counter's value. The first line of its output has that value and the
    /// address.
    fn start(directory: &Path, name: &str, port: &str, peer: Option<&str>) -> (Self, i64) {
        let lines = blocks("counter").swap_remove(0);
        let (line, _) = lines.split_once(" -- ").expect("has arguments");
        let mut command = command(line, directory);
        command.args([name, port]).args(peer).stdout(Stdio::piped());
        let mut process = command.spawn().expect("cargo runs");
        let mut output = String::new();
        let stdout = process.stdout.take().expect("piped");
        BufReader::new(stdout)
            .read_line(&mut output)
            .expect("a line");
        let words: Vec<&str> = output.split_whitespace().collect();
        let [_, "counts", value, "at", address] = words[..] else {
            panic!("{output:?}")
        };
        (
            Self {
                process,
                address: address.to_owned(),
            },
            value.parse().expect("a number"),
        )
    }

    /// Sends a line and returns the answer.
    fn ask(&self, line: &str) -> String {
        let mut stream = TcpStream::connect(&self.address).expect("it listens");
        writeln!(stream, "{line}").expect("it reads");
        let mut answer = String::new();
        BufReader::new(stream)
            .read_line(&mut answer)
            .expect("it answers");
        answer.trim().to_owned()
    }

    /// Polls until the counter has this value. Panics after about ten seconds.
    #[expect(clippy::disallowed_methods, reason = "real processes need real time")]
    fn wait_for_value(&self, value: &str) {
        let is_there = (0..1_000).any(|_| {
            thread::sleep(Duration::from_millis(10));
            self.ask("") == value
        });
        assert!(is_there, "{} is not {value}", self.ask(""));
    }
}

impl Drop for Service {
    /// Sends `SIGKILL`, like `kill -9`. Cargo has replaced itself by the program.
    fn drop(&mut self) {
        self.process
            .kill()
            .and_then(|()| self.process.wait())
            .expect("was running");
    }
}

#[test]
#[cfg(unix)]
fn a_killed_counter_service_continues_where_it_was() {
    let directory = tempfile::tempdir().expect("a directory");
    let start =
        |name, port: &str, peer: Option<&str>| Service::start(directory.path(), name, port, peer);
    let (east, _) = start("east", "0", None);
    let (west, _) = start("west", "0", Some(&east.address));
    assert_eq!(east.ask("5"), "5");
    west.wait_for_value("5");
    assert_eq!(west.ask("-2"), "3");
    east.wait_for_value("3");
    assert_eq!(east.ask("five"), "error: invalid digit found in string");

    // Killed after a reply, and while it writes a line of its log.
    assert_eq!(east.ask("10"), "13");
    let address = east.address.clone();
    drop(east);
    let log = directory.path().join("east.log");
    let mut torn = fs::read(&log).expect("is there");
    torn.extend(b"{\"east@1\":[99");
    fs::write(&log, torn).expect("writable");
    assert!(west.ask("100").parse::<i64>().expect("a number") >= 103);

    let (_, port) = address.rsplit_once(':').expect("host and port");
    let (east, value) = start("east", port, None);
    assert_eq!(value, 13, "what it had answered");
    east.wait_for_value("113");
    west.wait_for_value("113");
    assert_eq!(east.ask("1"), "114");
}
