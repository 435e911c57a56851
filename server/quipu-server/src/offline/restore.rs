//! Preparing a data directory from a backup or a copy, so that a server starts from it with its usual settings.
//!
//! A restore loads and checks all shards before it changes the first one, so a refusal changes nothing. An interrupted
//! restore can be repeated.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use quipu_crdt::NodeName;
use quipu_site::data_dir::{
    CopyStep, Restore, RestorePlan, RestoreSource, RestoredCluster, RestoredSite, is_behind,
    is_original, snapshot_size,
};

use super::backup::verify_locked;
use super::checksums;
use super::coverage::RangeCoverage;
use super::error::{OfflineError, unusable};
use super::owner::give_to_owner;
use super::resources::{MemoryLimit, SHARD_OVERHEAD, check_disk};
use super::source::{SourceDir, copy_if_present};
use super::target::{TargetDir, is_written};
use crate::clock;
use crate::error::StartError;
use crate::metrics::process::allocated;
use crate::storage::files::Directory;
use crate::storage::files::create_private_dir;
use crate::storage::ranges::SKIPPED;
use crate::storage::recovery::{ORPHANS, WITNESS, drop_copied_orphans, lock, save_name};

/// The files that a backup omits, and that a moved directory keeps.
pub(crate) const MOVED_FILES: [&str; 3] = [ORPHANS, "unreported-messages", "replicaof"];

/// The arguments of a restore.
pub struct RestoreRequest<'a> {
    /// The backup. Without one, the files in `data` are prepared in place.
    pub backup: Option<&'a Path>,
    /// The data directory. It must be empty if there is a backup.
    pub data: &'a Path,
    /// The changes to the site and its cluster.
    pub plan: RestorePlan,
    /// The ranges of the backup that the server fetches from the shared log instead.
    pub skipped_ranges: &'a [u16],
    /// The memory into which the data must fit, in bytes, or 0 for no limit.
    pub max_memory: u64,
    /// A function that returns the allocated memory in bytes.
    pub allocated: Option<fn() -> u64>,
}

/// The result of a restore.
#[derive(Clone, Debug, Default)]
pub struct Restored {
    /// The name of the site.
    pub site: String,
    /// The number of keys, including those that have expired since the backup.
    pub keys: usize,
    /// The memory that the data takes, in bytes.
    pub memory: u64,
    /// The restored ranges.
    pub coverage: RangeCoverage,
    /// Messages about what else the server needs.
    pub notes: Vec<String>,
}

/// Fills a data directory from a backup, and prepares it as the plan says. It verifies all checksums first, and needs as
/// much memory as the server.
///
/// # Errors
/// [`OfflineError`] if a directory is damaged or in use, the plan does not fit the data, disk space or memory is
/// lacking, or a file access fails.
pub fn restore(
    request: &RestoreRequest<'_>,
    progress: &mut dyn FnMut(CopyStep),
) -> Result<Restored, OfflineError> {
    let Some(backup) = request.backup else {
        let restored = PendingRestore::in_place(request, progress)?.apply()?;
        let is_data = |name: &str| is_written(name) || name == "lock";
        give_to_owner(request.data, &is_data).map_err(unusable(request.data))?;
        return Ok(restored);
    };

    let mut source = SourceDir::open_finished(backup)?;
    let _locks = source.lock()?;
    let target = TargetDir::create(request.data)?;
    checksums::verify(&source, progress)?;
    let empty_ranges = source.skip_ranges(request.skipped_ranges)?;
    check_disk(&target.path, source.size()?, "a copy of the backup")?;
    source.copy_to(&target.path, progress)?;

    if request.plan.source == RestoreSource::Moved {
        for (from, to) in source.shards().iter().zip(&source.shards_in(&target.path)) {
            for name in MOVED_FILES {
                copy_if_present(from, to, name)?;
            }
        }
    }

    progress(CopyStep::Loading);
    let restored = PendingRestore::load(&source, &target.path, empty_ranges, request)?.apply()?;
    target.finish()?;
    Ok(restored)
}

