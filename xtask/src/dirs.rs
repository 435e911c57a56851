//! Creates and removes directories, with errors that name the path.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Creates a directory and its parents.
pub(crate) fn create(directory: &Path) -> Result<()> {
    fs::create_dir_all(directory).with_context(|| format!("cannot create {}", directory.display()))
}

/// Removes a directory with its content, if it exists.
pub(crate) fn remove(directory: &Path) -> Result<()> {
    if !directory.exists() {
        return Ok(());
    }
    fs::remove_dir_all(directory).with_context(|| format!("cannot remove {}", directory.display()))
}

/// Removes `target/xtask/NAME` with the files of any previous run, and returns its path. It does not create the
/// directory.
pub(crate) fn scratch(root: &Path, name: &str) -> Result<PathBuf> {
    let directory = root.join("target/xtask").join(name);
    remove(&directory)?;
    Ok(directory)
}
