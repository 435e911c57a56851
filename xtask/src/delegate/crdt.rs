//! `cargo xtask bench crdt`: builds the package `bench`, which ordinary builds do not compile, and runs it.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};

use crate::command::{cargo, run};

/// The program's own `--help` text. It is included here, so that showing it compiles nothing.
pub(crate) const HELP: &str = include_str!("../../../bench/help.txt");

/// Builds the benchmark program, runs it with these arguments, and returns its exit code.
pub(crate) fn measure(root: &Path, args: &[&str]) -> Result<ExitCode> {
    let directory = root.join("bench");
    eprintln!("building the benchmark and the peers; the first time takes some minutes");
    run(cargo(&directory).args(["build", "--release", "--locked"]))?;

    // Run in the current directory, so that relative paths in the arguments work.
    let program = root.join("target/bench/release/quipu-bench");
    let status = Command::new(&program).args(args).status();
    super::exit_code(status.with_context(|| format!("cannot run {}", program.display()))?)
}
