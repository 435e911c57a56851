//! The directory of a run: results, history, the saved run, node logs and the HTML report.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use quipu_sim::{Endpoint, TraceKind};

use super::messages::write_messages;
use crate::history::{Run, StepStderr, write_history};

/// The file with the story of a counterexample. The directories of other runs lack it.
pub const STORY_FILE: &str = "story.txt";

/// A directory that was found writable before the run.
#[derive(Clone, Debug)]
pub struct RunDirectory {
    path: PathBuf,
}

/// A directory, or a file in it, that cannot be written.
#[derive(Debug)]
pub struct StoreError {
    path: PathBuf,
    error: io::Error,
}

impl StoreError {
    pub(crate) fn new(path: &Path, error: io::Error) -> Self {
        Self {
            path: path.to_path_buf(),
            error,
        }
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "cannot write to {}: {}; choose another directory",
            self.path.display(),
            self.error
        )
    }
}

impl std::error::Error for StoreError {}

impl RunDirectory {
    /// Creates the directory if necessary, checks that it is writable, and removes the saved run, the diagram and the
    /// story of an earlier run. Fails if the directory contains files, but not those of a run.
    pub fn create(path: &Path) -> Result<Self, StoreError> {
        check_owner(path, NODE_LOGS)?;
        let directory = Self {
            path: path.to_path_buf(),
        };

        let probe = path.join(".writable");
        let probed = fs::create_dir_all(directory.node_logs())
            .and_then(|()| File::create(&probe))
            .and_then(|_| fs::remove_file(&probe));
        probed.map_err(|error| StoreError {
            path: path.to_path_buf(),
            error,
        })?;

        // Not every run writes these, and those of an earlier run would mislead.
        for file in [crate::run::saved::FILE_NAME, "diagram.svg", STORY_FILE] {
            let _ = fs::remove_file(path.join(file));
        }
        Ok(directory)
    }

    /// Makes a directory acceptable to [`RunDirectory::create`], whatever it contains by then.
    pub fn claim(path: &Path) -> Result<(), StoreError> {
        fs::create_dir_all(path.join(NODE_LOGS)).map_err(|error| StoreError::new(path, error))
    }

    /// Copies the files of the run in `from`, with the logs of its nodes, to a directory that [`RunDirectory::create`]
    /// accepts. Does nothing if both are the same.
    pub fn copy(from: &Path, to: &Path) -> Result<(), StoreError> {
        if from.canonicalize().ok() == to.canonicalize().ok() {
            return Ok(());
        }

        let copy = Self::create(to)?;
        // The messages of an earlier run would mislead, if this run has none.
        let _ = fs::remove_file(to.join("messages.jsonl"));
        copy_files(from, to)
            .and_then(|()| copy_files(&from.join(NODE_LOGS), &copy.node_logs()))
            .map_err(|error| StoreError::new(to, error))
    }

