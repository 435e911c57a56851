//! Recovering what is valid in a corrupt data directory.

use std::path::Path;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::data_dir::{self, Repaired, read_name};

use super::error::OfflineError;
use super::source::SourceDir;
use super::target::{TargetDir, check_finished};
use crate::error::StartError;
use crate::storage::files::Directory;
use crate::storage::watermark::Watermark;

/// Writes what is valid in a corrupt data directory into a new one, and calls `progress` with the name of
/// each file. `site` replaces the stored name of the site. With `alone`, the site continues without the others of its
/// cluster.
///
/// # Errors
/// [`OfflineError`] if the corrupt directory is in use or is not a data directory, the new one is not empty, or a file
/// access fails.
pub fn repair(
    corrupt: &Path,
    new: &Path,
    site: Option<&str>,
    alone: bool,
    progress: &mut dyn FnMut(&str),
) -> Result<Repaired, OfflineError> {
    let source = SourceDir::open(corrupt)?;
    if !source.ranges.is_empty() {
        return Err(OfflineError::Sharded(corrupt.to_owned()));
    }
    let _locks = source.lock()?;
    let target = TargetDir::create(new)?;

    let from = Directory(corrupt.to_owned());
    let name = site
        .map(str::to_owned)
        .or_else(|| read_name(&from).ok().flatten())
        .unwrap_or_default();
    let me = alone.then(|| ReplicaId::new(NodeName::new(&name), fastrand::u64(1..)));
    let to = Directory(target.path.clone());
    let mut repaired = data_dir::repair(&from, &to, Watermark::read(corrupt), site, me, progress)
        .map_err(|error| StartError::Directory(corrupt.to_owned(), error))?;
    repaired.lacks_manifest |= check_finished(corrupt).is_err();

    target.finish()?;
    Ok(repaired)
}
