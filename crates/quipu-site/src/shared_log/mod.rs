//! Replication through a log that all sites share. The *engine* is the server that stores it, such as NATS JetStream.
//!
//! Each site appends its frames, and reads those of all others in one order. The shared log takes the place
//! of links for frames and snapshots. Everything else still goes over links. These rules make it safe:
//!
//! - **An append names the site's previous message.** The engine refuses it if that is no longer the site's
//!   last one. So the frames of a site are in order, and an earlier process of the site cannot add to them.
//! - **Each session begins with an empty message**, the *fence*, and the site reads up to it before it appends
//!   frames. Then it knows which of its earlier messages have arrived.
//! - **The engine can lose its latest messages**, for example in a power cut, and then reuses positions. So each
//!   session compares the last message read. If it differs, the site rereads the log and appends what is missing.
//! - **Messages are removed only if the previous snapshot covers them.** Online sites can then read on. Only a full
//!   log is trimmed up to the newest snapshot.
//! - **A snapshot includes the one that it replaces,** which can have changes that no message has.
//! - **The shared log belongs to the cluster that its first message names,** even if two sites race.
//!
//! A *session* is one connection to the engine, which is replaced after an error. A *payload* is a header followed by
//! frames, and can take several messages. A site *announces* a snapshot that it has saved in its next header.
//!
//! Read replicas append nothing, are not members and have no links. Nobody knows them, so there can be many.
//!
//! A new site loads the newest snapshot, and then reads the messages after it. `save.rs` writes snapshots,
//! `parts.rs` splits payloads into messages, `loss.rs` handles removed messages, and `keepalive.rs` absent members.
//! `space.rs` keeps the log within its size limit. `download.rs` loads a snapshot, and `error.rs` has its errors.
//! `snapshot.rs` decides when to save or load one. `reader.rs` reads the log for a split.

mod download;
mod error;
mod keepalive;
mod loss;
mod parts;
pub(crate) mod reader;
mod save;
mod snapshot;
mod space;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{Frame, Store, Version};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::protocol::{
    Effect, EngineReply, EngineRequest, IN_SYNC, MonotonicTime, Now, Reason, StoredMessage,
    WalOffset,
};
use crate::replica::{Cx, members};
use crate::replication::{FrameProgress, JOIN_TIMEOUT, Peers, Sender};
use crate::settings::ON_SHARED_LOG;
use crate::snapshot::Snapshots;
use download::Download;
use keepalive::Keepalives;
use loss::Loss;
use parts::{Incoming, MissingFirstPart, OutgoingPayload, push_frame, take_frame};
use save::Saver;
use snapshot::TitleCheck;
use space::{HEAD_START, LogSpace, MESSAGE_OVERHEAD};

pub(crate) use keepalive::KEEPALIVES;

/// Bounds of the time before the next session, in milliseconds.
const RETRY: std::ops::Range<u64> = 100..500;

/// Time after which an engine has its messages on disk, in ms. Until then, sites must be able to resend them.
const SYNCED_AFTER: u64 = 300_000;

const FULL: &str = "the shared log is full, and no snapshot has made room yet: if this lasts, raise \
    --shared-log-max-bytes or the storage limit of NATS";

/// The shared log as a site sees it.
#[derive(Default)]
pub(crate) struct SharedLog {
    /// True while the site leads the elected home. It then appends committed entries like its own frames.
    pub(crate) sends_group_frames: bool,
    stage: Stage,
    /// The time at which the next session begins.
    next_session: MonotonicTime,
    /// The position of the message that began the session. Until that is appended, the position after the log's end.
    fence: u64,
    /// The site that sent the very first message. It creates the cluster, unless it has one.
    founder: Option<NodeName>,
    /// The cluster that owns the shared log, or 0 if it is not known yet. Messages of others are ignored.
    owner: u64,
    /// The frames that the shared log has. It is tracked like a peer that has a new incarnation in each session.
    progress: FrameProgress,
    /// The incarnation under which `progress` tracks the shared log. Incrementing it resets the progress.
    incarnation: u64,
    /// The WAL position up to which the engine has certainly synced, the position that will take its place, and the
    /// time at which the engine confirmed the latter.
    kept: (WalOffset, WalOffset, MonotonicTime),
    /// The position of this site's last message.
    last_own: u64,
    /// The number of payloads that the site has begun to append.
    message_count: u64,
    /// While a payload is being appended: the version of its frames, and whether it announces a snapshot.
    appending: Option<(Version, bool)>,
    outgoing: OutgoingPayload,
    /// The last message that was read.
    read: Mark,
    /// The last message before the incomplete payloads, if there are any.
    boundary: Mark,
    /// The changes that were read back from the shared log. Changes that were only appended can be lost when a
    /// session ends.
    seen: Version,
    /// The sites that have begun a session without a cluster and are not members yet, and when that was read.
    joining: BTreeMap<NodeName, MonotonicTime>,
    incoming: Incoming,
    loss: Loss,
    keepalives: Keepalives,
    saver: Saver,
    space: LogSpace,
    /// The position before which this session has trimmed the log.
    trimmed: u64,
    title_check: TitleCheck,
    newest: Option<Newest>,
    /// The checksum of the last message in the snapshot that the session has found.
    checksum: Option<u32>,
    /// The snapshot that is being loaded.
    loading: Option<Download>,
    /// True if the snapshot's position is invalid, because the engine has lost its latest messages but not the
    /// snapshot.
    is_snapshot_ahead: bool,
    /// True if the site lacks changes that only the snapshot has.
    must_load: bool,
    /// The time since which the site has lacked changes of the newest snapshot.
    behind_since: Option<MonotonicTime>,
}

