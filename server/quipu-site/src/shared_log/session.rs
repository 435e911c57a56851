//! The stages of a session, from its fence until the site may append frames.
//!
//! At every start, a site rereads the log from the latest snapshot. A stored offset would have to stay consistent with
//! the site's backups.

use super::catch_up::RELOAD_DELAY;
use super::parts::Incoming;
use super::snapshot::TitleCheck;
use super::space::LogSpace;
use super::{Mark, SharedLog, request, show};
use crate::protocol::{EngineRequest, IN_SYNC, MonotonicTime, Now};
use crate::replica::{Cx, members};

/// Bounds of the time before the next session, in milliseconds.
pub(super) const RETRY: std::ops::Range<u64> = 100..500;

/// The stage of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd)]
pub(super) enum Stage {
    /// There is no session until this time.
    Closed(MonotonicTime),
    /// The engine was asked to begin a session.
    Beginning,
    /// The fence is being appended.
    Fencing,
    /// The snapshot's title is being read, to choose whether to load the snapshot.
    Choosing,
    /// The rest of the snapshot is being loaded.
    Loading,
    /// The messages after the snapshot are being applied to it.
    Completing,
    /// The site reads up to the fence.
    Reading,
    /// The site has reached the fence, but has skipped frames. It appends its own, at most until this time, and then
    /// ends the session.
    Closing(MonotonicTime),
    /// The site appends frames.
    Open,
}

impl Default for Stage {
    fn default() -> Self {
        Self::Closed(MonotonicTime::ZERO)
    }
}

/// The message that begins a session.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Fence {
    /// The engine has not answered yet.
    #[default]
    Unknown,
    /// The message has this position. A read replica appends none, and takes the position after the log's end.
    At(u64),
    /// The message will have at least this position.
    Requested(u64),
    /// The log has no room for it at this position. The site reads and makes room, but appends no frames.
    Refused(u64),
}

impl Fence {
    pub(super) const fn position(self) -> u64 {
        match self {
            Self::Unknown => 0,
            Self::At(position) | Self::Requested(position) | Self::Refused(position) => position,
        }
    }

    pub(super) const fn is_refused(self) -> bool {
        matches!(self, Self::Refused(_))
    }
}

impl SharedLog {
    /// Appends the fence, unless the site is a read replica. `first` and `last` are the positions of the log's oldest
    /// and newest message, and `own` that of this site's last one. Starts over if the log lacks the last message read.
    pub(super) fn begin_session(&mut self, first: u64, last: u64, own: u64, cx: &mut Cx<'_>) {
        self.content.forget_unread(cx.now);
        if !(first..=last).contains(&self.read.position) {
            self.start_over(cx.now);
        }

        self.catch_up.appends_first = false;
        self.check_disk(cx);
        self.appender.last_own = own;
        self.loss.begin(first, last);
        self.incoming.refresh(cx.now.monotonic);
        if cx.replica.is_read_replica() {
            // A snapshot can cover the last message.
            return self.set_fence(Fence::At(last + 1), cx);
        }

        self.stage = Stage::Fencing;
        self.fence = Fence::Requested(last + 1);
        self.append_fence(cx);
    }

    /// Records the session's fence, and requests the first part of the snapshot.
    pub(super) fn set_fence(&mut self, fence: Fence, cx: &mut Cx<'_>) {
        self.stage = Stage::Choosing;
        self.fence = fence;
        request(EngineRequest::Load, cx);
    }

    /// Opens the session for appends once the site has read up to the fence. Ends the loading state once the site has
    /// the data. If the site is new and wrote the log's very first message, this creates the cluster.
    ///
    /// If the site reaches the fence without all changes of the newest snapshot, the session ends instead, and the
    /// next one loads that snapshot.
    pub(crate) fn open_if_caught_up(&mut self, cx: &mut Cx<'_>) {
        // A read replica has no message of its own to wait for.
        let read =
            self.read.position.max(self.loss.until()) + u64::from(cx.replica.is_read_replica());
        if self.stage < Stage::Reading || read < self.fence.position() || self.fence.is_refused() {
            return;
        }

        if self.catch_up.has_skipped() {
            if !matches!(self.stage, Stage::Closing(_)) {
                self.stage = Stage::Closing(cx.now.monotonic + RELOAD_DELAY);
            }
            return;
        }
        if self.stage == Stage::Reading {
            self.stage = Stage::Open;
            if self.lacks_snapshot(cx.store) {
                return self.reload(cx.now);
            }
            if !self.has_gap() {
                show(IN_SYNC, cx);
            }
        }

        self.update_gap(cx);
        let is_complete =
            self.is_open() && !self.is_incomplete() && cx.replica.buffer().stuck().is_none();
        if !is_complete
            || !cx.replica.is_loading()
            || cx.replica.has_reached_target(cx.store).is_some()
        {
            return;
        }

        let is_founder = self.origin.is_founder(cx.name())
            && self.snapshot.newest.is_none()
            && !cx.replica.is_read_replica();
        if members::cluster(cx.store) == 0 && is_founder {
            members::create_cluster(cx.store, self.origin.owner(), cx.replica.settings());
        }
        if members::cluster(cx.store) != 0 {
            cx.replica.finish_loading(cx.store);
        }
    }

    /// Ends the session, and schedules the next one for the time `next`.
    pub(super) fn end_session(&mut self, next: MonotonicTime) {
        self.stage = Stage::Closed(next);
        self.fence = Fence::Unknown;
        self.snapshot.trimmed = 0;
        self.snapshot.title_check = TitleCheck::Idle;
        self.space = LogSpace::default();
        self.saver.cancel();
        self.appender.cancel();
        if let Some(download) = &mut self.download {
            download.interrupt(next);
        }
    }

    /// Forgets what was read and starts over, because the engine has lost messages.
    pub(super) fn start_over(&mut self, now: Now) {
        self.read = Mark::default();
        self.snapshot.newest = None;
        self.origin.start_over();
        self.incoming = Incoming::default();
        self.content.clear(now);
    }

    /// Tracks whether removed messages have left a gap. If this site has missed them, it starts over in a new session.
    pub(super) fn update_gap(&mut self, cx: &mut Cx<'_>) {
        if !self.has_gap() {
            let read = if self.lacks_snapshot(cx.store) || self.catch_up.lacks_frames() {
                None
            } else {
                Some(self.read.position)
            };
            self.loss.on_gap_closed(read, cx);
        } else if self.snapshot.title_check == TitleCheck::Idle && self.loss.on_gap(cx) {
            self.start_over(cx.now);
            self.end_session(cx.now.monotonic);
        }
    }

    /// Returns true once the site has read the messages that preceded its session.
    pub(super) fn has_caught_up(&self) -> bool {
        let read = self.read.position.max(self.loss.until());
        self.is_open()
            || self.fence.is_refused()
                && self.stage == Stage::Reading
                && read + 1 >= self.fence.position()
    }
}
