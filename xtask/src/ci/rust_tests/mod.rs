//! Compiles the workspace once, with optimized libraries, and runs its tests.
//!
//! cargo-nextest runs them, with the timeouts of `.config/nextest.toml`. Without it, `cargo test` does.

pub(crate) mod ignored;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use crate::command::{cargo, compiled_files, cores, run};
use crate::tools::{NEXTEST, path_with_tools};
use crate::tree::{self, WORKSPACE};

/// The environment variable that optimizes the libraries under test. Every build of these tests must set it, or
/// cargo compiles them again. Tests that call cargo inherit it.
pub(crate) const WRAPPER: (&str, &str) = (
    "RUSTC_WORKSPACE_WRAPPER",
    concat!(env!("CARGO_MANIFEST_DIR"), "/rustc-wrapper.sh"),
);

/// Reduced sample sizes for the longest randomized tests, unless the environment sets them.
/// `cargo xtask test --all` runs far more.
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
    run_tests(root, runner(root)?)
}

/// Like [`check`], without the tests that plain `cargo test` runs.
pub(crate) fn check_slow(root: &Path) -> Result<()> {
    let mut ignored = optimized_nextest(root)?;
    ignored.args(["--", "--ignored"]);

    let mut of_tools = optimized_nextest(root)?;
    for name in tree::development_packages(root)? {
        of_tools.arg(format!("--filterset=package(={name})"));
    }
    of_tools.arg("--");

    // The second group also runs if the first one has failed.
    run_tests(root, ignored).and(run_tests(root, of_tools))
}

/// Runs a command whose further arguments are filters, with the [`SAMPLES`] and without the tests that cannot run.
fn run_tests(root: &Path, mut tests: Command) -> Result<()> {
    tests.args(ignored::skip_arguments(root, "tests")?);
    for (variable, value) in SAMPLES {
        if std::env::var_os(variable).is_none() {
            tests.env(variable, value);
        }
    }

    run(&mut tests).map_err(|_| anyhow!("tests have failed; their names and output are above"))
}

/// Runs the examples in the documentation, which nextest leaves out.
pub(crate) fn check_doctests(root: &Path) -> Result<()> {
    run(cargo_test(root).args(["--doc", "--quiet"]))
}

/// Runs the examples that plain `cargo test` leaves out. Of the developers' packages, only the test kit has any.
pub(crate) fn check_testkit_doctests(root: &Path) -> Result<()> {
    run(cargo(root).args(["test", "--doc", "--quiet", "--package=quipu-testkit"]))
}

/// Returns a command that runs the tests, also the ignored ones. Further arguments are filters.
pub(crate) fn runner(root: &Path) -> Result<Command> {
    let mut command;
    if NEXTEST.is_present(root) {
        command = optimized_nextest(root)?;
    } else {
        command = cargo_test(root);
        command.args(["--tests", "--quiet", "--no-fail-fast"]);
    }

    command
        .args(["--", "--include-ignored"])
        .env("PATH", path_with_tools(root)?);
    Ok(command)
}

/// Returns a command that runs the workspace's tests with cargo-nextest, on the build of [`cargo_test`].
fn optimized_nextest(root: &Path) -> Result<Command> {
    let mut command = nextest(root)?;
    command
        .args(WORKSPACE)
        .arg("--cargo-profile=dev")
        .env(WRAPPER.0, WRAPPER.1);
    Ok(command)
}

/// Returns a command that runs tests with cargo-nextest, on the build of plain `cargo test`.
pub(crate) fn nextest(root: &Path) -> Result<Command> {
    let mut command = cargo(root);
    command
        .args(["nextest", "run", "--show-progress=none"])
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

/// `cargo test` for the whole workspace, with optimized libraries. Every such command shares one build.
pub(crate) fn cargo_test(root: &Path) -> Command {
    let mut command = cargo(root);
    command
        .args(["test", "--profile=dev"])
        .args(WORKSPACE)
        .env(WRAPPER.0, WRAPPER.1);
    command
}
