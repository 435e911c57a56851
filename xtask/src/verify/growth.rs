//! `cargo xtask growth`: runs the tests in `crates/quipu-crdt/tests/growth`, and prints how each cost grows with the
//! input.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, anyhow};

use crate::command::{cargo, command_line};

const TABLE_HEADER: &str = "\
| work | cost | n | at n | x2 | x4 | x8 | x16 | at 16 n |
|---|---|---|---|---|---|---|---|---|";

/// Prints one row per operation: its cost at the smallest size, the factor of each doubling, and the cost at the
/// largest size.
pub(crate) fn print(root: &Path) -> Result<String> {
    let mut tests = cargo(root);
    tests.args([
        "test-optimized",
        "--quiet",
        "--package",
        "quipu-crdt",
        "--all-features",
        "--test",
        "growth",
        "--",
    ]);
    tests
        .args(["--include-ignored", "--nocapture", "--test-threads=1"])
        .stderr(Stdio::inherit());
    tests.env("QUIPU_GROWTH_DOUBLINGS", "4");
    let output = tests
        .output()
        .with_context(|| format!("cannot run `{}`", command_line(&tests)))?;

    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{TABLE_HEADER}");
    for row in printed.lines().filter(|line| line.starts_with('|')) {
        println!("{row}");
    }

    if output.status.success() {
        Ok("every cost grows as documented".to_owned())
    } else {
        Err(anyhow!("a cost grows faster than documented"))
    }
}
