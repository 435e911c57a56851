//! Lists the source files without Git, so that the checks also work in an archive.

use std::fs;
use std::path::{Path, PathBuf};

/// Directories that contain results, from the root of the repository.
const RESULTS: [&str; 4] = [".git", "store", "target", "web/module"];

/// Directories anywhere that contain what npm installed or what was built for it.
const GENERATED: [&str; 2] = ["dist", "node_modules"];

/// Returns the source files under `directory`, which is relative to `root`, in the order of their paths.
pub(crate) fn files(root: &Path, directory: &str) -> Result<Vec<PathBuf>, String> {
    let mut directories = vec![root.join(directory)];
    let mut files = Vec::new();
    while let Some(directory) = directories.pop() {
        for path in entries(&directory)? {
            if !path.is_dir() {
                files.push(path);
            } else if has_sources(root, &path) {
                directories.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the paths in one directory.
pub(crate) fn entries(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let cannot = |error: std::io::Error| format!("cannot list {}: {error}", directory.display());
    let listed = fs::read_dir(directory).map_err(cannot)?;
    listed
        .map(|entry| entry.map(|entry| entry.path()).map_err(cannot))
        .collect()
}

fn has_sources(root: &Path, directory: &Path) -> bool {
    // Cargo marks its target directories, wherever they are.
    let is_marked = directory.join("CACHEDIR.TAG").exists();
    let is_generated = GENERATED.iter().any(|name| directory.ends_with(name));
    let is_result = RESULTS.iter().any(|result| directory == root.join(result));
    !is_marked && !is_generated && !is_result
}
