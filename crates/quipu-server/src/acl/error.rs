//! The reasons for which users cannot be read or changed.

use std::borrow::Cow;
use std::path::PathBuf;
use std::{fmt, io};

/// An error that leaves the users as they were.
#[derive(Debug)]
pub(crate) enum UserError {
    /// The ACL file cannot be read.
    Unreadable(PathBuf, io::Error),
    /// Some lines of an ACL file or of the configuration are invalid. Each has a message with its place.
    Invalid(Vec<String>),
    /// Another server holds the range by now.
    RangeMoved,
    /// The site refuses all writes, with this error reply.
    WritesRefused(String),
    /// The cluster still writes a format without users.
    OldFormat,
}

impl fmt::Display for UserError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(path, error) => {
                write!(
                    f,
                    "Error loading ACLs, opening file '{}': {error}",
                    path.display()
                )
            }
            Self::Invalid(problems) => f.write_str(&problems.concat()),
            Self::RangeMoved => f.write_str("the range has moved to another server"),
            Self::WritesRefused(reply) => f.write_str(reply),
            Self::OldFormat => {
                f.write_str("some sites of the cluster run an older Quipu, which has no users")
            }
        }
    }
}

impl std::error::Error for UserError {}

/// The error reply, with its code.
impl From<UserError> for Cow<'static, str> {
    fn from(error: UserError) -> Self {
        match error {
            UserError::WritesRefused(reply) => reply.into(),
            UserError::RangeMoved => format!("CLUSTERDOWN {error}").into(),
            _ => format!("ERR {error}").into(),
        }
    }
}
