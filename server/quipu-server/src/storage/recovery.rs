//! Opening a data directory.

use std::fs::File;
use std::io;
use std::path::Path;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::data_dir::{
    self, DataDirWriter, Files, Found, OpenError, WalWriter, open, read_name, write_name,
};
use quipu_site::{Opened, WalOffset};
use rustix::fs::{FlockOperation, flock};

use crate::config::Config;
use crate::error::StartError;
use crate::storage::disk::Disk;
use crate::storage::files::{Directory, create_private_dir};
use crate::storage::loading::MeteredDirectory;
use crate::storage::wal::FileWal;
use crate::storage::watermark::Watermark;

/// The file with the *orphans*: the requests that a stop could not drain.
pub(crate) const ORPHANS: &str = "open-requests";

/// The field of the reserved key that marks the directory of a witness. A site would otherwise mistake that directory
/// for an empty cluster.
pub(crate) const WITNESS: &[u8] = b"\0only votes";

/// The recovered state.
pub(crate) struct Recovered {
    pub(crate) content: Opened,
    pub(crate) wal: FileWal,
    pub(crate) site: String,
    /// The name of another site that has used the directory.
    pub(crate) previous_name: Option<String>,
    /// The lock that keeps other servers out of the directory.
    pub(crate) lock: File,
    /// True if other sites may have changes of this one that the directory lacks.
    pub(crate) is_behind: bool,
    /// True if the directory may lack changes that it once had on disk.
    pub(crate) is_restored: bool,
    /// Messages about the recovery, for the operator.
    pub(crate) notes: Vec<String>,
}

/// Locks and reads a data directory, or creates it, and starts its disk threads. `on_read` gets the size of each read.
///
/// Also writes to it: saves the site's name, and truncates a torn tail of the WAL. Fails before that if the WAL
/// has lost synced bytes. A member whose WAL only ends too early starts as after a repair: it gets a new id, and thereby
/// loses its vote until a leader adds it again.
///
/// An existing directory usually opens on a full disk too. The site then serves reads, and refuses writes.
pub(crate) fn recover(
    config: &Config,
    dir: &Path,
    incarnation: u64,
    on_read: &dyn Fn(u64),
) -> Result<Recovered, StartError> {
    create_private_dir(dir).map_err(unusable(dir))?;
    let lock = lock(dir)?;

    let files = Directory(dir.to_path_buf());
    let (site, previous_name) = resolve_site_name(config, &files)?;
    let me = ReplicaId::new(NodeName::new(&site), incarnation);
    let unreadable = |error| StartError::Directory(dir.to_path_buf(), error);

    if has_lost_manifest(&files).map_err(unusable(dir))? {
        return Err(unreadable(OpenError::Missing("folder".to_owned())));
    }

    let metered = MeteredDirectory {
        directory: &files,
        on_read: &|bytes| {
            on_read(bytes);
            Ok(())
        },
    };
    let Found {
        mut content,
        tail,
        lacks_snapshot,
        is_torn,
        has_later_records,
        mut notes,
    } = open(&metered, me, incarnation).map_err(unreadable)?;
    let synced = Watermark::read(dir);
    if has_later_records || !content.has_other_members() && config.shared_log.is_none() {
        tail.check_reaches(synced).map_err(unreadable)?;
    }
    if lacks_snapshot && config.peers.is_empty() {
        return Err(StartError::LacksSnapshot(dir.to_path_buf()));
    }

    if is_torn {
        // Opening the writer truncates the torn tail, so first record that other sites may have the lost changes.
        if let Err(error) = data_dir::mark_behind(&files, true)
            && !is_disk_full(&error)
        {
            return Err(unusable(dir)(error));
        }
    }

    let snapshot = tail.snapshot;
    let mut writer = WalWriter::new(files.clone(), tail);
    // New frames may only follow what is certainly on disk. While the disk is full, the site can be read: the
    // disk's thread tries this again, and until then writes are refused.
    let write_error = match writer.write() {
        Err(error) if !is_disk_full(&error) => return Err(unusable(dir)(error)),
        written => written.err(),
    };

    let new = content.directory_number();
    let marked = data_dir::mark_if_copied(&files, &content);
    match marked.and_then(|()| identify(&writer, snapshot, new)) {
        Ok(numbers) => content.set_directory_numbers(numbers),
        // Without a directory id, the site cannot add to any bounded counter.
        Err(error) if is_disk_full(&error) => content.set_directory_numbers(Vec::new()),
        Err(error) => return Err(unusable(dir)(error)),
    }

    if let lost @ 1.. = synced.saturating_sub(writer.end()) {
        content.set_directory_numbers(data_dir::renumber(&files, new).map_err(unusable(dir))?);
        notes.push(format!(
            "the write-ahead log has lost {lost} bytes that were on disk: the site fetches them from the others, \
             and votes only after a leader has added it again"
        ));
    }

    let is_behind = is_torn
        || content.directory_number() == 0
        || data_dir::is_behind(&files).map_err(unusable(dir))?;
    // A full disk may have prevented the mark.
    let is_restored = data_dir::is_restored(&files).map_err(unusable(dir))?
        || content.has_cluster() && !data_dir::is_original(&files).map_err(unusable(dir))?;
    let end = writer.end();
    let disk = Disk::start(writer, snapshot, config, write_error);
    let wal = FileWal::new(files, WalOffset(end), disk);
    Ok(Recovered {
        content,
        wal,
        site,
        previous_name,
        lock,
        is_behind,
        is_restored,
        notes,
    })
}

