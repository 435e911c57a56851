//! Tests of the `quipu` program: exit codes, stdout, stderr and written files.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod causes;
mod challenges;
#[cfg(feature = "server")]
mod demo;
mod durable;
mod endings;
#[cfg(feature = "engines")]
mod engines;
mod exploring;
mod foreign_counters;
mod growth;
mod learning;
mod maelstrom_options;
#[cfg(feature = "server")]
mod manual;
mod one_screen;
mod programs;
mod projects;
mod refusals;
mod released;
mod searching;
#[cfg(feature = "server")]
mod serving;
mod stored;
mod topics;
mod usage;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod virtual_native;
mod virtual_programs;
mod virtual_runs;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod wrappers;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value as Json;

/// A temporary directory in which the commands of a test run. It is removed at the end.
struct TempDir(quipu_testkit::TempDir);

impl TempDir {
    fn new() -> Self {
        Self(quipu_testkit::temp_dir())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs `quipu` with these arguments, separated by spaces.
    fn quipu(&self, args: &str) -> Outcome {
        let args: Vec<_> = args.split_whitespace().collect();
        run(env!("CARGO_BIN_EXE_quipu"), &args, &self.0)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }
}

/// The result of a command.
#[derive(Debug)]
struct Outcome {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Outcome {
    /// Parses stdout as one JSON document.
    fn json(&self) -> Json {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error} in {self:?}"))
    }

    /// Returns the rest of the first stdout line that begins with `name`, trimmed. Panics if there is none.
    fn line(&self, name: &str) -> &str {
        let mut lines = self.stdout.lines();
        let found = lines.find_map(|line| line.strip_prefix(name));
        found
            .unwrap_or_else(|| panic!("no line `{name}` in {self:?}"))
            .trim()
    }
}

/// Runs a program in `directory` until it exits.
fn run(program: &str, args: &[&str], directory: impl AsRef<Path>) -> Outcome {
    let output = Command::new(program)
        .args(args)
        .current_dir(directory)
        .output()
        .unwrap();
    Outcome {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8(output.stderr).unwrap(),
    }
}
