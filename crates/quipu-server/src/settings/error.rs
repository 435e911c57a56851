//! The errors of settings.

use std::io;
use std::path::PathBuf;

/// The reason why the sources of settings yield no configuration.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum LoadError {
    #[error("`{}`: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{origin}: {message}")]
    Line { origin: String, message: String },
}
