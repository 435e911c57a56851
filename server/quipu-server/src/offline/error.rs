//! The failures of a backup, a restore or a repair.

use std::io;
use std::path::{Path, PathBuf};

use quipu_site::data_dir::CopyError;

use crate::error::StartError;
use crate::logging::megabytes;

/// The reason why a backup, its verification, a restore or a repair has failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum OfflineError {
    #[error(transparent)]
    Directory(#[from] StartError),
    #[error("cannot use `{0}`: this is not a data directory of `quipu serve`")]
    NoDataDirectory(PathBuf),
    #[error(
        "`{0}` has no data, because its site had not joined a cluster yet: use the directory of another site"
    )]
    NoData(PathBuf),
    #[error(
        "cannot use `{0}`: the directory is not empty; choose another one, or move its content away"
    )]
    NotEmpty(PathBuf),
    #[error("another command is writing `{0}`: wait for it, or choose another directory")]
    Busy(PathBuf),
    #[error("`{0}` is missing from the backup: use another backup")]
    Missing(PathBuf),
    #[error(
        "`{0}` is not in SHA256SUMS, so it was added or that list is truncated: use another backup"
    )]
    Unlisted(PathBuf),
    #[error(
        "`{0}` does not match the backup's checksums: use another backup, or recover this one with `quipu repair`"
    )]
    Mismatch(PathBuf),
    #[error(
        "line {1} of `{0}` is damaged: use another backup, or delete this file to verify only the records"
    )]
    Checksums(PathBuf, usize),
    #[error(
        "`{0}` has a directory for each range: repair the damaged one, and put the result in its place"
    )]
    Sharded(PathBuf),
    #[error(
        "`{0}` is incomplete, because its server was still fetching that range: let the server finish, or delete this \
         directory"
    )]
    PartlyFetched(PathBuf),
    #[error("the cluster already has a site named `{0}`: choose another name")]
    NameTaken(String),
    #[error("{0} and {1} would generate the same stream IDs: choose another name")]
    NamesCollide(String, String),
    #[error(
        "`{0}` is the directory of a witness, which has no data: start a new witness with an empty directory"
    )]
    Witness(PathBuf),
    #[error(
        "not enough disk space for {purpose}: `{path}` needs {}, and has {} free; free some space, or use another disk",
        megabytes(*needed),
        megabytes(*free)
    )]
    NoSpace {
        path: PathBuf,
        purpose: &'static str,
        needed: u64,
        free: u64,
    },
    #[error(
        "not enough memory to load `{path}`: the data needs more than the {} that this machine can spare; use a machine \
         or a container with more memory",
        megabytes(*limit)
    )]
    NoMemory { path: PathBuf, limit: u64 },
    #[error(
        "the data needs {} of memory, so a server with a maxmemory of {} would evict keys or refuse writes: raise its limit",
        megabytes(*needed),
        megabytes(*limit)
    )]
    ExceedsMaxMemory { needed: u64, limit: u64 },
    #[error("--skip-ranges: the backup's cluster has no range {0}")]
    NoSuchRange(u16),
    #[error(
        "--skip-ranges leaves nothing to restore: start this server with an empty directory, and its ranges in --hold"
    )]
    AllSkipped,
}

impl OfflineError {
    /// Attributes an error to the directory that was read, or to the one that was written.
    pub(super) fn of_copy(error: CopyError, source: &Path, target: &Path) -> Self {
        Self::Directory(match error {
            CopyError::Source(error) => StartError::Directory(source.to_owned(), error),
            CopyError::Target(error) => StartError::Data(target.to_owned(), error),
        })
    }
}

/// Returns a function that wraps an I/O error about a path.
pub(super) fn unusable(path: &Path) -> impl Fn(io::Error) -> OfflineError + Copy {
    move |error| StartError::Data(path.to_owned(), error).into()
}
