//! The data directory: the write-ahead log (WAL) and snapshots on disk.
//!
//! - `wal.rs`: the main thread's side of the WAL.
//! - `disk.rs`: the thread that writes the WAL. `disk/compactor.rs`: the thread for snapshots and cleanup.
//! - `recovery.rs`: opening a directory. `start_flags.rs`: the flags of its latest start.
//! - `files.rs`: the real file system.
//! - `watermark.rs`: the position of the latest sync, which reveals a truncated WAL.
//! - `reserve.rs`: preallocated space. `disk/gauge.rs`: the free space. `loading.rs`: the progress of a start.
//! - `ranges.rs`: the directories of the ranges of a sharded server.

pub(crate) mod disk;
pub(crate) mod files;
pub(crate) mod loading;
pub(crate) mod ranges;
pub(crate) mod recovery;
mod reserve;
pub(crate) mod start_flags;
pub(crate) mod wal;
pub(crate) mod watermark;
