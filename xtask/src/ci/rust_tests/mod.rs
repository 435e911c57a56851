//! Compiles the workspace once, with optimized libraries, and runs its tests.
//!
//! cargo-nextest runs them, with the timeouts of `.config/nextest.toml`. Without it, `cargo test` does.

pub(crate) mod groups;
pub(crate) mod ignored;
pub(crate) mod times;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};

use super::failures;
use crate::command::{cargo, compiled_files, cores, run};
use crate::shared_job::SharedJob;
use crate::tools::{NEXTEST, path_with_tools};
use crate::tree;
use groups::Group;

/// The environment variable that optimizes the libraries under test. Every build of these tests must set it, or
/// cargo compiles them again. Tests that call cargo inherit it.
pub(crate) const WRAPPER: (&str, &str) = (
    "RUSTC_WORKSPACE_WRAPPER",
    concat!(env!("CARGO_MANIFEST_DIR"), "/rustc-wrapper.sh"),
);

/// Reduced sample sizes for the longest randomized tests, unless the environment sets them.
/// The release suite runs more.
const SAMPLES: [(&str, &str); 2] = [("QUIPU_LAWS_EXECUTIONS", "10"), ("QUIPU_MAX_SEEDS", "12")];

/// The run of all tests without cargo-nextest.
static ALL_GROUPS: SharedJob = SharedJob::new();

/// Compiles all tests, and with them the programs that the later steps run.
pub(crate) fn build(root: &Path) -> Result<()> {
    run(cargo_test(root).args(["--no-run", "--locked"]))
}

/// The flags with which rustc links these libraries, as the step `build` has compiled them.
pub(crate) fn library_flags(root: &Path, names: &[&str]) -> Result<Vec<String>> {
    let files = compiled_files(cargo_test(root).args(["--no-run", "--quiet"]))?;
    let find = |name: &&str| {
        let is_library = |path: &&PathBuf| {
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            file.starts_with(&format!("lib{name}-"))
                && path
                    .extension()
                    .is_some_and(|extension| extension == "rlib")
        };
        let library = files.iter().find(is_library);
        let library = library.with_context(|| format!("cargo has not built {name}"))?;
        Ok(format!("--extern={name}={}", library.display()))
    };

    // Each dependency has a directory of its own.
    let directories: BTreeSet<_> = files.iter().filter_map(|file| file.parent()).collect();
    let search = |directory: &Path| Ok(format!("-Ldependency={}", directory.display()));
    let search_paths = directories.into_iter().map(search);
    names.iter().map(find).chain(search_paths).collect()
}

/// Runs a group's tests, except those that lack a tool or belong to another step.
pub(crate) fn check(root: &Path, group: Group) -> Result<()> {
    if NEXTEST.is_present(root) {
        let mut tests = nextest_for(root, group, "all()")?;
        tests.args(["--", "--include-ignored"]);
        return run_tests(root, tests);
    }

    // `cargo test` cannot select a group without compiling again, so it runs all tests, once for all groups.
    ALL_GROUPS.run(|| run_tests(root, runner(root)?))
}

/// Like [`check`], without the tests that plain `cargo test` runs.
pub(crate) fn check_slow(root: &Path, group: Group) -> Result<()> {
    let mut ignored = nextest_for(root, group, "all()")?;
    ignored.args(["--", "--ignored"]);

    let tools = groups::packages(&tree::development_packages(root)?);
    let mut of_tools = nextest_for(root, group, &tools)?;
    of_tools.args(["--no-tests=pass", "--"]);

    // The second part also runs if the first one has failed.
    run_tests(root, ignored).and(run_tests(root, of_tools))
}

/// Returns a command that runs those tests of a group which `filterset` selects.
fn nextest_for(root: &Path, group: Group, filterset: &str) -> Result<Command> {
    let threads_per_core = if group.mostly_waits() { 3 } else { 1 };
    let mut command = nextest(root, threads_per_core)?;
    command.arg(format!(
        "--filterset=({}) & ({filterset})",
        group.filterset()
    ));
    Ok(command)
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

/// Runs `cargo test` as a user does. It has a directory of its own, because other steps run `target/debug/quipu`.
pub(crate) fn check_plain(root: &Path) -> Result<()> {
    run(cargo(root)
        .args(["test", "--quiet", "--locked"])
        .env("CARGO_TARGET_DIR", root.join("target/plain")))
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
        command = nextest(root, 3)?;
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
fn nextest(root: &Path, threads_per_core: usize) -> Result<Command> {
    let mut command = cargo(root);
    command
        .args([
            "nextest",
            "run",
            "--show-progress=none",
            "--cargo-profile=dev",
            "--workspace",
        ])
        .arg(format!("--test-threads={}", threads_per_core * cores()))
        .env(WRAPPER.0, WRAPPER.1)
        .env("PATH", path_with_tools(root)?);
    times::log(root, &mut command);
    failures::record_tests(root, &mut command);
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
        .args(["test", "--profile=dev", "--workspace"])
        .env(WRAPPER.0, WRAPPER.1);
    command
}
