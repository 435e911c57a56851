//! The directory for the unpacked code of hosts, and for built programs. It can be deleted between runs.
//!
//! Several `quipu` processes may use it at once. Names therefore contain a hash of the content, and files appear
//! by renaming.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};
use std::{env, fs, io, process};

use rustix::fs::{Access, access};
use rustix::io::Errno;

use super::RuntimeError;

/// The file to which a compiler writes, beside the stored builds.
pub(super) const LATEST_BUILD: &str = "latest";

/// A build of an earlier version of a program is deleted after this time without use.
const UNUSED_BUILD_LIFETIME: Duration = Duration::from_hours(24);

/// Returns `$XDG_CACHE_HOME/quipu` or `~/.cache/quipu`.
pub fn user_cache() -> Option<PathBuf> {
    let configured = env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    Some(
        configured
            .or_else(|| Some(env::home_dir()?.join(".cache")))?
            .join("quipu"),
    )
}

/// The cache directory. `None` if the user has none; every use then fails.
#[derive(Debug)]
pub(super) struct Cache(pub(super) Option<PathBuf>);

impl Cache {
    pub(super) fn of_user() -> Self {
        Self(user_cache())
    }

    /// Creates the subdirectory for a key, and returns its path.
    pub(super) fn directory(&self, kind: &str, key: u64) -> Result<PathBuf, RuntimeError> {
        let directory = self
            .0
            .as_ref()
            .ok_or(RuntimeError::NoCacheDirectory)?
            .join(kind)
            .join(format!("{key:016x}"));
        fs::create_dir_all(&directory).map_err(|error| unwritable(&directory, error))?;
        Ok(directory)
    }

    /// Writes files, given by name and text, to a directory named after the hash of their content, unless they are
    /// there already. Returns the directory.
    pub(super) fn unpack(&self, files: &[(&str, &str)]) -> Result<PathBuf, RuntimeError> {
        let key = files.iter().fold(0_u64, |key, (_, text)| {
            key.rotate_left(7) ^ hash(text.as_bytes())
        });
        let directory = self.directory("hosts", key)?;

        for (name, text) in files {
            let path = directory.join(name);
            if fs::read(&path).ok().as_deref() != Some(text.as_bytes()) {
                write(&path, text.as_bytes())?;
            }
        }
        Ok(directory)
    }
}

/// Replaces a file atomically.
pub(super) fn write(path: &Path, bytes: &[u8]) -> Result<(), RuntimeError> {
    let temporary = temporary(path);
    fs::write(&temporary, bytes).map_err(|error| unwritable(path, error))?;
    publish(&temporary, path)
}

/// Writes an executable to a file in `directory` that is named after its hash, and returns that path. A run starts hosts
/// until it ends, so a later build must not overwrite its file.
///
/// Also deletes the builds in the directory that have not been repeated for [`UNUSED_BUILD_LIFETIME`].
pub(super) fn store_build(
    directory: &Path,
    bytes: &[u8],
    extension: &str,
) -> Result<PathBuf, RuntimeError> {
    let stored = directory
        .join(format!("{:016x}", hash(bytes)))
        .with_extension(extension);
    let temporary = temporary(&stored);
    fs::write(&temporary, bytes)
        .and_then(|()| fs::set_permissions(&temporary, fs::Permissions::from_mode(0o755)))
        .map_err(|error| unwritable(&stored, error))?;
    publish(&temporary, &stored)?;

    let expiry = modified(&stored).and_then(|now| now.checked_sub(UNUSED_BUILD_LIFETIME));
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_name() != LATEST_BUILD && modified(&entry.path()) < expiry {
            // A file that remains only takes space.
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(stored)
}

pub(super) fn modified(path: &Path) -> Option<SystemTime> {
    fs::metadata(path)
        .and_then(|metadata| metadata.modified())
        .ok()
}

/// Returns a name beside `path` that no other thread or process uses.
pub(super) fn temporary(path: &Path) -> PathBuf {
    static NAMES: AtomicU64 = AtomicU64::new(0);
    path.with_extension(format!(
        "{}-{}",
        process::id(),
        NAMES.fetch_add(1, Ordering::Relaxed)
    ))
}

/// Gives a finished file its final name.
pub(super) fn publish(temporary: &Path, path: &Path) -> Result<(), RuntimeError> {
    fs::rename(temporary, path).map_err(|error| unwritable(path, error))
}

/// Checks that the system can load a file that a compiler has built. The dynamic linker would skip it, and carry on.
pub(super) fn check_executable(path: &Path) -> Result<(), RuntimeError> {
    let has_permission = fs::metadata(path).is_ok_and(|file| file.mode() & 0o100 != 0);
    if has_permission && access(path, Access::EXEC_OK) == Err(Errno::ACCESS) {
        return Err(RuntimeError::CacheNotExecutable(path.to_path_buf()));
    }
    Ok(())
}

pub(super) fn unwritable(path: &Path, error: io::Error) -> RuntimeError {
    RuntimeError::CacheUnwritable {
        path: path.to_path_buf(),
        error,
    }
}

/// 64-bit FNV-1a. Saved runs contain this hash, so it must not change.
pub(super) fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    })
}
