//! The log: one file with the replica id, a snapshot of the shop, and the deltas since then. Each is a line of JSON.
//!
//! The id is in the same file as the state, so a process cannot lose its state and keep its id.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use quipu_crdt::{Lattice, ReplicaId};
use serde::Serialize;

use crate::Result;
use crate::shop::Shop;

/// The deltas may take this many bytes, or as many as the snapshot, before a new snapshot replaces them.
const MIN_DELTA_BYTES: usize = 4096;

/// A data directory that no other process uses. Two processes in one directory would share a replica id.
pub(crate) struct Directory {
    path: PathBuf,
    /// Holds the lock, which the operating system releases when the process ends.
    handle: File,
}

impl Directory {
    /// Creates the directory if it is missing, and locks it.
    pub(crate) fn lock(path: &Path) -> Result<Self> {
        fs::create_dir_all(path)?;
        // A new directory is durable only after its parent is flushed.
        File::open(path.join(".."))?.sync_all()?;

        let handle = File::open(path)?;
        match handle.try_lock() {
            Ok(()) => Ok(Self {
                path: path.to_owned(),
                handle,
            }),
            Err(TryLockError::WouldBlock) => {
                Err("another process uses it; choose another name".into())
            }
            Err(TryLockError::Error(error)) => Err(error.into()),
        }
    }

    /// Reads the stored id and shop. A new directory has no id and an empty shop.
    pub(crate) fn load(&self) -> Result<(Option<ReplicaId>, Shop)> {
        let bytes = match fs::read(self.path.join("log")) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok((None, Shop::default()));
            }
            other => other?,
        };

        let (id, shop) = replay(&bytes).map_err(|error| {
            format!("the log is corrupt ({error}); move it away to recover from the peers")
        })?;
        Ok((Some(id), shop))
    }

    /// Replaces the log atomically: a crash leaves either the old file or the new one. Returns the file and its size.
    fn write_snapshot(&self, id: ReplicaId, shop: &Shop) -> io::Result<(File, usize)> {
        let temporary = self.path.join("log.new");
        let mut file = File::create(&temporary)?;
        let bytes = write_line(&mut file, &id)? + write_line(&mut file, shop)?;
        file.sync_all()?;

        fs::rename(temporary, self.path.join("log"))?;
        self.handle.sync_all()?;
        Ok((file, bytes))
    }
}

/// The open log. Each write is durable when it returns.
pub(crate) struct Log {
    directory: Directory,
    file: File,
    snapshot_bytes: usize,
    delta_bytes: usize,
}

impl Log {
    /// Starts a new log with a snapshot, in place of the directory's old one.
    pub(crate) fn create(directory: Directory, id: ReplicaId, shop: &Shop) -> io::Result<Self> {
        let (file, snapshot_bytes) = directory.write_snapshot(id, shop)?;
        Ok(Self {
            directory,
            file,
            snapshot_bytes,
            delta_bytes: 0,
        })
    }

    pub(crate) fn append(&mut self, delta: &Shop) -> io::Result<()> {
        self.delta_bytes += write_line(&mut self.file, delta)?;
        self.file.sync_data()
    }

    /// True if the deltas have outgrown the snapshot. Compacting then keeps the file near twice the snapshot's size.
    pub(crate) fn is_full(&self) -> bool {
        self.delta_bytes > self.snapshot_bytes.max(MIN_DELTA_BYTES)
    }

    /// Replaces the snapshot and all deltas by a new snapshot.
    pub(crate) fn compact(&mut self, id: ReplicaId, shop: &Shop) -> io::Result<()> {
        (self.file, self.snapshot_bytes) = self.directory.write_snapshot(id, shop)?;
        self.delta_bytes = 0;
        Ok(())
    }
}

/// Joins the deltas of a log into its snapshot.
fn replay(log: &[u8]) -> Result<(ReplicaId, Shop)> {
    // A last line without a newline was cut off by a crash. Its change was never acknowledged.
    let mut lines = log
        .split_inclusive(|&byte| byte == b'\n')
        .filter(|line| line.ends_with(b"\n"));

    let id = serde_json::from_slice(lines.next().ok_or("no replica id")?)?;
    let mut shop: Shop = serde_json::from_slice(lines.next().ok_or("no snapshot")?)?;
    for delta in lines {
        shop.join(&serde_json::from_slice(delta)?);
    }
    Ok((id, shop))
}

/// Writes a line of JSON, and returns its size.
fn write_line(file: &mut File, value: &impl Serialize) -> io::Result<usize> {
    let line = serde_json::to_string(value)? + "\n";
    file.write_all(line.as_bytes())?;
    Ok(line.len())
}
