//! The working directories of the nodes.
//!
//! Each node has its own. In a shared one, a node that appends to a file would seem to have communicated with the
//! others.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// Creates the directory of a node, and removes what an earlier run left there.
pub(crate) fn create(parent: &Path, node: &str) -> io::Result<PathBuf> {
    let directory = parent.join(node);
    match fs::remove_dir_all(&directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::create_dir_all(&directory)?;
    Ok(directory)
}

/// Opens a node's log. The first incarnation of the node truncates it, later ones append.
pub(crate) fn open_log(path: &Path, incarnation: usize) -> io::Result<File> {
    OpenOptions::new()
        .create(true)
        .append(incarnation > 0)
        .write(true)
        .truncate(incarnation == 0)
        .open(path)
}

/// Removes the directories that the nodes left empty, and then `parent` if it is empty.
pub(crate) fn remove_empty(parent: &Path, nodes: impl Iterator<Item = String>) {
    // Removing a directory that is not empty fails.
    for node in nodes {
        let _ = fs::remove_dir(parent.join(node));
    }
    let _ = fs::remove_dir(parent);
}

/// Creates a private directory in `parent`, for the logs and files of a run that is not saved.
pub fn scratch_directory(parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new()
        .prefix("quipu-run-")
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir_in(parent)
}
