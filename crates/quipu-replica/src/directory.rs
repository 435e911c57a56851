//! The real [`Disk`]: a directory with the file `log`, and an ID file outside it.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Once;

use xxhash_rust::xxh3::xxh3_128;

use crate::error::Error;
use crate::storage::{Claim, Disk};

/// An ID file has this text, the two numbers of a [`Claim`], and the path of its first directory.
const ID_MAGIC: &[u8] = b"quipu-replica id 1\n";
const CLAIM_BYTES: usize = 16;

pub(crate) struct Directory {
    /// Comes first, so that it is unlocked before the directory.
    id_file: Option<Locked>,
    root: Locked,
    log: PathBuf,
    /// The log that this replica has written, with its device and inode.
    written: Option<(File, (u64, u64))>,
}

impl Directory {
    /// Creates the directory if it is missing, and locks it.
    pub(crate) fn open(path: &Path, id_file: Option<&Path>) -> Result<Self, Error> {
        create_durably(path).map_err(at(path))?;
        let path = path.canonicalize().map_err(at(path))?;
        let root = Locked::new(File::open(&path), &path)?;

        // Without an ID file, each start takes a new ID, which is always safe.
        let id_file = match id_file {
            Some(id_file) => Some(open_id_file(id_file, &path)?),
            None => default_id_file(&path).and_then(|id_file| open_id_file(&id_file, &path).ok()),
        };
        Ok(Self {
            id_file,
            root,
            log: path.join("log"),
            written: None,
        })
    }

    /// Fills `bytes` from the log. Fails with `NotFound` if its path now leads to another file, or to none.
    fn read_written(&self, offset: usize, bytes: &mut [u8]) -> io::Result<()> {
        let found = identity(&fs::metadata(&self.log)?);
        match &self.written {
            Some((file, written)) if *written == found => file.read_exact_at(bytes, offset as u64),
            _ => Err(ErrorKind::NotFound.into()),
        }
    }

    fn written(&self) -> &File {
        &self.written.as_ref().expect("opening writes the log").0
    }
}

impl Disk for Directory {
    fn read_log(&self) -> Result<Option<Vec<u8>>, Error> {
        match fs::read(&self.log) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            result => result.map(Some).map_err(at(&self.log)),
        }
    }

    fn log_has(&self, offset: usize, bytes: &[u8]) -> Result<bool, Error> {
        let mut found = vec![0; bytes.len()];
        match self.read_written(offset, &mut found) {
            Ok(()) => Ok(found == bytes),
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) =>
            {
                Ok(false)
            }
            Err(error) => Err(at(&self.log)(error)),
        }
    }

    fn write_log(&mut self, offset: usize, bytes: &[u8]) -> Result<(), Error> {
        write_durably(self.written(), offset, bytes).map_err(at(&self.log))
    }

    fn replace_log(&mut self, bytes: &[u8]) -> Result<(), Error> {
        // Closing the old log first leaves a descriptor for the new one, even in a process at its limit.
        self.written = None;
        let temporary = self.log.with_extension("new");
        let file = read_write()
            .truncate(true)
            .open(&temporary)
            .map_err(at(&temporary))?;
        write_durably(&file, 0, bytes).map_err(at(&temporary))?;

        let metadata = file.metadata().map_err(at(&temporary))?;
        self.written = Some((file, identity(&metadata)));

        fs::rename(&temporary, &self.log).map_err(at(&self.log))?;
        self.root.file.sync_all().map_err(at(&self.root.path))
    }

    fn truncate_log(&mut self, length: usize) -> Result<(), Error> {
        self.written().set_len(length as u64).map_err(at(&self.log))
    }

    fn read_claim(&self) -> Option<Claim> {
        let mut numbers = [[0; 8]; 2];
        let file = &self.id_file.as_ref()?.file;
        file.read_exact_at(numbers.as_flattened_mut(), ID_MAGIC.len() as u64)
            .ok()?;

        let [incarnation, digest] = numbers.map(u64::from_le_bytes);
        Some(Claim {
            incarnation,
            digest,
        })
    }

    fn write_claim(&mut self, claim: Claim) -> Result<(), Error> {
        let Some(Locked { file, path }) = &self.id_file else {
            return Ok(());
        };
        let numbers = [claim.incarnation, claim.digest].map(u64::to_le_bytes);
        write_durably(file, ID_MAGIC.len(), numbers.as_flattened()).map_err(at(path))
    }
}

