//! The changes that the shared log has, and the part of the WAL that it may still need.
//!
//! The engine confirms a message before it has synced it, and can lose it in a power cut. A site then appends the frames
//! again, or saves a snapshot if its WAL no longer has them.

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::Version;

use crate::protocol::{MonotonicTime, Now, WalOffset};
use crate::replica::Cx;
use crate::replication::FrameProgress;
use crate::settings::ON_SHARED_LOG;

/// Time after which an engine has its messages on disk, in milliseconds.
pub(super) const SYNCED_AFTER: u64 = 300_000;

/// The WAL positions before which the shared log has every frame.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogOffsets {
    /// The engine has confirmed these frames. Later ones may have no other copy.
    pub(crate) confirmed: WalOffset,
    /// The engine has certainly synced these frames.
    pub(crate) synced: WalOffset,
}

/// The content of the shared log, as far as this site knows it.
#[derive(Default)]
pub(super) struct Content {
    /// The frames that the shared log has. It is tracked like a peer that has a new incarnation in each session.
    pub(super) progress: FrameProgress,
    /// The incarnation under which `progress` tracks the shared log. Incrementing it resets the progress.
    pub(super) incarnation: u64,
    /// The changes that were read back. Changes that were only appended can be lost when a session ends.
    seen: Version,
    offsets: LogOffsets,
    /// The next synced position, and the time at which the engine had confirmed it.
    syncing: WalOffset,
    syncing_since: MonotonicTime,
}

impl Content {
    /// Records that the engine has confirmed these changes.
    pub(super) fn record_stored(&mut self, version: &Version, now: Now) {
        let incarnation = ReplicaId::new(NodeName::new(ON_SHARED_LOG), self.incarnation);
        self.progress
            .record_version(incarnation, version, now.monotonic);
    }

    /// Records changes that were read in the shared log or in its snapshot.
    pub(super) fn record_seen(&mut self, version: &Version, now: Now) {
        self.seen.join(version);
        self.record_stored(version, now);
    }

    /// Discards the assumption that the shared log has the messages that the site has appended but not read back.
    pub(super) fn forget_unread(&mut self, now: Now) {
        self.reset_to(self.seen.clone(), now);
    }

    /// Assumes that the shared log has only these changes.
    pub(super) fn reset_to(&mut self, seen: Version, now: Now) {
        self.incarnation += 1;
        self.record_stored(&seen, now);
        self.seen = seen;
    }

    /// Assumes that the shared log has nothing, and needs the whole WAL.
    pub(super) fn clear(&mut self, now: Now) {
        self.reset_to(Version::default(), now);
        self.offsets = LogOffsets::default();
        self.syncing = WalOffset::ZERO;
        self.syncing_since = now.monotonic;
    }

    /// Advances the offsets. Only a session that `is_open` knows the whole log, and can take a confirmation back.
    pub(super) fn update_offsets(&mut self, is_open: bool, cx: &mut Cx<'_>) -> LogOffsets {
        // The next append handles an unreadable frame.
        _ = self.progress.skip_confirmed(cx.wal);
        let confirmed = self.progress.confirmed_offset();
        let offsets = &mut self.offsets;
        if is_open || confirmed > offsets.confirmed {
            offsets.confirmed = confirmed;
        }

        if cx.now.monotonic.since(self.syncing_since) >= SYNCED_AFTER {
            offsets.synced = std::mem::replace(&mut self.syncing, offsets.confirmed);
            self.syncing_since = cx.now.monotonic;
        }
        offsets.synced = offsets.synced.min(offsets.confirmed);
        *offsets
    }

    pub(super) const fn offsets(&self) -> LogOffsets {
        self.offsets
    }

    pub(super) const fn seen(&self) -> &Version {
        &self.seen
    }
}
