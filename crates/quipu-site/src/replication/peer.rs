//! Another site, as far as this one knows it, and what its link carries.

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{Cursor, Frame, Store, ordered};
use serde_bytes::Bytes;

use super::progress::Progress;
use crate::protocol::{CLOCKS_DIFFER, Effect, Hello, IN_SYNC, MAX_CLOCK_SKEW, Message, Reason};
use crate::replica::Cx;

/// Time for which a site may lack changes that the WAL no longer has, before it receives a snapshot, in milliseconds. Another
/// site could have the changes.
const GAP: u64 = 2000;

/// The state of another site, as far as it is known.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Peer {
    is_linked: bool,
    /// True if frames reach the site through the shared log.
    is_on_shared_log: bool,
    /// The incarnation that the site writes as.
    incarnation: Option<ReplicaId>,
    reads: u8,
    progress: Progress,
    known: u64,
    /// The first position of our WAL that a `FLUSHALL` of the site can need, because its author may have lacked the frame.
    needed: u64,
    /// A version of the site, and what it then had of our WAL. The rest is needed until all of this version is here.
    reached: Option<(VersionVector, u64)>,
    heard: u64,
    arrived: u64,
    time: u64,
    version: VersionVector,
    was_in_sync: bool,
    is_idle: bool,
    backlog: Backlog,
    unlinked: Option<u64>,
    absent: (u64, BTreeMap<NodeName, u64>),
    transfer: Transfer,
    /// The version of the latest snapshot for the site. The site may lack much until it has all of this.
    snapshot_version: VersionVector,
    /// The end of the WAL when that snapshot began.
    snapshot_until: Option<u64>,
    /// The time since which the site lacks changes that the WAL no longer has, or 0 if it needs a snapshot in any case.
    gap: Option<u64>,
    /// The number of the latest [`Message::ReadKeys`] that the site was sent.
    read_keys: u64,
}

/// The [classes](crate::Class) whose earlier messages still wait in a link. The site adds no more to them, but goes on sending
/// heartbeats.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    /// True if frames or parts of a snapshot wait.
    pub has_data: bool,
    /// True if requests wait.
    pub has_requests: bool,
}

/// A decoded [`Message::Heartbeat`].
pub(crate) struct Heartbeat {
    pub(crate) incarnation: ReplicaId,
    pub(crate) version: VersionVector,
    pub(crate) time: u64,
    pub(crate) sent: u64,
    pub(crate) arrived: u64,
}

/// The state of the snapshot that a site is sent.
#[derive(Clone, Copy, Debug, Default)]
enum Transfer {
    #[default]
    None,
    Wanted,
    /// The next chunk, the incarnation of the store that the snapshot comes from, and how often it had been flushed.
    Chunk(Cursor, ReplicaId, u64),
}

impl Peer {
    /// Returns true while the site is linked.
    pub const fn is_linked(&self) -> bool {
        self.is_linked
    }

    /// Returns the first position of the WAL that the site may lack.
    pub const fn known(&self) -> u64 {
        self.known
    }

    /// Returns the wall clock at the site's latest heartbeat.
    pub const fn heard(&self) -> u64 {
        self.heard
    }

    /// Returns the newest format that the site can read.
    pub const fn reads(&self) -> u8 {
        self.reads
    }

    /// Returns true if the link's latest [`Room`](crate::Input::Room) was not used, except for a heartbeat.
    pub const fn is_idle(&self) -> bool {
        self.is_idle
    }

    pub(crate) const fn is_on_shared_log(&self) -> bool {
        self.is_on_shared_log
    }

    pub(crate) fn writes_as(&self, incarnation: ReplicaId) -> bool {
        self.incarnation == Some(incarnation)
    }

    /// Returns all changes that the site has reported.
    pub(crate) const fn reported(&self) -> &VersionVector {
        self.progress.version()
    }

    /// Returns the version of the site's latest heartbeat of which all changes are known here.
    pub(super) const fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Returns the site's clock at its [version](Self::version). It has hidden all keys that expire up to this time.
    pub(crate) const fn time(&self) -> u64 {
        self.time
    }

    /// Returns the site's steady clock in the latest heartbeat over this link, or 0.
    pub(crate) const fn arrived(&self) -> u64 {
        self.arrived
    }

    /// Returns true once both sites had all that the other one had at some time since this start.
    pub(crate) const fn was_in_sync(&self) -> bool {
        self.was_in_sync
    }

    /// Returns the time at which the latest link ended.
    pub(crate) const fn unlinked(&self) -> Option<u64> {
        self.unlinked
    }

    /// Returns the content of the site's latest [`Message::Absent`].
    pub(crate) const fn absent(&self) -> &(u64, BTreeMap<NodeName, u64>) {
        &self.absent
    }

    pub(crate) const fn backlog(&self) -> Backlog {
        self.backlog
    }