/// The stage of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd)]
enum Stage {
    /// There is no session.
    #[default]
    Closed,
    /// The engine was asked to begin a session.
    Beginning,
    /// The fence is being appended.
    Fencing,
    /// The snapshot's [`Title`] is being read, to choose whether to load the snapshot.
    Choosing,
    /// The rest of the snapshot is being loaded.
    Loading,
    /// The site reads up to the fence.
    Reading,
    /// The site appends frames.
    Open,
}

/// The position of a message, and its checksum if that is known.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Mark {
    position: u64,
    checksum: Option<u32>,
}

/// The header of a payload. Frames follow.
#[derive(Serialize, Deserialize)]
struct Head<'a> {
    /// The cluster's number, or 0 without one. The very first message names the one that its site creates.
    cluster: u64,
    incarnation: ReplicaId,
    /// A number that makes the message unique, so that a truncated and rewritten log never has the same checksum at
    /// this position.
    number: u64,
    /// The newest snapshot that the site has made: its position and encoded version.
    #[serde(borrow)]
    snapshot: Option<(u64, &'a Bytes)>,
}

/// The newest complete snapshot.
struct Newest {
    /// The position up to which the snapshot covers the shared log.
    position: u64,
    /// The version that the snapshot had when it began.
    version: Version,
    /// True if this site has made the snapshot, and the next message must announce it.
    is_unannounced: bool,
}

