//! The ways in which a call fails.

use std::fmt;

use serde_json::Value;

/// The result of a call or a handler.
pub type Result<T = (), E = Error> = std::result::Result<T, E>;

/// The failure of a call. It is a normal part of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// No reply came within a second. The operation may have happened.
    Timeout,
    /// The store has no such key.
    KeyDoesNotExist,
    /// A compare-and-swap found another value, and changed nothing.
    PreconditionFailed,
    /// Another of Maelstrom's errors.
    Other { code: u64, text: String },
}

impl Error {
    /// Decodes a reply of the type `error`.
    pub(crate) fn from_reply(body: &Value) -> Self {
        match body["code"].as_u64().unwrap_or(0) {
            0 => Self::Timeout,
            20 => Self::KeyDoesNotExist,
            22 => Self::PreconditionFailed,
            code => Self::Other { code, text: body["text"].as_str().unwrap_or_default().to_owned() },
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Timeout => write!(formatter, "no answer in time"),
            Self::KeyDoesNotExist => write!(formatter, "the key does not exist"),
            Self::PreconditionFailed => write!(formatter, "the key has another value"),
            Self::Other { code, text } => write!(formatter, "error {code}: {text}"),
        }
    }
}

impl std::error::Error for Error {}
