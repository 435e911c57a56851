//! A directory that a command writes. No server or command accepts it until it is complete.
//!
//! The directory has a marker file from the first write to the last. A new directory is also written under the name
//! `NAME.unfinished`, and renamed at the end. An existing one is written in place, because it may be a mount point.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};

use super::error::{OfflineError, unusable};
use super::owner::give_to_owner;
use super::source::{is_data_file, is_range, list};
use super::{checksums, restore};
use crate::error::StartError;
use crate::storage::files::create_private_dir;
use crate::storage::ranges::DataRoot;

/// The marker file. The command that writes the directory holds a lock on it.
const MARKER: &str = "quipu-unfinished";

/// An unfinished directory. Dropping it removes what was written.
pub(super) struct TargetDir {
    /// The directory that is being written.
    pub(super) path: PathBuf,
    destination: PathBuf,
    is_finished: bool,
    _lock: File,
}

impl TargetDir {
    /// Begins a directory, which must be new, empty, or left by an interrupted command.
    pub(super) fn create(destination: &Path) -> Result<Self, OfflineError> {
        // `components` drops a trailing slash.
        let destination = destination.components().as_path().to_owned();
        let mut path = destination.clone();
        if destination.symlink_metadata().is_err() {
            path.as_mut_os_string().push(".unfinished");
        }

        create_private_dir(&path).map_err(unusable(&destination))?;

        let was_interrupted = path.join(MARKER).exists();
        let is_expected = |name: &String| {
            is_beside_data(name) || was_interrupted && (name == MARKER || is_written(name))
        };
        if !list(&path)?.iter().all(is_expected) {
            return Err(OfflineError::NotEmpty(path));
        }

        let lock = File::create(path.join(MARKER)).map_err(unusable(&path))?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive)
            .map_err(|_| OfflineError::Busy(destination.clone()))?;
        let target = Self {
            path,
            destination,
            is_finished: false,
            _lock: lock,
        };

        target.clear()?;
        sync(&target.path)?;
        Ok(target)
    }

    /// Makes the directory usable under its final name. Its files must be synced.
    pub(super) fn finish(mut self) -> Result<(), OfflineError> {
        let failed = unusable(&self.destination);
        give_to_owner(&self.path, &is_written).map_err(failed)?;
        sync(&self.path)?;
        if self.path != self.destination {
            fs::rename(&self.path, &self.destination).map_err(failed)?;
            sync(&self.destination.join(".."))?;
        }

        fs::remove_file(self.destination.join(MARKER)).map_err(failed)?;
        self.is_finished = true;
        sync(&self.destination)
    }

    /// Removes all that a command has written, except the marker.
    fn clear(&self) -> Result<(), OfflineError> {
        for name in list(&self.path)?.iter().filter(|name| is_written(name)) {
            let path = self.path.join(name);
            let removed = if is_range(name) {
                fs::remove_dir_all(&path)
            } else {
                fs::remove_file(&path)
            };
            removed.map_err(unusable(&path))?;
        }
        Ok(())
    }
}

impl Drop for TargetDir {
    fn drop(&mut self) {
        // After an error here, the marker stays, and the next attempt removes the rest.
        if !self.is_finished && self.clear().and_then(|()| sync(&self.path)).is_ok() {
            _ = fs::remove_file(self.path.join(MARKER));
            if self.path != self.destination {
                _ = fs::remove_dir(&self.path);
            }
        }
    }
}

/// Fails if a command has begun to write the directory, and has not finished.
pub(crate) fn check_finished(dir: &Path) -> Result<(), StartError> {
    if let Some(count) = DataRoot::read(dir)
        .ok()
        .and_then(|root| root.interrupted_split())
    {
        return Err(StartError::UnfinishedSplit(dir.to_owned(), count));
    }

    // An unfinished backup can lack the marker. Its name and its manifest are written last.
    let names = list(dir).unwrap_or_default();
    let has_only_records = !names.is_empty()
        && names
            .iter()
            .all(|name| name.starts_with("log-0") || name.starts_with("copy-0"));

    if has_only_records || dir.join(MARKER).exists() {
        return Err(StartError::Unfinished(dir.to_owned()));
    }
    Ok(())
}

/// Returns true for a name that does not keep a directory from being empty. A mounted disk has `lost+found`, and has no
/// other place for the data that a restore replaces than a directory `old-*`.
fn is_beside_data(name: &str) -> bool {
    name == "lost+found" || name.starts_with("old-")
}

/// Returns true for a name that a backup, a restore or a repair can create, other than the marker.
pub(crate) fn is_written(name: &str) -> bool {
    let name = name.strip_suffix("-unfinished").unwrap_or(name);
    is_data_file(name)
        || is_range(name)
        || matches!(name, "log" | "copy" | checksums::FILE)
        || restore::MOVED_FILES.contains(&name)
}

fn sync(dir: &Path) -> Result<(), OfflineError> {
    File::open(dir)
        .and_then(|dir| dir.sync_all())
        .map_err(unusable(dir))
}
