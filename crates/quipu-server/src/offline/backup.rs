//! Making a backup, and verifying one.

use std::path::Path;

use quipu_site::data_dir::{self, CopyStep};

use super::checksums;
use super::error::OfflineError;
use super::source::SourceDir;
use super::target::TargetDir;
use crate::error::StartError;
use crate::storage::files::Directory;
use crate::storage::watermark::Watermark;

/// A backup that is complete, and whose records have the right checksums.
#[derive(Clone, Copy, Debug)]
pub struct Backup {
    /// The size of its data, in bytes.
    pub size: u64,
    /// True if its files also match `SHA256SUMS`. That needs a backup of 0.1.5 or later that no server has opened.
    pub has_file_checksums: bool,
}

/// Copies a site's directory, even while it runs. `to` is usable only once the copy is complete and verified.
///
/// # Errors
/// [`OfflineError`] if `data` is damaged or not a data directory, `to` is not empty, or a file access fails.
pub fn backup(
    data: &Path,
    to: &Path,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Backup, OfflineError> {
    let source = SourceDir::open_finished(data)?;
    let target = TargetDir::create(to)?;

    let size = source.copy_to(&target.path, progress)?;
    checksums::write(&SourceDir::open(&target.path)?, progress)?;
    target.finish()?;
    Ok(Backup {
        size,
        has_file_checksums: true,
    })
}

/// Reads a whole backup, or the directory of a stopped server, and changes nothing.
///
/// # Errors
/// [`OfflineError`] if the directory is incomplete, damaged or in use.
pub fn verify(backup: &Path, progress: &mut dyn FnMut(CopyStep)) -> Result<Backup, OfflineError> {
    let source = SourceDir::open_finished(backup)?;
    let _locks = source.lock()?;

    let mut size = 0;
    for dir in source.shards() {
        let progress = |bytes| progress(CopyStep::Verifying(size + bytes));
        let verified = data_dir::verify(&Directory(dir.clone()), Watermark::read(&dir), progress);
        size += verified
            .map_err(|error| StartError::Directory(dir, error))?
            .size;
    }
    if size == 0 {
        return Err(OfflineError::NoData(backup.to_owned()));
    }

    Ok(Backup {
        size,
        has_file_checksums: checksums::verify(&source, progress)?,
    })
}
