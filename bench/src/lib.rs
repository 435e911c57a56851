//! Compares the speed and size of quipu-crdt with those of its peers, in one run.
//!
//! ```sh
//! cargo xtask bench crdt --quick      # a first look
//! cargo xtask bench crdt or-set       # only these rows
//! ```
//!
//! A **row** is one task that several libraries perform. Samples are taken in rounds, in which each library runs once.
//! They measure CPU time, and each library's result is checked. A row also has the targets for quipu-crdt, and
//! the table shows which are missed.
//!
//! A **peer** is another CRDT library. A **floor** is a minimal implementation of the task, such as merging two sorted
//! vectors. It is a lower bound for the cost, not a competitor.
//!
//! Peers run as their documentation recommends, each in its best mode for the task, with the smallest ids that they
//! accept. Notes under the tables state what favours one side.
//!
//! Not measured: wall time, threads, disk, and libraries that are not on a package registry. `dson` is left out too,
//! because each put walks over all keys, so building 10,000 takes seconds.

pub mod cases;
pub mod json;
pub mod measure;
pub mod row;
pub mod run;
pub mod summary;
pub mod table;

use std::fmt;

pub use cases::heap;

/// The reason why a measurement, or the whole benchmark, has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The command line is invalid.
    Usage(String),
    /// A file or a child process could not be used.
    Io(String),
    /// A measured library has returned an error.
    Library(String),
    /// A task has finished, but this part of its result is wrong.
    WrongResult(String),
    /// Another error, with the name of the row or the library in which it occurred.
    Context(String, Box<Self>),
}

impl Error {
    /// Converts the error of a measured library. Only its message is kept, because shared results must be cloned.
    pub fn library(error: impl fmt::Display) -> Self {
        Self::Library(error.to_string())
    }

    /// Adds the name of the row or the library in which the error occurred.
    pub fn context(self, name: &str) -> Self {
        Self::Context(name.to_owned(), Box::new(self))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Usage(text) | Self::Io(text) | Self::Library(text) => f.write_str(text),
            Self::WrongResult(what) => write!(f, "wrong result: {what}"),
            Self::Context(name, error) => write!(f, "{name}: {error}"),
        }
    }
}

impl std::error::Error for Error {}