/// Returns a warning for the first start of a restored directory, if it has only some of its cluster's ranges.
pub fn partial_restore_warning(data: &Path) -> Option<String> {
    // The start itself creates a new directory, and reports an unusable one.
    let mut source = SourceDir::open_finished(data).ok()?;
    source.skip_ranges(&[]).ok()?;

    let was_served = source.was_served();
    let is_restored = |dir| {
        let files = Directory(dir);
        let is_copy = is_original(&files).is_ok_and(|is_original| !is_original);
        is_copy || !was_served && is_behind(&files).unwrap_or(false)
    };
    let coverage = source.coverage();
    (coverage.is_partial() && source.shards().into_iter().any(is_restored)).then(|| {
        format!(
            "the restored directory {coverage}: their keys are missing unless another server or the shared log has \
             them, so restore the backups of their machines before you start those"
        )
    })
}

/// A directory whose shards are loaded, and not changed yet.
struct PendingRestore {
    root: PathBuf,
    shards: Vec<LoadedShard>,
    /// The directories of the ranges that the server holds, and must fetch.
    empty_ranges: Vec<String>,
    coverage: RangeCoverage,
    memory: u64,
    locks: Vec<File>,
    /// The shards that have no lock file. Creating one would end the validity of a backup's checksums.
    unlocked: Vec<PathBuf>,
}

/// A range, or all keys of an unsharded server.
struct LoadedShard {
    /// The directory that errors name: `files`, or the one from which it was copied.
    origin: PathBuf,
    files: Directory,
    restore: Restore<Directory>,
}

impl PendingRestore {
    /// Locks, verifies and loads the files that the data directory has.
    fn in_place(
        request: &RestoreRequest<'_>,
        progress: &mut dyn FnMut(CopyStep),
    ) -> Result<Self, OfflineError> {
        let mut source = SourceDir::open_finished(request.data)?;
        let mut unlocked = source.shards();
        unlocked.retain(|dir| !dir.join("lock").exists());
        let locks = source.lock_exclusively()?;
        source.check_fetched()?;
        verify_locked(&source, progress)?;
        let empty_ranges = source.skip_ranges(&[])?;

        progress(CopyStep::Loading);
        let loaded = Self::load(&source, request.data, empty_ranges, request)?;
        Ok(Self {
            locks,
            unlocked,
            ..loaded
        })
    }

    /// Loads each shard in `root`, which is the source or a copy of it.
    fn load(
        source: &SourceDir<'_>,
        root: &Path,
        empty_ranges: Vec<String>,
        request: &RestoreRequest<'_>,
    ) -> Result<Self, OfflineError> {
        let before = allocated(request.allocated);
        let directories = source.shards().into_iter().zip(source.shards_in(root));
        let mut shards: Vec<_> = directories
            .map(|(origin, dir)| LoadedShard::load(origin, dir, &request.plan))
            .collect::<Result<_, _>>()?;

        // An interrupted restore has given the new name to only some shards.
        if shards.iter().any(|shard| shard.restore.changes_name()) {
            let restores = shards.iter_mut().map(|shard| &mut shard.restore);
            restores
                .filter(|restore| !restore.changes_name())
                .for_each(Restore::keep_site);
        }

        let memory = allocated(request.allocated).saturating_sub(before);
        if (1..memory).contains(&request.max_memory) {
            return Err(OfflineError::ExceedsMaxMemory {
                needed: memory,
                limit: request.max_memory,
            });
        }
        Ok(Self {
            root: root.to_owned(),
            shards,
            empty_ranges,
            coverage: source.coverage(),
            memory,
            locks: Vec::new(),
            unlocked: Vec::new(),
        })
    }

