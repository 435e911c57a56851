//! The reasons why a history cannot be found, parsed or interpreted.

use std::io;
use std::path::PathBuf;

use quipu_maelstrom::to_json;
use quipu_node::Value;
use quipu_text_file::NotText;

use super::source::FILES;
use crate::archive::UnpackError;
use crate::history::{OptionError, Workload};

/// The maximum number of histories that a message lists.
const MAX_LISTED: usize = 20;

/// The end of a message that refuses a model.
const SUPPORTED: &str = "it checks Jepsen's cas-register, list-append, rw-register, set and counter, and Maelstrom's workloads";

/// A path that does not lead to the text of exactly one history.
#[derive(Debug, thiserror::Error)]
pub(super) enum SourceError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Unpack(#[from] UnpackError),
    #[error(transparent)]
    NotText(#[from] NotText),
    #[error("line {0} is not text: save the file as UTF-8")]
    Encoding(usize),
    #[error("this is Jepsen's binary form of a test: give the `history.edn` beside it")]
    JepsenBinary,
    #[error("it is not an archive")]
    NotAnArchive,
    #[error("the archive has no such file")]
    NotInArchive,
    #[error("the directory has none of {}", FILES.join(", "))]
    NotInDirectory,
    #[error("it contains no history")]
    NoHistory,
    #[error(
        "it contains {} histories: {}; name one, for example {}",
        names.len(),
        abbreviated(names),
        example.display()
    )]
    Ambiguous {
        names: Vec<String>,
        example: PathBuf,
    },
}

fn abbreviated(names: &[String]) -> String {
    if names.len() <= MAX_LISTED {
        return names.join(", ");
    }
    let (listed, rest) = names.split_at(MAX_LISTED);
    format!("{} and {} more", listed.join(", "), rest.len())
}

/// A text that is not a valid history.
#[derive(Debug, thiserror::Error)]
pub(super) enum HistoryError {
    #[error(transparent)]
    Parse(#[from] ParseError),
    #[error("line {line}: {error}")]
    Pairing { line: usize, error: PairingError },
    #[error(transparent)]
    Options(#[from] OptionError),
    #[error("the history has no events")]
    NoEvents,
    #[error("the history does not show its workload: name it with --workload")]
    UnknownWorkload,
    #[error("the history has only events of the nemesis, and no operation of a client to check")]
    NoOperations,
    #[error(
        "the history adds to a `counter` or a `set`, but no read returns a value, so there is nothing to check"
    )]
    NoReads,
    #[error("a read returns {}, but a counter needs an integer, and a set a list", to_json(.0))]
    NeitherSumNorSet(Value),
    #[error(
        "Quipu has no checker for the model `{model}` of this history ({evidence}); {SUPPORTED}"
    )]
    UnsupportedModel {
        model: &'static str,
        evidence: String,
    },
    #[error("line {line}: Quipu has no checker for a model with the operation `{}`; {SUPPORTED}", function.escape_debug())]
    UnknownFunction { line: usize, function: String },
    #[error(
        "line {line}: the poll has no result, which Maelstrom 0.2.3 writes only to `history.txt`: put that file beside this one"
    )]
    PollWithoutResult { line: usize },
    #[error(
        "line {line}: the poll has no result, and the `history.txt` beside this file is damaged or from another run"
    )]
    OtherPrintedRun { line: usize },
}

impl HistoryError {
    pub(super) fn unsupported(model: &'static str, evidence: &str) -> Self {
        Self::UnsupportedModel {
            model,
            evidence: evidence.into(),
        }
    }

    /// True if an invocation or a completion is missing.
    pub(super) const fn is_unpaired(&self) -> bool {
        matches!(
            self,
            Self::Pairing {
                error: PairingError::StillOpen { .. } | PairingError::NeverBegan { .. },
                ..
            }
        )
    }
}

/// A syntax error and its position. Lines and columns count from 1.
#[derive(Debug, thiserror::Error)]
#[error("line {line}{}: {error}", column.map_or_else(String::new, |column| format!(", column {column}")))]
pub(super) struct ParseError {
    pub(super) line: usize,
    pub(super) column: Option<usize>,
    pub(super) error: SyntaxError,
}

impl ParseError {
    /// Creates an error without a column.
    pub(super) const fn new(line: usize, error: SyntaxError) -> Self {
        Self {
            line,
            column: None,
            error,
        }
    }
}

/// Text that is not an event.
#[derive(Debug, thiserror::Error)]
pub(super) enum SyntaxError {
    #[error("the file ends within a value")]
    UnexpectedEnd,
    #[error("this event has no end")]
    UnterminatedEvent,
    #[error("the value is nested too deeply")]
    TooDeep,
    #[error("`{0}` does not match")]
    UnmatchedDelimiter(char),
    #[error("a map has a key twice")]
    DuplicateKey,
    #[error("a set has an element twice")]
    DuplicateElement,
    #[error("this is not EDN")]
    NotEdn,
    #[error("{}", without_position(.0))]
    Json(serde_json::Error),
    #[error("this is not an event of a history in EDN, JSON or the form of `history.txt`")]
    NotAnEvent,
    #[error("an event needs {0}")]
    MissingField(&'static str),
}

impl From<serde_json::Error> for SyntaxError {
    fn from(error: serde_json::Error) -> Self {
        if error.is_eof() {
            Self::UnexpectedEnd
        } else {
            Self::Json(error)
        }
    }
}

/// The message of a JSON error without its position, which is relative to one value instead of the file.
fn without_position(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message
        .split(" at line ")
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// An event that does not begin or end an operation of the workload.
#[derive(Debug, thiserror::Error)]
pub(super) enum PairingError {
    #[error(
        "`{function}` with {} does not fit the workload {workload}; see --workload",
        to_json(argument)
    )]
    UnknownOperation {
        workload: Workload,
        function: String,
        argument: Value,
    },
    #[error("`{function}` needs {form}")]
    WrongForm {
        function: String,
        form: &'static str,
    },
    #[error("operations overlap, so each event needs a `process` that links it to its operation")]
    NoProcesses,
    #[error(
        "process {process} begins an operation before its last one ended; give concurrent operations different processes"
    )]
    StillOpen { process: u32 },
    #[error("process {process} ends an operation that never began; add its invocation")]
    NeverBegan { process: u32 },
    #[error("process {process} began `{began}`, not `{ended}`")]
    OtherFunction {
        process: u32,
        began: &'static str,
        ended: String,
    },
    #[error("`{function}` cannot return {}", to_json(result))]
    InvalidResult { function: String, result: Value },
}
