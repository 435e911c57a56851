//! The errors of commands that need a home.

use std::fmt;

use quipu_store::{ELECTED, ErrorReply};

use crate::home::routing::SEVERAL;
use crate::protocol::Task;

/// The reason for which a command has no reply from its home. It is displayed as the client's error reply.
///
/// Only after [`ForwardError::Indeterminate`] may the command have run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardError {
    /// The home with this name cannot be reached. The name is empty if the key has lost its home since the command was
    /// routed.
    Unreachable(String),
    /// Too many bytes of requests are open at this site.
    NoRoom,
    /// The keys have different homes.
    SeveralHomes,
    /// The request was sent, but its result has not arrived.
    Indeterminate,
}

impl ForwardError {
    /// The phrase by which clients of all releases recognize an elected home without a leader.
    pub const NO_LEADER_PHRASE: &str = "has no leader";

    /// The phrase by which clients of all releases recognize an unreachable fixed home.
    pub const UNREACHABLE_PHRASE: &str = "cannot be reached";
}

impl fmt::Display for ForwardError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable(home) if home == ELECTED => write!(
                f,
                "LOADING the elected home {} that this site can reach: try again, or find the \
                 missing voters with `quipu members`",
                Self::NO_LEADER_PHRASE
            ),
            Self::Unreachable(home) if home.is_empty() => {
                f.write_str("LOADING the home of this key has just been removed: try again")
            }
            Self::Unreachable(home) => write!(
                f,
                "LOADING {home} decides about this key and {}: try again, or move the home \
                 with `quipu home`",
                Self::UNREACHABLE_PHRASE
            ),
            Self::NoRoom => f.write_str(Task::NO_ROOM),
            Self::SeveralHomes => f.write_str(SEVERAL),
            Self::Indeterminate => f.write_str(
                "TIMEOUT the home of this key does not answer: the command may have run, so check before \
                 you repeat it",
            ),
        }
    }
}

impl std::error::Error for ForwardError {}

impl From<ForwardError> for ErrorReply {
    fn from(error: ForwardError) -> Self {
        error.to_string().into()
    }
}