    /// Returns true while the site is sent a snapshot instead of frames.
    pub(crate) const fn gets_snapshot(&self) -> bool {
        !matches!(self.transfer, Transfer::None)
    }

    pub(super) fn link(&mut self, hello: &Hello, is_on_shared_log: bool) {
        self.is_linked = true;
        self.is_on_shared_log = is_on_shared_log;
        self.incarnation = Some(hello.incarnation);
        self.reads = hello.formats.1;
        self.arrived = 0;
        self.progress.rewind();
        if hello.cluster == 0 && !is_on_shared_log {
            self.transfer = Transfer::Wanted;
        }
    }

    pub(crate) fn unlink(&mut self, time: u64) {
        self.is_linked = false;
        self.unlinked = Some(time);
        self.absent = Default::default();
        self.transfer = Transfer::None;
        self.gap = None;
        self.forget_snapshot();
    }

    /// Lets the site's absence begin at this time, if a link to it has ended.
    pub(super) fn restart_absence(&mut self, time: u64) {
        self.unlinked = self.unlinked.map(|_| time);
    }

    pub(crate) const fn note_backlog(&mut self, backlog: Backlog) {
        self.backlog = backlog;
    }

    pub(crate) const fn note_alive(&mut self, time: u64) {
        self.heard = time;
    }

    /// Notes the time in a clock reading. Later messages about absent members would seem outdated if it has gone back.
    pub(crate) fn note_time(&mut self, time: u64) {
        if self.absent.0 > time.saturating_add(MAX_CLOCK_SKEW) {
            self.absent = Default::default();
        }
    }

    pub(crate) fn note_absent(&mut self, time: u64, members: &[(&str, u64)]) {
        if self.absent.0 <= time {
            self.absent =
                (time, ordered::collect(members.iter().map(|(name, since)| (NodeName::new(name), *since))));
        }
    }

    /// Receives a heartbeat. `has_ours` is true if it includes what this site had at its start.
    pub(super) fn receive(&mut self, name: NodeName, heartbeat: Heartbeat, has_ours: bool, cx: &mut Cx<'_>) {
        let Heartbeat { incarnation, version, time, sent, arrived } = heartbeat;
        self.progress.note_version(incarnation, &version, arrived, cx.now.steady);
        // A heartbeat can be overtaken by a later one.
        if !self.writes_as(incarnation) || sent >= self.arrived {
            self.heard = cx.store.now();
            self.arrived = sent;
            self.incarnation = Some(incarnation);
            // Until all of the version is known here, a later expiry that was set before this time may be missing.
            if cx.store.knows(&version) {
                // A site takes back a time that is further ahead.
                self.time = time.min(cx.now.wall.saturating_add(MAX_CLOCK_SKEW));
                self.version = version;
                self.was_in_sync |= has_ours;
                if !cx.replica.is_loading() {
                    cx.show(name, if cx.replica.clock.is_wrong(name) { CLOCKS_DIFFER } else { IN_SYNC });
                }
            }
        }
        // Clients may wait for this. If the WAL lacks something, the next frames to send show it.
        self.pass_known(cx);
    }

    /// Sends a heartbeat with this site's encoded version.
    pub(crate) fn send_heartbeat(&mut self, name: NodeName, version: &[u8], cx: &mut Cx<'_>) {
        // After a snapshot, the site writes as a new incarnation, and its progress begins anew.
        if let Some(until) = self.snapshot_until.filter(|_| self.has_snapshot()) {
            self.progress.pass(until);
        }
        let heartbeat = Message::Heartbeat {
            incarnation: cx.store.id(),
            version: Bytes::new(version),
            time: cx.store.now(),
            sent: cx.now.steady,
            arrived: self.arrived,
        };
        cx.send(name, &heartbeat);
    }

    /// Sends the frames that the site lacks, unless the shared log brings them. Returns false if the WAL cannot be read.
    pub(crate) fn send_frames(&mut self, name: NodeName, room: usize, cx: &mut Cx<'_>) -> bool {
        let me = cx.name();
        let sendable = cx.replica.holdback.sendable(cx.wal);
        self.is_idle = true;
        if self.is_on_shared_log {
            self.pass_known(cx);
            return true;
        }
        if self.backlog.has_data {
            self.progress.note_queued(cx.now.steady);
            return true;
        }
        let mut send = |frame: &Frame| {
            cx.out.push(Effect::Send(name, Message::Frame(Bytes::new(&frame.bytes)).encode()));
        };
        let Ok(size) = self.progress.next(cx.wal, (me, sendable), cx.now.steady, room, &mut send) else {
            if self.has_snapshot() && !cx.replica.is_loading() {
                let reason = format!("the log of {me} cannot be read, and {name} lacks a part of it");
                self.begin_snapshot(name, &reason, cx);
            }
            return false;
        };
        self.is_idle = size == 0 && !self.progress.is_reading();
        self.note_known(cx);
        if self.has_gap(cx) {
            self.begin_snapshot(
                name,
                &format!("{name} lacks changes that the log of {me} no longer has"),
                cx,
            );
        }
        true
    }

