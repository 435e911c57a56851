//! The failures of a split.

use std::io;
use std::path::{Path, PathBuf};

use quipu_site::ownership::LayoutError;

use crate::config::service::MAX_RANGES;
use crate::error::StartError;
use crate::nats::error::{FailureKind, NatsError};
use crate::offline::OfflineError;

/// The cure for a state that only running servers can resolve.
const SETTLE: &str = "start all servers as before, wait until `quipu doctor` finds them in sync, and stop them again";

/// The reason why a split is refused, or has not finished.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum SplitError {
    #[error(transparent)]
    Directory(#[from] StartError),
    #[error(transparent)]
    Offline(#[from] OfflineError),
    #[error(transparent)]
    Layout(#[from] LayoutError),
    #[error("{0}; repeat the split when NATS works")]
    Nats(String),
    #[error(
        "the shared log needs the cluster's current secret: add the --config or the --secret-file of the server, or set \
         QUIPU_SECRET"
    )]
    WrongSecret,
    #[error("--ranges must be from 1 to {MAX_RANGES}")]
    OutOfRange,
    #[error("--ranges must be a multiple of {0}, the present number of ranges")]
    NoMultiple(u16),
    #[error("`{0}` has data for several numbers of ranges: move the outdated data away")]
    Mixed(PathBuf),
    #[error(
        "`{0}` belongs to a cluster with a shared log: add the --shared-log or the --config of its server"
    )]
    NeedsLog(PathBuf),
    #[error(
        "this shared log does not have the data of `{0}`: give the --shared-log that its server has last used"
    )]
    OtherLog(PathBuf),
    #[error("`{0}` has requests or writes that only a running cluster can complete: {SETTLE}")]
    Unsettled(PathBuf),
    #[error("{site} lacks writes of range {range}, or has not applied them: {SETTLE}")]
    Incomplete { site: String, range: u16 },
    #[error(
        "{0} may have writes that the others lack: stop all members, and name each directory with --data, or run this \
         command with --shared-log at all machines at the same time; `quipu forget` removes a lost member"
    )]
    Absent(String),
    #[error(
        "{0} and {1} differ in their cluster or their numbers of ranges: check --data, --ranges and --shared-log"
    )]
    Mismatch(String, String),
    #[error(
        "the split could never finish, because neither these directories nor the shared log have the ranges {0}: \
         restore their directories, or start a server that holds them once"
    )]
    Uncovered(String),
    #[error("{ahead} has more writes that {behind} lacks than a split can copy: {SETTLE}")]
    FarAhead { ahead: String, behind: String },
    #[error(
        "the members have not reached the same state in time: repeat the split with a longer --timeout"
    )]
    TimedOut,
    #[error("the split has failed at another machine: {0}")]
    Remote(String),
}

impl From<NatsError> for SplitError {
    fn from(error: NatsError) -> Self {
        match error.kind {
            FailureKind::WrongSecret => Self::WrongSecret,
            _ => Self::Nats(error.to_string()),
        }
    }
}

/// Returns a function that wraps an I/O error about a path.
pub(super) fn unusable(path: &Path) -> impl Fn(io::Error) -> SplitError + Copy {
    move |error| StartError::Data(path.to_owned(), error).into()
}