    /// Checks the state that the plan will leave, and then carries it out.
    fn apply(mut self) -> Result<Restored, OfflineError> {
        self.shards.iter().try_for_each(LoadedShard::check)?;
        let notes = [self.check_space()?, self.majority_note()?];
        for dir in &self.unlocked {
            // Otherwise a server has run since the load.
            if dir.join("lock").exists() {
                return Err(StartError::InUse(self.root).into());
            }
            self.locks.push(lock(dir)?);
        }

        let mut restored = Restored {
            memory: self.memory,
            coverage: self.coverage,
            notes: notes.into_iter().flatten().collect(),
            ..Restored::default()
        };
        for shard in &self.shards {
            shard.restore.name().clone_into(&mut restored.site);
            restored.keys += shard.restore.store().len();
        }

        // The shards come last, because their names show whether the restore is complete.
        for name in &self.empty_ranges {
            let dir = self.root.join(name);
            create_private_dir(&dir).map_err(unusable(&dir))?;
            File::create(dir.join(SKIPPED)).map_err(unusable(&dir))?;
            save_name(&dir, &restored.site)?;
        }
        self.shards.into_iter().try_for_each(LoadedShard::apply)?;
        Ok(restored)
    }

    /// Fails if the changes do not fit on the disk. Returns a note if only the server's next snapshot does not, because
    /// that server can still be read.
    fn check_space(&self) -> Result<Option<String>, OfflineError> {
        let mut changes = 0;
        let mut snapshots = 0;
        for LoadedShard { restore, .. } in &self.shards {
            let size = snapshot_size(restore.store());
            snapshots += size;
            changes += SHARD_OVERHEAD;
            if restore.plan().cluster == RestoredCluster::New {
                changes += size;
            }
        }

        check_disk(&self.root, changes, "the restore")?;
        let shortage = check_disk(&self.root, snapshots, "its next snapshot").err();
        Ok(shortage.map(|error| format!("the server will refuse writes, because it has {error}")))
    }

    /// Returns a note if the site loses its vote. Only the running cluster knows whether the other voters are up.
    fn majority_note(&self) -> Result<Option<String>, OfflineError> {
        let mut voters = BTreeSet::new();
        for shard in &self.shards {
            let remaining = shard
                .restore
                .remaining_voters()
                .map_err(unusable(&shard.origin))?;
            voters.extend(remaining.iter().flatten().map(NodeName::to_string));
        }

        let names = Vec::from_iter(voters).join(", ");
        Ok((!names.is_empty()).then(|| {
            format!(
                "the site has no vote until the other voters ({names}) form a majority without it: if their directories \
                 are lost too, run `quipu restore --new-cluster`"
            )
        }))
    }
}

impl LoadedShard {
    fn load(origin: PathBuf, dir: PathBuf, plan: &RestorePlan) -> Result<Self, OfflineError> {
        let files = Directory(dir);
        let restore = MemoryLimit::of_machine().load(&files, &origin, |reader| {
            Restore::load(files.clone(), reader, plan.clone(), fastrand::u64(1..))
        })?;
        Ok(Self {
            origin,
            files,
            restore,
        })
    }

    /// Fails if the site's new name would generate the stream IDs of another site.
    fn check_stream_ids(&self) -> Result<(), OfflineError> {
        match self.restore.colliding_site() {
            Some(other) => Err(OfflineError::NamesCollide(
                self.restore.name().to_owned(),
                other.to_string(),
            )),
            None => Ok(()),
        }
    }

    /// Fails if the plan does not fit the data.
    fn check(&self) -> Result<(), OfflineError> {
        let Self {
            origin, restore, ..
        } = self;
        let changes_members = restore.plan().cluster == RestoredCluster::New
            || restore.plan().site != RestoredSite::Same;
        if changes_members && restore.store().reserved_field(WITNESS).is_some() {
            Err(OfflineError::Witness(origin.clone()))
        } else if changes_members && !restore.has_cluster() {
            Err(OfflineError::NoData(origin.clone()))
        } else if restore.is_name_taken() {
            Err(OfflineError::NameTaken(restore.name().to_owned()))
        } else {
            self.check_stream_ids()
        }
    }

    fn apply(self) -> Result<(), OfflineError> {
        let Self {
            origin,
            files,
            restore,
        } = self;
        if restore.plan().source == RestoreSource::Backup {
            drop_copied_orphans(&files).map_err(unusable(&files.0))?;
        }

        restore
            .apply(clock::wall())
            .map_err(|error| OfflineError::of_copy(error, &origin, &files.0))
    }
}
