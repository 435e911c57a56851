//! Temporary directories.

use quipu_harness::run::program::{TempDir, scratch_directory};

use crate::exit::Exit;

/// Creates a directory that is removed when the result is dropped.
pub(crate) fn create() -> Result<TempDir, Exit> {
    let parent = std::env::temp_dir();
    scratch_directory(&parent).map_err(|error| {
        Exit::usage(format!(
            "cannot write to {}: {error}; set TMPDIR",
            parent.display()
        ))
    })
}
