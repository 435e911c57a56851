//! The processes of the simulator. Each run has its own, so an abort or an endless loop costs only that run.
//!
//! `tests/simulation/search.rs` is the other end: a search takes its seeds from the environment, and announces them.

use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;
use std::{env, fs, thread};

use anyhow::{Context, Result, ensure};

use crate::ci::rust_tests;
use crate::command::{compiled_files, in_parallel, run_quietly};
use crate::{cpu_time, dirs};

/// The beginning of the line in which a search prints its usual number of seeds, and the range that it runs.
const ANNOUNCEMENT: &str = "a search of ";

/// The most output that is kept of a run, in bytes.
const MAX_OUTPUT: u64 = 16 << 20;

/// The time within which a test that was given no seeds must end.
const PROBE_TIMEOUT: Duration = Duration::from_mins(5);

/// A test that runs a range of seeds.
pub(super) struct SeedSearch {
    pub(super) name: String,
    /// The number of seeds that the test usually runs.
    pub(super) weight: u64,
}

/// A build of the test program `faults`.
pub(super) struct SimulatorProgram {
    path: PathBuf,
    /// The command with which a person runs this build.
    command: String,
}

/// The result of a test's process.
struct TestOutput {
    /// `None` if the process was killed after its timeout.
    status: Option<ExitStatus>,
    printed: String,
}

impl SimulatorProgram {
    pub(super) fn at(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            command: path.display().to_string(),
        }
    }

    /// Builds the optimized simulator. It runs from a copy, so that a later build cannot replace it during a search.
    pub(super) fn build(root: &Path) -> Result<Self> {
        let mut build = rust_tests::cargo_test(root);
        let files = compiled_files(build.args(["--no-run", "--test", "faults"]))?;
        let is_simulator = |path: &&PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with("faults-") && path.extension().is_none()
        };
        let simulator = files.iter().find(is_simulator);
        let simulator = simulator.context("cargo has not built the simulator")?;

        let directory = dirs::scratch(root, "seeds")?;
        dirs::create(&directory)?;
        let path = directory.join("faults");
        fs::copy(simulator, &path).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self {
            path,
            command: "cargo test-optimized -p quipu-simulation --".to_owned(),
        })
    }

    /// Finds the searches whose names contain a filter: it runs each test with no seeds, and sees which announce a range.
    pub(super) fn searches(&self, filters: &[String], jobs: usize) -> Result<Vec<SeedSearch>> {
        let mut list = Command::new(&self.path);
        let list = run_quietly(list.args(["--list", "--format=terse"]).args(filters), &[0])?;
        let lines = list.printed.lines();
        let names: Vec<_> = lines.filter_map(|it| it.strip_suffix(": test")).collect();

        let probes = in_parallel(&names, jobs, |name| self.probe(name));
        probes.into_iter().filter_map(Result::transpose).collect()
    }

    fn probe(&self, name: &str) -> Result<Option<SeedSearch>> {
        let output = self.run_test(name, 0, 0, PROBE_TIMEOUT)?;
        ensure!(output.status.is_some(), "{name} hangs without any seed");

        let weight = announcements(&output.printed).map(|(usual, _)| usual).max();
        Ok(weight.map(|weight| SeedSearch {
            name: name.to_owned(),
            weight: weight.max(1),
        }))
    }

    /// Runs one seed of a search, and returns the reason if it fails. A search that ignores the seed is an error.
    pub(super) fn run(&self, name: &str, seed: u64, timeout: Duration) -> Result<Option<String>> {
        let TestOutput { status, printed } = self.run_test(name, seed, 1, timeout)?;
        let Some(status) = status else {
            return Ok(Some(format!("the run has not ended after {timeout:?}")));
        };
        if !status.success() {
            return Ok(Some(reason(&printed, seed, status)));
        }

        let expected = format!("{seed}..{}", seed + 1);
        ensure!(
            announcements(&printed).any(|(_, range)| range == expected),
            "{name} has not run the seed {seed}:\n{printed}"
        );
        Ok(None)
    }

    /// Returns the command that repeats a run, and prints its events.
    pub(super) fn replay_command(&self, name: &str, seed: u64) -> String {
        let command = &self.command;
        format!("QUIPU_SEED={seed} {command} --include-ignored --nocapture --exact {name}")
    }

    fn run_test(&self, name: &str, first: u64, count: u64, limit: Duration) -> Result<TestOutput> {
        let mut test = Command::new(&self.path);
        for (variable, _) in env::vars_os() {
            if variable.to_string_lossy().starts_with("QUIPU_") {
                test.env_remove(variable);
            }
        }

        test.args(["--include-ignored", "--nocapture", "--exact", name])
            .env("QUIPU_FIRST_SEED", first.to_string())
            .env("QUIPU_SEEDS", count.to_string())
            .env("RUST_BACKTRACE", "0");
        run_with_timeout(test, limit).with_context(|| format!("cannot run {}", self.path.display()))
    }
}

fn run_with_timeout(mut command: Command, timeout: Duration) -> io::Result<TestOutput> {
    let (mut reader, writer) = io::pipe()?;
    command.stdin(Stdio::null()).stderr(writer.try_clone()?);
    let mut child = command.stdout(writer).spawn()?;
    // The pipe ends with the process only if the command no longer holds it open.
    drop(command);

    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let kept = reader.by_ref().take(MAX_OUTPUT).read_to_end(&mut bytes);
        let rest = kept.and_then(|_| io::copy(&mut reader, &mut io::sink()));
        // Nobody receives it after a timeout.
        let _ = sender.send(rest.map(|_| bytes));
    });

    let Ok(bytes) = receiver.recv_timeout(timeout) else {
        child.kill()?;
        cpu_time::wait(child)?;
        return Ok(TestOutput {
            status: None,
            printed: String::new(),
        });
    };
    Ok(TestOutput {
        status: Some(cpu_time::wait(child)?),
        printed: String::from_utf8_lossy(&bytes?).into_owned(),
    })
}

/// Parses the lines like `a search of 200 seeds runs 7..8`. The test's name can precede them.
fn announcements(printed: &str) -> impl Iterator<Item = (u64, &str)> {
    printed.lines().filter_map(|line| {
        let (_, announcement) = line.split_once(ANNOUNCEMENT)?;
        let (usual, range) = announcement.split_once(" seeds runs ")?;
        Some((usual.parse().ok()?, range))
    })
}

/// Returns the line that best explains a failure: the checker's violation, or else the first panic, or else the status.
fn reason(printed: &str, seed: u64, status: ExitStatus) -> String {
    let prefix = format!("seed {seed} ");
    let violation = printed.lines().find_map(|line| line.strip_prefix(&prefix));
    if let Some(violation) = violation.filter(|line| !line.ends_with(": a panic")) {
        return violation.to_owned();
    }

    if let Some((_, panic)) = printed.split_once("panicked at ") {
        let place_and_message: Vec<_> = panic.lines().take(2).collect();
        return format!("a panic at {}", place_and_message.join(" "));
    }

    let last_line = printed.lines().rfind(|line| !line.is_empty());
    format!("{status}: {}", last_line.unwrap_or("no output"))
}
