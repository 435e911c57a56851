//! Making a backup, and verifying one.

use std::path::Path;

use quipu_site::data_dir::{self, CopyStep};

use super::checksums;
use super::coverage::RangeCoverage;
use super::error::OfflineError;
use super::resources::{check_disk, share_disk};
use super::source::SourceDir;
use super::target::TargetDir;
use crate::error::StartError;
use crate::storage::files::Directory;
use crate::storage::loading::bytes_to_load;
use crate::storage::watermark::Watermark;

/// A backup that is complete, and whose records have the right checksums.
#[derive(Clone, Debug)]
pub struct Backup {
    /// The size of its data, in bytes.
    pub size: u64,
    /// True if its files also match `SHA256SUMS`. False if it lacks that file, or a server has opened it.
    pub has_file_checksums: bool,
    /// Its ranges. Only the backups of other machines have the rest.
    pub coverage: RangeCoverage,
}

/// Copies a site's directory, even while it runs. `to` is usable only once the copy is complete and verified.
///
/// # Errors
/// [`OfflineError`] if `data` is damaged or not a data directory, `to` is not empty or lacks space, or a file access
/// fails.
pub fn backup(
    data: &Path,
    to: &Path,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Backup, OfflineError> {
    let source = SourceDir::open_finished(data)?;
    let target = TargetDir::create(to)?;
    check_space(&source, &target.path)?;

    let size = source.copy_to(&target.path, progress)?;
    let copy = SourceDir::open(&target.path)?;
    let coverage = copy.coverage();
    if coverage.total > 0 && coverage.present.is_empty() {
        return Err(OfflineError::NoData(data.to_owned()));
    }
    checksums::write(&copy, progress)?;

    target.finish()?;
    Ok(Backup {
        size,
        has_file_checksums: true,
        coverage,
    })
}

/// Fails if the copy does not fit. On the disk of its server, it must also leave room for a snapshot, without which that
/// server refuses writes.
fn check_space(source: &SourceDir<'_>, target: &Path) -> Result<(), OfflineError> {
    let size = source.size()?;
    if source.was_served() && share_disk(source.path, target) {
        let snapshots: u64 = source.shards().iter().map(|dir| bytes_to_load(dir)).sum();
        check_disk(
            target,
            size + snapshots,
            "the backup and the server's next snapshot",
        )
    } else {
        check_disk(target, size, "the backup")
    }
}

/// Reads a whole backup, or the directory of a stopped server, and changes nothing.
///
/// # Errors
/// [`OfflineError`] if the directory is incomplete, damaged or in use.
pub fn verify(backup: &Path, progress: &mut dyn FnMut(CopyStep)) -> Result<Backup, OfflineError> {
    let source = SourceDir::open_finished(backup)?;
    let _locks = source.lock()?;
    verify_locked(&source, progress)
}

/// Like [`verify`], for a directory that the caller has locked.
pub(super) fn verify_locked(
    source: &SourceDir<'_>,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Backup, OfflineError> {
    let mut size = 0;
    for dir in source.shards() {
        let progress = |bytes| progress(CopyStep::Verifying(size + bytes));
        let verified = data_dir::verify(&Directory(dir.clone()), Watermark::read(&dir), progress);
        size += verified
            .map_err(|error| StartError::Directory(dir, error))?
            .size;
    }
    if size == 0 {
        return Err(OfflineError::NoData(source.path.to_owned()));
    }

    Ok(Backup {
        size,
        has_file_checksums: checksums::verify(source, progress)?,
        coverage: source.coverage(),
    })
}
