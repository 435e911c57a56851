//! The commands that work on the files of a data directory, without a server.
//!
//! - `backup.rs`, `restore.rs`, `repair.rs`: the commands. `error.rs`: their failures.
//! - `source.rs`: the directory that a command reads. `target.rs`: the one that it writes, which is usable only once it
//!   is complete.
//! - `checksums.rs`: the file `SHA256SUMS` of a backup.

mod backup;
mod checksums;
mod error;
mod repair;
mod restore;
mod source;
mod target;

pub use backup::{Backup, backup, verify};
pub use error::OfflineError;
pub use quipu_site::data_dir::{CopyStep, Lost, Repaired, RestorePlan, RestoredSite};
pub use repair::repair;
pub(crate) use restore::MOVED_FILES;
pub use restore::{Restored, restore};
pub(crate) use source::copy_if_present;
pub(crate) use target::{check_finished, is_written};
