//! A data directory or a backup that a command reads.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quipu_site::data_dir::{self, CopyStep, Files};
use rustix::fs::{FlockOperation, flock};

use super::coverage::RangeCoverage;
use super::error::{OfflineError, unusable};
use super::resources::SHARD_OVERHEAD;
use super::target::check_finished;
use crate::config::holding::parse_directory_name;
use crate::error::StartError;
use crate::storage::files::Directory;
use crate::storage::files::create_private_dir;
use crate::storage::loading::bytes_to_load;
use crate::storage::ranges::{ASSIGNED, is_fetching};
use crate::storage::watermark::Watermark;

/// An existing data directory.
pub(super) struct SourceDir<'a> {
    pub(super) path: &'a Path,
    /// The names of the subdirectories of its ranges. Empty if the keys are not sharded.
    pub(super) ranges: Vec<String>,
}

impl<'a> SourceDir<'a> {
    pub(super) fn open(path: &'a Path) -> Result<Self, OfflineError> {
        let mut ranges = list(path)?;
        let has_data = ranges
            .iter()
            .any(|name| is_data_file(name) || name == "lock");
        ranges.retain(|name| is_range(name));

        if has_data || !ranges.is_empty() {
            Ok(Self { path, ranges })
        } else {
            check_finished(path)?;
            Err(OfflineError::NoDataDirectory(path.to_owned()))
        }
    }

    /// Like [`Self::open`], but refuses what an interrupted command has left.
    pub(super) fn open_finished(path: &'a Path) -> Result<Self, OfflineError> {
        check_finished(path)?;
        Self::open(path)
    }

    /// Returns the directory of each shard.
    pub(super) fn shards(&self) -> Vec<PathBuf> {
        self.shards_in(self.path)
    }

    /// Returns the directory of each shard in a copy.
    pub(super) fn shards_in(&self, root: &Path) -> Vec<PathBuf> {
        if self.ranges.is_empty() {
            return vec![root.to_owned()];
        }
        self.ranges.iter().map(|range| root.join(range)).collect()
    }

    /// Returns the ranges with data, except for those that their server was still fetching.
    pub(super) fn coverage(&self) -> RangeCoverage {
        let mut coverage = RangeCoverage::default();
        for name in &self.ranges {
            if let Some((range, count)) = parse_directory_name(name) {
                coverage.total = count;
                let dir = self.path.join(name);
                if bytes_to_load(&dir) > 0 && !is_fetching(&dir) {
                    coverage.present.push(range);
                }
            }
        }
        coverage.present.sort_unstable();
        coverage
    }

    /// Fails if a directory has only a part of its range.
    pub(super) fn check_fetched(&self) -> Result<(), OfflineError> {
        let mut shards = self.shards().into_iter();
        match shards.find(|dir| is_fetching(dir) && bytes_to_load(dir) > 0) {
            Some(dir) => Err(OfflineError::PartlyFetched(dir)),
            None => Ok(()),
        }
    }

    /// Leaves out the ranges in `skipped` and the missing ones, and returns the names of their directories.
    pub(super) fn skip_ranges(&mut self, skipped: &[u16]) -> Result<Vec<String>, OfflineError> {
        let RangeCoverage { total, mut present } = self.coverage();
        if let Some(range) = skipped.iter().find(|range| **range >= total) {
            return Err(OfflineError::NoSuchRange(*range));
        }

        present.retain(|range| !skipped.contains(range));
        if total > 0 && present.is_empty() {
            return Err(match skipped {
                [] => OfflineError::NoData(self.path.to_owned()),
                _ => OfflineError::AllSkipped,
            });
        }

        let is_left_out = |name: &mut String| {
            parse_directory_name(name).is_some_and(|(range, _)| !present.contains(&range))
        };
        Ok(self.ranges.extract_if(.., is_left_out).collect())
    }

