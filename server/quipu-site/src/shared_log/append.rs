//! Appending this site's fence, frames and announcements, one payload at a time.

use quipu_store::{Frame, Version};
use serde_bytes::Bytes;

use super::parts::{OutgoingPayload, push_frame};
use super::session::{Fence, Stage};
use super::space::HEAD_START;
use super::{Head, SharedLog, request, show};
use crate::protocol::{Effect, EngineRequest, IN_SYNC};
use crate::replica::{Cx, members};
use crate::replication::{Peers, Sender};

pub(super) const FULL: &str = "the shared log is full, and no snapshot has made room yet: if this lasts, raise \
    --shared-log-max-bytes or the storage limit of NATS";

/// The state of this site's appends.
#[derive(Default)]
pub(super) struct Appender {
    /// The position of this site's last message.
    pub(super) last_own: u64,
    /// The number of payloads that the site has begun to append.
    message_count: u64,
    pending: Option<PendingPayload>,
    outgoing: OutgoingPayload,
    /// The value of [`SharedLog::sends_group_frames`] when frames were last selected.
    has_sent_group_frames: bool,
}

/// The content of the payload that is being appended.
struct PendingPayload {
    version: Version,
    announces_snapshot: bool,
}

impl Appender {
    /// Drops the unfinished payload.
    pub(super) fn cancel(&mut self) {
        self.pending = None;
        self.outgoing.cancel();
    }

    pub(super) const fn is_idle(&self) -> bool {
        self.pending.is_none()
    }
}

impl SharedLog {
    pub(super) fn append_fence(&mut self, cx: &mut Cx<'_>) {
        // The very first message chooses the number of the cluster.
        let new_cluster = if self.fence.position() == 1 {
            cx.random(1..)
        } else {
            0
        };
        self.append(new_cluster, &[], Version::default(), cx);
    }

    /// Appends the frames that the shared log lacks, or a keepalive or an announcement if one is due. Requires a new
    /// snapshot if the WAL no longer has those frames. Repeats a refused fence instead, if there is one.
    pub(super) fn append_frames(&mut self, cx: &mut Cx<'_>) {
        let is_idle = self.appender.is_idle() && self.space.may_append(cx.now.monotonic);
        let knows_log = self.has_caught_up()
            || matches!(self.stage, Stage::Closing(_)) && cx.replica.admission.is_certain(cx.store);
        if !is_idle || !knows_log || cx.replica.is_read_replica() {
            return;
        }
        if self.fence.is_refused() {
            return self.append_fence(cx);
        }

        // A new leader has skipped the entries that it committed as a follower, and its predecessor may have failed
        // before it appended them. They must precede the new ones, whose confirmation counts for all earlier entries.
        if self.sends_group_frames && !self.appender.has_sent_group_frames {
            self.content.progress.rewind();
        }
        self.appender.has_sent_group_frames = self.sends_group_frames;

        cx.commit();
        let own = Sender {
            name: cx.name(),
            until: cx.sendable_offset(),
            sends_group_frames: self.sends_group_frames,
            urgent: &[],
        };

        let mut frames = Vec::new();
        let mut last = Version::default();
        let mut add = |frame: &Frame| {
            push_frame(&mut frames, frame);
            last.raise(frame.incarnation, frame.last);
        };
        let sent = self.content.progress.send_due(
            cx.wal,
            own,
            cx.now.monotonic,
            self.appender.outgoing.batch(),
            &mut add,
        );
        if sent.is_err()
            || self
                .content
                .progress
                .lacks_trimmed_changes(cx.wal, &cx.store.version())
        {
            self.saver.require();
        }

        let announces = self
            .snapshot
            .newest
            .as_ref()
            .is_some_and(|newest| newest.is_unannounced);
        let idle = cx.now.monotonic.since(self.appender.outgoing.latest());
        if !frames.is_empty() || announces || self.keepalives.is_due(idle) {
            self.append(0, &frames, last, cx);
        } else {
            self.on_room(cx);
        }
    }

    pub(super) fn on_appended(&mut self, position: u64, cx: &mut Cx<'_>) {
        self.appender.last_own = position;
        self.appender.outgoing.acknowledge(cx.now.monotonic);
        if self.append_part(cx) {
            return;
        }

        if let Some(payload) = self.appender.pending.take() {
            self.content.record_stored(&payload.version, cx.now);
            if payload.announces_snapshot
                && let Some(newest) = &mut self.snapshot.newest
            {
                newest.is_unannounced = false;
            }
        }
        self.on_room(cx);
        if self.stage == Stage::Fencing {
            self.set_fence(Fence::At(position), cx);
        } else if self.fence.is_refused() {
            self.fence = Fence::At(position);
            // The fence can have been read before its position was known.
            self.open_if_caught_up(cx);
        }
        // Clients may wait for this.
        cx.out.push(Effect::Confirmed);
        self.append_frames(cx);
    }

    /// Drops a payload for which the log has no room. Its frames are appended later, unless a snapshot has them by then.
    pub(super) fn on_full(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        self.appender.cancel();
        self.content.progress.rewind();

        let delay = if peers.is_first_on_shared_log(cx.name()) {
            0
        } else {
            cx.random(HEAD_START)
        };
        self.space.on_refused(cx.now.monotonic, delay);
        if self.space.is_stalled() && !self.has_gap() {
            show(FULL, cx);
            // Clients no longer wait for the log.
            cx.out.push(Effect::Confirmed);
        }

        if self.stage == Stage::Fencing {
            self.set_fence(Fence::Refused(self.fence.position()), cx);
        }
    }

    /// Records that no append waits for room.
    fn on_room(&mut self, cx: &mut Cx<'_>) {
        if self.space.clear() && self.is_open() && !self.has_gap() {
            show(IN_SYNC, cx);
        }
    }

    /// Begins to append a payload with the encoded `frames`, whose version is `last`. A site without a cluster puts
    /// `new_cluster` in the header.
    fn append(&mut self, new_cluster: u64, frames: &[u8], last: Version, cx: &mut Cx<'_>) {
        self.appender.message_count += 1;
        self.keepalives
            .on_append(self.appender.message_count, cx.store.now());
        let announced = self
            .snapshot
            .newest
            .as_ref()
            .filter(|newest| newest.is_unannounced);
        let announced = announced.map(|newest| (newest.position, newest.version.encode()));

        let cluster = match members::cluster(cx.store) {
            0 => new_cluster,
            number => number,
        };
        let head = Head {
            cluster,
            incarnation: cx.store.id(),
            number: self.appender.message_count,
            snapshot: announced
                .as_ref()
                .map(|(position, version)| (*position, Bytes::new(version))),
        };
        let head = postcard::to_vec(&head).expect("a head can be encoded");

        self.appender.outgoing.begin([&head, frames].concat());
        self.appender.pending = Some(PendingPayload {
            version: last,
            announces_snapshot: announced.is_some(),
        });
        self.append_part(cx);
    }

    /// Appends the next part of the current payload. Returns false if there is none.
    fn append_part(&mut self, cx: &mut Cx<'_>) -> bool {
        let Some(part) = self.appender.outgoing.next(cx.now.monotonic) else {
            return false;
        };
        request(EngineRequest::Append(self.appender.last_own, part), cx);
        true
    }
}
