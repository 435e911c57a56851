//! The deprecated flags `--alone`, `--rename`, `--beside` and `--moved` of a start. They stand for a restore in place.

use quipu_site::data_dir::{RestorePlan, RestoredSite, read_name};

use super::error::OfflineError;
use super::restore::{PendingRestore, RestoreRequest};
use super::source::SourceDir;
use crate::config::{Config, PreviousSite};
use crate::error::StartError;
use crate::storage::files::Directory;
use crate::storage::start_flags::StartFlags;

/// Runs the restore that the flags of a start ask for, and returns warnings for the operator. Call it once for a
/// machine, before any of its processes [serves](crate::serve).
///
/// # Errors
/// [`OfflineError`] if [`restore`](super::restore()) would fail, or if `--alone` may be left over.
pub fn prepare_start(config: &Config) -> Result<Vec<String>, OfflineError> {
    // The start itself creates a new directory, and reports an unusable one.
    let Ok(mut source) = SourceDir::open_finished(&config.data) else {
        return Ok(Vec::new());
    };
    if source.skip_ranges(&[]).is_err() {
        return Ok(Vec::new());
    }

    let flags: Vec<_> = source
        .shards()
        .iter()
        .map(|dir| StartFlags::read(dir))
        .collect();
    let mut warnings: Vec<_> = flags
        .iter()
        .flat_map(|flags| flags.warnings(config))
        .collect();
    warnings.sort_unstable();
    warnings.dedup();

    let coverage = source.coverage();
    if coverage.is_partial() && flags.iter().any(StartFlags::is_restored) {
        warnings.push(format!(
            "the restored directory {coverage}: their keys are missing unless another server or the shared log has \
             them, so restore the backups of their machines before you start those"
        ));
    }

    match apply_flags(config, &source, &flags) {
        // The site has not joined a cluster yet.
        Err(OfflineError::NoData(path)) if path == config.data => {}
        notes => warnings.extend(notes?),
    }
    Ok(warnings)
}

/// Runs the restore, unless all flags are absent or left over. Returns its notes.
fn apply_flags(
    config: &Config,
    source: &SourceDir<'_>,
    flags: &[StartFlags],
) -> Result<Vec<String>, OfflineError> {
    let is_member = !config.is_witness() && !config.is_read_replica();
    let is_new_cluster = is_member && flags.iter().any(|flags| flags.is_alone(config));
    let has_moved = flags.iter().all(|flags| flags.has_moved(config));
    let site = match (
        new_name(config, source).filter(|_| is_member),
        config.previous_site,
    ) {
        (Some(name), _) if is_new_cluster => RestoredSite::Renamed(name),
        (Some(name), PreviousSite::Leaves) => RestoredSite::Renamed(name),
        (Some(name), PreviousSite::Stays) => RestoredSite::New(name),
        (None, _) | (_, PreviousSite::StaysWithWarning) => RestoredSite::Same,
    };

    let changes_site = has_moved || site != RestoredSite::Same;
    if !is_new_cluster && !changes_site {
        return Ok(Vec::new());
    }
    let request = RestoreRequest {
        backup: None,
        data: &config.data,
        plan: RestorePlan {
            site,
            is_new_cluster,
            has_moved,
        },
        skipped_ranges: &[],
        max_memory: 0,
        allocated: config.allocated,
    };

    let mut restore = PendingRestore::in_place(&request, &mut |_| {})?;
    if is_new_cluster && !leaves_cluster(config, flags, restore.has_other_members())? {
        if !changes_site {
            return Ok(Vec::new());
        }
        restore.stay_in_cluster();
    }
    Ok(restore.apply()?.notes)
}

/// Returns the configured name of the site, if the directory has another one.
fn new_name(config: &Config, source: &SourceDir<'_>) -> Option<String> {
    let mut stored = source
        .shards()
        .into_iter()
        .filter_map(|dir| read_name(&Directory(dir)).ok()?);
    config
        .site
        .clone()
        .filter(|name| stored.any(|stored| stored != *name))
}

/// Returns false if `--alone` has no effect, because the site is known to be alone.
fn leaves_cluster(
    config: &Config,
    flags: &[StartFlags],
    has_others: bool,
) -> Result<bool, StartError> {
    let leaves = has_others || flags.iter().any(|flags| flags.may_lack_members(config));
    if leaves
        && flags
            .iter()
            .any(|flags| flags.is_alone_ambiguous(has_others))
    {
        return Err(StartError::Alone(config.data.clone()));
    }
    Ok(leaves)
}
