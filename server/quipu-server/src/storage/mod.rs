//! The data directory: the write-ahead log (WAL) and snapshots on disk.
//!
//! - `wal.rs`: the main thread's side of the WAL.
//! - `disk/`: the thread that writes the WAL. `disk/compactor.rs`: the thread for snapshots and cleanup.
//! - `recovery.rs`: opening a directory.
//! - `files.rs`: the real file system.
//! - `watermark.rs`: the position of the latest sync, which reveals a truncated WAL.
//! - `reserve.rs`: preallocated space. `disk/gauge.rs`: the free space. `loading.rs`: the progress of a start.
//! - `ranges.rs`: the directories of the ranges of a sharded server.
//!
//! # Further files
//!
//! Besides the WAL, the snapshots and the manifest, a data directory can hold these files.
//!
//! | file | meaning |
//! |---|---|
//! | `behind` | The directory may lack changes that other sites have, so its home waits for them. |
//! | `absent` | The time since which the site has sent nothing to each absent member. A copy of the file is ignored. |
//! | `synced-N` | The position of the WAL's latest fsync. If the WAL ends before it, the site counts as a new voter. |
//! | `open-requests` | Forwarded commands that a shutdown could not finish. |
//! | `start-flags` | Nothing. It is never written or read, but the checksums of a backup can list it. |
//! | `quipu-unfinished` | A backup, a restore or a repair has not finished writing the directory. |
//! | `fetching` | A new site has not yet caught up with its shared log, so it keeps loading, and backups count its range as missing. |
//! | `SHA256SUMS` | The checksums of a backup's files. They apply until a server has created the file `lock`. |
//! | `unreported-messages` | Other servers may have missed published messages, so the next start reports a loss on all channels. |
//! | `replicaof` | The site was replicating a Redis when it stopped. |
//! | `reserve` | Preallocated space, without content. |
//! | `folder-outdated` | The manifest, put aside because the disk was full. |

pub(crate) mod disk;
pub(crate) mod files;
pub(crate) mod loading;
pub(crate) mod ranges;
pub(crate) mod recovery;
mod reserve;
pub(crate) mod wal;
pub(crate) mod watermark;
