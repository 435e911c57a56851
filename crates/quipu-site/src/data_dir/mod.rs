//! The data directory of a site: its WAL, its snapshots, and its name.
//!
//! The WAL holds every frame that the site made or received, in the order in which it learned them. It is a
//! sequence of segments, `log-POSITION`, each named after the position at which it begins. A record consists
//! of its length, a checksum and a frame. A snapshot, `copy-POSITION`, replaces all frames before that
//! position. A start loads the newest snapshot and applies the frames after it again.
//!
//! # Rules
//! - **A file whose sync failed is never written or synced again.** The operating system may have dropped
//!   what the sync was for, and then the next sync succeeds. The [`WalWriter`] keeps everything in memory
//!   until it is synced. After an error it writes all that to a new file, from the last synced position.
//! - **A WAL file counts only up to where the next one begins.** What was lost after that is never read.
//! - **A start treats what it finds after the last synced position in the same way**, because a killed
//!   process may have left it unsynced. New frames never build on frames that a power cut can take.
//! - **The file `folder` lists the files that must exist.** Otherwise a lost file would look like fewer writes.
//!
//! `open.rs` reads a directory, `writer.rs` writes its WAL, and `keeper.rs` its snapshots and its manifest
//! (`manifest.rs`). `record.rs` encodes records. `identity.rs` recognizes a restored directory. `backup.rs`
//! copies one, and `repair.rs` salvages a corrupt one.

mod backup;
mod identity;
mod keeper;
mod manifest;
mod open;
mod record;
mod repair;
mod writer;

use std::io;

use quipu_store::Rope;

pub use backup::backup;
pub use identity::{identify, is_behind, mark_behind, renumber};
pub use keeper::Keeper;
pub use manifest::{file_name, has_manifest};
pub use open::{
    Found, OpenError, SkimmedRecord, open, read_name, read_record, skim_record, write_name,
};
pub use record::{HEAD, Rest, append_record, record, records, rest};
pub use repair::{Lost, Repaired, repair};
pub use writer::{PendingSync, Synced, Tail, WalWriter};

/// The files of one directory. All names are those of files directly in it.
pub trait Files: Clone {
    /// An open file.
    type File: File;

    /// Minimum number of bytes that the disk writes as a whole.
    const SECTOR: usize = 512;

    /// Size in bytes after which a new file of the WAL begins.
    const SEGMENT_SIZE: u64 = 64 << 20;

    /// Returns the names of all files.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Opens a file that exists.
    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// Creates an empty file. If the name is in use, the old file loses it.
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Renames a file. If the new name is in use, the old file loses it.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Makes the names durable, but not the content of the files.
    fn sync(&self) -> io::Result<()>;
}

/// An open file. Clones share it, and its errors: a failed sync is reported only once.
pub trait File: Clone {
    /// Reads bytes from a position. Returns 0 at the end of the file.
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<usize>;

    /// Appends bytes. After an error, some of them may have been written.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;

    /// Shortens the file.
    fn cut(&self, length: u64) -> io::Result<()>;

    /// Makes the content durable.
    fn sync(&self) -> io::Result<()>;

    /// Returns a number that no copy of the file has. It stays the same if the file is renamed.
    fn mark(&self) -> io::Result<u128>;
}

/// Returns the number of bytes between two positions of the WAL, which are both in memory or in one file.
fn distance(from: u64, to: u64) -> usize {
    usize::try_from(to - from).expect("the bytes fit into memory")
}

fn read_all(file: &impl File) -> io::Result<Vec<u8>> {
    read_from(file, 0)
}

/// Reads a file from a position to its end.
fn read_from(file: &impl File, at: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut length = 0;
    loop {
        // Zeros beyond the end of the file would take memory too.
        bytes.resize(length + PART.max(length / 16), 0);
        let read = file.read(at + length as u64, &mut bytes[length..])?;
        if read == 0 {
            bytes.truncate(length);
            return Ok(bytes);
        }
        length += read;
    }
}

/// Appends the bytes of a rope from an offset on. After an error, some of them may have been written.
fn append_rope(file: &impl File, rope: &Rope, offset: usize) -> io::Result<()> {
    rope.pieces(offset).try_for_each(|piece| file.append(piece))
}

/// Minimum number of bytes that are read at a time.
const PART: usize = 64 << 10;

/// Writes a small file. A power cut leaves the old content or the new one.
fn replace(files: &impl Files, name: &str, content: &[u8]) -> io::Result<()> {
    replace_with(files, name, |_| Ok(content.to_vec()))
}

/// Writes a small file atomically, with content that depends on the new file.
fn replace_with<F: Files>(
    files: &F,
    name: &str,
    content: impl FnOnce(&F::File) -> io::Result<Vec<u8>>,
) -> io::Result<()> {
    let unfinished = format!("{name}-unfinished");
    let file = files.create(&unfinished)?;
    file.append(&content(&file)?)?;
    file.sync()?;
    files.rename(&unfinished, name)?;
    files.sync()
}
