//! The end of catching up. A site has *settled* once the memory that it has needed for catching up is free again.
//!
//! It evicts nothing until then. How long that takes depends on its disk and on the other sites, so it waits for the
//! facts and not for some time.

use quipu_crdt::Lattice;
use quipu_store::Version;

use super::{Disk, Host, HostContext};
use crate::protocol::{MonotonicTime, WalOffset};
use crate::replica::members;

/// The time after which a site counts as settled in any case, in milliseconds. A cache must evict again, even if a link
/// does not return.
const MAX_SETTLING_TIME: u64 = 30_000;

/// The state of a site that is catching up, or has not settled since.
#[derive(Default)]
pub(super) struct Settling {
    /// The number of linked sites when data last arrived.
    links: usize,
    /// `None` until the first tick after the data has stopped arriving.
    goal: Option<SettlingGoal>,
}

/// The changes that a site had when it caught up.
struct SettlingGoal {
    position: WalOffset,
    version: Version,
    deadline: MonotonicTime,
}

impl<D: Disk, C> Host<D, C> {
    /// Begins to wait again if a snapshot or a backlog is arriving.
    pub(super) fn update_catching_up(&mut self) {
        if self.site.is_catching_up() {
            self.settling = Some(Settling {
                links: self.site.peers.linked().count(),
                goal: None,
            });
        }
    }

    /// Ends the wait if the site has settled. Call this at each tick, after the commit.
    pub(super) fn update_settling(&mut self, cx: HostContext) {
        if self.site.is_catching_up() {
            return;
        }
        // Without a limit, nothing is evicted.
        let Some(Settling { links, goal }) = self.settling.take().filter(|_| cx.max_memory > 0)
        else {
            return;
        };

        let goal = goal.unwrap_or_else(|| {
            // The WAL keeps its frames in memory until they are synced.
            self.wal.request_sync();
            SettlingGoal {
                position: self.wal.end(),
                version: self.site.store.version(),
                deadline: cx.now.monotonic + MAX_SETTLING_TIME,
            }
        });
        if cx.now.monotonic < goal.deadline && !self.has_settled(links, &goal) {
            self.settling = Some(Settling {
                links,
                goal: Some(goal),
            });
        }
    }

    fn has_settled(&self, links: usize, goal: &SettlingGoal) -> bool {
        let site = &self.site;
        let linked = site.peers.linked().count();

        // The data also stops arriving if its connection breaks.
        let lacks_log = site.shared_log.as_ref().is_some_and(|log| !log.is_open());
        let is_interrupted = lacks_log || linked < links;

        let has_buffers = self.wal.synced() < goal.position || site.is_snapshot_in_progress();

        // Metadata stays for as long as a member is away, so it is not worth a wait then.
        let others = members::others(&site.store);
        let has_all_links = others.iter().all(|name| site.peers.is_linked(*name));
        let on_all_disks = site.peers.on_all_disks(&others, &[]);
        let has_metadata =
            has_all_links && on_all_disks.is_some_and(|version| !version.includes(&goal.version));

        !(is_interrupted || has_buffers || has_metadata)
    }
}
