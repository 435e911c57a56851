//! The disk space and the memory that a command needs. It checks both before it changes a directory.

use std::cell::Cell;
use std::hint::black_box;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use quipu_site::data_dir::OpenError;
use rustix::fs::statvfs;
use rustix::process::{Resource, getrlimit};

use super::error::OfflineError;
use crate::error::StartError;
use crate::metrics::process::{allocated, available_memory};
use crate::storage::files::Directory;
use crate::storage::loading::MeteredDirectory;

/// The disk space for the directory of a shard with its small files, in bytes.
pub(crate) const SHARD_OVERHEAD: u64 = 64 << 10;

/// The address space that a load must leave free, in bytes.
const SPARE_ADDRESS_SPACE: usize = 32 << 20;

/// Fails unless the disk of `dir` has `needed` bytes free, or reports no size. `purpose` is for the message.
pub(crate) fn check_disk(
    dir: &Path,
    needed: u64,
    purpose: &'static str,
) -> Result<(), OfflineError> {
    let disk = statvfs(dir).ok().filter(|disk| disk.f_blocks > 0);
    match disk.map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize)) {
        Some(free) if free < needed => Err(OfflineError::NoSpace {
            path: dir.to_owned(),
            purpose,
            needed,
            free,
        }),
        _ => Ok(()),
    }
}

/// Returns true if two directories are on one file system.
pub(crate) fn share_disk(one: &Path, other: &Path) -> bool {
    let device = |dir| fs::metadata(dir).ok().map(|dir| dir.dev());
    device(one) == device(other)
}

/// The memory that the process may take while it loads data, in bytes. The size of the files does not tell how much
/// that needs, so a load measures it, and ends before the system would kill the process.
#[derive(Clone, Copy)]
pub(crate) struct MemoryLimit(u64);

impl MemoryLimit {
    /// Returns nine tenths of the memory of the machine or the container.
    pub(crate) fn of_machine() -> Self {
        match available_memory() {
            0 => Self(u64::MAX),
            bytes => Self(bytes / 10 * 9),
        }
    }

    /// Calls `load` with a view of `files` that cannot be read beyond the limit. Errors name the directory `origin`.
    pub(crate) fn load<T>(
        self,
        files: &Directory,
        origin: &Path,
        load: impl FnOnce(&MeteredDirectory<'_>) -> Result<T, OpenError>,
    ) -> Result<T, OfflineError> {
        let used = Cell::new(0);
        let on_read = |_| {
            used.set(allocated(None));
            if used.get() > self.0 || lacks_address_space() {
                return Err(io::ErrorKind::OutOfMemory.into());
            }
            Ok(())
        };
        let reader = MeteredDirectory {
            directory: files,
            on_read: &on_read,
        };

        load(&reader).map_err(|error| match error {
            OpenError::File(_, error) if error.kind() == io::ErrorKind::OutOfMemory => {
                OfflineError::NoMemory {
                    path: origin.to_owned(),
                    limit: used.get(),
                }
            }
            error => StartError::Directory(origin.to_owned(), error).into(),
        })
    }
}

/// Returns true if the process is close to a `ulimit`. That also counts the program, and memory that is only reserved.
fn lacks_address_space() -> bool {
    let is_limited = |resource| getrlimit(resource).current.is_some();
    (is_limited(Resource::As) || is_limited(Resource::Data))
        && black_box(&mut Vec::<u8>::new())
            .try_reserve_exact(SPARE_ADDRESS_SPACE)
            .is_err()
}

#[cfg(test)]
mod tests {
    use quipu_site::data_dir::{read_name, write_name};

    use super::*;

    #[test]
    fn a_load_ends_at_the_memory_limit() {
        let dir = std::env::temp_dir().join(format!("quipu-limit-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let files = Directory(dir.clone());
        write_name(&files, "paris").unwrap();
        let load =
            |limit: MemoryLimit| limit.load(&files, &dir, |reader| read_name(reader).map(drop));

        assert!(load(MemoryLimit::of_machine()).is_ok());
        assert!(matches!(
            load(MemoryLimit(1)),
            Err(OfflineError::NoMemory { .. })
        ));
        fs::remove_dir_all(&dir).unwrap();
    }
}