/// A file or directory that no other replica uses. The operating system releases the lock when the process ends.
struct Locked {
    file: File,
    path: PathBuf,
}

impl Locked {
    fn new(file: io::Result<File>, path: &Path) -> Result<Self, Error> {
        let file = file.map_err(at(path))?;
        match file.try_lock() {
            Ok(()) => Ok(Self {
                file,
                path: path.to_owned(),
            }),
            Err(TryLockError::WouldBlock) => Err(Error::Locked(path.to_owned())),
            Err(TryLockError::Error(error)) => Err(at(path)(error)),
        }
    }
}

impl Drop for Locked {
    /// Closing is not enough while another thread starts a child process, which shares the descriptor for a moment.
    fn drop(&mut self) {
        let _ = self.file.unlock();
    }
}

/// Creates a directory and its missing parents, for this user only.
fn create_durably(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|path| !path.exists()).count();
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&path)?;

    // A new directory is durable only after its parent is flushed.
    for parent in path.ancestors().skip(1).take(missing) {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

fn read_write() -> OpenOptions {
    let mut options = File::options();
    options.read(true).write(true).create(true);
    options
}

fn identity(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

fn write_durably(file: &File, offset: usize, bytes: &[u8]) -> io::Result<()> {
    file.write_all_at(bytes, offset as u64)?;
    file.sync_data()
}

fn open_id_file(path: &Path, directory: &Path) -> Result<Locked, Error> {
    let refuse = |reason| Err(at(path)(io::Error::new(ErrorKind::InvalidInput, reason)));
    let mut locked = Locked::new(read_write().open(path), path)?;
    if path
        .canonicalize()
        .map_err(at(path))?
        .starts_with(directory)
    {
        return refuse(
            "the ID file would be copied with the replica's directory; put it elsewhere",
        );
    }

    let content = fs::read(path).map_err(at(path))?;
    if content.is_empty() {
        let content = [
            ID_MAGIC,
            &[0; CLAIM_BYTES],
            directory.as_os_str().as_bytes(),
        ]
        .concat();
        locked.file.write_all(&content).map_err(at(path))?;
    } else if !content.starts_with(ID_MAGIC) {
        return refuse("it is not an ID file; choose another path");
    }
    Ok(locked)
}

/// Returns a path in Linux's shared memory, which no backup or disk snapshot includes. Other systems have none.
fn default_id_file(directory: &Path) -> Option<PathBuf> {
    static CLEAN_UP: Once = Once::new();

    // Every user can create names in /dev/shm, so an existing directory may belong to somebody else.
    let user = fs::metadata("/proc/self").ok()?.uid();
    let id_files = PathBuf::from(format!("/dev/shm/quipu-replica-{user}"));
    let _ = DirBuilder::new().mode(0o700).create(&id_files);
    let found = fs::symlink_metadata(&id_files).ok()?;
    if !found.is_dir() || found.uid() != user || found.mode() & 0o077 != 0 {
        return None;
    }
    CLEAN_UP.call_once(|| remove_orphans(&id_files));

    // The boot ID tells cloned machines apart even where /dev/shm is on a disk, as in a chroot.
    let boot = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
    let name = xxh3_128(&[&boot, directory.as_os_str().as_bytes()].concat());
    Some(id_files.join(format!("{name:032x}")))
}

/// Removes the ID files whose directories are gone. A failure only leaves a small file behind.
fn remove_orphans(id_files: &Path) {
    for entry in fs::read_dir(id_files).into_iter().flatten().flatten() {
        if let Ok(content) = fs::read(entry.path())
            && let Some(directory) = content
                .strip_prefix(ID_MAGIC)
                .and_then(|rest| rest.get(CLAIM_BYTES..))
            && let Ok(false) = fs::exists(OsStr::from_bytes(directory))
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |cause| Error::Io {
        path: path.to_owned(),
        cause,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_id_files_of_deleted_directories_are_removed() {
        let [data, ids] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for name in ["kept", "deleted"] {
            Directory::open(&data.path().join(name), Some(&ids.path().join(name))).unwrap();
        }
        fs::remove_dir(data.path().join("deleted")).unwrap();

        remove_orphans(ids.path());
        assert!(ids.path().join("kept").exists());
        assert!(!ids.path().join("deleted").exists());
    }
}