/// Returns true if the manifest was deleted. Without it, a truncated WAL would go unnoticed. A directory gets its id
/// after its first manifest, so an id without a manifest proves the loss.
fn has_lost_manifest(directory: &Directory) -> io::Result<bool> {
    Ok(directory.0.join("identity").exists() && !data_dir::has_manifest(directory)?)
}

/// Returns the directory ids whose shares of stocks the site may use. A directory that needs a new id gets `new`.
/// Writes the manifest first if it is missing, because an id without a manifest counts as corruption. Also writes it
/// before the first id, because the manifest of a directory without an id may not list the WAL.
fn identify(
    writer: &WalWriter<Directory>,
    snapshot: Option<u64>,
    new: u64,
) -> io::Result<Vec<u64>> {
    let files = writer.files();
    if !data_dir::has_manifest(files)? || !files.0.join("identity").exists() {
        DataDirWriter::new(files.clone(), snapshot)
            .write_manifest(writer.segments(), writer.synced())?;
    }

    drop_copied_orphans(files)?;
    data_dir::identify(files, new, false)
}

/// Removes the [`ORPHANS`] of a copy that has no id of its own yet. The original puts their elements back.
pub(crate) fn drop_copied_orphans(files: &Directory) -> io::Result<()> {
    if files.0.join(ORPHANS).exists() && !data_dir::is_original(files)? {
        files.remove(ORPHANS)?;
        files.sync()?;
    }
    Ok(())
}

/// Returns true for an error that freeing disk space can fix.
fn is_disk_full(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), FileTooLarge | QuotaExceeded | StorageFull)
}

/// Returns a function that wraps an I/O error about a path.
fn unusable(path: &Path) -> impl FnOnce(io::Error) -> StartError {
    |error| StartError::Data(path.to_path_buf(), error)
}

/// Locks a directory, so that no other program uses it.
pub(crate) fn lock(dir: &Path) -> Result<File, StartError> {
    let path = dir.join("lock");
    let lock = File::create(&path).map_err(unusable(&path))?;
    flock(&lock, FlockOperation::NonBlockingLockExclusive)
        .map_err(|_| StartError::InUse(dir.to_path_buf()))?;
    Ok(lock)
}

/// Writes the site's name to its data directory.
pub(crate) fn save_name(dir: &Path, name: &str) -> Result<(), StartError> {
    write_name(&Directory(dir.to_path_buf()), name).map_err(unusable(&dir.join("site")))
}

/// Returns the site's name: the configured one, the one in the directory, or `site-` and random digits. Also returns
/// the directory's previous name, if it differs. A new name is saved in the directory. A configured name also overwrites
/// a stored one that cannot be read.
fn resolve_site_name(
    config: &Config,
    directory: &Directory,
) -> Result<(String, Option<String>), StartError> {
    let stored_name = match (read_name(directory), &config.site) {
        (Err(_), Some(_)) => None,
        (stored_name, _) => {
            stored_name.map_err(|error| StartError::Directory(directory.0.clone(), error))?
        }
    };

    let name = config.site.clone().or_else(|| stored_name.clone());
    let name = name.unwrap_or_else(|| format!("site-{:04x}", fastrand::u16(..)));
    let previous_name = stored_name
        .clone()
        .filter(|stored_name| *stored_name != name);

    if stored_name.as_ref() != Some(&name) {
        save_name(&directory.0, &name)?;
    }
    Ok((name, previous_name))
}
