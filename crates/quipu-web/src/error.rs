//! The errors that calls from the page can cause. JavaScript receives their text.
//!
//! A *script* lists the timed requests and faults of one of the course's animated figures.

use std::fmt;

use quipu_lessons::LessonError;
use quipu_lessons::grade::SubjectError;
use quipu_maelstrom::MalformedRequest;

/// The reason why a call failed.
#[derive(Debug)]
pub enum Error {
    /// There is no built-in node with this name.
    UnknownBuiltIn(String),
    /// There is no lesson with this name.
    UnknownLesson(String),
    /// A script names a node that is not in its cluster.
    UnknownNode(String),
    /// A script has this negative time, in milliseconds.
    NegativeTime(f64),
    /// A script has a request that cannot be decoded.
    Request(MalformedRequest),
    /// The node under test failed.
    Subject(SubjectError),
    /// The runs of a lesson failed.
    Lesson(LessonError),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownBuiltIn(name) => write!(f, "there is no built-in node `{name}`"),
            Self::UnknownLesson(name) => write!(f, "there is no lesson `{name}`"),
            Self::UnknownNode(name) => write!(f, "there is no node `{name}`"),
            Self::NegativeTime(time) => write!(f, "{time} ms: a time cannot be negative"),
            Self::Request(error) => error.fmt(f),
            Self::Subject(error) => error.fmt(f),
            Self::Lesson(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {}
