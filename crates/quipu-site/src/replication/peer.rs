//! Links to other sites: what each site has, and what it is sent.

mod backlog;

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{Cursor, Frame, OLDEST, Store, lean};
use serde_bytes::Bytes;

use crate::Site;
use crate::protocol::message::{Hello, Message};
use crate::replication::progress::Progress;
use crate::shared_log::ON_SHARED_LOG;
use crate::site::{CLOCKS_DIFFER, Effect, IN_SYNC, Now, Reason};
use crate::snapshot::Rejoin;
use crate::wal::Wal;

pub use backlog::Backlog;

/// Time for which a site may lack changes that the WAL no longer has, before it receives all content again, in
/// milliseconds. Another site could have the changes.
const GAP: u64 = 2000;

/// Largest difference between the clocks of two sites that both use, in milliseconds.
pub(crate) const MAX_CLOCK_SKEW: u64 = 10_000;

/// The first format whose releases know [`Message::Absent`].
pub(crate) const AWAY: u8 = 5;

/// The state of another site, as far as it is known.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Peer {
    is_linked: bool,
    /// True if frames reach the site through the shared log.
    is_on_shared_log: bool,
    /// The incarnation that the site writes as.
    incarnation: Option<ReplicaId>,
    /// The newest format that the site can read, or 0 if it was not linked since the start.
    reads: u8,
    /// The frames that the site has, and those that were sent to it.
    progress: Progress,
    /// The first position of our WAL that the site may lack.
    pub(crate) known: u64,
    /// The first position of our WAL that a `FLUSHALL` of the site can need, because its author may have lacked the frame.
    needed: u64,
    /// A version of the site, and what it then had of our WAL. The rest is needed until all of this version is here.
    reached: Option<(VersionVector, u64)>,
    heard: u64,
    /// The site's steady clock in the latest heartbeat that has arrived over this link.
    pub(crate) arrived: u64,
    /// The site's clock. The site has hidden all keys with an expiry up to this time.
    pub(crate) time: u64,
    /// The site's version at that time.
    pub(crate) version: VersionVector,
    /// True once both sites had all that the other one had at some time since this start.
    pub(crate) was_level: bool,
    is_idle: bool,
    backlog: Backlog,
    /// The time at which the latest link ended.
    pub(crate) unlinked: Option<u64>,
    /// The site's clock when it last told which members have no link to it, and since when.
    pub(crate) away: (u64, BTreeMap<NodeName, u64>),
    /// The snapshot that the site receives.
    pub(crate) sending: Sending,
    /// The version of that copy, and the end of the WAL when it began. The site may lack much until it has all of this.
    pub(crate) last_snapshot: VersionVector,
    snapshot_until: Option<u64>,
    /// The time since which the site lacks changes that the WAL no longer has, or 0 if it needs a snapshot in any case.
    gap: Option<u64>,
    /// The number of the latest message about read keys that the site was sent.
    read: u64,
    /// The snapshot that comes from the site.
    pub(crate) receiving: Option<Box<Store>>,
    pub(crate) rejoin: Rejoin,
}

/// The state of a snapshot that a site receives.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Sending {
    #[default]
    Nothing,
    /// The site needs a snapshot.
    Wanted,
    /// The next chunk, the incarnation of the store that the snapshot comes from, and how often it had been flushed.
    Piece(Cursor, ReplicaId, u64),
}

impl Peer {
    /// Returns true while the site is linked.
    pub const fn is_linked(&self) -> bool {
        self.is_linked
    }

    /// Returns true while the site is linked and gets its frames through the shared log.
    pub(crate) const fn is_on_shared_log(&self) -> bool {
        self.is_linked && self.is_on_shared_log
    }

    /// Returns the first position of the WAL that the site may lack.
    pub const fn known(&self) -> u64 {
        self.known
    }

    /// Returns all changes that the site has reported.
    pub(crate) const fn reported(&self) -> &VersionVector {
        self.progress.version()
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

    /// Returns the first position of the WAL that the site can need.
    pub(crate) fn needed(&mut self, store: &Store) -> u64 {
        let (version, known) =
            self.reached.get_or_insert_with(|| (self.progress.version().clone(), self.progress.known()));
        if store.knows(version) {
            self.needed = *known;
            self.reached = None;
        }
        self.needed.min(self.known)
    }

    /// Stops waiting for the site to confirm a snapshot, so that it gets another one if it still lacks changes.
    pub(crate) fn forget_snapshot(&mut self) {
        (self.last_snapshot, self.snapshot_until) = (VersionVector::default(), None);
    }

    /// Notes that no other site can supply what the site lacks, so that it gets a snapshot without the usual wait.
    pub(crate) fn hasten_snapshot(&mut self) {
        self.forget_snapshot();
        self.gap = Some(0);
    }

    fn note_known(&mut self, out: &mut Vec<Effect>) {
        if self.known != self.progress.known() {
            self.known = self.progress.known();
            out.push(Effect::Confirmed);
        }
    }
}

impl Site {
    /// Returns the first message to another site. `challenge` is random, and `proof` answers the other end's challenge.
    pub fn hello(&mut self, challenge: u128, proof: Vec<u8>) -> Hello {
        Hello {
            site: self.name().to_string(),
            incarnation: self.store.id(),
            cluster: self.cluster(),
            address: self.settings.address.clone(),
            challenge,
            proof: proof.into(),
            formats: (OLDEST, self.settings.format),
            directory: self.store.directory(),
        }
    }

