//! Frames through a shared log: a log that all sites share. An engine such as NATS JetStream keeps it.
//!
//! Each site appends its frames, and reads those of all others in one order. The shared log takes the place of links for
//! frames and snapshots. Everything else still goes over links. These rules make it safe:
//!
//! - **An append names the site's previous message.** The engine refuses it if that is no longer the site's last one. So the
//!   frames of a site are in order, and an earlier process of the site cannot add to them.
//! - **Each session begins with an empty message**, and the site reads up to it before it appends frames. Then it knows
//!   which of its earlier messages have arrived.
//! - **The engine can lose its end**, for example in a power cut, and then uses positions again. So each session compares the
//!   last message that was read. If it is another one, the site reads all messages again and appends what is missing.
//! - **Messages are removed only if the snapshot before the newest one covers them.** Sites that were online can then read on.
//!
//! `engine.rs` has the requests to the engine, and `snapshot.rs` the snapshots. `cluster.rs` says to which cluster a shared log belongs, and
//! `reader.rs` has the sites that only read it. `parts.rs` splits large contents, `loss.rs` handles messages that the engine has
//! removed, and `heartbeats.rs` tells which members are absent.

mod cluster;
mod heartbeats;
mod loss;
mod parts;
mod reader;
mod snapshot;
#[cfg(test)]
mod tests;

use std::num::NonZeroU64;

use quipu_crdt::{Dot, Lattice, NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{Frame, Store};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::Site;
pub use crate::protocol::engine::{EngineReply, EngineRequest, StoredMessage};
use crate::replication::progress::Progress;
use crate::site::{Effect, Now, Reason};
use crate::wal::Wal;
pub(crate) use heartbeats::HEARTBEATS;

use heartbeats::Heartbeats;
use loss::Loss;
use parts::{Incoming, Outgoing, Received};
use snapshot::{Saving, SnapshotState};

/// The beginning of the address of a site that uses a shared log. The world decides about the rest.
pub const ON_SHARED_LOG: &str = "log:";

/// The name under which a message goes to all sites that only read the shared log.
pub const READERS: &str = "";

/// Approximate size of the frames in one message, in bytes.
const BATCH: usize = 256 << 10;

/// Maximum number of bytes of a message. A larger frame travels in parts.
const MAX_MESSAGE: usize = 768 << 10;

/// Bounds of the time before the next session, in milliseconds.
const AGAIN: std::ops::Range<u64> = 100..500;

/// Time after which an engine has its messages on disk, in milliseconds. Until then, the sites must be able to append them again.
const SYNCED_AFTER: u64 = 300_000;

/// The shared log as a site sees it.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct SharedLog {
    /// True if the site appends nothing.
    only_reads: bool,
    stage: Stage,
    /// The frames of the shared log, as if it were a site. It gets another incarnation in each session.
    progress: Progress,
    incarnation: u64,
    /// The changes that were read in the shared log. What was only appended can be lost when a session ends.
    seen: VersionVector,
    /// The position of the last message that was read, and its checksum if it is known.
    read: (u64, Option<u32>),
    loss: Loss,
    heartbeats: Heartbeats,
    /// The position of this site's last message.
    own: u64,
    /// The number of messages that the site has made.
    messages: u64,
    /// The position of the message that began the session.
    fence: u64,
    /// The site whose message was the first one of all. It founds the cluster, unless it belongs to one already.
    founder: Option<NodeName>,
    /// The number of the cluster to which the shared log belongs, or 0 if it is not known yet. Messages of others are ignored.
    owner: u64,
    /// The newest frames in the message that is being appended, and true if it announces a snapshot.
    appending: Option<(VersionVector, bool)>,
    /// The remaining parts of that message.
    outgoing: Outgoing,
    /// The unfinished contents up to the last message that was read.
    parts: Incoming,
    last_snapshot: Option<SnapshotState>,
    /// The checksum of the message up to which the snapshot goes that the session has found.
    sum: Option<u32>,
    /// The snapshot that is being read.
    loading: Option<Box<Store>>,
    /// True if the position of the snapshot means nothing: the engine has lost its end, but not the snapshot.
    is_snapshot_ahead: bool,
    /// True if the site lacks changes that only the snapshot has.
    must_load: bool,
    /// True if the shared log lacks changes that the WAL no longer has. Only a snapshot can bring them.
    must_save: bool,
    saving: Option<Saving>,
    /// [`Store::flushes`] when the newest snapshot began. A new site could not apply the flushes since then.
    flushes: u64,
    /// The size of the messages since the newest snapshot, and of that copy if this site has made it.
    grown: u64,
    size: u64,
    /// The time since which the site has lacked changes of the newest snapshot.
    lacks: Option<u64>,
    /// An earlier snapshot: its position and the time at which it was found.
    covered: Option<(u64, u64)>,
    /// The next time at which the site does something by itself.
    next: u64,
    /// The position of this site's WAL up to which the shared log has certainly kept everything, the next such position, and its time.
    kept: (u64, u64, u64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd)]
