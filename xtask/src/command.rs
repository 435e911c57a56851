//! Runs programs and reports how they ended.

use std::ffi::OsStr;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use cargo_metadata::Message;

/// The cargo that runs this chore, so that the toolchain stays the same.
pub(crate) fn cargo(root: &Path) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root);
    forget_own_package(&mut cargo);
    cargo
}

/// Removes the variables that describe xtask itself. The build script of ring watches them, so everything above it
/// would be compiled again.
pub(crate) fn forget_own_package(command: &mut Command) {
    let own = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in
        own.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        command.env_remove(name);
    }
}

/// Runs a build of cargo, and returns the files of all its crates, in the order in which they were finished.
pub(crate) fn compiled_files(build: &mut Command) -> Result<Vec<PathBuf>, String> {
    build
        .arg("--message-format=json-render-diagnostics")
        .stdin(Stdio::null())
        .stderr(Stdio::inherit());
    let output = build.output().map_err(|error| cannot_run(build, &error))?;
    if !output.status.success() {
        return Err(format!("`{}` ended with {}", shown(build), output.status));
    }

    let mut files = Vec::new();
    for message in Message::parse_stream(&output.stdout[..]) {
        let message = message.map_err(|error| format!("cannot read cargo's messages: {error}"))?;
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
    let mut results: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = (0..threads.max(1)).map(|_| scope.spawn(work)).collect();
        threads
            .into_iter()
            .flat_map(|it| it.join().unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    });
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Runs a command and shows its output. Fails unless the command succeeds.
pub(crate) fn run(command: &mut Command) -> Result<(), String> {
    let status = status(command)?;
    if status.success() {
        Ok(())
    } else {
        Err(format!("`{}` ended with {status}", shown(command)))
    }
}

/// The exit code of a program, and its output on both streams.
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) printed: String,
}

/// Runs a command and captures its output. Fails, with that output, unless the exit code is one of `expected`.
pub(crate) fn run_quietly(command: &mut Command, expected: &[i32]) -> Result<Ended, String> {
    command.stdin(Stdio::null());
    let output = command
        .output()
        .map_err(|error| cannot_run(command, &error))?;
    let (out, err) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    let printed = format!("{out}{err}");
    match output.status.code() {
        Some(code) if expected.contains(&code) => Ok(Ended { code, printed }),
        _ => Err(format!(
            "{printed}`{}` ended with {}, expected exit code {expected:?}",
            shown(command),
            output.status,
        )),
    }
}

/// True if `program --version` succeeds.
pub(crate) fn answers_version(program: impl AsRef<OsStr>, arguments: &[&str]) -> bool {
    let mut command = Command::new(program);
    command
        .args(arguments)
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// The command as it would be typed, without quoting.
pub(crate) fn shown(command: &Command) -> String {
    let mut words = vec![file_name(command.get_program())];
    words.extend(
        command
            .get_args()
            .map(|argument| argument.to_string_lossy().into_owned()),
    );
    words.join(" ")
}

fn status(command: &mut Command) -> Result<ExitStatus, String> {
    command.stdin(Stdio::null());
    command
        .status()
        .map_err(|error| cannot_run(command, &error))
}

fn cannot_run(command: &Command, error: &std::io::Error) -> String {
    format!("cannot run `{}`: {error}", shown(command))
}

fn file_name(program: &OsStr) -> String {
    Path::new(program)
        .file_name()
        .unwrap_or(program)
        .to_string_lossy()
        .into_owned()
}