    /// Notes that the site is sent the [`Message::ReadKeys`] with this number. Returns false if it has that one.
    pub(super) const fn note_read_keys(&mut self, number: u64) -> bool {
        std::mem::replace(&mut self.read_keys, number) != number
    }

    /// Begins to send a snapshot, and shows both operators the reason.
    pub(crate) fn begin_snapshot(&mut self, name: NodeName, reason: &str, cx: &mut Cx<'_>) {
        let problem = format!("{reason}: it receives a full snapshot");
        cx.send(name, &Message::Problem(&problem));
        cx.show(name, problem);
        self.transfer = Transfer::Wanted;
        self.gap = None;
        self.is_idle = false;
    }

    /// Sends the next part of the snapshot. The frames since its beginning are sent afterwards, as usual.
    ///
    /// # Errors
    /// This site has received a snapshot itself meanwhile. The link ends, and the transfer begins again later.
    pub(crate) fn send_snapshot(
        &mut self,
        name: NodeName,
        room: usize,
        cx: &mut Cx<'_>,
    ) -> Result<(), Reason> {
        if matches!(self.transfer, Transfer::Wanted) {
            self.snapshot_until = Some(cx.wal.end());
        }
        self.is_idle = self.backlog.has_data;
        match self.transfer {
            _ if self.is_idle => {}
            Transfer::None => {}
            Transfer::Wanted => {
                // The WAL is kept as before: the site may refuse the snapshot, and then needs other frames of the WAL.
                self.snapshot_version = cx.store.version();
                cx.send(name, &Message::SnapshotHead(Bytes::new(&cx.store.snapshot_head())));
                self.transfer = Transfer::Chunk(Cursor::default(), cx.store.id(), cx.store.flushes());
            }
            Transfer::Chunk(_, source, _) if source != cx.store.id() => {
                return Err(Reason::local("snapshot transfer aborted: this site is itself loading one"));
            }
            // The rest of the snapshot would be that of another content.
            Transfer::Chunk(.., flushes) if flushes != cx.store.flushes() => self.transfer = Transfer::Wanted,
            Transfer::Chunk(from, source, flushes) => {
                let (chunk, next) = cx.store.snapshot_chunk(from, room);
                cx.send(name, &Message::SnapshotChunk(Bytes::new(&chunk)));
                self.transfer = next.map_or(Transfer::None, |next| Transfer::Chunk(next, source, flushes));
                if next.is_none() {
                    cx.send(name, &Message::SnapshotEnd(Bytes::new(&wire::encode(&cx.store.version()))));
                }
            }
        }
        Ok(())
    }

    /// Stops waiting for the site to confirm a snapshot, so that it gets another one if it still lacks changes.
    pub(crate) fn forget_snapshot(&mut self) {
        self.snapshot_version = VersionVector::default();
        self.snapshot_until = None;
    }

    /// Notes that no other site can supply what the site lacks, so that it gets a snapshot without the usual wait.
    pub(crate) fn hasten_snapshot(&mut self) {
        self.forget_snapshot();
        self.gap = Some(0);
    }

    /// Returns the first position of the WAL that the site can need.
    pub(super) fn needed(&mut self, store: &Store) -> u64 {
        let (version, known) =
            self.reached.get_or_insert_with(|| (self.progress.version().clone(), self.progress.known()));
        if store.knows(version) {
            self.needed = *known;
            self.reached = None;
        }
        self.needed.min(self.known)
    }

    fn has_snapshot(&self) -> bool {
        self.reported().includes(&self.snapshot_version)
    }

    /// Returns true if the site lacks changes that the WAL no longer has, and nobody else has sent them for a while. This
    /// happens if the site was forgotten and returns, or if its directory is an old backup.
    fn has_gap(&mut self, cx: &Cx<'_>) -> bool {
        if cx.replica.is_loading() {
            self.gap.take_if(|since| *since != 0);
            return false;
        }
        if !self.has_snapshot() || !self.progress.lacks_forgotten(cx.wal, &cx.store.version()) {
            self.gap = None;
            return false;
        }
        cx.now.steady - *self.gap.get_or_insert(cx.now.steady) >= GAP
    }

    fn pass_known(&mut self, cx: &mut Cx<'_>) {
        if self.progress.pass_known(cx.wal).is_ok() {
            self.note_known(cx);
        }
    }

    fn note_known(&mut self, cx: &mut Cx<'_>) {
        if self.known != self.progress.known() {
            self.known = self.progress.known();
            cx.out.push(Effect::Confirmed);
        }
    }
}
