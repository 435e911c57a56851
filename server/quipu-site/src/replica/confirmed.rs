//! The version that a site acknowledges in its heartbeats. `WAIT` relies on it.

use quipu_crdt::Lattice;
use quipu_store::{Store, Version};

use crate::protocol::WalOffset;
use crate::wal::Wal;

/// The latest version whose changes survive the end of the process.
pub(crate) struct Confirmed {
    version: Version,
    /// The next version to confirm, with the offset up to which the WAL must first be written.
    next: Option<(WalOffset, Version)>,
}

impl Confirmed {
    /// Creates the state of a site that has read this version from its directory.
    pub(super) const fn new(version: Version) -> Self {
        Self {
            version,
            next: None,
        }
    }

    /// Advances the version to what the WAL has written, and returns it for a heartbeat. This incarnation's own changes
    /// are included even if unwritten, because peers must wait for them before they remove expired keys.
    pub(crate) fn advance(&mut self, store: &Store, wal: &dyn Wal) -> Version {
        let written = wal.written();
        if let Some((_, reached)) = self.next.take_if(|(end, _)| *end <= written) {
            self.version = reached;
        }

        let current = store.version();
        let own = Version::up_to(store.id(), current.of(store.id()));
        if wal.end() <= written {
            *self = Self::new(current);
        } else if self.next.is_none() {
            self.next = Some((wal.end(), current));
        }
        self.version.clone().joined(&own)
    }

    /// Takes back the changes that a new store lacks. They belong to a snapshot that was given up.
    pub(super) fn restrict_to(&mut self, store: &Store) {
        *self = Self::new(store.version().intersection(&self.version));
    }

    /// Returns true if the WAL had unwritten changes at the latest heartbeat, even if only this incarnation's own.
    pub(crate) const fn has_pending(&self) -> bool {
        self.next.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestSite, write};

    /// Returns the version in a site's next heartbeat.
    fn reported(host: &mut TestSite) -> Version {
        let mut cx = host.cx();
        cx.commit();
        cx.advance_confirmed_version()
    }

    #[test]
    fn changes_of_others_are_confirmed_once_they_are_written() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        let me = paris.store.id();
        let other = paris.link_to("tokyo", 1);
        paris.wal.written = Some(WalOffset::ZERO);
        paris.learn(write(&mut tokyo.store, "INCR n"));
        let first = tokyo.store.version().of(other);
        let early = reported(&mut paris);
        assert_eq!(
            (early.of(me), early.of(other)),
            (paris.store.version().of(me), 0)
        );
        assert!(paris.replica.has_unconfirmed());
        paris.wal.written = Some(paris.wal.end());
        paris.learn(write(&mut tokyo.store, "INCR n"));
        // More follows all the time, but what is written is confirmed.
        assert_eq!(reported(&mut paris).of(other), first);
        paris.wal.written = None;
        assert_eq!(reported(&mut paris), paris.store.version());
        assert!(!paris.replica.has_unconfirmed());
    }
}