    /// Checks whether [`RunDirectory::create`] would succeed, and leaves nothing behind.
    pub fn check(path: &Path) -> Result<(), StoreError> {
        check_directory(path, NODE_LOGS).map(drop)
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of the nodes' logs.
    pub fn node_logs(&self) -> PathBuf {
        self.path.join(NODE_LOGS)
    }

    /// The directory that contains the working directories of child processes.
    pub fn node_files(&self) -> PathBuf {
        self.path.join("node-files")
    }

    /// Writes a file.
    pub fn write(&self, name: &str, text: &str) -> Result<(), StoreError> {
        self.write_with(name, |out| out.write_all(text.as_bytes()))
    }

    /// Writes `history.jsonl`.
    pub fn write_history(&self, run: &Run) -> Result<(), StoreError> {
        self.write_with("history.jsonl", |out| {
            write_history(&run.history, &run.faults, out)
        })
    }

    /// Writes the story of a counterexample to [`STORY_FILE`].
    pub fn write_story(&self, lines: &[String]) -> Result<(), StoreError> {
        self.write(STORY_FILE, &(lines.join("\n") + "\n"))
    }

    /// Writes `messages.jsonl`.
    pub fn write_messages(&self, run: &Run) -> Result<(), StoreError> {
        self.write_with("messages.jsonl", |out| write_messages(run, out))
    }

    /// Writes a log for each node, with the messages that it received and sent, and any recorded stderr after its step.
    /// The child processes of a test write their own logs instead.
    pub fn write_node_logs(&self, run: &Run, node_count: u16) -> Result<(), StoreError> {
        for node in 0..node_count {
            let me = Endpoint::Node(node);
            self.write_with(&format!("node-logs/{me}.log"), |out| {
                let stderr = run.step_stderr.iter().filter(|it| it.node == node);
                let mut stderr = stderr.peekable();
                for event in run.trace.iter().filter(|it| it.from == me || it.to == me) {
                    while let Some(earlier) = stderr.next_if(|it| it.at < event.at) {
                        write_stderr(out, earlier)?;
                    }
                    writeln!(
                        out,
                        "{} {:<10} {} -> {}  {}",
                        event.at,
                        event_name(&event.kind),
                        event.from,
                        event.to,
                        event.label
                    )?;
                }
                stderr.try_for_each(|later| write_stderr(out, later))
            })?;
        }
        Ok(())
    }

    /// Creates or truncates the file `name`, and lets `write` fill it through a buffer.
    fn write_with(
        &self,
        name: &str,
        write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
    ) -> Result<(), StoreError> {
        let path = self.path.join(name);
        let attempt = || {
            let mut out = BufWriter::new(File::create(&path)?);
            write(&mut out)?;
            out.flush()
        };
        attempt().map_err(|error| StoreError {
            path: path.clone(),
            error,
        })
    }
}

/// A subdirectory that identifies the directory of a run.
const NODE_LOGS: &str = "node-logs";

/// Checks whether files can be written into a directory, or into its nearest existing ancestor, and leaves nothing
/// behind. Returns true if the directory is missing or empty.
///
/// `mark` is an entry that every directory of this kind contains. A non-empty directory without it is refused, because
/// its files could be overwritten.
pub fn check_directory(path: &Path, mark: &str) -> Result<bool, StoreError> {
    let is_new = check_owner(path, mark)?;

    // An empty path has no metadata; the parent of a plain name is the current directory.
    let ancestors = path.ancestors().map(|path| {
        if path == Path::new("") {
            Path::new(".")
        } else {
            path
        }
    });
    let nearest_existing = ancestors
        .into_iter()
        .find(|path| path.symlink_metadata().is_ok());

    let probe = nearest_existing.unwrap_or(path).join(".writable");
    let probed = File::create(&probe).and_then(|_| fs::remove_file(&probe));
    probed.map_err(|error| StoreError {
        path: path.to_path_buf(),
        error,
    })?;
    Ok(is_new)
}

/// Refuses a non-empty directory without `mark`. Returns true if the directory is empty or missing.
fn check_owner(path: &Path, mark: &str) -> Result<bool, StoreError> {
    let is_empty = fs::read_dir(path).map_or(true, |mut entries| entries.next().is_none());
    if is_empty || path.join(mark).exists() {
        return Ok(is_empty);
    }
    let error = io::Error::other("the directory contains other files, which could be overwritten");
    Err(StoreError {
        path: path.to_path_buf(),
        error,
    })
}

/// Copies the files of a directory, if it exists, without its subdirectories.
fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    if !from.exists() {
        return Ok(());
    }

    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.path().is_file() {
            fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}

fn write_stderr(out: &mut impl Write, stderr: &StepStderr) -> io::Result<()> {
    let mut lines = stderr.lines.iter();
    lines.try_for_each(|line| writeln!(out, "{} stderr     {line}", stderr.at))
}

/// The name of an event in a node's log.
const fn event_name(kind: &TraceKind) -> &'static str {
    match kind {
        TraceKind::Sent => "sent",
        TraceKind::Received => "received",
        TraceKind::Duplicated => "duplicated",
        TraceKind::Lost(_) => "lost",
        TraceKind::Unwanted => "unwanted",
        TraceKind::Observed(_) => "observed",
        TraceKind::Crashed => "crashed",
        TraceKind::Restarted => "restarted",
        TraceKind::Paused => "paused",
        TraceKind::Resumed => "resumed",
        TraceKind::Fault => "fault",
    }
}