enum Stage {
    #[default]
    Away,
    Beginning,
    Fencing,
    /// The first part of the snapshot is being read.
    Choosing,
    Loading,
    /// The site reads up to the message that began the session.
    Reading,
    Open,
}

/// The beginning of a message's content. Frames follow.
#[derive(Serialize, Deserialize)]
struct Head<'a> {
    /// The number of the cluster, or 0 if the site has not joined one. The first message of all names the cluster that its site
    /// founds.
    cluster: u64,
    /// The incarnation of the site.
    incarnation: ReplicaId,
    /// A number that makes the message another one than all others. Otherwise the loss of what came before could be overlooked.
    number: u64,
    /// The newest snapshot that the site has made: its position and encoded version.
    #[serde(borrow)]
    last_snapshot: Option<(u64, &'a Bytes)>,
}

impl SharedLog {
    pub(crate) fn new(only_reads: bool) -> Self {
        Self {
            only_reads,
            stage: Stage::Away,
            progress: Progress::default(),
            incarnation: 0,
            seen: VersionVector::default(),
            read: (0, None),
            loss: Loss::default(),
            heartbeats: Heartbeats::default(),
            own: 0,
            messages: 0,
            fence: 0,
            founder: None,
            owner: 0,
            appending: None,
            outgoing: Outgoing::new(),
            parts: Incoming::default(),
            last_snapshot: None,
            sum: None,
            loading: None,
            is_snapshot_ahead: false,
            must_load: false,
            must_save: false,
            saving: None,
            flushes: 0,
            grown: 0,
            size: 0,
            lacks: None,
            covered: None,
            next: 0,
            kept: (0, 0, 0),
        }
    }

    /// Returns true while frames can be appended.
    pub(crate) fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Returns the position of the site's WAL up to which the shared log has everything.
    pub(crate) const fn known(&self) -> u64 {
        self.progress.known()
    }

    /// Returns the position of the site's WAL from which the shared log may need frames again.
    pub(crate) fn needed(&mut self, now: u64) -> u64 {
        let (kept, next, since) = self.kept;
        if now >= since + SYNCED_AFTER {
            self.kept = (next, self.known(), now);
        }
        kept
    }

    /// Notes that the shared log has these changes.
    fn has(&mut self, version: &VersionVector, now: Now) {
        let incarnation = ReplicaId::new(NodeName::new(ON_SHARED_LOG), self.incarnation);
        self.progress.has(incarnation, version, now.steady, now.steady);
    }

    /// Notes changes that were read in the shared log or in its snapshot.
    fn saw(&mut self, version: &VersionVector, now: Now) {
        self.seen.join(version);
        self.has(version, now);
    }

    /// Begins again, because the engine has lost messages.
    fn forget(&mut self, now: Now) {
        (self.read, self.last_snapshot, self.kept) = ((0, None), None, (0, 0, now.steady));
        (self.seen, self.owner, self.parts) = (VersionVector::default(), 0, Incoming::default());
        self.begin_progress(now);
    }

