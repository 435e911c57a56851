//! The repository, and directories for the data of servers.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

/// Returns the root of the repository.
pub fn root() -> PathBuf {
    let kit = Path::new(env!("CARGO_MANIFEST_DIR"));
    kit.ancestors().nth(2).unwrap().to_owned()
}

/// Creates a directory that is removed when the value is dropped.
pub fn temp_dir() -> TempDir {
    TempDir::with_prefix("quipu-test-").unwrap()
}

/// Creates or empties a directory, whose path is relative to the repository. Its files stay until the next such call,
/// so that a person can inspect them.
pub fn scratch_dir(path: impl AsRef<Path>) -> PathBuf {
    let directory = root().join(path);
    if directory.exists() {
        fs::remove_dir_all(&directory).unwrap();
    }
    fs::create_dir_all(&directory).unwrap();
    directory
}