    /// Begins a link to the site that sent this message. Returns false if the sites are already linked.
    ///
    /// # Errors
    /// The reason for which the sites cannot be linked.
    pub fn link(&mut self, theirs: &Hello) -> Result<bool, Reason> {
        let refused = |text: &str| Err(Reason::for_both(text.to_owned()));
        let (name, ours) = (NodeName::new(&theirs.site), self.cluster());
        if theirs.incarnation == self.store.id() {
            return refused("this address leads back to the same site");
        }
        let other = self.peers.get(&name).filter(|peer| peer.is_linked).map(|peer| peer.incarnation);
        if name == self.name() || other.is_some_and(|incarnation| incarnation != Some(theirs.incarnation)) {
            return refused(&format!("two sites have the name {name}: give each its own with --site"));
        }
        if ours != 0 && theirs.cluster != 0 && ours != theirs.cluster {
            return refused(
                "the sites belong to different clusters: start one with an empty data directory to join the other",
            );
        }
        let ((oldest, newest), format) = (theirs.formats, self.store.format());
        if !(oldest..=newest).contains(&format) {
            return refused(&format!(
                "the cluster of {} uses format {format}, and {name} reads only formats {oldest} to {newest}: install the \
                 newer Quipu for {name}",
                self.name()
            ));
        }
        if self.is_loading() && theirs.cluster == 0 {
            return refused("both sites are waiting for a snapshot");
        }
        if other.is_some() {
            return Ok(false);
        }
        self.forgotten.remove(&name);
        self.store.note_linked(name.as_str(), true);
        self.store.note_directory(name.as_str(), theirs.directory);
        let peer = self.peers.entry(name).or_default();
        (peer.is_linked, peer.incarnation, peer.arrived) = (true, Some(theirs.incarnation), 0);
        (peer.reads, peer.rejoin) = (newest, Rejoin::new(ours == 0));
        peer.progress.reconnect();
        peer.is_on_shared_log = self.shared_log.is_some() && theirs.address.starts_with(ON_SHARED_LOG);
        if theirs.cluster == 0 && !peer.is_on_shared_log {
            peer.sending = Sending::Wanted;
        }
        Ok(true)
    }

    pub(crate) fn unlink(&mut self, name: NodeName) {
        // The next tick knows whether the site is still a member.
        self.store.allow_flush(false);
        self.store.note_linked(name.as_str(), false);
        self.unlink_requests(name);
        self.unlink_clock(name);
        self.unlink_readiness(name);
        if let Some(peer) = self.peers.get_mut(&name) {
            (peer.is_linked, peer.unlinked) = (false, Some(self.store.now()));
            peer.away = (0, BTreeMap::new());
            (peer.sending, peer.receiving, peer.gap) = (Sending::Nothing, None, None);
            peer.forget_snapshot();
        }
    }

    /// Sends this site's heartbeat and the frames that the peer lacks, or the next part of a snapshot.
    pub(crate) fn send(
        &mut self,
        name: NodeName,
        room: usize,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), Reason> {
        self.commit(wal, now);
        let (version, may_ask) = (wire::encode(&self.confirmed(wal)), self.may_ask_for_snapshot(name, now));
        let Some(peer) = self.peers.get_mut(&name).filter(|peer| peer.is_linked) else { return Ok(()) };
        if !matches!(peer.sending, Sending::Nothing) {
            if matches!(peer.sending, Sending::Wanted) {
                peer.snapshot_until = Some(wal.end());
            }
            peer.is_idle = peer.backlog.has_data;
            return if peer.is_idle { Ok(()) } else { self.send_snapshot(name, room, out) };
        }
        // After a snapshot, the site writes as a new incarnation, and its progress begins anew.
        let has_snapshot = peer.progress.version().includes(&peer.last_snapshot);
        if let Some(until) = peer.snapshot_until.filter(|_| has_snapshot) {
            peer.progress.pass(until);
        }
        let has = |flush: &Frame| peer.progress.version().of(flush.incarnation) >= flush.last;
        let is_helpful = self.waiting.stuck().is_some_and(has);
        if is_helpful && may_ask && now.steady >= self.next_ask {
            self.next_ask = now.steady + GAP;
            out.push(Effect::Send(name, Message::Stuck.encode()));
        }
        let backlog = peer.backlog;
        let heartbeat = Message::Heartbeat {
            incarnation: self.store.id(),
            version: Bytes::new(&version),
            time: self.store.now(),
            sent: now.steady,
            arrived: peer.arrived,
        };
        out.push(Effect::Send(name, heartbeat.encode()));
        self.send_divergence(name, now, out);
        if !self.send_frames(name, room, wal, now, out) {
            return Ok(());
        }
        if !backlog.has_requests {
            self.send_read(name, out);
            self.send_requests(name, now, out);
        }
        self.escrow(wal, now, out);
        self.ask_for_pieces(name, out);
        Ok(())
    }

