//! Compiles the workspace once, and runs its tests.
//!
//! cargo-nextest runs them, with the timeouts of `.config/nextest.toml`. Without it, `cargo test` does.

pub(crate) mod ignored;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use crate::command::{cargo, compiled_files, cores, run};
use crate::tools::{NEXTEST, path_with_tools};

/// The environment variable that compiles test binaries without optimization. Every build of the tests must set it, or
/// cargo compiles them again. Tests that call cargo inherit it.
pub(crate) const WRAPPER: (&str, &str) = (
    "RUSTC_WORKSPACE_WRAPPER",
    concat!(env!("CARGO_MANIFEST_DIR"), "/rustc-wrapper.sh"),
);

/// Reduced sample sizes for the longest randomized tests, unless the environment sets them. Plain `cargo test` uses the
/// tests' defaults, and `cargo xtask test --all` runs far more.
const SAMPLES: [(&str, &str); 3] = [
    ("QUIPU_LAWS_EXECUTIONS", "10"),
    ("QUIPU_SEEDS", "25"),
    ("QUIPU_COMBINATIONS", "1"),
];

/// Compiles all tests, and with them the programs that the later steps run.
pub(crate) fn build(root: &Path) -> Result<()> {
    run(cargo_test(root).args(["--no-run", "--locked"]))
}

/// The path of a library that the step `build` has compiled.
pub(crate) fn library(root: &Path, name: &str) -> Result<PathBuf> {
    let is_library = |path: &PathBuf| {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        file.starts_with(&format!("lib{name}-"))
            && path
                .extension()
                .is_some_and(|extension| extension == "rlib")
    };

    let files = compiled_files(cargo_test(root).args(["--no-run", "--quiet"]))?;
    files
        .into_iter()
        .find(is_library)
        .with_context(|| format!("cargo has not built {name}"))
}

/// Runs all tests, except those that lack a tool or belong to another step of `cargo xtask test`.
pub(crate) fn check(root: &Path) -> Result<()> {
    let mut tests = runner(root)?;
    for test in ignored::scan(root)? {
        if !test.can_run(root) {
            tests.args(["--skip", &test.name]);
        }
    }
    set_samples(&mut tests, SAMPLES);

    run(&mut tests).map_err(|_| anyhow!("tests have failed; their names and output are above"))
}

/// Sets the sample sizes of randomized tests, except those that the environment sets.
pub(crate) fn set_samples(tests: &mut Command, samples: [(&str, &str); 3]) {
    for (variable, value) in samples {
        tests.env(
            variable,
            std::env::var_os(variable).unwrap_or_else(|| value.into()),
        );
    }
}

/// Runs the examples in the documentation, which nextest leaves out.
pub(crate) fn check_doctests(root: &Path) -> Result<()> {
    run(cargo_test(root).args(["--doc", "--quiet"]))
}

/// Returns a command that runs the tests, also the ignored ones. Further arguments are filters.
pub(crate) fn runner(root: &Path) -> Result<Command> {
    let mut command;
    if NEXTEST.is_present(root) {
        command = nextest(root)?;
    } else {
        command = cargo_test(root);
        command.args(["--tests", "--quiet", "--no-fail-fast"]);
    }

    command
        .args(["--", "--include-ignored"])
        .env("PATH", path_with_tools(root)?);
    Ok(command)
}

/// Returns a command that runs the workspace's tests with cargo-nextest, on the shared build.
pub(crate) fn nextest(root: &Path) -> Result<Command> {
    let mut command = cargo(root);
    command
        .args(["nextest", "run", "--workspace", "--show-progress=none"])
        .env(WRAPPER.0, WRAPPER.1)
        .env("PATH", path_with_tools(root)?);
    // Many tests wait for other processes.
    command.arg(format!("--test-threads={}", 3 * cores()));
    Ok(command)
}

/// Returns a command that runs the ignored tests of one test binary, without a timeout. Further arguments are filters.
pub(crate) fn runner_without_timeout(root: &Path, program: &str) -> Result<Command> {
    let mut command = cargo_test(root);
    command
        .args(["--test", program, "--", "--ignored", "--nocapture"])
        .env("PATH", path_with_tools(root)?);
    Ok(command)
}

/// `cargo test` for the whole workspace. Every such command shares one build.
pub(crate) fn cargo_test(root: &Path) -> Command {
    let mut command = cargo(root);
    command
        .args(["test", "--workspace"])
        .env(WRAPPER.0, WRAPPER.1);
    command
}
