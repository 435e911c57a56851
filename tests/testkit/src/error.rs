//! The failures of waits and of programs.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

/// A failed wait or program.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A program could not be started. The first field is its name.
    #[error("cannot start {0}: {1}")]
    Start(String, io::Error),

    /// A deadline has passed.
    #[error("still waiting for {what} after {timeout:?}")]
    Timeout {
        /// The awaited event.
        what: String,
        /// The duration of the wait.
        timeout: Duration,
    },

    /// A process has exited before the awaited event.
    #[error("ended with {status} while waiting for {what}")]
    Exited {
        /// The awaited event.
        what: String,
        /// The exit status of the process.
        status: ExitStatus,
    },

    /// A program has ended with an unexpected status.
    #[error("ended with {0}")]
    Status(ExitStatus),

    /// Another error, with the process that it concerns.
    #[error("{name}: {cause}; its output:\n{log}")]
    Process {
        /// The name of the process.
        name: String,
        /// The error.
        cause: Box<Self>,
        /// The output of the process so far.
        log: String,
    },
}

impl Error {
    /// Adds the name and the output of a process.
    pub(crate) fn in_process(self, name: &str, log: String) -> Self {
        Self::Process {
            name: name.to_owned(),
            cause: Box::new(self),
            log,
        }
    }
}

/// Like [`Result::unwrap`], but shows the error's message, with its line breaks.
#[track_caller]
pub(crate) fn or_panic<T>(result: Result<T, Error>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}
