//! The commands that work on the files of a data directory, without a server.
//!
//! - `backup.rs`, `restore.rs`, `repair.rs`: the commands. `error.rs`: their failures.
//! - `resources.rs`: the checks of disk space and memory. `coverage.rs`: the ranges that a directory has and lacks.
//! - `source.rs`: the directory that a command reads. `target.rs`: the one that it writes, which is usable only once it
//!   is complete.
//! - `checksums.rs`: the file `SHA256SUMS` of a backup. `owner.rs`: the owner of the files that root writes.

mod backup;
mod checksums;
mod coverage;
mod error;
pub(crate) mod owner;
mod repair;
pub(crate) mod resources;
mod restore;
mod source;
mod target;

pub use backup::{Backup, backup, verify};
pub use coverage::RangeCoverage;
pub use error::OfflineError;
pub use quipu_site::data_dir::{
    CopyStep, Lost, Repaired, RestorePlan, RestoreSource, RestoredCluster, RestoredSite,
};
pub use repair::repair;
pub(crate) use restore::MOVED_FILES;
pub use restore::{RestoreRequest, Restored, partial_restore_warning, restore};
pub(crate) use source::copy_if_present;
pub(crate) use target::{check_finished, is_written};
