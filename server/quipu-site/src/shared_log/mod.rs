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
//! A new site loads the newest snapshot, and then reads the messages after it.
//!
//! - `session.rs`: the stages of a session. `append.rs`, `receive.rs`: its two directions. `parts.rs`: large payloads.
//! - `content.rs`: the changes that the log has. `loss.rs`: removed messages. `space.rs`: the log's size limit.
//! - `catch_up.rs`: the limits of a site that is behind. `download.rs`: loading a snapshot. `error.rs`: its errors.
//! - `snapshot.rs`: the newest snapshot, and when the next is due. `save.rs`: writing it.
//! - `origin.rs`: the log's first message and cluster. `joins.rs`: new sites. `keepalive.rs`: absent members.
//! - `reader.rs`: a plain decoder. `invariants.rs`: assertions.

mod append;
mod catch_up;
mod content;
mod download;
mod error;
mod invariants;
mod joins;
mod keepalive;
mod loss;
mod origin;
mod parts;
pub(crate) mod reader;
mod receive;
mod save;
mod session;
mod snapshot;
mod space;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{LogIdentity, Store, Version};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::protocol::{Effect, EngineReply, EngineRequest, WalOffset};
use crate::replica::Cx;
use crate::replication::Peers;
use crate::snapshot::Snapshots;
use append::Appender;
use catch_up::LogCatchUp;
use content::Content;
use download::Download;
use joins::Joins;
use keepalive::Keepalives;
use loss::Loss;
use origin::Origin;
use parts::Incoming;
use save::Saver;
use session::{Fence, RETRY, Stage};
use snapshot::{KnownSnapshot, TitleCheck};
use space::LogSpace;

pub(crate) use content::LogOffsets;

/// The shared log as a site sees it.
#[derive(Default)]
pub(crate) struct SharedLog {
    /// True while the site leads the elected home. It then appends committed entries like its own frames.
    pub(crate) sends_group_frames: bool,

    // The session.
    stage: Stage,
    fence: Fence,
    appender: Appender,

    // The progress of reading.
    /// The last message that was read.
    read: Mark,
    /// The last message before the incomplete payloads, if there are any.
    boundary: Mark,
    incoming: Incoming,
    catch_up: LogCatchUp,

    // What the messages have shown about the log and the other sites.
    origin: Origin,
    content: Content,
    loss: Loss,
    space: LogSpace,
    joins: Joins,
    keepalives: Keepalives,

    // The log's snapshot.
    snapshot: KnownSnapshot,
    saver: Saver,
    download: Option<Download>,
}

/// The position of a message, and its checksum if that is known.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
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

impl SharedLog {
    pub(crate) fn receive(
        &mut self,
        reply: EngineReply<'_>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        self.check_store(cx);
        // The engine can still answer the requests of a session that the site has ended.
        let is_answer = !matches!(
            reply,
            EngineReply::Began { .. } | EngineReply::Failed | EngineReply::Removed(_)
        );
        if is_answer && self.stage <= Stage::Beginning {
            return;
        }

        match reply {
            EngineReply::Failed => self.end_session(cx.now.monotonic + cx.random(RETRY)),
            EngineReply::Began { first, last, own } => self.begin_session(first, last, own, cx),
            EngineReply::Appended(position) => self.on_appended(position, cx),
            EngineReply::Read(messages) if self.stage == Stage::Completing => {
                self.complete(messages, snapshots, peers, cx);
            }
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
            EngineReply::NotResumable => self.restart_download(cx),
        }
        self.assert_invariants(cx);
    }

