//! The list of failed tests and steps. No run erases it, so a failure stays known after the next pass.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

/// The file to which each failure adds a line. `time-test.sh` writes those of single tests.
pub(super) const FILE: &str = "target/failed-tests.txt";

/// Makes a command of cargo-nextest record its failed tests.
pub(super) fn record_tests(root: &Path, nextest: &mut Command) {
    nextest.env("TEST_FAILURES", root.join(FILE));
}

/// Records failed steps. The line follows those of their tests.
pub(super) fn record_steps(root: &Path, names: &[String]) -> Result<()> {
    let mut options = OpenOptions::new();
    let file = options.create(true).append(true).open(root.join(FILE));
    file.and_then(|mut file| writeln!(file, "failed steps: {}", names.join(", ")))
        .with_context(|| format!("cannot write {FILE}"))
}
