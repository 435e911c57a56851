//! `cargo xtask engines`: tests `quipu-engines` on real PostgreSQL, Redis, etcd and NATS servers.

use std::path::Path;

use anyhow::Result;

use crate::command::{cargo, run};

/// Runs the conformance suite of `quipu-engines` on each engine. Installs missing engines.
pub(crate) fn check(root: &Path) -> Result<()> {
    let example = [
        "--package",
        "quipu-engines",
        "--all-features",
        "--example",
        "conformance",
    ];
    run(cargo(root).arg("run").args(example))
}

/// The CI step `engines`: runs the tests that need the engines' client libraries, and then [`check`].
pub(crate) fn check_all(root: &Path) -> Result<()> {
    run(cargo(root)
        .args(["test", "--package", "quipu-engines", "--all-features"])
        .args(["--", "--include-ignored"]))?;
    // A separate target directory keeps this build of `quipu` from replacing the one that other steps run.
    let command_line = [
        "--package=quipu",
        "--features=engines",
        "--target-dir=target/engines",
    ];
    run(cargo(root)
        .arg("test")
        .args(command_line)
        .args(["--test=cli", "engines::"]))?;
    check(root)
}
