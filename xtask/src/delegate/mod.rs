//! Tasks whose code lives elsewhere: the benchmarks, and the tests with other software.
//!
//! A program of the workspace says what a task needs when `--needs` precedes that task. xtask provides those tools and
//! builds, and then runs the task.

pub(crate) mod crdt;
pub(crate) mod engines;
mod needs;

use std::path::Path;
use std::process::{Command, ExitCode, ExitStatus, Stdio};

use anyhow::{Context, Result, ensure};

use crate::command::{cargo, command_line, remove_package_env, run};
use crate::tools;

/// The program in `bench/programs`.
pub(crate) const BENCH: &str = "quipu-bench-programs";

/// The program in `tests/interop`.
pub(crate) const INTEROP: &str = "quipu-interop";

/// Runs a task of `program`, and returns its exit code.
pub(crate) fn run_task(root: &Path, program: &str, args: &[&str]) -> Result<ExitCode> {
    exit_code(task_status(root, program, args)?)
}

/// Runs a task of [`INTEROP`] as a step. Fails unless it succeeds.
pub(crate) fn check_interop(root: &Path, args: &[&str]) -> Result<()> {
    let status = task_status(root, INTEROP, args)?;
    ensure!(status.success(), "`{}` ended with {status}", args.join(" "));
    Ok(())
}

fn task_status(root: &Path, program: &str, args: &[&str]) -> Result<ExitStatus> {
    // With `--workspace`, the dependencies have the features with which the tests have compiled them.
    run(cargo(root).args(["build", "--quiet", "--workspace", "--bin", program]))?;

    // It runs in the current directory, so that relative paths in the arguments work.
    let program = root.join("target/debug").join(program);
    let mut query = Command::new(&program);
    query.arg("--needs").args(args).stderr(Stdio::inherit());
    let answer = query.output().with_context(|| cannot_run(&query))?;
    if !answer.status.success() {
        return Ok(answer.status);
    }
    needs::provide(root, &String::from_utf8_lossy(&answer.stdout))?;

    let mut task = Command::new(&program);
    task.args(args).env("PATH", tools::path_with_tools(root)?);
    remove_package_env(&mut task);
    task.status().with_context(|| cannot_run(&task))
}

fn exit_code(status: ExitStatus) -> Result<ExitCode> {
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map(ExitCode::from)
        .with_context(|| format!("the task ended with {status}"))
}

fn cannot_run(command: &Command) -> String {
    format!("cannot run `{}`", command_line(command))
}
