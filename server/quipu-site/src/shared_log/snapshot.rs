//! The newest snapshot of the shared log: when a site saves another one, and trims the log behind it.

use quipu_store::{Store, Version};

use super::error::LoadError;
use super::save::Title;
use super::{Mark, SharedLog, request};
use crate::protocol::{EngineRequest, Now};
use crate::replica::{Cx, members};
use crate::replication::Peers;

/// A site's knowledge of the snapshot that the engine has.
#[derive(Default)]
pub(super) struct KnownSnapshot {
    pub(super) newest: Option<Newest>,
    /// True if its position is invalid, because the engine has lost its latest messages but not the snapshot.
    pub(super) is_ahead: bool,
    pub(super) title_check: TitleCheck,
    /// The position before which this session has trimmed the log.
    pub(super) trimmed: u64,
}

/// The newest complete snapshot.
pub(super) struct Newest {
    /// The position up to which the snapshot covers the shared log.
    pub(super) position: u64,
    /// The version that the snapshot had when it began.
    pub(super) version: Version,
    /// True if this site has made the snapshot, and the next message must announce it.
    pub(super) is_unannounced: bool,
}

/// The lookup of a snapshot that another site has saved during the session. A full log takes no announcement.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum TitleCheck {
    #[default]
    Idle,
    /// The title is requested once this position is read. A site that merely lags would otherwise load the snapshot.
    After(u64),
    Requested,
}

impl SharedLog {
    /// Returns the position up to which the newest snapshot covers the shared log, or 0.
    pub(super) fn covered(&self) -> u64 {
        self.snapshot
            .newest
            .as_ref()
            .map_or(0, |newest| newest.position)
    }

    /// Returns true if the newest snapshot has changes that this site lacks.
    pub(super) fn lacks_snapshot(&self, store: &Store) -> bool {
        self.snapshot
            .newest
            .as_ref()
            .is_some_and(|newest| !store.knows(&newest.version))
    }

    pub(super) fn record_snapshot(
        &mut self,
        position: u64,
        version: Version,
        is_own: bool,
        now: Now,
    ) {
        self.content.record_seen(&version, now);
        let is_known = |newest: &Newest| newest.position == position && newest.version == version;
        if !is_own && self.snapshot.newest.as_ref().is_some_and(is_known) {
            return;
        }

        self.saver.record_snapshot(position, now.monotonic);
        self.snapshot.newest = Some(Newest {
            position,
            version,
            is_unannounced: is_own,
        });
    }

    /// Records the snapshot with this title.
    pub(super) fn record_title(&mut self, title: &Title<'_>, cx: &Cx<'_>) -> Result<(), LoadError> {
        self.origin
            .record_owner(title.cluster, cx.store)
            .map_err(LoadError::OtherCluster)?;
        let version = Version::decode(title.version).map_err(|_| LoadError::Corrupt)?;
        self.record_snapshot(title.mark.position, version, false, cx.now);
        Ok(())
    }

    /// Returns the last message that a new snapshot would cover, if this site should begin one.
    pub(super) fn due_snapshot(&self, peers: &Peers, cx: &Cx<'_>) -> Option<Mark> {
        // A reader cannot begin in the middle of a payload.
        let mark = if self.incoming.is_empty() {
            self.read
        } else if self.boundary.position > self.covered().max(self.loss.until()) {
            self.boundary
        } else {
            return None;
        };

        let is_first = peers.is_first_on_shared_log(cx.name());
        let is_due = if self.has_gap() {
            self.loss.may_close_gap(is_first, peers, cx)
        } else {
            self.saver.is_due(peers, &self.space, cx)
                || self.space.must_make_room(cx.now.monotonic) && mark.position > self.covered()
        };
        let is_newer = self.snapshot.title_check == TitleCheck::Idle
            && (mark.position >= self.covered() || self.snapshot.is_ahead)
            && !self.lacks_snapshot(cx.store);
        (is_due && is_newer && self.has_applied_all(cx) && !cx.replica.is_read_replica())
            .then_some(mark)
    }

    /// Returns true if the store is consistent, and has the frames of all payloads that were read.
    fn has_applied_all(&self, cx: &Cx<'_>) -> bool {
        // A new site is loading until it has a fence, and may be the only one that can make room for it.
        let lacks_only_fence = self.fence.is_refused()
            && !self.loss.has_missed()
            && members::cluster(cx.store) != 0
            && cx.replica.has_reached_target(cx.store) != Some(false);
        (!cx.replica.is_loading() || lacks_only_fence) && cx.replica.buffer().is_empty()
    }

    /// Finishes the unfinished snapshot if possible. Without one, begins one that ends at the message `begin`.
    pub(super) fn advance_snapshot(&mut self, begin: Option<Mark>, cx: &mut Cx<'_>) {
        let is_full = self.space.must_make_room(cx.now.monotonic);
        self.saver.tick(
            begin,
            self.covered(),
            self.content.progress.confirmed_offset(),
            is_full,
            cx,
        );
    }

    pub(super) fn on_saved(&mut self, cx: &mut Cx<'_>) {
        let Some((position, version)) = self.saver.resume(cx) else {
            return self.advance_snapshot(None, cx);
        };

        if self.space.is_scarce() {
            self.trim_to_snapshot(cx);
        }
        self.snapshot.is_ahead = false;
        self.record_snapshot(position, version, true, cx.now);
    }

    /// Removes the messages that the newest known snapshot covers. The last of them stays, for its checksum.
    pub(super) fn trim_to_snapshot(&mut self, cx: &mut Cx<'_>) {
        let position = self.covered();
        if position > self.snapshot.trimmed
            && position <= self.read.position
            && !self.snapshot.is_ahead
        {
            self.snapshot.trimmed = position;
            self.space.on_trim();
            request(EngineRequest::Trim(position), cx);
        }
    }

    pub(super) fn check_title_after(&mut self, position: u64) {
        if self.snapshot.title_check == TitleCheck::Idle {
            self.snapshot.title_check = TitleCheck::After(position);
        }
    }

    pub(super) fn check_title_if_due(&mut self, cx: &mut Cx<'_>) {
        if let TitleCheck::After(position) = self.snapshot.title_check
            && (self.read.position >= position || self.has_gap())
        {
            self.snapshot.title_check = TitleCheck::Requested;
            request(EngineRequest::Load, cx);
        }
    }

    /// Records the snapshot that a [`TitleCheck`] has found. If it is older than a known one, the engine has lost data,
    /// which the next session handles.
    pub(super) fn on_title_checked(
        &mut self,
        title: Option<&[u8]>,
        cx: &Cx<'_>,
    ) -> Result<(), LoadError> {
        self.snapshot.title_check = TitleCheck::Idle;
        let title = title.map(Title::decode).transpose()?;
        if title.as_ref().map_or(0, |title| title.mark.position) < self.covered() {
            self.end_session(cx.now.monotonic);
        } else if let Some(title) = title {
            self.record_title(&title, cx)?;
        }
        Ok(())
    }
}
