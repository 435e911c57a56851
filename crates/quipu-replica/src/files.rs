//! The calls to the operating system that the directory and the ID file share.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use crate::error::Error;

/// A file or directory that no other replica uses. The operating system releases the lock when the process ends.
pub(crate) struct Locked {
    pub(crate) file: File,
    pub(crate) path: PathBuf,
}

impl Locked {
    pub(crate) fn new(file: io::Result<File>, path: &Path) -> Result<Self, Error> {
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

/// The device and the inode of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity(u64, u64);

impl Identity {
    pub(crate) fn of(file: &fs::Metadata) -> Self {
        Self(file.dev(), file.ino())
    }

    /// Looks up a path without asking for its times. Once they were read, Linux gives the next write a finer timestamp,
    /// which makes its flush a third slower.
    pub(crate) fn at(path: &Path) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};

            if let Ok(file) = statx(CWD, path, AtFlags::empty(), StatxFlags::INO) {
                let device = makedev(file.stx_dev_major, file.stx_dev_minor);
                return Ok(Self(device, file.stx_ino));
            }
        }
        fs::metadata(path).map(|file| Self::of(&file))
    }
}

pub(crate) fn write_durably(file: &File, offset: usize, bytes: &[u8]) -> io::Result<()> {
    file.write_all_at(bytes, offset as u64)?;
    file.sync_data()
}

/// True if the file system refuses all writes for now.
pub(crate) fn is_unwritable(error: &Error) -> bool {
    matches!(error, Error::Io { cause, .. } if matches!(
        cause.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::ReadOnlyFilesystem
    ))
}

pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |cause| Error::Io {
        path: path.to_owned(),
        cause,
    }
}
