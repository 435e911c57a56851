//! The errors of an import, and of following a Redis.

use std::io;
use std::path::PathBuf;

/// The reason why an import has ended.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// A file cannot be read, or is corrupt.
    #[error("`{0}`: {1}")]
    File(PathBuf, quipu_rdb::Error),
    /// The connection to the server is lost.
    #[error("lost the connection to the server: {0}")]
    Server(#[from] io::Error),
    /// The server refuses everything, with this error reply.
    #[error("the server refuses: {0}")]
    Refused(String),
    /// The server has keys already, and commands of a file would change them.
    #[error(
        "`{0}` has commands, which could change keys that the server has already: use --replace, or an empty server"
    )]
    NotEmpty(PathBuf),
}

/// The reason why the link to a followed Redis has ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum FollowError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Read(#[from] quipu_rdb::Error),
    /// The Redis has sent this error reply.
    #[error("{0}")]
    ErrorReply(String),
    #[error("an unknown reply: {0}")]
    UnknownReply(String),
    #[error("the connection was closed")]
    Closed,
    #[error("Redis does not respond")]
    Timeout,
    #[error("the snapshot transfer was stopped")]
    Stopped,

    #[error(transparent)]
    Import(#[from] ImportError),
    #[error(
        "the link was lost for too long, and a new snapshot would undo what clients have written at this site or another one"
    )]
    WouldUndoWrites,
    #[error("a range has moved to or from this server")]
    RangeMoved,
}

impl FollowError {
    /// Returns true if the thread must give up. After any other error it reconnects.
    pub(super) const fn is_fatal(&self) -> bool {
        matches!(
            self,
            Self::Import(_) | Self::WouldUndoWrites | Self::RangeMoved
        )
    }
}
