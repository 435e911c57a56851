//! The limits of memory and disk space for a site that is behind.
//!
//! A site reads up to its fence before it appends, and cannot always keep what it reads on the way:
//!
//! - Frames wait in memory if the messages that they depend on were trimmed.
//! - Its WAL cannot be trimmed beyond the first frame that the shared log lacks.
//!
//! At either limit it *skips* frames. If it lacks the snapshot, the next session loads that. Otherwise the site goes on to
//! its fence, appends its own frames, and reads the messages after the snapshot again.
//!
//! If no snapshot has the missing changes, reading again would not help. The site then stays in its session, and *evicts*
//! the latest waiting frames. They count as skipped once the frames before them are applied.
//!
//! A site whose own frames have filled its disk has no room for others, or for a snapshot. It skips all frames, and *appends
//! first*.

use std::collections::BTreeMap;

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, Version};

use super::error::LoadError;
use super::save::Title;
use super::session::Stage;
use super::{Mark, SharedLog};
use crate::protocol::{MonotonicTime, Now, WalOffset};
use crate::replica::{Cx, is_early, members};

/// Delay before a site loads a snapshot whose changes it lacks, in ms. A later message may have them.
pub(super) const RELOAD_DELAY: u64 = 2000;

/// The number of [chunks](crate::Settings::chunk) that a session adds to the WAL even on a full disk.
const MIN_CHUNKS: u64 = 4;

/// The changes that a site lacks, although it has read past them.
#[derive(Default)]
pub(super) struct LogCatchUp {
    need: SnapshotNeed,
    /// True if frames before the read position are neither applied nor buffered.
    has_skipped: bool,
    /// The first evicted change of each author.
    evicted: BTreeMap<ReplicaId, u64>,
    /// The latest changes that were read. Later ones came over links, and cannot be read again.
    read: Version,
    /// True once the site has served clients since its start.
    has_served: bool,
    /// The incarnation of the store that has received the other frames.
    store: Option<ReplicaId>,
    /// The end of the WAL when this session began to read.
    wal_end: WalOffset,
    /// True if this session only serves to append the frames that fill the disk.
    pub(super) appends_first: bool,
}

/// A site's need for the newest snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SnapshotNeed {
    #[default]
    None,
    /// The site has lacked changes of the snapshot since this time.
    Since(MonotonicTime),
    /// The next session loads it.
    Due,
    /// It lacked changes of this site. The site reads the whole log before it tries again.
    Refused,
}

impl LogCatchUp {
    pub(super) const fn has_skipped(&self) -> bool {
        self.has_skipped
    }

    /// Returns true if frames that were read are neither applied nor buffered.
    pub(super) fn lacks_frames(&self) -> bool {
        self.has_skipped || !self.evicted.is_empty()
    }

    /// Counts the evicted frames as skipped, if one of them is the next of its author.
    fn check_evicted(&mut self, cx: &Cx<'_>) {
        let buffer = cx.replica.buffer();
        if self
            .evicted
            .iter()
            .any(|(author, first)| !buffer.has_frame_before(*author, *first))
        {
            self.evicted.clear();
            self.has_skipped = true;
        }
    }

    pub(super) const fn has_served(&self) -> bool {
        self.has_served
    }

    pub(super) fn on_reading(&mut self, cx: &Cx<'_>) {
        self.wal_end = cx.wal.end();
        if self.need != SnapshotNeed::Refused {
            self.need = SnapshotNeed::None;
        }
    }

    /// Records that the snapshot has replaced the store.
    pub(super) fn on_installed(&mut self, cx: &Cx<'_>) {
        *self = Self {
            store: Some(cx.store.id()),
            has_served: self.has_served,
            ..Self::default()
        };
    }

    /// Records that the snapshot was refused, and that the site reads from the beginning.
    pub(super) const fn on_refused(&mut self) {
        self.need = SnapshotNeed::Refused;
        self.has_skipped = false;
    }
}

impl SharedLog {
    /// Handles the first part of the snapshot, or `None` if there is no snapshot. Loads the rest if the site is new or
    /// must reload. Otherwise begins to read messages, without those that the snapshot covers if the site has their
    /// changes.
    pub(super) fn receive_title(
        &mut self,
        title: Option<&[u8]>,
        cx: &mut Cx<'_>,
    ) -> Result<(), LoadError> {
        let title = title.map(Title::decode).transpose()?;
        let mark = title
            .as_ref()
            .map_or_else(Mark::default, |title| title.mark);

        if self.covered() > mark.position {
            // The engine has lost the newest snapshot.
            self.start_over(cx.now);
        }
        self.snapshot.is_ahead |= mark.position >= self.fence.position();
        if self.snapshot.is_ahead {
            self.saver.require();
        }

        if let Some(title) = title {
            self.record_title(&title, cx)?;
            let is_due = self.catch_up.need == SnapshotNeed::Due && self.lacks_snapshot(cx.store);
            if is_due && !self.appends_first() || members::cluster(cx.store) == 0 {
                self.begin_download(mark, cx);
                return Ok(());
            }
        }

        self.drop_download(cx);
        if cx.replica.is_unloaded() {
            // No frame can be applied until the keys are reloaded, or another site has sent its snapshot.
            self.end_session(cx.now.monotonic + RELOAD_DELAY);
            return Ok(());
        }

        // A session that has failed is continued. Short sessions would otherwise never reach their fence.
        if self.catch_up.need == SnapshotNeed::Due && std::mem::take(&mut self.catch_up.has_skipped)
        {
            self.seek(Mark::default(), cx.now);
        }
        if self.read.position < mark.position
            && !self.lacks_snapshot(cx.store)
            && !self.snapshot.is_ahead
        {
            self.seek(mark, cx.now);
        }
        self.begin_to_read(cx);
        Ok(())
    }

