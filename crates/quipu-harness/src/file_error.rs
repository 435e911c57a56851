//! [`FileError`]: the error of loading a history or a saved run.

use std::error::Error;
use std::path::{Path, PathBuf};

/// A file that cannot be used for a task.
#[derive(Debug, thiserror::Error)]
#[error("cannot {task} {}: {error}", path.display())]
pub struct FileError {
    task: &'static str,
    path: PathBuf,
    error: Box<dyn Error + Send + Sync>,
}

impl FileError {
    /// Adds the file and the task, a verb such as `replay`, to an error.
    pub(crate) fn new(
        task: &'static str,
        path: &Path,
        error: impl Error + Send + Sync + 'static,
    ) -> Self {
        Self {
            task,
            path: path.to_path_buf(),
            error: Box::new(error),
        }
    }
}
