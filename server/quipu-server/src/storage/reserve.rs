//! The free space of a disk, and the file `reserve`, which keeps some of it from other programs.
//!
//! The file's blocks are allocated and never written, so it costs no I/O. It gives them up only as other
//! files need them, because a program that has filled the disk would take any surplus. On Linux its length stays 0, so
//! copies of the directory do not grow.
//!
//! The file is only a part of the reserve. Preallocating the room for a snapshot would make every directory as large
//! as it is at its peak.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Mutex;

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::tasks::lock;

const NAME: &str = "reserve";

/// The number of bytes by which the file shrinks for a write that has failed.
const STEP: u64 = 128 << 10;

/// The unit in which the system counts a file's blocks, in bytes.
const BLOCK: u64 = 512;

#[cfg(target_os = "linux")]
const FLAGS: FallocateFlags = FallocateFlags::KEEP_SIZE;
#[cfg(not(target_os = "linux"))]
const FLAGS: FallocateFlags = FallocateFlags::empty();

/// The lock for changing or measuring any such file. A change takes several system calls.
static RESIZING: Mutex<()> = Mutex::new(());

/// The space of a disk, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    pub(super) capacity: u64,
    /// The free space, including that of the file.
    pub(super) free: u64,
    allocated: u64,
}

/// Creates the file without any space, unless it exists. A directory works without it too.
pub(super) fn create(dir: &Path) {
    _ = File::create_new(dir.join(NAME));
}

/// Measures the disk of a directory. Returns `None` if its file system reports no size.
pub(super) fn measure(dir: &Path) -> Option<Usage> {
    let _guard = lock(&RESIZING);
    let disk = statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
    let allocated = allocated(dir);

    Some(Usage {
        capacity: disk.f_blocks.saturating_mul(disk.f_frsize),
        free: disk
            .f_bavail
            .saturating_mul(disk.f_frsize)
            .saturating_add(allocated),
        allocated,
    })
}

/// Gives the file about this size. It grows only while the disk has twice as much.
pub(super) fn adjust(dir: &Path, usage: Usage, size: u64) -> io::Result<()> {
    let can_grow = usage.allocated + STEP / 2 < size && usage.free >= 2 * size;
    if can_grow || usage.allocated > size + STEP {
        let _guard = lock(&RESIZING);
        resize(dir, size)?;
    }
    Ok(())
}

/// Runs an operation on a directory. While it fails for lack of space, shrinks the file and repeats it.
pub(super) fn with_reserve<T>(
    dir: &Path,
    mut operation: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    use io::ErrorKind::{QuotaExceeded, StorageFull};
    loop {
        match operation() {
            Err(error) if matches!(error.kind(), QuotaExceeded | StorageFull) && shrink(dir) => {}
            result => return result,
        }
    }
}

/// Frees a part of the file. Returns false if nothing was freed.
fn shrink(dir: &Path) -> bool {
    let _guard = lock(&RESIZING);
    let before = allocated(dir);
    // The allocation that can fail follows the release.
    _ = resize(dir, before.saturating_sub(STEP));
    allocated(dir) < before
}

fn resize(dir: &Path, size: u64) -> io::Result<()> {
    let file = File::options().write(true).open(dir.join(NAME))?;
    // Blocks beyond the end of a file can only be freed all at once.
    file.set_len(0)?;
    if size > 0 {
        fallocate(&file, FLAGS, 0, size)?;
    }
    Ok(())
}

fn allocated(dir: &Path) -> u64 {
    fs::metadata(dir.join(NAME)).map_or(0, |file| file.blocks() * BLOCK)
}
