//! The invariants of the host. Tests and the simulator check them after each step.

use super::{Disk, Host, SpaceLevel};
use crate::protocol::WalOffset;

impl<D: Disk, C> Host<D, C> {
    pub(super) fn assert_invariants(&self) {
        let Self {
            site, wal, held, ..
        } = self;
        debug_assert!(
            [wal.begin(), wal.synced(), wal.durable(), wal.written()]
                .iter()
                .all(|position| *position <= wal.end()),
            "a position of the WAL is beyond its end at {}",
            wal.end()
        );
        debug_assert!(
            held.is_sorted_by_key(|reply| reply.position.is_none()),
            "a held reply would never get a position"
        );
        debug_assert!(
            held.iter().all(|reply| reply.position <= Some(wal.end())),
            "a reply waits for a position that the WAL may never reach"
        );
        debug_assert!(
            site.is_loading() || !site.replica.is_unloaded(),
            "clients are served without the keys"
        );
        debug_assert!(
            self.space_status().level != SpaceLevel::Full || site.rejection(true).is_some(),
            "writes may take the reserve of a full disk"
        );
        debug_assert!(
            self.is_catching_up() || site.incoming_stores().next().is_none(),
            "an arriving snapshot could cause an eviction"
        );
    }

    /// Checks that the WAL before this position is not the only copy of any change.
    pub(super) fn assert_droppable(&self, position: WalOffset) {
        debug_assert!(
            position <= self.site.snapshots.newest(),
            "no snapshot covers the WAL before {position}"
        );
    }
}
