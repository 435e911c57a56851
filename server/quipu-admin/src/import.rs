//! Loads the data in Redis's files into the servers of a running cluster.

use std::fs;
use std::io::ErrorKind;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use quipu_server::migration::{
    Import, ImportError, Summary, expand_path, import_files, parse_cluster_node,
};
use quipu_server::{Remote, RemoteErrorKind};

use crate::connection::Access;
use crate::error::AdminError;

/// The polling interval for a server that may not be able to write.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The number of hash slots of Redis Cluster.
const SLOTS: usize = 16_384;

/// The slots of a server.
type Slots = Vec<RangeInclusive<u16>>;

/// An import of RDB and AOF files.
pub struct FileImport<'a> {
    /// Any server of the cluster.
    pub access: Access,
    /// The files and directories, in the order in which they are read.
    pub files: &'a [PathBuf],
    /// True if keys that exist are overwritten.
    pub replace: bool,
    /// The receiver of the reasons why the import is stalled. Another thread calls it.
    pub warn: fn(String),
    /// A function that returns true once the import should stop with its results so far.
    pub is_interrupted: fn() -> bool,
}

/// The result of an import that has begun.
#[derive(Default)]
pub struct Imported {
    /// The data that the servers have taken, and the data that was left out.
    pub summary: Summary,
    /// The error that has ended the import early.
    pub error: Option<ImportError>,
}

impl FileImport<'_> {
    /// Sends the files to each server in turn. `progress` gets that server's summary so far, the bytes that were read,
    /// and the size of all files.
    pub fn run(
        &self,
        progress: &mut dyn FnMut(&Summary, u64, u64),
    ) -> Result<Imported, AdminError> {
        if self.access.database() != 0 {
            return Err(AdminError::DatabaseInUrl);
        }

        let size: u64 = self.files.iter().map(|file| total_size(file)).sum();
        let mut report = |summary: &Summary, read: u64| {
            progress(summary, read.min(size), size);
            if (self.is_interrupted)() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };

        let mut imported = Imported::default();
        for (access, slots) in self.servers()? {
            let failed = |error| access.failed(error);
            let remote = access.remote().map_err(failed)?;
            let mut server = remote.open().map_err(failed)?;
            server.wait_while_alive(&remote).map_err(failed)?;
            let mut import =
                Import::new(server, self.replace).map_err(AdminError::ImportRefused)?;
            if let Some(slots) = slots {
                import.take_only(slots);
            }

            // The thread that reports stalls stops when `_running` is dropped.
            let (_running, end) = channel();
            let warn = self.warn;
            thread::spawn(move || report_stalls(&access.address(), &remote, &end, warn));
            imported.error = import_files(&mut import, self.files, &mut report).err();
            imported.summary.add(import.summary());
            if imported.error.is_some() || (self.is_interrupted)() {
                break;
            }
        }
        Ok(imported)
    }

    /// Returns each server of a sharded cluster with its hash slots, or the single server with `None`.
    ///
    /// Fails unless the servers cover all slots.
    fn servers(&self) -> Result<Vec<(Access, Option<Slots>)>, AdminError> {
        let nodes = match self.access.call(&["CLUSTER", "NODES"]) {
            Ok(nodes) => nodes.concat(),
            // A server without a cluster replies with an error. The import reports other error replies later.
            Err(error) if error.kind() == ErrorKind::Other => {
                return Ok(vec![(self.access.clone(), None)]);
            }
            Err(error) => return Err(self.access.failed(error)),
        };

        let servers: Vec<_> = nodes.lines().filter_map(parse_cluster_node).collect();
        let served: usize = servers
            .iter()
            .flat_map(|(_, slots)| slots)
            .map(ExactSizeIterator::len)
            .sum();
        if served != SLOTS {
            return Err(AdminError::MissingSlots {
                served,
                total: SLOTS,
            });
        }

        Ok(servers
            .into_iter()
            .map(|(address, slots)| (self.access.with_address(&address), Some(slots)))
            .collect())
    }
}

/// Reports why an import is stalled, until `end` closes. A server that cannot write its log holds back the replies to
/// earlier writes, so this probes it on another connection.
fn report_stalls(address: &str, remote: &Remote, end: &Receiver<()>, warn: fn(String)) {
    let probe = || {
        let mut connection = remote.open()?;
        connection.set_timeout(POLL_INTERVAL)?;
        // This write changes nothing.
        connection.call(&["SETRANGE", "", "0", ""])
    };

    let mut reported = String::new();
    while end.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        if let Err(error) = probe()
            && RemoteErrorKind::of(&error) == RemoteErrorKind::CannotWrite
            && error.to_string() != reported
        {
            reported = error.to_string();
            warn(format!("waiting for {address}: {reported}"));
        }
    }
}

/// Returns the size of a file, or of the files of a manifest. The import reports those that cannot be read.
fn total_size(path: &Path) -> u64 {
    let files = expand_path(path).unwrap_or_default();
    files
        .iter()
        .flat_map(fs::metadata)
        .map(|file| file.len())
        .sum()
}
