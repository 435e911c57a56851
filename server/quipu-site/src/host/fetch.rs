//! The *fetch*: the first load of a new site from the shared log.
//!
//! The site logs the frames as it reads them. After a kill, its WAL thus has an early state of the cluster, with old modes
//! and homes, which no client may use. The directory has a mark until the whole fetch is on disk, and a site that starts
//! with that mark keeps loading.

use super::{Disk, Host};
use crate::protocol::WalOffset;
use crate::site::Site;

/// The state of the [marker file](crate::data_dir::mark_fetching).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fetch {
    Loading,
    /// The mark is removed once the WAL is synced up to this position.
    Until(WalOffset),
    Done,
}

impl Fetch {
    /// Makes a site that has just started keep loading, if its directory has the mark.
    pub(super) fn recover(site: &mut Site, wal: &impl Disk) -> Self {
        if !wal.is_fetching() {
            return Self::Done;
        }

        if site.replica.uses_shared_log() {
            site.replica.resume_loading();
        }
        Self::Loading
    }
}

impl<D: Disk, C> Host<D, C> {
    /// Returns true while the directory may lack a part of what a new site loads from the shared log.
    pub fn is_fetching(&self) -> bool {
        self.fetch != Fetch::Done
    }

    /// Requests a sync if the site has just loaded. All its frames must have been handed to the disk.
    pub(super) fn sync_fetched(&mut self) {
        if self.fetch == Fetch::Loading && !self.site.is_loading() {
            self.wal.request_sync();
            self.fetch = Fetch::Until(self.wal.end());
        }
        self.end_fetch_if_synced();
    }

    /// Removes the mark once that sync has ended. The next commit retries a failure.
    pub(super) fn end_fetch_if_synced(&mut self) {
        if let Fetch::Until(end) = self.fetch
            && self.wal.synced() >= end
            && self.wal.end_fetching().is_ok()
        {
            self.fetch = Fetch::Done;
        }
    }
}
