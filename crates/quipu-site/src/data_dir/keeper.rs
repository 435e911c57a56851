//! Everything in the directory but the WAL: snapshots of the content, the list of files, and the removal of old ones.

use std::io;

use super::listing::{Listing, file_name};
use super::record::record;
use super::{File, Files};

/// The name of a snapshot until it is complete.
const UNFINISHED: &str = "copy-unfinished";

/// Keeps a directory complete and small, beside the [`Writer`](super::Writer) of its WAL.
pub struct Keeper<F: Files> {
    files: F,
    listing: Listing,
    /// The unfinished snapshot and its size. `None` if it could not be written.
    snapshot: Option<(F::File, u64)>,
    /// The reason why the latest snapshot was given up.
    error: Option<io::Error>,
}

impl<F: Files> Keeper<F> {
    /// Continues with a directory whose newest snapshot covers the WAL before this position.
    pub fn new(files: F, snapshot: Option<u64>) -> Self {
        let lacks_snapshot =
            snapshot.is_none() && Listing::read(&files).is_ok_and(|listing| listing.lacks_snapshot);
        Self {
            files,
            listing: Listing { snapshot, lacks_snapshot, ..Listing::default() },
            snapshot: None,
            error: None,
        }
    }

    /// Notes that the WAL builds on content that is lost, until a snapshot is complete.
    pub(super) fn lose_snapshot(&mut self) {
        self.listing.lacks_snapshot = true;
    }

    /// Begins a snapshot of the content.
    pub fn begin_snapshot(&mut self) {
        match self.files.create(UNFINISHED) {
            Ok(file) => self.snapshot = Some((file, 0)),
            Err(error) => (self.snapshot, self.error) = (None, Some(error)),
        }
    }

    /// Appends a part to the snapshot. A snapshot that cannot be written is given up, and the WAL still has everything.
    pub fn add_part(&mut self, part: &[u8]) {
        if let Some((file, size)) = &mut self.snapshot {
            let record = record(part);
            *size += record.len() as u64;
            if let Err(error) = file.append(&record) {
                self.give_up(error);
            }
        }
    }

    /// Completes the snapshot, which covers the WAL before `position`, and deletes older ones. The WAL must be synced up to the
    /// position at which the last part was made: the snapshot can hold changes from before it. Returns the snapshot's size, or
    /// `None` if it was given up.
    pub fn end_snapshot(&mut self, position: u64) -> Option<u64> {
        let (file, size) = self.snapshot.take()?;
        let name = file_name("copy", position);
        let complete = || {
            file.sync()?;
            self.files.rename(UNFINISHED, &name)?;
            self.files.sync()
        };
        if let Err(error) = complete() {
            self.give_up(error);
            return None;
        }
        self.listing.snapshot = Some(position);
        self.listing.lacks_snapshot = false;
        Some(size)
    }

    /// Takes the reason why the latest snapshot was given up.
    pub const fn take_error(&mut self) -> Option<io::Error> {
        self.error.take()
    }

    fn give_up(&mut self, error: io::Error) {
        (self.snapshot, self.error) = (None, Some(error));
        // The next snapshot replaces it.
        let _ = self.files.remove(UNFINISHED);
    }

    /// Notes what must be there: these files of the WAL, which is synced up to this position. Then deletes older files.
    ///
    /// # Errors
    /// An error of the disk. The next call tries everything again.
    pub fn note(&mut self, logs: &[u64], synced: u64) -> io::Result<()> {
        let listing = Listing { logs: logs.to_vec(), synced, ..self.listing };
        let written = listing.write(&self.files);
        let mut replaced = self.files.list()?;
        let has_list = replaced.iter().any(|name| name == Listing::NAME);
        replaced.retain(|name| listing.is_replaced(name) || written.is_ok() && name == Listing::OUTDATED);
        if written.is_err() && has_list && !replaced.is_empty() {
            // Deleting files must be possible if the disk is full, and an old list would miss them.
            self.files
                .rename(Listing::NAME, Listing::OUTDATED)
                .or_else(|_| self.files.remove(Listing::NAME))?;
            self.files.sync()?;
        }
        replaced.iter().try_for_each(|name| self.files.remove(name))?;
        written?;
        self.listing = listing;
        Ok(())
    }

    /// True if [`note`](Self::note) has something new to say.
    pub fn is_news(&self, logs: &[u64], synced: u64) -> bool {
        self.listing.synced != synced || self.listing.logs != logs
    }
}
