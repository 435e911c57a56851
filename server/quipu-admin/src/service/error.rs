//! The failures of a service.

use std::io;
use std::path::PathBuf;

use quipu_server::StartError;

use super::plan::PROCESS_VARIABLE;

/// The reason why a service cannot start, or has not stopped cleanly.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum ServiceError {
    #[error(transparent)]
    Server(#[from] StartError),
    #[error("cannot write the logfile `{}`: {source}", path.display())]
    LogFile { path: PathBuf, source: io::Error },
    #[error("cannot start a process: {0}")]
    Spawn(io::Error),
    #[error("{PROCESS_VARIABLE} is not the number of a process")]
    ProcessIndex,

    #[error("--hold needs --ranges, the total number of ranges")]
    HoldWithoutRanges,
    #[error("--hold: the ranges are numbered 0 to {last}")]
    NoSuchRange { last: u16 },
    #[error(
        "--hold needs --shared-log, through which the machines learn where the other ranges are"
    )]
    HoldWithoutLog,
    #[error("--read-only does not support ranges: omit --cores and --ranges")]
    ShardedReadReplica,
    #[error("--cores and --ranges need --shared-log instead of --peer")]
    ShardedWithPeers,
    #[error("--cores: {ranges} ranges can use at most as many processes; `quipu split` makes more")]
    TooManyCores { ranges: u16 },
    #[error("several processes cannot share a Unix socket: omit --cores or --unixsocket")]
    SharedSocket,
    #[error("the processes use consecutive ports: give the first one with --port")]
    NoFirstPort,
}

impl ServiceError {
    /// Returns true if the operator can fix the cause with other settings.
    pub const fn is_usage(&self) -> bool {
        !matches!(
            self,
            Self::Spawn(_) | Self::Server(StartError::Unsaved { .. })
        )
    }
}