    /// Takes back what the site thought of messages that it has not read.
    fn begin_progress(&mut self, now: Now) {
        self.incarnation += 1;
        let seen = std::mem::take(&mut self.seen);
        self.has(&seen, now);
        self.seen = seen;
    }

    fn end_session(&mut self, next: u64) {
        (self.stage, self.next) = (Stage::Away, next);
        (self.appending, self.loading, self.saving) = (None, None, None);
        self.outgoing.cancel();
    }

    /// Appends the next part of the content that is under way. Returns false if there is none.
    fn append(&mut self, now: Now, out: &mut Vec<Effect>) -> bool {
        let Some(part) = self.outgoing.next(now.steady) else { return false };
        out.push(Effect::SharedLog(EngineRequest::Append(self.own, part)));
        true
    }

    /// Appends a content, in parts if it is large.
    fn append_all(&mut self, content: Vec<u8>, version: VersionVector, now: Now, out: &mut Vec<Effect>) {
        self.outgoing.begin(content);
        let announces = self.last_snapshot.as_ref().is_some_and(|last_snapshot| last_snapshot.is_news);
        self.appending = Some((version, announces));
        self.append(now, out);
    }

    /// Notes the next message, and returns the content that it completes.
    fn complete(&mut self, stored: &StoredMessage, sum: u32, now: Now) -> Option<Vec<u8>> {
        if stored.position > self.read.0 + 1 {
            self.note_removed(stored.position - 1);
            self.parts = Incoming::default();
        }
        self.read = (stored.position, Some(sum));
        self.grown += stored.message.len() as u64;
        match self.parts.add(stored, now.steady) {
            Received::Content(content) => return Some(content),
            Received::Incomplete => {}
            Received::Orphan => self.note_removed(stored.position),
        }
        None
    }
}

impl Site {
    /// Returns the position of the WAL up to which the shared log has everything, if the site uses one that can be reached.
    pub fn known_to_shared_log(&self) -> Option<u64> {
        self.shared_log.as_ref().filter(|shared_log| shared_log.is_open()).map(SharedLog::known)
    }

    /// Takes an answer of the engine.
    pub(crate) fn hear_shared_log(
        &mut self,
        reply: EngineReply<'_>,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Some(shared_log) = &mut self.shared_log else { return };
        match reply {
            EngineReply::Failed => shared_log.end_session(now.steady + self.rng.u64(AGAIN)),
            EngineReply::Began { first, last, own } => {
                shared_log.begin_progress(now);
                if shared_log.read.0 > last || shared_log.read.0 < first {
                    shared_log.forget(now);
                }
                (shared_log.loss.until, shared_log.own, shared_log.stage) = (first - 1, own, Stage::Fencing);
                if shared_log.loss.read > last {
                    shared_log.loss.read = 0;
                }
                shared_log.parts.refresh(now.steady);
                if shared_log.only_reads {
                    // A snapshot can cover the last message.
                    (shared_log.stage, shared_log.fence) = (Stage::Choosing, last + 1);
                    return out.push(Effect::SharedLog(EngineRequest::Load));
                }
                let founded = if last == 0 { self.rng.u64(1..) } else { 0 };
                let content = self.shared_log_head(founded);
                self.with_shared_log(|shared_log| {
                    shared_log.append_all(content, VersionVector::default(), now, out)
                });
            }
            EngineReply::Appended(position) => self.note_appended(position, wal, now, out),
            EngineReply::Read(messages) => self.read_shared_log(messages, wal, now, out),
            EngineReply::Part(part) => self.load(part, wal, now, out),
            EngineReply::Saved => self.go_on_saving(wal, now, out),
            EngineReply::Room => self.publish(wal, now, out),
            EngineReply::Removed(position) => shared_log.note_removed(position),
        }
    }

