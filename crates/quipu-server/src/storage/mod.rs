//! The data directory: the write-ahead log (WAL) and snapshots on disk.
//!
//! - `wal.rs`: the main thread's side of the WAL.
//! - `disk.rs`: the thread that writes the WAL. `disk/compactor.rs`: the thread for snapshots and cleanup.
//! - `recovery.rs`: opening, repairing and copying a directory. `files.rs`: the real file system.
//! - `watermark.rs`: the position of the latest sync, which reveals a truncated WAL.

pub(crate) mod disk;
pub(crate) mod files;
pub(crate) mod recovery;
pub(crate) mod wal;
mod watermark;