    /// Sends the frames that the site lacks, unless the shared log brings them. Returns false if the WAL cannot be read.
    fn send_frames(
        &mut self,
        name: NodeName,
        room: usize,
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> bool {
        let (me, sendable) = (self.name(), self.sendable(wal));
        let Some(peer) = self.peers.get_mut(&name) else { return true };
        let has_snapshot = peer.progress.version().includes(&peer.last_snapshot);
        if peer.is_on_shared_log {
            peer.is_idle = true;
            if peer.progress.pass_known(wal).is_ok() {
                peer.note_known(out);
            }
            return true;
        }
        if peer.backlog.has_data {
            peer.is_idle = true;
            peer.progress.note_queued(now.steady);
            return true;
        }
        let mut send = |frame: &Frame| {
            out.push(Effect::Send(name, Message::Frame(Bytes::new(&frame.bytes)).encode()));
        };
        let Ok(size) = peer.progress.next(wal, (me, sendable), now.steady, room, &mut send) else {
            peer.is_idle = true;
            if has_snapshot && !self.is_loading() {
                let problem = format!(
                    "the log of {me} cannot be read, and {name} lacks a part of it: it receives a full snapshot"
                );
                self.fill(name, &problem, out);
            }
            return false;
        };
        peer.is_idle = size == 0 && !peer.progress.is_reading();
        peer.note_known(out);
        if self.has_gap(name, wal, now) {
            let problem = format!(
                "{name} lacks changes that the log of {me} no longer has: it receives a full snapshot"
            );
            self.fill(name, &problem, out);
        }
        true
    }

    /// Sends the latest message about keys that were read here, unless the site has it.
    fn send_read(&mut self, name: NodeName, out: &mut Vec<Effect>) {
        let (number, message) = &self.read;
        if let Some(peer) =
            self.peers.get_mut(&name).filter(|peer| peer.reads >= AWAY && peer.read != *number)
        {
            peer.read = *number;
            out.push(Effect::Send(name, message.clone()));
        }
    }

    /// Begins to send all content to a site, and tells both operators the reason.
    pub(crate) fn fill(&mut self, name: NodeName, reason: &str, out: &mut Vec<Effect>) {
        if let Some(peer) = self.peers.get_mut(&name).filter(|peer| peer.is_linked) {
            out.push(Effect::Send(name, Message::Problem(reason).encode()));
            out.push(Effect::LinkState(name, reason.to_owned().into()));
            (peer.sending, peer.gap, peer.is_idle) = (Sending::Wanted, None, false);
        }
    }

    /// Returns true if a site lacks changes that the WAL no longer has, and nobody else has sent them for a while. This
    /// happens if the site was forgotten and returns, or if its directory is an old snapshot.
    fn has_gap(&mut self, name: NodeName, wal: &impl Wal, now: Now) -> bool {
        let (is_loading, version) = (self.is_loading(), self.store.version());
        let Some(peer) = self.peers.get_mut(&name) else { return false };
        let has_snapshot = peer.progress.version().includes(&peer.last_snapshot);
        if is_loading && peer.gap == Some(0) {
            return false;
        }
        if is_loading || !has_snapshot || !peer.progress.lacks_forgotten(wal, &version) {
            peer.gap = None;
            return false;
        }
        now.steady - *peer.gap.get_or_insert(now.steady) >= GAP
    }

    /// Receives a message of a linked site.
    pub(crate) fn receive(
        &mut self,
        name: NodeName,
        message: &[u8],
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), Reason> {
        let damaged = || Reason { text: "a damaged message".to_owned(), is_for_both: false };
        match Message::decode(message).ok_or_else(damaged)? {
            Message::Heartbeat { incarnation, version, time, sent, arrived } => {
                let version = wire::decode(version).map_err(|_| damaged())?;
                self.hear_time(name, time, sent, arrived);
                // A site takes back a time that is further ahead.
                let time = time.min(now.wall.saturating_add(MAX_CLOCK_SKEW));
                self.hear(name, &Heartbeat { incarnation, version, time, sent, arrived }, now, out);
                // Clients may wait for this. If the WAL lacks something, the next frames to send show it.
                if let Some(peer) = self.peers.get_mut(&name)
                    && peer.progress.pass_known(wal).is_ok()
                {
                    peer.note_known(out);
                }
            }
            Message::Frame(frame) => self.learn(frame.to_vec(), wal, now)?,
            Message::Absent { time, members } => {
                if let Some(peer) = self.peers.get_mut(&name).filter(|peer| peer.away.0 <= time) {
                    let members = members.into_iter().map(|(name, since)| (NodeName::new(name), since));
                    peer.away = (time, lean::collect(members));
                }
            }
            Message::Problem(problem) => out.push(Effect::LinkState(name, problem.to_owned().into())),
            Message::Stuck => {
                let is_sending =
                    self.peers.get(&name).is_some_and(|peer| !matches!(peer.sending, Sending::Nothing));
                if !is_sending && !self.is_loading() {
                    self.fill(name, &format!("{name} missed a FLUSHALL: it receives a full snapshot"), out);
                }
            }
            Message::Published { channel, payload } => {
                out.push(Effect::Publish { channel: channel.to_vec(), payload: payload.to_vec() });
            }
            Message::Subscribers(numbers) => {
                let numbers =
                    numbers.into_iter().map(|(is_pattern, name, number)| (is_pattern, name.to_vec(), number));
                out.push(Effect::Subscribers(name, numbers.collect()));
            }
            Message::Clock(reading) => self.hear_clock(name, reading),
            Message::Diverged(state) => self.hear_divergence(name, state),
            Message::ReadKeys(keys) => self.store.note_read_elsewhere(&keys),
            Message::MissingValue(key) if !self.is_loading() => self.store.write_out(key),
            Message::MissingValue(_) => {}
            Message::Requests { incarnation, version, before, requests } => {
                let version = wire::decode(version).map_err(|_| damaged())?;
                // An earlier incarnation has no clients any more.
                if self.peers.get(&name).is_some_and(|peer| peer.incarnation == Some(incarnation)) {
                    self.receive_requests(incarnation, &version, before, requests);
                }
            }
            Message::EscrowRequest { stock, number, needed, more } => {
                self.give_pieces(name, (stock, number, needed, more), wal, now, out);
            }
            Message::EscrowGrant { stock, number, version } => {
                let version = wire::decode(version).map_err(|_| damaged())?;
                self.note_answer(name, stock, number, version);
            }
            Message::SnapshotHead(head) => self.receive_head(name, head).map_err(|_| damaged())?,
            Message::SnapshotChunk(chunk) => self.receive_chunk(name, chunk).map_err(|_| damaged())?,
            Message::SnapshotEnd(version) => {
                let target = wire::decode(version).map_err(|_| damaged())?;
                self.receive_end(name, target, wal, now, out)?;
            }
        }
        self.open_if_complete();
        Ok(())
    }

    /// Notes that a site counts as alive now, although a script at either end keeps its heartbeats from arriving.
    pub fn note_alive(&mut self, name: NodeName) {
        if let Some(peer) = self.peers.get_mut(&name) {
            peer.heard = self.store.now();
        }
    }

    fn hear(&mut self, name: NodeName, heartbeat: &Heartbeat, now: Now, out: &mut Vec<Effect>) {
        self.note_heartbeat(name, heartbeat.incarnation, &heartbeat.version);
        // Until all of the version is known here, a longer expiry that was set before this time may be missing.
        let is_level = self.store.knows(&heartbeat.version);
        let has_ours = self.at_start.as_ref().is_some_and(|at_start| heartbeat.version.includes(at_start));
        let wall = self.store.now();
        let is_loading = self.is_loading();
        let is_off = self.has_wrong_clock(name);
        let Some(peer) = self.peers.get_mut(&name) else { return };
        peer.progress.has(heartbeat.incarnation, &heartbeat.version, heartbeat.arrived, now.steady);
        // A heartbeat can be overtaken by a later one.
        if peer.incarnation == Some(heartbeat.incarnation) && heartbeat.sent < peer.arrived {
            return;
        }
        (peer.heard, peer.arrived, peer.incarnation) = (wall, heartbeat.sent, Some(heartbeat.incarnation));
        if is_level {
            (peer.time, peer.version) = (heartbeat.time, heartbeat.version.clone());
            peer.was_level |= has_ours;
            if !is_loading {
                out.push(Effect::LinkState(name, if is_off { CLOCKS_DIFFER } else { IN_SYNC }.into()));
            }
        }
    }
}

/// A site's heartbeat about itself.
struct Heartbeat {
    incarnation: ReplicaId,
    version: VersionVector,
    time: u64,
    sent: u64,
    arrived: u64,
}

#[cfg(test)]
mod tests;