    fn with_shared_log<T>(&mut self, act: impl FnOnce(&mut SharedLog) -> T) -> Option<T> {
        self.shared_log.as_mut().map(act)
    }

    /// Does the periodic work.
    pub(crate) fn tend_shared_log(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let Some(shared_log) = &mut self.shared_log else { return };
        if shared_log.stage == Stage::Away && now.steady >= shared_log.next {
            shared_log.stage = Stage::Beginning;
            out.push(Effect::SharedLog(EngineRequest::Begin));
        }
        if shared_log.is_open() {
            shared_log.parts.drop_abandoned(now.steady);
        }
        self.check_gap(now, out);
        self.watch_absent();
        self.publish(wal, now, out);
        self.save_to_shared_log(wal, now, out);
    }

    /// Returns the beginning of a message's content. A site without a cluster names the one that it would found.
    fn shared_log_head(&mut self, founded: u64) -> Vec<u8> {
        let (cluster, incarnation) = (self.cluster(), self.store.id());
        let cluster = if cluster == 0 { founded } else { cluster };
        let time = self.store.now();
        let number = self.with_shared_log(|shared_log| {
            shared_log.messages += 1;
            shared_log.heartbeats.note_made(shared_log.messages, time);
            shared_log.messages
        });
        let number = number.unwrap_or_default();
        let last_snapshot =
            self.shared_log.as_mut().and_then(|shared_log| shared_log.last_snapshot.as_ref()?.to_announce());
        let last_snapshot =
            last_snapshot.as_ref().map(|(position, version)| (*position, Bytes::new(version)));
        postcard::to_allocvec(&Head { cluster, incarnation, number, last_snapshot })
            .expect("a head can be encoded")
    }

    fn note_appended(&mut self, position: u64, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let Some(shared_log) = &mut self.shared_log else { return };
        shared_log.own = position;
        shared_log.outgoing.acknowledge(now.steady);
        if shared_log.append(now, out) {
            return;
        }
        if let Some((version, announces)) = shared_log.appending.take() {
            shared_log.has(&version, now);
            if let Some(last_snapshot) = shared_log.last_snapshot.as_mut().filter(|_| announces) {
                last_snapshot.is_news = false;
            }
        }
        if shared_log.stage == Stage::Fencing {
            (shared_log.stage, shared_log.fence) = (Stage::Choosing, position);
            out.push(Effect::SharedLog(EngineRequest::Load));
        }
        // Clients may wait for this.
        out.push(Effect::Confirmed);
        self.publish(wal, now, out);
    }

    /// Appends the frames that the shared log lacks.
    fn publish(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let is_ready = |shared_log: &SharedLog| {
            shared_log.is_open() && shared_log.appending.is_none() && !shared_log.only_reads
        };
        if !self.shared_log.as_ref().is_some_and(is_ready) {
            return;
        }
        self.commit(wal, now);
        let (me, until, version) = (self.name(), self.sendable(wal), self.store.version());
        let Some(shared_log) = &mut self.shared_log else { return };
        let (mut frames, mut last) = (Vec::new(), VersionVector::default());
        let mut add = |frame: &Frame| {
            let bytes = std::mem::take(&mut frames);
            frames = postcard::to_extend(Bytes::new(&frame.bytes), bytes).expect("bytes can be encoded");
            last.join(&up_to(frame));
        };
        let sent =
            shared_log.progress.next(wal, (me, until), now.steady, shared_log.outgoing.batch(), &mut add);
        if sent.is_err() || shared_log.progress.lacks_forgotten(wal, &version) {
            shared_log.must_save = true;
        }
        let announces = shared_log.last_snapshot.as_ref().is_some_and(|last_snapshot| last_snapshot.is_news);
        if !frames.is_empty() || announces || shared_log.is_heartbeat_due(now.steady) {
            let content = [self.shared_log_head(0), frames].concat();
            self.with_shared_log(|shared_log| shared_log.append_all(content, last, now, out));
        }
    }

