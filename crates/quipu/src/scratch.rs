//! Temporary directories.

use quipu_harness::run::program::Scratch;

use crate::exit::Exit;

/// Creates a directory that is removed when the result is dropped.
pub(crate) fn create() -> Result<Scratch, Exit> {
    Scratch::create().map_err(|error| {
        let parent = std::env::temp_dir();
        Exit::usage(format!(
            "cannot write to {}: {error}; set TMPDIR",
            parent.display()
        ))
    })
}
