//! Preparing a data directory from a backup or a copy, so that a server starts from it with its usual settings.

use std::path::Path;

use quipu_site::data_dir::{CopyStep, Restore, RestorePlan, RestoredSite};

use super::backup::verify;
use super::checksums;
use super::error::{OfflineError, unusable};
use super::source::{SourceDir, copy_if_present};
use super::target::TargetDir;
use crate::clock;
use crate::error::StartError;
use crate::storage::files::Directory;
use crate::storage::recovery::{ORPHANS, WITNESS, drop_copied_orphans, lock};
use crate::storage::start_flags;

/// The files that a backup omits, and that a moved directory keeps.
pub(crate) const MOVED_FILES: [&str; 4] =
    [ORPHANS, "unreported-messages", "replicaof", "open-metrics"];

/// The result of a restore.
#[derive(Clone, Debug, Default)]
pub struct Restored {
    /// The name of the site.
    pub site: String,
    /// The number of keys, including those that have expired since the backup.
    pub keys: usize,
}

/// Fills the empty directory `data` from `backup`, and prepares it as the plan says. Without a backup, it prepares the
/// files that `data` has. It verifies all checksums first, and loads one shard at a time into memory.
///
/// # Errors
/// [`OfflineError`] if a directory is damaged or in use, the plan does not fit the data, or a file access fails.
pub fn restore(
    backup: Option<&Path>,
    data: &Path,
    plan: &RestorePlan,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Restored, OfflineError> {
    let Some(backup) = backup else {
        verify(data, progress)?;
        let source = SourceDir::open(data)?;
        let locks: Result<Vec<_>, _> = source.shards().iter().map(|dir| lock(dir)).collect();
        let _locks = locks?;
        return prepare(&source, data, plan, progress);
    };

    let source = SourceDir::open_finished(backup)?;
    let _locks = source.lock()?;
    let target = TargetDir::create(data)?;
    checksums::verify(&source, progress)?;
    source.copy_to(&target.path, progress)?;

    if plan.has_moved {
        for (from, to) in source.shards().iter().zip(&source.shards_in(&target.path)) {
            for name in MOVED_FILES {
                copy_if_present(from, to, name)?;
            }
        }
    }

    let restored = prepare(&source, &target.path, plan, progress)?;
    target.finish()?;
    Ok(restored)
}

/// Carries out the plan for each shard in `root`, which is the source or a copy of it.
fn prepare(
    source: &SourceDir<'_>,
    root: &Path,
    plan: &RestorePlan,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Restored, OfflineError> {
    progress(CopyStep::Loading);
    let mut restored = Restored::default();
    for (from, dir) in source.shards().iter().zip(&source.shards_in(root)) {
        let files = Directory(dir.clone());
        let restore = Restore::load(&files, plan, fastrand::u64(1..))
            .map_err(|error| StartError::Directory(from.clone(), error))?;
        check(&restore, plan, from)?;
        restore.name().clone_into(&mut restored.site);
        restored.keys += restore.store().len();

        if !plan.has_moved {
            drop_copied_orphans(&files).map_err(unusable(dir))?;
        }
        restore
            .apply(clock::wall())
            .map_err(|error| OfflineError::of_copy(error, from, dir))?;
        start_flags::record_restore(&files, plan.is_new_cluster).map_err(unusable(dir))?;
    }
    Ok(restored)
}

/// Fails if the plan does not fit the data of the directory `from`.
fn check(
    restore: &Restore<'_, Directory>,
    plan: &RestorePlan,
    from: &Path,
) -> Result<(), OfflineError> {
    let changes_members = plan.is_new_cluster || plan.site != RestoredSite::Same;
    if changes_members && restore.store().reserved_field(WITNESS).is_some() {
        Err(OfflineError::Witness(from.to_owned()))
    } else if changes_members && !restore.has_cluster() {
        Err(OfflineError::NoData(from.to_owned()))
    } else if restore.is_name_taken() {
        Err(OfflineError::NameTaken(restore.name().to_owned()))
    } else if let Some(other) = restore.colliding_site() {
        Err(OfflineError::NamesCollide(
            restore.name().to_owned(),
            other.to_string(),
        ))
    } else {
        Ok(())
    }
}
