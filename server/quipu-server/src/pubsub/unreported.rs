//! The marker file that records that other servers may have missed published messages without being notified.
//!
//! The lists of missed channels are in memory, and a crash also loses the messages in flight. A site that starts
//! with this file therefore reports a loss on all channels. The file is created with the first message for another
//! server, and removed by a stop that has delivered everything. A site without Pub/Sub thus disconnects nobody.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crate::clock::monotonic;
use crate::logging::Logger;

const FILE: &str = "unreported-messages";

/// The marker file of one data directory.
pub(crate) struct UnreportedMark {
    directory: PathBuf,
    is_set: bool,
    /// The monotonic time of the start, if the previous run has left the file.
    inherited: Option<u64>,
}

impl UnreportedMark {
    pub(crate) fn open(directory: &Path) -> Self {
        let is_set = directory.join(FILE).exists();
        Self {
            directory: directory.to_owned(),
            is_set,
            inherited: is_set.then(monotonic),
        }
    }

    /// Creates the file, unless it exists, without waiting until it is durable. A failure is logged and not retried.
    #[inline]
    pub(crate) fn set(&mut self, logger: &Logger) {
        if !std::mem::replace(&mut self.is_set, true)
            && let Err(error) = self.create()
        {
            logger.warn(format!(
                "cannot write `{FILE}`, so a crash can lose messages unnoticed: {error}"
            ));
        }
    }

    /// Removes the file, if it exists.
    pub(crate) fn clear(&mut self, logger: &Logger) {
        if std::mem::take(&mut self.is_set)
            && let Err(error) = fs::remove_file(self.directory.join(FILE))
        {
            logger.warn(format!("cannot remove `{FILE}`: {error}"));
        }
    }

    /// Returns the monotonic time up to which a previous run may have lost messages.
    pub(crate) const fn inherited(&self) -> Option<u64> {
        self.inherited
    }

    #[cold]
    fn create(&self) -> io::Result<()> {
        File::create(self.directory.join(FILE))?;
        // Sync on another thread, so that clients do not wait. The result is ignored: the WAL reports a failing disk.
        let directory = File::open(&self.directory)?;
        std::thread::Builder::new()
            .spawn(move || directory.sync_all())
            .map(drop)
    }
}
