//! The data directory on a real disk.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use quipu_site::data_dir::{File, Files};
use rustix::fs::CWD;

use super::reserve::with_reserve;

/// The permissions of a new file. They protect the data in a directory that the operator has created.
const FILE_MODE: u32 = 0o640;

/// A directory of the operating system. On a full disk, its writes take the [preallocated space](super::reserve).
#[derive(Clone, Debug)]
pub(crate) struct Directory(pub(crate) PathBuf);

/// An open file, and its directory. Clones share the errors of its syncs.
#[derive(Clone, Debug)]
pub(crate) struct OpenFile(Arc<fs::File>, Arc<Path>);

/// Creates a directory for data, and its missing parents. Only the owner can read them, because the data includes the
/// users. Each new entry is synced, so that a power cut does not take the directory with its synced files.
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|dir| !dir.exists()).count();
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&path)?;

    let mut parents = path.ancestors().skip(1).take(missing);
    parents.try_for_each(|parent| fs::File::open(parent)?.sync_all())
}

/// Creates an empty file for data, in place of any other with this path.
pub(crate) fn create_data_file(path: &Path) -> io::Result<fs::File> {
    // An old file would keep its permissions, and pass on the errors of its syncs.
    remove_if_present(path)?;
    OpenOptions::new()
        .read(true)
        .write(true)
        .create_new(true)
        .mode(FILE_MODE)
        .open(path)
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

impl OpenFile {
    /// Fails if `name` in its directory no longer leads to this file. A start would then not find what is written to it.
    pub(super) fn check_in_place(&self, name: &str) -> io::Result<()> {
        let path = self.1.join(name);
        let found = match identity_of(CWD, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            found => Some(found?),
        };
        if found == Some(identity_of(self.0.as_fd(), Path::new(""))?) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "`{}` was deleted, moved or replaced: put it back, or see \"An unwritable log\" in docs/reference/operations.md before you stop the server",
            path.display()
        )))
    }
}

/// Returns the device and the inode at a path, or those of `file` itself if the path is empty.
///
/// It does not ask for the times. Linux would then record the exact time of the next write, and the sync of that write
/// would have to commit the journal.
#[cfg(target_os = "linux")]
fn identity_of(file: BorrowedFd<'_>, path: &Path) -> io::Result<impl Eq + use<>> {
    use rustix::fs::{AtFlags, StatxFlags, statx};
    let found = statx(file, path, AtFlags::EMPTY_PATH, StatxFlags::INO)?;
    Ok((found.stx_dev_major, found.stx_dev_minor, found.stx_ino))
}

/// Returns the device and the inode at a path, or those of `file` itself if the path is empty.
#[cfg(not(target_os = "linux"))]
fn identity_of(file: BorrowedFd<'_>, path: &Path) -> io::Result<impl Eq + use<>> {
    let found = if path.as_os_str().is_empty() {
        rustix::fs::fstat(file)?
    } else {
        rustix::fs::stat(path)?
    };
    Ok((found.st_dev, found.st_ino))
}

impl Files for Directory {
    type File = OpenFile;

    fn list(&self) -> io::Result<Vec<String>> {
        let names = fs::read_dir(&self.0)?.map(|entry| Ok(entry?.file_name().into_string().ok()));
        names.filter_map(Result::transpose).collect()
    }

    fn open(&self, name: &str) -> io::Result<OpenFile> {
        let path = self.0.join(name);
        // A backup can be read-only.
        let file = OpenOptions::new()
            .read(true)
            .append(true)
            .open(&path)
            .or_else(|_| fs::File::open(&path));
        Ok(OpenFile(Arc::new(file?), self.0.as_path().into()))
    }

    fn create(&self, name: &str) -> io::Result<OpenFile> {
        let file = with_reserve(&self.0, || create_data_file(&self.0.join(name)))?;
        Ok(OpenFile(Arc::new(file), self.0.as_path().into()))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        with_reserve(&self.0, || fs::rename(self.0.join(from), self.0.join(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        remove_if_present(&self.0.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        fs::File::open(&self.0)?.sync_all()
    }
}

impl File for OpenFile {
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(into, at)
    }

    fn append(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            match with_reserve(&self.1, || (&*self.0).write(bytes)) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => bytes = &bytes[written..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        with_reserve(&self.1, || self.0.write_all_at(bytes, at))
    }

    fn cut(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn drop_cache(&self) {
        // If the advice is refused, the pages stay until the system needs them.
        let _ = rustix::fs::fadvise(&self.0, 0, None, rustix::fs::Advice::DontNeed);
    }

    /// Returns the inode number and the creation time, which tell this file from a copy of it.
    fn mark(&self) -> io::Result<u128> {
        let metadata = self.0.metadata()?;
        // A file system can reuse the inode number of a deleted file.
        let created = metadata
            .created()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Ok(u128::from(metadata.ino()) << 64
            | created.map_or(0, |time| time.as_nanos() & u128::from(u64::MAX)))
    }
}