    fn read_shared_log(
        &mut self,
        messages: &[StoredMessage],
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        for stored in messages {
            let sum = crc32fast::hash(&stored.message);
            let Some(shared_log) = &mut self.shared_log else { return };
            if stored.position == shared_log.read.0 && shared_log.read.1.is_some_and(|before| before != sum) {
                let is_copied = shared_log
                    .last_snapshot
                    .as_ref()
                    .is_some_and(|last_snapshot| last_snapshot.position == stored.position);
                shared_log.forget(now);
                (shared_log.is_snapshot_ahead, shared_log.loss.read) = (is_copied, 0);
                return shared_log.end_session(now.steady);
            }
            if stored.position <= shared_log.read.0 {
                continue;
            }
            if stored.position == 1 {
                shared_log.founder = Some(stored.site);
            }
            shared_log.heartbeats.note_site(stored.site, self.store.now());
            let Some(content) = shared_log.complete(stored, sum, now) else { continue };
            if let Err(reason) = self.learn_all(&content, wal, now) {
                out.push(Effect::LinkState(NodeName::new("log"), reason.text.into()));
                // An operator must act.
                self.with_shared_log(|shared_log| shared_log.end_session(now.steady + 10 * AGAIN.end));
                return;
            }
        }
        self.arrive(now, out);
        self.open_if_complete();
        let after = self.shared_log.as_ref().filter(|shared_log| shared_log.stage >= Stage::Reading);
        out.extend(after.map(|shared_log| Effect::SharedLog(EngineRequest::Read(shared_log.read.0))));
    }

    /// Applies the frames of a message.
    fn learn_all(&mut self, content: &[u8], wal: &mut impl Wal, now: Now) -> Result<(), Reason> {
        let damaged = |_| Reason { text: "a damaged message".to_owned(), is_for_both: false };
        let (head, mut rest) = postcard::take_from_bytes::<Head<'_>>(content).map_err(damaged)?;
        self.check_cluster(head.cluster)?;
        if self.shared_log.as_ref().is_some_and(|shared_log| ![0, shared_log.owner].contains(&head.cluster)) {
            return Ok(());
        }
        let is_news =
            |shared_log: &SharedLog| shared_log.read.0 + u64::from(shared_log.only_reads) > shared_log.fence;
        let is_news = self.shared_log.as_ref().is_some_and(is_news);
        // The first part of the snapshot has told what was there when the session began.
        if let Some((position, version)) = head.last_snapshot.filter(|_| is_news) {
            let version = wire::decode(version).map_err(|_| damaged(postcard::Error::SerdeDeCustom))?;
            self.with_shared_log(|shared_log| shared_log.note_snapshot(position, version, false, now));
        }
        let (mut last, is_own) = (VersionVector::default(), head.incarnation == self.store.id());
        if is_own {
            self.with_shared_log(|shared_log| shared_log.heartbeats.note_own(head.number));
        }
        while !rest.is_empty() {
            let (bytes, more) = postcard::take_from_bytes::<&Bytes>(rest).map_err(damaged)?;
            rest = more;
            let frame = Frame::from_bytes(bytes.to_vec())?;
            let shared_log = self.shared_log.as_ref();
            let seen = shared_log
                .map_or(0, |shared_log| shared_log.seen.of(frame.incarnation))
                .max(last.of(frame.incarnation));
            // A message that comes late can follow others that the engine has lost.
            if frame.first <= seen + 1 {
                last.join(&up_to(&frame));
            }
            if !is_own {
                self.learn(frame.bytes, wal, now)?;
            }
        }
        self.with_shared_log(|shared_log| shared_log.saw(&last, now));
        Ok(())
    }
}

/// Returns the version of everything up to a frame of one incarnation.
fn up_to(frame: &Frame) -> VersionVector {
    let dot = NonZeroU64::new(frame.last).map(|number| Dot::new(frame.incarnation, number));
    dot.map_or_else(VersionVector::default, VersionVector::up_to)
}
