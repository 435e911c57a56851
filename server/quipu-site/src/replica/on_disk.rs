//! The changes that this site has on disk. Other sites drop metadata only for these.
//!
//! A heartbeat [confirms](super::confirmed) a change sooner, but a power cut can take that back. The site could then
//! delete a value that it knows only in part, after the others have merged the parts.

use quipu_crdt::Lattice;
use quipu_store::{Store, Version};

use crate::protocol::{MonotonicTime, WalOffset};
use crate::wal::Wal;

/// The time after which a site with peers syncs its WAL whatever the fsync policy, in milliseconds. It is longer than the
/// interval of `--fsync everysec`, which therefore needs no further syncs.
const MAX_UNSYNCED_TIME: u64 = 2000;

/// A version of the store, in the two forms that are needed.
#[derive(Default)]
struct Versions {
    whole: Version,
    /// The [short form](Store::abridged_version), for messages.
    abridged: Version,
}

/// A version that is on disk once the WAL is synced up to `end`.
struct Unsynced {
    versions: Versions,
    end: WalOffset,
    since: MonotonicTime,
}

/// The latest version whose changes survive a power cut.
#[derive(Default)]
pub(crate) struct OnDisk {
    synced: Versions,
    next: Option<Unsynced>,
}

impl OnDisk {
    /// Advances the version to what the WAL has synced. The store's changes must be in the WAL or a saved snapshot.
    pub(super) fn advance(&mut self, store: &Store, wal: &dyn Wal, now: MonotonicTime) {
        let synced = wal.synced();
        if let Some(reached) = self.next.take_if(|next| next.end <= synced) {
            self.synced = reached.versions;
        }
        if self.next.is_some() || self.synced.whole.includes(&store.version()) {
            return;
        }

        let versions = Versions {
            whole: store.version(),
            abridged: store.abridged_version(),
        };
        if wal.end() <= synced {
            self.synced = versions;
        } else {
            self.next = Some(Unsynced {
                versions,
                end: wal.end(),
                since: now,
            });
        }
    }

    pub(crate) const fn version(&self) -> &Version {
        &self.synced.whole
    }

    pub(crate) const fn abridged(&self) -> &Version {
        &self.synced.abridged
    }

    /// Returns true if changes have waited too long for a sync.
    pub(crate) fn is_overdue(&self, now: MonotonicTime) -> bool {
        let next = self.next.as_ref();
        next.is_some_and(|next| now.since(next.since) >= MAX_UNSYNCED_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Input;
    use crate::testing::TestSite;

    #[test]
    fn the_version_follows_the_syncs_of_a_site_that_keeps_writing() {
        let mut paris = TestSite::new("paris");
        paris.wal.written = Some(WalOffset::ZERO);
        paris.step(Input::Tick);
        assert_eq!(paris.replica.on_disk().version(), &Version::default());

        let (first, end) = (paris.store.version(), paris.wal.end());
        paris.call("INCR n");
        paris.step(Input::Tick);
        let on_disk = paris.replica.on_disk();
        assert!(!on_disk.is_overdue(MonotonicTime(MAX_UNSYNCED_TIME - 1)));
        assert!(on_disk.is_overdue(MonotonicTime(MAX_UNSYNCED_TIME)));

        paris.wal.written = Some(end);
        paris.step(Input::Tick);
        let version = paris.replica.on_disk().version();
        assert!(first.includes(version) && version.of(paris.id()) > 0);
    }
}