    /// Begins a session, appends frames, and loads or saves a snapshot, as far as each is due.
    pub(crate) fn tick(&mut self, snapshots: &Snapshots, peers: &Peers, cx: &mut Cx<'_>) {
        self.check_store(cx);
        self.check_disk(cx);
        self.assert_invariants(cx);
        if self
            .download
            .as_ref()
            .is_some_and(|download| download.is_abandoned(cx))
        {
            self.drop_download(cx);
        }

        if let Err(reason) = cx.replica.admission.check(cx.store) {
            show(reason.text, cx);
            return self.end_session(cx.now.monotonic);
        }

        let is_due = matches!(self.stage, Stage::Closed(until) if cx.now.monotonic >= until);
        if is_due && !snapshots.is_installing() {
            self.stage = Stage::Beginning;
            request(EngineRequest::Begin, cx);
        }
        let is_full = self.space.must_make_room(cx.now.monotonic);
        if self.has_caught_up() {
            self.incoming.drop_abandoned(cx.now.monotonic, is_full);
            self.check_title_if_due(cx);
            self.update_gap(cx);
        }

        self.joins.tick(cx.store, cx.now.monotonic);
        self.keepalives.tick(self.is_open(), peers, cx.store);
        self.append_frames(cx);
        if self.reload_if_behind(cx) || !self.has_caught_up() {
            return;
        }

        if is_full && self.snapshot.title_check == TitleCheck::Idle {
            self.trim_to_snapshot(cx);
        }
        let begin = self.due_snapshot(peers, cx);
        self.advance_snapshot(begin, cx);
    }

    /// Advances and returns the WAL positions up to which the shared log has the frames.
    pub(crate) fn update_offsets(&mut self, cx: &mut Cx<'_>) -> LogOffsets {
        self.content.update_offsets(self.is_open(), cx)
    }

    /// Returns true while the site loads the snapshot, or reads the messages that preceded its session.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.download.is_some() || self.stage >= Stage::Loading && !self.has_caught_up()
    }

    /// Returns the store that the snapshot fills, while that is being loaded.
    pub(crate) fn incoming_store(&self) -> Option<&Store> {
        self.download.as_ref().and_then(Download::store)
    }

    /// Returns true while frames can be appended.
    pub(crate) fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Returns the position before which the shared log has every frame of the WAL, or `None` without an open session
    /// or while the log stays full.
    pub(crate) fn confirmed_offset(&self) -> Option<WalOffset> {
        (self.is_open() && !self.space.is_stalled())
            .then_some(self.content.progress.confirmed_offset())
    }

    /// Returns changes that any joining site is certain to have before it writes. A new site reads the log up to its
    /// own fence, so these are all changes read here, unless a site is joining right now. The result is then empty.
    pub(crate) fn preceding_joins(&self) -> Version {
        if self.joins.is_empty() {
            self.content.seen().clone()
        } else {
            Version::default()
        }
    }

    /// Returns true if the log was read up to a change of this incarnation, with nothing left out.
    pub(crate) fn has_read(&self, author: ReplicaId) -> bool {
        self.content.seen().of(author) > 0 && !self.is_incomplete() && !self.has_gap()
    }

    /// Returns true if the engine has removed messages that no snapshot covers.
    pub(crate) fn has_gap(&self) -> bool {
        self.loss.until() > self.covered()
    }

    /// Returns the end of a gap whose messages this site has not read, if it is about to close that gap.
    pub(crate) fn abandoned_until(&self, peers: &Peers, cx: &Cx<'_>) -> Option<u64> {
        (self.has_gap() && self.loss.has_missed() && self.loss.may_close_gap(false, peers, cx))
            .then_some(self.loss.until())
    }

    pub(crate) fn identity(&self) -> LogIdentity {
        self.origin.identity()
    }

    /// Returns true if a new site must not serve clients yet. One that has served needs no session to do so again.
    pub(crate) fn is_incomplete(&self) -> bool {
        let lacks_messages =
            self.loss.has_missed() || self.stage == Stage::Reading || self.catch_up.has_skipped();
        lacks_messages && !self.catch_up.has_served()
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
}

fn request(request: EngineRequest, cx: &mut Cx<'_>) {
    cx.out.push(Effect::SharedLog(request));
}

/// Shows the operator the state of the shared log.
fn show(state: impl Into<Cow<'static, str>>, cx: &mut Cx<'_>) {
    cx.show_link_state(NodeName::new("log"), state);
}