    /// Notices that the store was unloaded, reloaded, or replaced by a peer's snapshot. The buffered frames are then lost.
    pub(super) fn check_store(&mut self, cx: &Cx<'_>) {
        self.catch_up.check_evicted(cx);
        self.catch_up.has_served |= !cx.replica.is_loading();
        let previous = self.catch_up.store.replace(cx.store.id());
        if cx.replica.is_unloaded() || previous.is_some_and(|previous| previous != cx.store.id()) {
            self.catch_up.has_skipped = true;
            if self.catch_up.need != SnapshotNeed::Refused {
                self.catch_up.need = SnapshotNeed::Due;
            }
        }
    }

    /// Notices that the disk is full of frames that only an append can free.
    pub(super) fn check_disk(&mut self, cx: &Cx<'_>) {
        let confirmed = self.content.offsets().confirmed.max(cx.wal.begin());
        let is_pinned =
            cx.wal.end().since(confirmed) > MIN_CHUNKS * cx.replica.settings().chunk as u64;
        let can_append = !cx.replica.is_loading() && !cx.replica.is_read_replica();
        self.catch_up.appends_first |= is_pinned && can_append && cx.replica.is_disk_full();
    }

    /// Returns true while the site reads up to its fence without writing anything to its disk.
    pub(crate) fn appends_first(&self) -> bool {
        self.catch_up.appends_first && !self.is_open() && !self.fence.is_refused()
    }

    /// Returns true if the site has no room for a frame, and records that it must read the frame again.
    pub(super) fn skips(&mut self, frame: &Frame, cx: &Cx<'_>) -> bool {
        self.catch_up.read.raise(frame.incarnation, frame.last);
        let lacks_memory = || {
            let can_refetch = || self.can_refetch(cx);
            self.catch_up.has_skipped
                || cx.replica.buffer().is_full(cx.replica.settings()) && can_refetch()
        };
        let skips = self.appends_first()
            || self.lacks_disk_space(cx)
            || lacks_memory() && is_early(frame, cx.store);
        self.catch_up.has_skipped |= skips;
        skips
    }

    /// Evicts the waiting frames beyond the buffer's limit, unless [`Self::skips`] keeps that limit.
    pub(super) fn limit_buffer(&mut self, cx: &mut Cx<'_>) {
        if !cx.replica.buffer().is_empty() && !self.can_refetch(cx) {
            while let Some(frame) = cx.evict_buffered(&self.catch_up.read) {
                let first = self
                    .catch_up
                    .evicted
                    .entry(frame.incarnation)
                    .or_insert(frame.first);
                *first = frame.first.min(*first);
            }
        }
        self.catch_up.check_evicted(cx);
    }

    /// Returns true if a new session may find the changes for which frames wait.
    fn can_refetch(&self, cx: &Cx<'_>) -> bool {
        self.lacks_snapshot(cx.store) || self.has_gap() && self.loss.must_reread()
    }

    /// Returns true if the site should load the snapshot without reading on to its fence.
    pub(super) fn prefers_snapshot(&self, cx: &Cx<'_>) -> bool {
        self.catch_up.has_skipped
            && !self.appends_first()
            && self.catch_up.need != SnapshotNeed::Refused
            && self.lacks_snapshot(cx.store)
    }

    /// Ends the session and returns true if the site has skipped frames and appended its own, or has lacked changes of the
    /// newest snapshot for [`RELOAD_DELAY`].
    pub(super) fn reload_if_behind(&mut self, cx: &mut Cx<'_>) -> bool {
        let now = cx.now.monotonic;
        let is_due = match (self.stage, self.catch_up.need) {
            (Stage::Closing(until), _) => {
                now >= until || self.content.offsets().confirmed >= cx.wal.end()
            }
            _ if !self.has_caught_up() => false,
            _ if self.catch_up.has_skipped => true,
            _ if !self.lacks_snapshot(cx.store) => {
                self.catch_up.need = SnapshotNeed::None;
                false
            }
            (_, SnapshotNeed::Since(since)) => now >= since + RELOAD_DELAY,
            _ => {
                self.catch_up.need = SnapshotNeed::Since(now);
                false
            }
        };

        if is_due {
            self.update_gap(cx);
            self.reload(cx.now);
        }
        is_due
    }

    /// Ends the session. The next one loads the newest snapshot if the site lacks it, and rereads skipped frames.
    pub(super) fn reload(&mut self, now: Now) {
        self.catch_up.need = SnapshotNeed::Due;
        self.end_session(now.monotonic);
    }

    /// Returns true if the frames that cannot be trimmed before the fence take a quarter of the disk's spare space.
    fn lacks_disk_space(&self, cx: &Cx<'_>) -> bool {
        if self.is_open() || self.fence.is_refused() || cx.replica.is_read_replica() {
            return false;
        }

        let pinned = cx
            .wal
            .end()
            .since(self.content.offsets().confirmed.max(self.catch_up.wal_end));
        pinned > MIN_CHUNKS * cx.replica.settings().chunk as u64
            && cx.wal.free_space().is_some_and(|spare| pinned > spare / 4)
    }
}
