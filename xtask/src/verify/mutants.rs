//! `cargo xtask mutants`: runs the tests on mutants of the lines that a change touches.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::ci::rust_tests::WRAPPER;
use crate::command::{cargo, run, run_quietly};
use crate::tools::{self, Tool};

/// Changes the lines that differ from `commit`, one at a time, and runs the tests of their crate on each change.
/// Installs `cargo-mutants` first if it is missing.
///
/// `.cargo/mutants.toml` lists the files, and the mutants that no test can notice.
pub(crate) fn test(root: &Path, commit: &str) -> Result<String> {
    tools::ensure(root, &[Tool::CargoSubcommand("mutants")])?;

    let diff = run_quietly(
        Command::new("git").current_dir(root).args(["diff", commit]),
        &[0],
    )?;
    let file = root.join("target/mutants.diff");
    let written =
        fs::create_dir_all(root.join("target")).and_then(|()| fs::write(&file, diff.printed));
    written.with_context(|| format!("cannot write {}", file.display()))?;

    run(cargo(root)
        .args(["mutants", "--output", "target", "--in-diff"])
        .arg(file)
        .env(WRAPPER.0, WRAPPER.1))?;
    Ok("a test detects every mutant".to_owned())
}
