//! Runs programs and reports how they ended.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use anyhow::{Context, Result, anyhow, bail};
use cargo_metadata::Message;

use crate::cpu_time;

/// Returns a cargo command that runs in `root`. It uses the cargo that started this task, so the toolchain is the same.
pub(crate) fn cargo(root: &Path) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root);
    remove_package_env(&mut cargo);
    cargo
}

/// Removes the environment variables that describe xtask's own package. The build script of `ring` watches them, so
/// they would cause a rebuild of every crate that depends on it.
pub(crate) fn remove_package_env(command: &mut Command) {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names {
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
}

/// Runs a cargo build, and returns the artifacts of all its crates, in the order in which they were finished.
pub(crate) fn compiled_files(build: &mut Command) -> Result<Vec<PathBuf>> {
    build
        .arg("--message-format=json-render-diagnostics")
        .stderr(Stdio::inherit());
    let output = output(build).with_context(|| cannot_run(build))?;
    if !output.status.success() {
        bail!("`{}` ended with {}", command_line(build), output.status);
    }

    let mut files = Vec::new();
    for message in Message::parse_stream(&output.stdout[..]) {
        let message = message.context("cannot read cargo's messages")?;
        if let Message::CompilerArtifact(artifact) = message {
            files.extend(artifact.filenames.into_iter().map(PathBuf::from));
        }
    }
    Ok(files)
}

/// The number of cores that this process may use.
pub(crate) fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Calls `run` for up to `threads` items at a time, and returns the results in the order of the items.
pub(crate) fn in_parallel<I: Sync, T: Send>(
    items: &[I],
    threads: usize,
    run: impl Fn(&I) -> T + Sync,
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let work = || {
        let indexes = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        indexes
            .map_while(|index| Some((index, run(items.get(index)?))))
            .collect::<Vec<_>>()
    };

    let mut results = Vec::new();
    thread::scope(|scope| {
        let spawn = |_| scope.spawn(|| cpu_time::measure(work));
        let threads: Vec<_> = (0..threads.max(1)).map(spawn).collect();
        for thread in threads {
            let (part, time) = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
            results.extend(part);
            cpu_time::add(time);
        }
    });

    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Runs a command and shows its output. Fails unless the command succeeds.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let status = status(command)?;
    if status.success() {
        Ok(())
    } else {
        Err(anyhow!("`{}` ended with {status}", command_line(command)))
    }
}

/// The exit code and the captured output of a program.
pub(crate) struct Finished {
    pub(crate) code: i32,
    /// All of stdout, followed by all of stderr.
    pub(crate) printed: String,
    pub(crate) stderr: String,
}

/// Runs a command and captures its output. Fails, with that output, unless the exit code is one of `expected`.
pub(crate) fn run_quietly(command: &mut Command, expected: &[i32]) -> Result<Finished> {
    command.stderr(Stdio::piped());
    let output = output(command).with_context(|| cannot_run(command))?;

    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    let printed = format!("{stdout}{stderr}");
    match output.status.code() {
        Some(code) if expected.contains(&code) => Ok(Finished {
            code,
            printed,
            stderr,
        }),
        _ => Err(anyhow!(
            "{printed}`{}` ended with {}, expected exit code {expected:?}",
            command_line(command),
            output.status,
        )),
    }
}

/// Returns true if `PROGRAM ARGS --version` succeeds.
pub(crate) fn is_installed(program: impl AsRef<OsStr>, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    command
        .args(args)
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Formats the command as it would be typed, without quoting.
pub(crate) fn command_line(command: &Command) -> String {
    let mut parts = vec![file_name(command.get_program())];
    parts.extend(
        command
            .get_args()
            .map(|arg| arg.to_string_lossy().into_owned()),
    );
    parts.join(" ")
}

/// Runs a command without stdin, and waits until it exits.
fn status(command: &mut Command) -> Result<ExitStatus> {
    command.stdin(Stdio::null());
    let status = command.spawn().and_then(cpu_time::wait);
    status.with_context(|| cannot_run(command))
}

/// Runs a command without stdin. Captures its stdout, and its stderr if that is a pipe.
fn output(command: &mut Command) -> io::Result<Output> {
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()?;

    let stderr = child.stderr.take();
    let reader = thread::spawn(|| read_all(stderr));
    let stdout = read_all(child.stdout.take());
    let stderr = reader.join().unwrap_or_else(|panic| resume_unwind(panic));

    Ok(Output {
        status: cpu_time::wait(child)?,
        stdout: stdout?,
        stderr: stderr?,
    })
}

fn read_all(pipe: Option<impl Read>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        pipe.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

fn cannot_run(command: &Command) -> String {
    format!("cannot run `{}`", command_line(command))
}

fn file_name(program: &OsStr) -> String {
    Path::new(program)
        .file_name()
        .unwrap_or(program)
        .to_string_lossy()
        .into_owned()
}
