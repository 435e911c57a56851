//! Reading the messages of all sites, and applying their frames.

use quipu_store::Version;

use super::parts::{Incoming, MissingFirstPart, take_frame};
use super::session::{RETRY, Stage};
use super::space::MESSAGE_OVERHEAD;
use super::{Head, Mark, SharedLog, request, show};
use crate::protocol::{EngineRequest, Now, Reason, StoredMessage};
use crate::replica::Cx;
use crate::snapshot::Snapshots;

impl SharedLog {
    /// Resumes reading. The last message that was read is requested again, so that its checksum can be compared.
    pub(super) fn begin_to_read(&mut self, cx: &mut Cx<'_>) {
        self.stage = Stage::Reading;
        self.catch_up.on_reading(cx);
        request(
            EngineRequest::Read(self.read.position - u64::from(self.read.checksum.is_some())),
            cx,
        );
    }

    /// Makes the site continue after another message. The last one read is then not compared, so the site counts only on
    /// the changes of the snapshot.
    pub(super) fn seek(&mut self, mark: Mark, now: Now) {
        self.read = mark;
        self.incoming = Incoming::default();
        let seen = self
            .snapshot
            .newest
            .as_ref()
            .map(|newest| newest.version.clone());
        self.content.reset_to(seen.unwrap_or_default(), now);
    }

    /// Applies the messages that the engine has delivered, and requests the next ones. Ends the session if a payload
    /// cannot be applied, or if the engine has lost messages; in that case, the next session rereads the log.
    pub(super) fn receive_messages(
        &mut self,
        messages: &[StoredMessage],
        snapshots: &mut Snapshots,
        cx: &mut Cx<'_>,
    ) {
        for stored in messages {
            let checksum = crc32fast::hash(&stored.message);
            // A different message at a known position shows that the engine has lost its latest messages.
            if stored.position == self.read.position
                && self.read.checksum.is_some_and(|before| before != checksum)
            {
                self.snapshot.is_ahead = self
                    .snapshot
                    .newest
                    .as_ref()
                    .is_some_and(|newest| newest.position == stored.position);
                self.start_over(cx.now);
                self.loss.forget_read();
                return self.end_session(cx.now.monotonic);
            }
            if stored.position > self.read.position
                && let Some(payload) = self.assemble(stored, checksum, cx)
                && let Err(reason) = self.apply(&payload, cx)
            {
                show(reason.text, cx);
                // An operator must act.
                return self.end_session(cx.now.monotonic + 10 * RETRY.end);
            }
        }

        if self.prefers_snapshot(cx) {
            return self.reload(cx.now);
        }
        if self.stage == Stage::Reading {
            // A backlog arrives faster than the ticks could confirm it.
            self.update_offsets(cx);
        }
        self.open_if_caught_up(cx);
        if self.is_open() {
            cx.replica.admission.record_contact(cx.store.now());
        }
        if !self.is_incomplete() {
            snapshots.open_if_complete(cx.store, cx.replica);
        }
        if self.stage >= Stage::Reading {
            request(EngineRequest::Read(self.read.position), cx);
        }
    }

    /// Advances the read position to a message, and returns the payload that the message completes.
    fn assemble(&mut self, stored: &StoredMessage, checksum: u32, cx: &Cx<'_>) -> Option<Vec<u8>> {
        if stored.position == 1 {
            self.origin.record_first_message(stored.site, checksum);
        }
        if stored.position > self.read.position + 1 {
            self.loss.record_removed(stored.position - 1);
            self.incoming = Incoming::default();
        }

        if self.incoming.is_empty() {
            self.boundary = self.read;
        }
        self.read = Mark {
            position: stored.position,
            checksum: Some(checksum),
        };
        self.keepalives.on_site_read(stored.site, cx.store.now());
        let size = stored.message.len() as u64 + MESSAGE_OVERHEAD;
        self.saver.count_message(size);
        self.space.count_message(size);

        let added = self.incoming.add(stored, cx.now.monotonic);
        if let Err(MissingFirstPart) = added {
            // The first part of this payload was removed.
            self.loss.record_removed(stored.position);
        }
        added.unwrap_or(None)
    }

    /// Applies the frames and the snapshot announcement in a complete payload. Ignores payloads of other clusters.
    fn apply(&mut self, payload: &[u8], cx: &mut Cx<'_>) -> Result<(), Reason> {
        let (head, mut rest) =
            postcard::take_from_bytes::<Head<'_>>(payload).map_err(Reason::corrupt)?;
        self.origin.record_owner(head.cluster, cx.store)?;
        if !self.origin.admits(head.cluster) {
            return Ok(());
        }

        if head.cluster == 0 {
            self.joins.record(head.incarnation.node, cx.now.monotonic);
        }

        // The first part of the snapshot has shown what was there when the session began.
        let is_new =
            self.read.position + u64::from(cx.replica.is_read_replica()) > self.fence.position();
        if is_new && let Some((position, version)) = head.snapshot {
            let version = Version::decode(version).map_err(Reason::corrupt)?;
            if position < self.covered() && !self.snapshot.is_ahead {
                // A full log can delay an announcement until there is a newer snapshot.
                self.check_title_after(0);
            } else {
                self.record_snapshot(position, version, false, cx.now);
            }
        }
        let is_own = head.incarnation == cx.store.id();
        if is_own {
            self.keepalives.on_own_read(head.number);
        }

        let mut last = Version::default();
        while !rest.is_empty() {
            let frame = take_frame(&mut rest)?;
            // A message that comes late can follow others that the engine has lost.
            let seen = self
                .content
                .seen()
                .of(frame.incarnation)
                .max(last.of(frame.incarnation));
            if frame.first <= seen + 1 {
                last.raise(frame.incarnation, frame.last);
            }
            if !is_own && !self.skips(&frame, cx) {
                cx.receive_frame(frame.bytes)?;
            }
        }

        self.content.record_seen(&last, cx.now);
        self.limit_buffer(cx);
        cx.replica.admission.check_frames(cx.store)
    }
}
