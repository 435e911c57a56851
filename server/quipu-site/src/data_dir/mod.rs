//! The data directory of a site: its WAL, its snapshots, and its name.
//!
//! The WAL holds every frame that the site made or received, in the order in which it learned them. It is a
//! sequence of segments, `log-POSITION`, each named after the position at which it begins. A record consists
//! of its length, a checksum and a frame. A snapshot, `copy-POSITION`, replaces all frames before that
//! position. A start loads the newest snapshot and applies the frames after it again. The WAL also holds the votes
//! and entries of Raft, wrapped as frames.
//!
//! # Rules
//! - **A file whose sync failed is never written or synced again.** The operating system may have dropped the dirty
//!   pages, and the next sync would then succeed without them. The [`WalWriter`] keeps all records in memory until
//!   they are synced. After an error it rewrites them to a new file, from the last synced position.
//! - **A WAL file is valid only up to where the next file begins.** Anything after that is never read.
//! - **A start also rewrites the records after the last synced position**, because a killed process may have left
//!   them unsynced. New frames never depend on frames that a power cut could lose.
//! - **A WAL file can end with zeros,** the *padding*. Overwriting them changes no metadata, so the sync of a small
//!   write needs no commit of the file system's journal.
//! - **The manifest, `folder`, lists the files that must exist.** Otherwise a lost file would go unnoticed.
//!
//! `open.rs` reads a directory, `writer.rs` writes its WAL, and `dir_writer.rs` its snapshots and its manifest
//! (`manifest.rs`). `record.rs` encodes records, and `snapshot_end.rs` detects a truncated snapshot. `identity.rs`
//! recognizes a restored directory. `verify.rs` checks one, `backup.rs` copies one, and `restore.rs` prepares a copy
//! for its start. `repair.rs` salvages a corrupt one: `damage.rs` reads past the damage, and
//! `intact_keys.rs` finds the keys that a damaged snapshot still has in full. `split.rs` divides one among ranges.
//! `fetching.rs` marks one that is still being filled from a shared log.

mod absences;
mod backup;
mod damage;
mod dir_writer;
mod fetching;
mod identity;
mod intact_keys;
mod manifest;
mod open;
mod record;
mod repair;
mod restore;
mod snapshot_end;
mod split;
mod verify;
mod writer;

use std::io;

use quipu_store::Rope;

pub use absences::{read_absences, write_absences};
pub use backup::{CopyError, CopyStep, backup};
pub use dir_writer::{DataDirWriter, snapshot_size};
pub use fetching::{FETCHING, is_fetching, mark_fetching};
pub use identity::{
    identify, is_behind, is_original, is_restored, mark_behind, mark_if_copied, renumber,
};
pub use manifest::{file_name, has_manifest};
pub use open::{
    Found, OpenError, SkimmedRecord, open, read_name, read_record, skim_record, write_name,
};
pub use record::{HEAD, Rest, append_record, record, records, rest};
pub use repair::{Lost, Repaired, repair};
pub use restore::{
    Restore, RestorePlan, RestoreSource, RestoredCluster, RestoredSite, restore_time,
};
pub use split::{SplitChild, SplitParent};
pub use verify::{Verified, verify};
pub use writer::{PendingSync, Synced, Tail, WalWriter};

/// The files of one directory. All names are those of files directly in it.
pub trait Files: Clone {
    /// An open file.
    type File: File;

    /// Minimum number of bytes that the disk writes as a whole.
    const SECTOR: usize = 512;

    /// Returns the size in bytes after which a new file of the WAL begins.
    fn segment_size(&self) -> u64 {
        64 << 20
    }

    /// Returns the names of all files.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Opens a file that exists.
    fn open(&self, name: &str) -> io::Result<Self::File>;

    /// Creates an empty file. An existing file with this name is unlinked.
    fn create(&self, name: &str) -> io::Result<Self::File>;

    /// Renames a file. An existing file with the new name is unlinked.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Syncs the directory, which makes the file names durable, but not the files' contents.
    fn sync(&self) -> io::Result<()>;
}

/// An open file. Clones share it, and its errors: a failed sync is reported only once.
pub trait File: Clone {
    /// Reads bytes from a position. Returns 0 at the end of the file.
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<usize>;

    /// Appends bytes. After an error, some of them may have been written.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;

    /// Writes bytes at a position of a [created](Files::create) file. After an error, some of them may have been written.
    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()>;

    /// Truncates the file to this length.
    fn cut(&self, length: u64) -> io::Result<()>;

    /// Makes the content durable.
    fn sync(&self) -> io::Result<()>;

    /// Advises the system to drop the synced content from its page cache, because it will not be read soon.
    fn drop_cache(&self) {}

    /// Returns a fingerprint that differs for every copy of the file. A rename does not change it.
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
        // Grow in small steps, because the zeros beyond the end of the file take memory too.
        bytes.resize(length + READ_SIZE.max(length / 16), 0);
        let read = file.read(at + length as u64, &mut bytes[length..])?;
        if read == 0 {
            bytes.truncate(length);
            return Ok(bytes);
        }
        length += read;
    }
}

/// Appends the bytes of a rope. After an error, some of them may have been written.
fn append_rope(file: &impl File, rope: &Rope) -> io::Result<()> {
    rope.pieces(0).try_for_each(|piece| file.append(piece))
}

/// Minimum number of bytes that are read at a time.
const READ_SIZE: usize = 64 << 10;

/// Writes a small file. A power cut leaves the old content or the new one.
pub fn replace(files: &impl Files, name: &str, content: &[u8]) -> io::Result<()> {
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
