//! The *behind mark* in the data directory. It says that other sites may have frames that the WAL lacks.
//!
//! A site that starts with the mark runs no decision until it has caught up with every member. While the
//! mark is set, results may therefore be sent before they are durable, and a home with a full disk can still move.

use super::{Disk, Host, HostContext};
use crate::protocol::WalOffset;

/// The state of the [marker file](crate::data_dir::mark_behind).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BehindMark {
    /// The mark may exist from before the start.
    Inherited,
    /// The mark is there because the WAL cannot be written.
    Set,
    /// The mark is removed once the WAL is synced up to this position.
    Until(WalOffset),
    Removed,
}

impl<D: Disk, C> Host<D, C> {
    /// Commits, and sets the mark if the disk has an error. Returns true if the site can then safely move its homes
    /// without writing the move: it has caught up, the mark is set, and no sale or transfer awaits a sync.
    pub fn prepare_unlogged_move(&mut self, cx: HostContext) -> bool {
        self.commit(cx);
        // The site that gets the homes is another one, even if it is no member yet.
        self.set_behind_mark(true);

        let site = &self.site;
        !self.wal.has_error()
            || site.replica.holdback().allows_unwritten(&self.wal)
                && site.homes.readiness.can_decide(&site.store, &site.replica)
    }

    /// Sets the mark while other sites are sent frames that the WAL lacks, and removes it once the disk has
    /// everything. The next tick retries a failure.
    pub(super) fn update_behind_mark(&mut self) {
        let site = &self.site;
        self.set_behind_mark(
            !site.is_read_replica() && !site.is_loading() && site.members().len() > 1,
        );
    }

    fn set_behind_mark(&mut self, has_others: bool) {
        let Self { site, wal, .. } = self;
        let has_error = wal.has_error();

        self.behind_mark = match self.behind_mark {
            BehindMark::Set if has_error => BehindMark::Set,
            _ if has_error && has_others && wal.mark_behind(true).is_ok() => BehindMark::Set,
            BehindMark::Inherited | BehindMark::Set
                if !has_error && !site.is_behind() && !site.is_restored() =>
            {
                wal.request_sync();
                BehindMark::Until(wal.end())
            }
            BehindMark::Until(end) if wal.synced() >= end && wal.mark_behind(false).is_ok() => {
                BehindMark::Removed
            }
            unchanged => unchanged,
        };

        let is_set = self.behind_mark == BehindMark::Set;
        self.site.replica.set_marked_behind(is_set);
    }
}
