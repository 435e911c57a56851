//! When a site saves a snapshot of the shared log, trims the log behind it, or loads the snapshot of another site.

use quipu_store::{Store, Version};

use super::download::Download;
use super::error::LoadError;
use super::parts::Incoming;
use super::save::Title;
use super::{Mark, Newest, SharedLog, Stage, request, show};
use crate::protocol::{EngineRequest, Now};
use crate::replica::{Cx, members};
use crate::replication::Peers;
use crate::snapshot::Snapshots;

/// Delay before a site loads a snapshot whose changes it lacks, in ms. A later message may have them.
const RELOAD_DELAY: u64 = 2000;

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
        self.newest.as_ref().map_or(0, |newest| newest.position)
    }

    /// Returns true if the newest snapshot has changes that this site lacks.
    pub(super) fn lacks_snapshot(&self, store: &Store) -> bool {
        self.newest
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
        self.record_seen(&version, now);
        let is_known = |newest: &Newest| newest.position == position && newest.version == version;
        if !is_own && self.newest.as_ref().is_some_and(is_known) {
            return;
        }

        self.saver.record_snapshot(position, now.monotonic);
        self.newest = Some(Newest {
            position,
            version,
            is_unannounced: is_own,
        });
    }

    /// Records the snapshot with this title, and returns its version.
    fn record_title(&mut self, title: &Title<'_>, cx: &Cx<'_>) -> Result<Version, LoadError> {
        self.record_owner(title.cluster, cx.store)
            .map_err(LoadError::OtherCluster)?;
        let version = Version::decode(title.version).map_err(|_| LoadError::Corrupt)?;
        self.record_snapshot(title.mark.position, version.clone(), false, cx.now);
        Ok(version)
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
            self.saver.is_due(is_first, &self.space, cx)
                || self.space.must_make_room(cx.now.monotonic) && mark.position > self.covered()
        };
        let is_newer = self.title_check == TitleCheck::Idle
            && (mark.position >= self.covered() || self.is_snapshot_ahead)
            && !self.lacks_snapshot(cx.store);
        (is_due && is_newer && self.has_applied_all(cx) && !cx.replica.is_read_replica())
            .then_some(mark)
    }

    /// Returns true if the store is consistent, and has the frames of all payloads that were read.
    fn has_applied_all(&self, cx: &Cx<'_>) -> bool {
        // A new site is loading until it has a fence, and may be the only one that can make room for it.
        let lacks_only_fence = self.space.lacks_fence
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
            self.progress.confirmed_offset(),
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
        self.is_snapshot_ahead = false;
        self.record_snapshot(position, version, true, cx.now);
    }

    /// Removes the messages that the newest known snapshot covers. The last of them stays, for its checksum.
    pub(super) fn trim_to_snapshot(&mut self, cx: &mut Cx<'_>) {
        let position = self.covered();
        if position > self.trimmed && position <= self.read.position && !self.is_snapshot_ahead {
            self.trimmed = position;
            self.space.on_trim();
            request(EngineRequest::Trim(position), cx);
        }
    }

    pub(super) fn check_title_after(&mut self, position: u64) {
        if self.title_check == TitleCheck::Idle {
            self.title_check = TitleCheck::After(position);
        }
    }

    pub(super) fn check_title_if_due(&mut self, cx: &mut Cx<'_>) {
        if let TitleCheck::After(position) = self.title_check
            && (self.read.position >= position || self.has_gap())
        {
            self.title_check = TitleCheck::Requested;
            request(EngineRequest::Load, cx);
        }
    }

    /// Records the snapshot that a [`TitleCheck`] has found. If it is older than a known one, the engine has lost data,
    /// which the next session handles.
    fn on_title_checked(&mut self, title: Option<&[u8]>, cx: &Cx<'_>) -> Result<(), LoadError> {
        self.title_check = TitleCheck::Idle;
        let title = title.map(Title::decode).transpose()?;
        if title.as_ref().map_or(0, |title| title.mark.position) < self.covered() {
            self.end_session(cx.now.monotonic);
        } else if let Some(title) = title {
            self.record_title(&title, cx)?;
        }
        Ok(())
    }

    /// Ends the session and returns true if the site has lacked changes of the newest snapshot for [`RELOAD_DELAY`].
    pub(super) fn reload_if_behind(&mut self, cx: &Cx<'_>) -> bool {
        if !self.lacks_snapshot(cx.store) {
            self.behind_since = None;
            return false;
        }
        let is_due =
            cx.now.monotonic >= *self.behind_since.get_or_insert(cx.now.monotonic) + RELOAD_DELAY;
        if is_due {
            self.reload(cx.now);
        }
        is_due
    }

    /// Ends the session. The next one loads the newest snapshot.
    pub(super) fn reload(&mut self, now: Now) {
        self.must_load = true;
        self.end_session(now.monotonic);
    }

    /// Receives a part of the newest snapshot, or learns that there is none.
    pub(super) fn load(
        &mut self,
        part: Option<&[u8]>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let result = match self.stage {
            Stage::Choosing => self.receive_title(part, cx),
            Stage::Loading => self.load_part(part, snapshots, peers, cx),
            _ if self.title_check == TitleCheck::Requested => self.on_title_checked(part, cx),
            _ => Ok(()),
        };
        if let Err(error) = result {
            show(error.to_string(), cx);
            self.end_session(cx.now.monotonic + RELOAD_DELAY);
        }
    }

    /// Handles the first part of the snapshot, or `None` if there is no snapshot. Loads the rest if the site is new or
    /// must reload. Otherwise begins to read messages, skipping those that the snapshot covers if the site has their
    /// changes.
    fn receive_title(&mut self, title: Option<&[u8]>, cx: &mut Cx<'_>) -> Result<(), LoadError> {
        let title = title.map(Title::decode).transpose()?;
        let position = title.as_ref().map_or(0, |title| title.mark.position);

        if self.covered() > position {
            // The engine has lost the newest snapshot.
            self.start_over(cx.now);
        }
        self.is_snapshot_ahead |= position >= self.fence;
        if self.is_snapshot_ahead {
            self.saver.require();
        }

        if let Some(title) = title {
            let version = self.record_title(&title, cx)?;
            self.checksum = title.mark.checksum;
            if members::cluster(cx.store) == 0 || self.must_load {
                self.stage = Stage::Loading;
                request(EngineRequest::LoadMore, cx);
                return Ok(());
            }
            if cx.store.knows(&version) && self.read.position < position && !self.is_snapshot_ahead
            {
                self.read = title.mark;
                self.incoming = Incoming::default();
                // The messages that were read before are not compared, so they can be lost.
                self.seen = version;
                self.reset_progress(cx.now);
            }
        }

        self.begin_to_read(cx);
        Ok(())
    }

    fn load_part(
        &mut self,
        part: Option<&[u8]>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), LoadError> {
        let Some(part) = part else {
            return self.install(snapshots, peers, cx);
        };

        match &mut self.loading {
            Some(download) => download.add(part)?,
            None => self.loading = Some(Download::new(part, cx)?),
        }
        request(EngineRequest::LoadMore, cx);
        Ok(())
    }

    /// Replaces the store by the loaded snapshot, and begins to read the messages after it.
    fn install(
        &mut self,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), LoadError> {
        let download = self.loading.take().ok_or(LoadError::Corrupt)?;
        self.read = match &self.newest {
            Some(newest) if !self.is_snapshot_ahead => Mark {
                position: newest.position,
                checksum: self.checksum,
            },
            _ => Mark::default(),
        };
        self.incoming = Incoming::default();

        download.install(snapshots, peers, cx)?;
        self.begin_to_read(cx);
        Ok(())
    }
}