    /// Returns the disk space that a copy takes, in bytes.
    pub(super) fn size(&self) -> Result<u64, OfflineError> {
        let mut size = 0;
        for dir in self.shards() {
            // A running server may delete a file at any time.
            let size_of = |name: String| fs::metadata(dir.join(name)).map_or(0, |file| file.len());
            let files = list(&dir)?.into_iter().filter(|name| is_data_file(name));
            size += SHARD_OVERHEAD + files.map(size_of).sum::<u64>();
        }
        Ok(size)
    }

    /// Returns true if a server or a restore has used the directory.
    pub(super) fn was_served(&self) -> bool {
        self.shards().iter().any(|dir| dir.join("lock").exists())
    }

    /// Fails if a server uses the directory, and otherwise keeps servers out until the result is dropped. It creates no
    /// lock file, because a backup can be read-only.
    pub(super) fn lock(&self) -> Result<Vec<File>, OfflineError> {
        self.lock_as(FlockOperation::NonBlockingLockShared)
    }

    /// Like [`Self::lock`], but also keeps other commands out.
    pub(super) fn lock_exclusively(&self) -> Result<Vec<File>, OfflineError> {
        self.lock_as(FlockOperation::NonBlockingLockExclusive)
    }

    fn lock_as(&self, operation: FlockOperation) -> Result<Vec<File>, OfflineError> {
        let mut locks = Vec::new();
        for dir in self.shards() {
            let file = match File::open(dir.join("lock")) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                file => file.map_err(unusable(&dir))?,
            };
            flock(&file, operation).map_err(|_| StartError::InUse(self.path.to_owned()))?;
            locks.push(file);
        }
        Ok(locks)
    }

    /// Copies all shards, verifies the copies, and returns their size in bytes.
    pub(super) fn copy_to(
        &self,
        root: &Path,
        progress: &mut dyn FnMut(CopyStep),
    ) -> Result<u64, OfflineError> {
        let mut size = 0;
        for (from, to) in self.shards().iter().zip(&self.shards_in(root)) {
            create_private_dir(to).map_err(unusable(to))?;
            // The marker comes first, because a running server can finish its fetch during the copy.
            copy_if_present(from, to, data_dir::FETCHING)?;
            let [source, target] = [from, to].map(|dir| Directory(dir.clone()));
            size += data_dir::backup(&source, &target, Watermark::read(from), &mut *progress)
                .map_err(|error| OfflineError::of_copy(error, from, to))?;
        }
        if size == 0 {
            return Err(OfflineError::NoData(self.path.to_owned()));
        }

        for name in list(self.path)?.iter().filter(|name| is_held(name)) {
            copy_if_present(self.path, root, name)?;
        }
        Ok(size)
    }
}

/// Returns the names in a directory, in order.
pub(super) fn list(dir: &Path) -> Result<Vec<String>, OfflineError> {
    let mut names = Directory(dir.to_owned()).list().map_err(unusable(dir))?;
    names.sort_unstable();
    Ok(names)
}

/// Copies a small file durably. The copy is writable even if the original is not.
pub(crate) fn copy_if_present(from: &Path, to: &Path, name: &str) -> Result<(), OfflineError> {
    let path = from.join(name);
    let content = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        content => content.map_err(unusable(&path))?,
    };
    data_dir::replace(&Directory(to.to_owned()), name, &content).map_err(unusable(to))
}

/// Returns true for the name of a file that the checksums of a backup cover.
pub(super) fn is_data_file(name: &str) -> bool {
    let is_numbered = |prefix| name.strip_prefix(prefix).is_some_and(is_number);
    matches!(
        name,
        "site" | "folder" | "identity" | "behind" | "start-flags"
    ) || is_numbered("log-")
        || is_numbered("copy-")
        || is_held(name)
}

/// Returns true for a name such as `range-2-of-16`.
pub(super) fn is_range(name: &str) -> bool {
    parse_directory_name(name).is_some()
}

/// Returns true for a file that says which ranges the directory holds.
fn is_held(name: &str) -> bool {
    name == ASSIGNED || name.strip_prefix("held-").is_some_and(is_number)
}

fn is_number(text: &str) -> bool {
    text.parse::<u64>().is_ok()
}
