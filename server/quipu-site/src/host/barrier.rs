//! Barriers: a client waits until its earlier writes are more durable than their replies have promised.

use super::{Action, Disk, Host, HostContext};
use crate::protocol::WalOffset;

/// The position that stands for a client without writes. A peer that has confirmed nothing has not reached it.
const FIRST: WalOffset = WalOffset(1);

/// The condition that a client waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Barrier {
    /// `WAIT`: other sites have the writes.
    Replicated {
        /// The number of other sites.
        sites: usize,
    },
    /// `WAITAOF`: the writes are on disk.
    Synced {
        /// True if they must be on this site's disk.
        here: bool,
        /// The number of other sites on whose disks they must be.
        sites: usize,
    },
}

impl<D: Disk, C> Host<D, C> {
    /// Commits, and requests the syncs that a barrier needs. `wrote` is the [position](super::Dependency::wrote) of the
    /// client's latest write, or zero. Returns the position that must [pass](Self::has_passed) the barrier.
    pub fn begin_barrier(
        &mut self,
        barrier: Barrier,
        wrote: WalOffset,
        cx: HostContext,
    ) -> WalOffset {
        self.commit(cx);
        // A command that changed nothing has not made a frame.
        let position = wrote.min(self.wal.end());

        let (Barrier::Replicated { sites } | Barrier::Synced { sites, .. }) = barrier;
        if self.count_replicated(position) < sites {
            self.site.peers.await_confirmations(position);
            self.actions.push_back(Action::Progress);
        }

        if let Barrier::Synced { here, sites } = barrier {
            if here {
                self.site.syncs.request_here(position);
                self.actions.push_back(Action::Commit);
            }
            if sites > 0 {
                self.site.syncs.request_elsewhere(position.max(FIRST));
                self.actions.push_back(Action::Progress);
            }
        }
        position
    }

    /// Returns true if the WAL meets a barrier's condition up to a position.
    pub fn has_passed(&self, barrier: Barrier, position: WalOffset) -> bool {
        match barrier {
            Barrier::Replicated { sites } => self.count_replicated(position) >= sites,
            Barrier::Synced { here, sites } => {
                (!here || self.is_synced(position)) && self.count_synced(position) >= sites
            }
        }
    }

    /// Returns true if this site has the WAL on disk up to a position.
    pub fn is_synced(&self, position: WalOffset) -> bool {
        self.wal.synced() >= position
    }

    /// Returns the number of other sites that have the WAL up to a position.
    pub fn count_replicated(&self, position: WalOffset) -> usize {
        let peers = self.site.peers();
        peers
            .filter(|(_, peer)| peer.confirmed_offset() >= position.max(FIRST))
            .count()
    }

    /// Returns the number of other sites that have the WAL on disk up to a position.
    pub fn count_synced(&self, position: WalOffset) -> usize {
        self.site.syncs.count_peers(position.max(FIRST))
    }
}
