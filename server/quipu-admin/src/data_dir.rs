//! Backup, restore and repair of a data directory on this machine. The code that reads its files is that of the server.

use std::path::{Path, PathBuf};

pub use quipu_server::offline::{
    CopyStep, Repaired, RestorePlan, RestoreRequest, RestoreSource, Restored, RestoredCluster,
    RestoredSite, backup, repair, restore, verify,
};

/// Returns the default data directory: `$QUIPU_DEFAULT_DATA`, which a container image sets, or `quipu-data`.
pub fn default_data() -> PathBuf {
    std::env::var_os("QUIPU_DEFAULT_DATA")
        .filter(|dir| !dir.is_empty())
        .unwrap_or_else(|| "quipu-data".into())
        .into()
}

/// Returns the default directory for the data that a repair recovers: the name of the corrupt one with `-repaired`.
pub fn repair_target(corrupt: &Path) -> PathBuf {
    // `components` drops a trailing slash.
    let mut name = corrupt.components().as_path().as_os_str().to_owned();
    name.push("-repaired");
    name.into()
}