impl SharedLog {
    pub(crate) fn receive(
        &mut self,
        reply: EngineReply<'_>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        match reply {
            EngineReply::Failed => self.end_session(cx.now.monotonic + cx.random(RETRY)),
            EngineReply::Began { first, last, own } => self.begin_session(first, last, own, cx),
            EngineReply::Appended(position) => self.on_appended(position, cx),
            EngineReply::Read(messages) => self.receive_messages(messages, snapshots, cx),
            EngineReply::Part(part) => self.load(part, snapshots, peers, cx),
            EngineReply::Saved => self.on_saved(cx),
            EngineReply::Full => self.on_full(peers, cx),
            EngineReply::Usage { used, limit } => self.space.record_usage(used, limit),
            EngineReply::SnapshotRefused => {
                self.saver.on_refused(cx);
                self.check_title_after(0);
            }
            EngineReply::SnapshotReplaced(position) => self.check_title_after(position),
            EngineReply::Writable => self.append_frames(cx),
            EngineReply::Removed(position) => self.loss.record_removed(position),
        }
    }

    /// Begins a session, appends frames, and loads or saves a snapshot, as far as each is due.
    pub(crate) fn tick(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if self.stage == Stage::Closed && cx.now.monotonic >= self.next_session {
            self.stage = Stage::Beginning;
            request(EngineRequest::Begin, cx);
        }
        let is_full = self.space.must_make_room(cx.now.monotonic);
        if self.has_caught_up() {
            self.incoming.drop_abandoned(cx.now.monotonic, is_full);
            self.check_title_if_due(cx);
            self.update_gap(cx);
        }
        if !self.joining.is_empty() {
            let members = members::names(cx.store);
            self.joining.retain(|name, since| {
                !members.contains(name) && cx.now.monotonic < *since + JOIN_TIMEOUT
            });
        }

        self.keepalives.tick(self.is_open(), peers, cx.store);
        self.append_frames(cx);
        if !self.has_caught_up() || self.reload_if_behind(cx) {
            return;
        }

        if is_full && self.title_check == TitleCheck::Idle {
            self.trim_to_snapshot(cx);
        }
        let begin = self.due_snapshot(peers, cx);
        self.advance_snapshot(begin, cx);
    }

    /// Returns the WAL position from which frames must be kept, because the engine could still lose them. Once in
    /// [`SYNCED_AFTER`], it also advances that position for the following calls.
    pub(crate) fn update_needed_offset(&mut self, cx: &mut Cx<'_>) -> WalOffset {
        if cx.replica.is_read_replica() {
            // The directory can be a member's that will write again, whose last frames the shared log lacks.
            let _ = self.progress.skip_confirmed(cx.wal);
        }
        let (kept, next, since) = self.kept;
        if cx.now.monotonic >= since + SYNCED_AFTER {
            self.kept = (next, self.progress.confirmed_offset(), cx.now.monotonic);
        }
        kept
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
        if self.stage < Stage::Reading || read < self.fence || self.space.lacks_fence {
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

        let is_founder = self.founder == Some(cx.name())
            && self.newest.is_none()
            && !cx.replica.is_read_replica();
        if members::cluster(cx.store) == 0 && is_founder {
            members::create_cluster(cx.store, self.owner, cx.replica.settings());
        }
        if members::cluster(cx.store) != 0 {
            cx.replica.finish_loading(cx.store);
        }
    }

    /// Returns true while the site loads the snapshot, or reads the messages that preceded its session.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.loading.is_some() || self.stage >= Stage::Loading && !self.has_caught_up()
    }

    /// Returns the store that the snapshot fills, while that is being loaded.
    pub(crate) fn incoming_store(&self) -> Option<&Store> {
        self.loading.as_ref().map(|download| &*download.store)
    }

    /// Returns true while frames can be appended.
    pub(crate) fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Returns the position before which the shared log has every frame of the WAL, or `None` without an open session
    /// or while the log stays full.
    pub(crate) fn confirmed_offset(&self) -> Option<WalOffset> {
        (self.is_open() && !self.space.is_stalled()).then_some(self.progress.confirmed_offset())
    }

    /// Returns changes that any joining site is certain to have before it writes. A new site reads the log up to its
    /// own fence, so these are all changes read here, unless a site is joining right now. The result is then empty.
    pub(crate) fn preceding_joins(&self) -> Version {
        if self.joining.is_empty() {
            self.seen.clone()
        } else {
            Version::default()
        }
    }

    /// Returns true if the engine has removed messages that no snapshot covers.
    pub(crate) fn has_gap(&self) -> bool {
        self.loss.until() > self.covered()
    }

    /// Returns true if a site that is loading must not serve clients yet.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.loss.has_missed() || self.stage == Stage::Reading
    }

    /// Returns the time since which a member is assumed to have read nothing of this site from the shared log.
    pub(crate) fn silent_since(&self, name: NodeName) -> u64 {
        self.keepalives.silent_since(name, self.is_open())
    }

    /// Returns the time up to which [`SharedLog::silent_since`] is known to hold, at most `time`.
    pub(crate) fn silent_until(&self, time: u64) -> u64 {
        if self.is_open() {
            self.keepalives.read_until().min(time)
        } else {
            time
        }
    }

    /// Returns true once the site has read the messages that preceded its session.
    fn has_caught_up(&self) -> bool {
        let read = self.read.position.max(self.loss.until());
        self.is_open()
            || self.space.lacks_fence && self.stage == Stage::Reading && read + 1 >= self.fence
    }

    /// Drops a payload for which the log has no room. Its frames are appended later, unless a snapshot has them by then.
    fn on_full(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        self.appending = None;
        self.outgoing.cancel();
        self.progress.rewind();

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
            self.space.lacks_fence = true;
            self.set_fence(self.fence, cx);
        }
    }

    /// Records that no append waits for room.
    fn on_room(&mut self, cx: &mut Cx<'_>) {
        if self.space.clear() && self.is_open() && !self.has_gap() {
            show(IN_SYNC, cx);
        }
    }

    /// Appends the fence, unless the site is a read replica. `first` and `last` are the positions of the log's oldest
    /// and newest message, and `own` that of this site's last one. Starts over if the log lacks the last message read.
    fn begin_session(&mut self, first: u64, last: u64, own: u64, cx: &mut Cx<'_>) {
        self.reset_progress(cx.now);
        if !(first..=last).contains(&self.read.position) {
            self.start_over(cx.now);
        }

        self.last_own = own;
        self.loss.begin(first, last);
        self.incoming.refresh(cx.now.monotonic);
        if cx.replica.is_read_replica() {
            // A snapshot can cover the last message.
            return self.set_fence(last + 1, cx);
        }

        self.stage = Stage::Fencing;
        self.fence = last + 1;
        self.append_fence(cx);
    }

    fn append_fence(&mut self, cx: &mut Cx<'_>) {
        // The very first message chooses the number of the cluster.
        let new_cluster = if self.fence == 1 { cx.random(1..) } else { 0 };
        self.append(new_cluster, &[], Version::default(), cx);
    }

    /// Records the position of the session's fence, and requests the first part of the snapshot.
    fn set_fence(&mut self, position: u64, cx: &mut Cx<'_>) {
        self.stage = Stage::Choosing;
        self.fence = position;
        request(EngineRequest::Load, cx);
    }

    /// Ends the session, and schedules the next one for the time `next`.
    fn end_session(&mut self, next: MonotonicTime) {
        self.stage = Stage::Closed;
        self.next_session = next;
        self.appending = None;
        self.loading = None;
        self.trimmed = 0;
        self.title_check = TitleCheck::Idle;
        self.space = LogSpace::default();
        self.saver.cancel();
        self.outgoing.cancel();
    }

    /// Forgets what was read and starts over, because the engine has lost messages.
    fn start_over(&mut self, now: Now) {
        self.read = Mark::default();
        self.newest = None;
        self.kept = (WalOffset::ZERO, WalOffset::ZERO, now.monotonic);
        self.seen = Version::default();
        self.owner = 0;
        self.incoming = Incoming::default();
        self.reset_progress(now);
    }

    /// Discards the assumption that the shared log has the messages that the site has appended but not read back.
    fn reset_progress(&mut self, now: Now) {
        self.incarnation += 1;
        self.record_stored(&self.seen.clone(), now);
    }

    /// Records that the shared log has these changes.
    fn record_stored(&mut self, version: &Version, now: Now) {
        let incarnation = ReplicaId::new(NodeName::new(ON_SHARED_LOG), self.incarnation);
        self.progress
            .record_version(incarnation, version, now.monotonic, now.monotonic);
    }

    /// Records changes that were read in the shared log or in its snapshot.
    fn record_seen(&mut self, version: &Version, now: Now) {
        self.seen.join(version);
        self.record_stored(version, now);
    }

    /// Tracks whether removed messages have left a gap. If this site has missed them, it starts over in a new session.
    fn update_gap(&mut self, cx: &mut Cx<'_>) {
        if !self.has_gap() {
            let read = if self.lacks_snapshot(cx.store) {
                None
            } else {
                Some(self.read.position)
            };
            self.loss.on_gap_closed(read, cx);
        } else if self.title_check == TitleCheck::Idle && self.loss.on_gap(cx) {
            self.start_over(cx.now);
            self.end_session(cx.now.monotonic);
        }
    }

    /// Appends the frames that the shared log lacks, or a keepalive or an announcement if one is due. Requires a new
    /// snapshot if the WAL no longer has those frames. Repeats a refused fence instead, if there is one.
    fn append_frames(&mut self, cx: &mut Cx<'_>) {
        let is_idle = self.appending.is_none() && self.space.may_append(cx.now.monotonic);
        if !is_idle || !self.has_caught_up() || cx.replica.is_read_replica() {
            return;
        }
        if self.space.lacks_fence {
            return self.append_fence(cx);
        }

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
        let sent = self.progress.send_due(
            cx.wal,
            own,
            cx.now.monotonic,
            self.outgoing.batch(),
            &mut add,
        );
        if sent.is_err()
            || self
                .progress
                .lacks_trimmed_changes(cx.wal, &cx.store.version())
        {
            self.saver.require();
        }

        let announces = self
            .newest
            .as_ref()
            .is_some_and(|newest| newest.is_unannounced);
        let idle = cx.now.monotonic.since(self.outgoing.latest());
        if !frames.is_empty() || announces || self.keepalives.is_due(idle) {
            self.append(0, &frames, last, cx);
        } else {
            self.on_room(cx);
        }
    }

    /// Begins to append a payload with the encoded `frames`, whose version is `last`. A site without a cluster puts
    /// `new_cluster` in the header.
    fn append(&mut self, new_cluster: u64, frames: &[u8], last: Version, cx: &mut Cx<'_>) {
        self.message_count += 1;
        self.keepalives
            .on_append(self.message_count, cx.store.now());
        let announced = self.newest.as_ref().filter(|newest| newest.is_unannounced);
        let announced = announced.map(|newest| (newest.position, newest.version.encode()));

        let cluster = match members::cluster(cx.store) {
            0 => new_cluster,
            number => number,
        };
        let head = Head {
            cluster,
            incarnation: cx.store.id(),
            number: self.message_count,
            snapshot: announced
                .as_ref()
                .map(|(position, version)| (*position, Bytes::new(version))),
        };
        let head = postcard::to_allocvec(&head).expect("a head can be encoded");

        self.outgoing.begin([&head, frames].concat());
        self.appending = Some((last, announced.is_some()));
        self.append_part(cx);
    }

    /// Appends the next part of the current payload. Returns false if there is none.
    fn append_part(&mut self, cx: &mut Cx<'_>) -> bool {
        let Some(part) = self.outgoing.next(cx.now.monotonic) else {
            return false;
        };
        request(EngineRequest::Append(self.last_own, part), cx);
        true
    }

    fn on_appended(&mut self, position: u64, cx: &mut Cx<'_>) {
        self.last_own = position;
        self.outgoing.acknowledge(cx.now.monotonic);
        if self.append_part(cx) {
            return;
        }

        if let Some((version, has_announced)) = self.appending.take() {
            self.record_stored(&version, cx.now);
            if has_announced && let Some(newest) = &mut self.newest {
                newest.is_unannounced = false;
            }
        }
        self.on_room(cx);
        if self.stage == Stage::Fencing {
            self.set_fence(position, cx);
        } else if std::mem::take(&mut self.space.lacks_fence) {
            self.fence = position;
            // The fence can have been read before its position was known.
            self.open_if_caught_up(cx);
        }
        // Clients may wait for this.
        cx.out.push(Effect::Confirmed);
        self.append_frames(cx);
    }

    /// Applies the messages that the engine has delivered, and requests the next ones. Ends the session if a payload
    /// cannot be applied, or if the engine has lost messages; in that case, the next session rereads the log.
    fn receive_messages(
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
                self.is_snapshot_ahead = self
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

        self.open_if_caught_up(cx);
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
            self.founder = Some(stored.site);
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
        self.record_owner(head.cluster, cx.store)?;
        if ![0, self.owner].contains(&head.cluster) {
            return Ok(());
        }

        if head.cluster == 0 {
            self.joining.insert(head.incarnation.node, cx.now.monotonic);
        }

        // The first part of the snapshot has shown what was there when the session began.
        let is_new = self.read.position + u64::from(cx.replica.is_read_replica()) > self.fence;
        if is_new && let Some((position, version)) = head.snapshot {
            let version = Version::decode(version).map_err(Reason::corrupt)?;
            if position < self.covered() && !self.is_snapshot_ahead {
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
                .seen
                .of(frame.incarnation)
                .max(last.of(frame.incarnation));
            if frame.first <= seen + 1 {
                last.raise(frame.incarnation, frame.last);
            }
            if !is_own {
                cx.receive_frame(frame.bytes)?;
            }
        }

        self.record_seen(&last, cx.now);
        Ok(())
    }

    /// Records the cluster that owns the shared log, unless that is known. Fails if this site belongs to another
    /// cluster.
    fn record_owner(&mut self, number: u64, store: &Store) -> Result<(), Reason> {
        if self.owner == 0 {
            self.owner = number;
        }
        if [0, self.owner].contains(&members::cluster(store)) || self.owner == 0 {
            return Ok(());
        }
        Err(Reason::local(
            "the shared log belongs to another cluster: to keep this site's data, give the log another name at all sites \
             that have it; to join the other cluster without this data, start with a new data directory",
        ))
    }

    /// Resumes reading. The last message that was read is requested again, so that its checksum can be compared.
    fn begin_to_read(&mut self, cx: &mut Cx<'_>) {
        self.stage = Stage::Reading;
        self.must_load = false;
        self.behind_since = None;
        request(
            EngineRequest::Read(self.read.position - u64::from(self.read.checksum.is_some())),
            cx,
        );
    }
}

fn request(request: EngineRequest, cx: &mut Cx<'_>) {
    cx.out.push(Effect::SharedLog(request));
}

/// Shows the operator the state of the shared log.
fn show(state: impl Into<Cow<'static, str>>, cx: &mut Cx<'_>) {
    cx.show_link_state(NodeName::new("log"), state);
}
