//! The working directories of the nodes.
//!
//! Each node has its own. In a shared one, a node that appends to a file would seem to have communicated with the
//! others.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

/// Creates the folder of a node, and removes what an earlier run left there.
pub(crate) fn make(all: &Path, node: &str) -> io::Result<PathBuf> {
    let folder = all.join(node);
    match fs::remove_dir_all(&folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// Opens a node's log. The first life of the node truncates it, later lives append.
pub(crate) fn open_log(path: &Path, life: usize) -> io::Result<File> {
    OpenOptions::new()
        .create(true)
        .append(life > 0)
        .write(true)
        .truncate(life == 0)
        .open(path)
}

/// Removes the folders that the nodes left empty.
pub(crate) fn remove_empty(all: &Path, nodes: impl Iterator<Item = String>) {
    // Removing a folder that is not empty fails.
    for node in nodes {
        let _ = fs::remove_dir(all.join(node));
    }
    let _ = fs::remove_dir(all);
}
