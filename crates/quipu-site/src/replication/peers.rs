//! The replication state of each *peer*: another site that has been linked since this site's start.
//!
//! [`Peers`] accepts links, and answers questions about all peers, such as how much of the WAL they still need. A
//! [`Peer`] records heartbeats, and sends either frames or a snapshot. In a peer's comments, "the site" is that peer.

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName, ReplicaId, VersionVector, wire};
use quipu_store::{Cursor, ELECTED, Frame, RaftGroupReport, Store};
use serde_bytes::Bytes;

use super::audience::Audience;
use super::progress::{FrameProgress, Sender};
use crate::protocol::{
    CLOCKS_DIFFER, EXTENDED_MESSAGES, Effect, Hello, IN_SYNC, MAX_CLOCK_SKEW, Message,
    MonotonicTime, Reason, Role, WalOffset,
};
use crate::replica::{Cx, Replica, members, version_up_to};
use crate::settings::ON_SHARED_LOG;

/// Time without a heartbeat after which a site counts as unreachable, in milliseconds.
pub(crate) const MAX_SILENCE: u64 = 2000;

/// Time without a leader after which the elected home counts as unreachable, in milliseconds.
const MAX_VACANCY: u64 = 5000;

/// Returns the time without a heartbeat after which a site counts as unreachable, in milliseconds.
pub(crate) fn max_silence(site: &str) -> u64 {
    if site == ELECTED {
        MAX_VACANCY
    } else {
        MAX_SILENCE
    }
}

/// Time for which a peer may lack changes that the WAL no longer has, before it is sent a snapshot, in milliseconds.
/// A third site may supply the changes meanwhile.
const GAP_TIMEOUT: u64 = 2000;

/// Time for which a site that has begun to join may still become a member, in milliseconds.
pub(crate) const JOIN_TIMEOUT: u64 = 3_600_000;

/// The other sites. One that is joining is linked, but not a member yet.
#[derive(Default)]
pub(crate) struct Peers {
    pub(crate) audience: Audience,
    all: BTreeMap<NodeName, Peer>,
    /// The latest known versions of the sites that were forgotten here.
    forgotten: BTreeMap<NodeName, VersionVector>,
    /// This site's version at its start.
    at_start: VersionVector,
    /// True once all members have that version, and the earlier incarnations are folded.
    has_folded: bool,
    /// The wall clock at the first call of [`Peers::begin_absences`], soon after the start.
    started: Option<u64>,
    /// The number of the latest [`Message::ReadKeys`], and that message.
    read_keys: (u64, Vec<u8>),
    /// The wall clock since which no leader of the elected home is known.
    vacant_since: Option<u64>,
}

impl Peers {
    pub(crate) fn new(at_start: VersionVector) -> Self {
        Self {
            at_start,
            ..Self::default()
        }
    }

    /// Begins a link, unless there is one. Returns true if it is new.
    ///
    /// Fails if the other site's name is in use or collides with another, if it belongs to another cluster or cannot
    /// read this cluster's format, or if both sites are waiting for a snapshot.
    pub(crate) fn link(
        &mut self,
        theirs: &Hello,
        store: &mut Store,
        replica: &Replica,
    ) -> Result<bool, Reason> {
        let refused = |text: &str| Err(Reason::for_both(text));
        let name = NodeName::new(&theirs.site);
        let me = store.id().node;

        if theirs.incarnation == store.id() {
            return refused("this address leads back to the same site");
        }
        // This precedes the check of names, because a backup that has left the cluster keeps the name of its site.
        if theirs.cluster != 0 && ![0, theirs.cluster].contains(&members::cluster(store)) {
            return refused(
                "the sites belong to different clusters: to join the other one without its present data, start a site with a new data directory and --peer",
            );
        }
        if name == me
            || self
                .get_linked(name)
                .is_some_and(|peer| !peer.has_incarnation(theirs.incarnation))
        {
            return refused(&format!(
                "two sites have the name {name}: give each its own with --site"
            ));
        }
        let (oldest, newest) = theirs.formats;
        let format = store.format();
        if !(oldest..=newest).contains(&format) {
            return refused(&format!(
                "the cluster of {me} uses format {format}, and {name} reads only formats {oldest} to {newest}: install the \
                 newer Quipu for {name}"
            ));
        }
        if replica.is_loading() && theirs.cluster == 0 {
            return refused(
                "both sites are waiting for a snapshot; new sites form a cluster only if all have the same --peer list, which includes themselves",
            );
        }
        if self.is_linked(name) {
            return Ok(false);
        }

        // A member, or a site with the cluster's data, is never refused for this, because that would split the cluster.
        let names = members::names(store);
        if theirs.cluster == 0
            && !names.contains(&name)
            && let Some(other) = members::colliding_with(name, self.with_joining(&names))
        {
            return refused(&format!(
                "{name} and {other} would generate the same stream IDs: give {name} another name with --site"
            ));
        }

        self.forgotten.remove(&name);
        store.expect_others(true);
        store.peers.set_linked(name.as_str(), true);
        store.directories.set_other(name.as_str(), theirs.directory);
        let is_on_shared_log =
            replica.uses_shared_log() && theirs.address.starts_with(ON_SHARED_LOG);
        self.audience.link(name, newest);
        self.all
            .entry(name)
            .or_default()
            .link(theirs, is_on_shared_log);
        Ok(true)
    }

    /// Drops the state of a site that is no longer a member. Only its version is kept, for [`Self::versions`].
    pub(crate) fn forget(&mut self, name: NodeName) {
        let version = self.all.remove(&name).map(|peer| peer.version);
        self.forgotten.insert(name, version.unwrap_or_default());
    }

    pub(crate) fn receive_heartbeat(
        &mut self,
        name: NodeName,
        heartbeat: Heartbeat,
        cx: &mut Cx<'_>,
    ) {
        let has_ours = heartbeat.version.includes(&self.at_start);
        if let Some(peer) = self.all.get_mut(&name) {
            peer.receive(name, heartbeat, has_ours, cx);
        }
    }

    /// Builds the next message about keys that were read here, so that other sites do not evict them first. Each link
    /// sends it when it is writable.
    pub(crate) fn collect_read_keys(&mut self, store: &mut Store) {
        let keys = store.keys.take_recent_reads();
        if !keys.is_empty() {
            let keys = keys
                .iter()
                .map(|(key, count)| (Bytes::new(key), *count))
                .collect();
            self.read_keys = (self.read_keys.0 + 1, Message::ReadKeys(keys).encode());
        }
    }

    /// Sends the latest message about keys that were read here, unless the site has it.
    pub(crate) fn send_read_keys(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        let (number, message) = &self.read_keys;
        let Some(peer) = self.all.get_mut(&name) else {
            return;
        };

        if peer.newest_format() >= EXTENDED_MESSAGES && peer.read_keys != *number {
            peer.read_keys = *number;
            cx.out.push(Effect::Send(name, message.clone().into()));
        }
    }

    /// Returns the first WAL position that a linked site or one of `members` may still need. Advances each peer's
    /// position.
    pub(crate) fn update_needed_offset(
        &mut self,
        members: &[NodeName],
        store: &Store,
    ) -> WalOffset {
        // A member that was not linked since the start may need the whole WAL.
        let has_unknown = members.iter().any(|name| !self.all.contains_key(name));
        let mut needed = if has_unknown {
            WalOffset::ZERO
        } else {
            WalOffset::MAX
        };

        for (name, peer) in &mut self.all {
            if peer.is_linked() || members.contains(name) {
                needed = needed.min(peer.update_needed_offset(store));
            }
        }
        needed
    }

    /// Lets the store fold the increments of this site's earlier incarnations, once all members have them. A site
    /// without peers never folds: it could be a copy of another such site, and both would fold the same increments.
    pub(crate) fn fold_incarnations(&mut self, others: &[NodeName], store: &mut Store) {
        if !self.has_folded
            && !others.is_empty()
            && others.iter().all(|name| self.was_in_sync(*name))
            && RaftGroupReport::version(store).is_none_or(|seen| seen.includes(&self.at_start))
        {
            self.has_folded = true;
            store.fold_previous_incarnations(&self.at_start);
        }
    }

    /// Returns the time since which the members that were never linked are absent. The first call sets it.
    pub(crate) fn begin_absences(&mut self, time: u64) -> u64 {
        *self.started.get_or_insert(time)
    }

    /// Restarts all absences at `time` after a clock jump, because the earlier timestamps are no longer comparable.
    pub(crate) fn restart_absences(&mut self, time: u64) {
        self.started = self.started.map(|_| time);
        self.vacant_since = self.vacant_since.map(|_| time);
        for peer in self.all.values_mut() {
            peer.unlinked_at = peer.unlinked_at.map(|_| time);
        }
    }

    /// Records whether the elected home lacks a leader that this site can reach.
    pub(crate) fn set_vacant(&mut self, is_vacant: bool, store: &Store) {
        if is_vacant {
            self.vacant_since.get_or_insert_with(|| store.now());
        } else {
            self.vacant_since = None;
        }
    }

    pub(crate) fn get_mut(&mut self, name: NodeName) -> Option<&mut Peer> {
        self.all.get_mut(&name)
    }

    /// Applies `change` to a peer. Does nothing if the peer is unknown.
    pub(crate) fn update(&mut self, name: NodeName, change: impl FnOnce(&mut Peer)) {
        self.all.entry(name).and_modify(change);
    }

    /// Makes every peer that lacks trimmed changes get a snapshot without the usual wait, because no other site has
    /// them.
    pub(crate) fn hasten_snapshots(&mut self) {
        for peer in self.all.values_mut() {
            peer.forget_snapshot();
            peer.gap = Some(MonotonicTime::ZERO);
        }
    }

    pub(crate) fn get(&self, name: NodeName) -> Option<&Peer> {
        self.all.get(&name)
    }

    pub(crate) fn get_linked(&self, name: NodeName) -> Option<&Peer> {
        self.get(name).filter(|peer| peer.is_linked())
    }

    pub(crate) fn is_linked(&self, name: NodeName) -> bool {
        self.get_linked(name).is_some()
    }

    /// Returns [`Peer::was_in_sync`] of a site, or false if it is not a peer.
    pub(crate) fn was_in_sync(&self, name: NodeName) -> bool {
        self.get(name).is_some_and(Peer::was_in_sync)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeName, &Peer)> {
        self.all.iter().map(|(name, peer)| (*name, peer))
    }

    pub(crate) fn linked(&self) -> impl Iterator<Item = (NodeName, &Peer)> {
        self.iter().filter(|(_, peer)| peer.is_linked())
    }

    pub(crate) fn linked_names(&self) -> impl Iterator<Item = NodeName> {
        self.linked().map(|(name, _)| name)
    }

    /// Returns the names of the linked sites that can read `format`.
    pub(crate) fn linked_with_format(&self, format: u8) -> impl Iterator<Item = NodeName> {
        self.linked()
            .filter(move |(_, peer)| peer.newest_format() >= format)
            .map(|(name, _)| name)
    }

    /// Returns `members`, followed by the linked sites that are not members yet.
    pub(crate) fn with_joining(&self, members: &[NodeName]) -> impl Iterator<Item = NodeName> {
        members
            .iter()
            .copied()
            .chain(self.linked_names().filter(|name| !members.contains(name)))
    }

    /// Returns `members`, followed by the non-members that are linked, or were within [`JOIN_TIMEOUT`].
    pub(crate) fn with_recently_linked(
        &self,
        members: &[NodeName],
        now: u64,
    ) -> impl Iterator<Item = NodeName> {
        let is_recent = move |peer: &Peer| {
            peer.is_linked()
                || peer
                    .unlinked_at
                    .is_some_and(|since| now < since + JOIN_TIMEOUT)
        };
        let joining = self
            .iter()
            .filter(move |(name, peer)| !members.contains(name) && is_recent(peer));
        members.iter().copied().chain(joining.map(|(name, _)| name))
    }

    /// Returns true if this site's name sorts first among the linked sites that use the shared log. That site
    /// normally saves the snapshots there.
    pub(crate) fn is_first_on_shared_log(&self, me: NodeName) -> bool {
        self.linked()
            .all(|(name, peer)| !peer.is_on_shared_log || name > me)
    }

    pub(crate) const fn started(&self) -> Option<u64> {
        self.started
    }

    /// Returns the milliseconds since a site's latest heartbeat: 0 for this site, and `None` for an unlinked one. For
    /// the elected home, it is the time without a leader.
    pub(crate) fn silence_of(&self, site: &str, store: &Store) -> Option<u64> {
        if site == store.id().node.as_str() {
            return Some(0);
        }
        if site == ELECTED {
            return Some(
                self.vacant_since
                    .map_or(0, |since| store.now().saturating_sub(since)),
            );
        }

        let peer = self.get_linked(NodeName::new(site))?;
        Some(store.now().saturating_sub(peer.last_seen()))
    }

    pub(crate) fn is_reachable(&self, site: &str, store: &Store) -> bool {
        self.silence_of(site, store)
            .is_some_and(|silence| silence < max_silence(site))
    }

    /// Returns the versions of all sites, including the forgotten ones.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &VersionVector> {
        self.all
            .values()
            .map(|peer| &peer.version)
            .chain(self.forgotten.values())
    }

    /// Returns the changes that this site, all `others` and any elected home have seen.
    pub(crate) fn known_by_all(&self, others: &[NodeName], store: &Store) -> VersionVector {
        let version = RaftGroupReport::version(store).unwrap_or_else(|| store.version());
        let mut common = VersionVector::default();
        for (incarnation, number) in version.iter() {
            let known = others.iter().map(|name| {
                self.get(*name)
                    .map_or(0, |peer| peer.version.of(incarnation))
            });
            common.join(&version_up_to(incarnation, known.fold(number, u64::min)));
        }
        common
    }
}

/// The state of another site, as far as it is known.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Peer {
    is_linked: bool,
    /// True if frames reach the site through the shared log.
    is_on_shared_log: bool,
    /// The incarnation that the site writes as.
    incarnation: Option<ReplicaId>,
    /// The incarnation that began the link. A snapshot replaces it, maybe before slower handshakes end.
    linked_as: Option<ReplicaId>,
    newest_format: u8,
    /// The site's directory id, if the site can vote.
    voter_directory: Option<u64>,
    progress: FrameProgress,
    /// The site has every frame before this position. A change emits [`Effect::Confirmed`].
    confirmed: WalOffset,
    /// The first WAL position that may have to be reapplied after a `FLUSHALL` of the peer, because the peer may have
    /// lacked that frame.
    needed: WalOffset,
    /// A version that the peer has reported, and its confirmed position at that time. `needed` advances to that
    /// position once this site has that version, and with it any flush that the peer made before.
    reached: Option<(VersionVector, WalOffset)>,
    /// This site's wall clock at the peer's latest heartbeat.
    last_seen: u64,
    /// The peer's monotonic clock in its latest heartbeat on this link, or 0.
    arrived: MonotonicTime,
    /// The peer's wall clock in the heartbeat that reported `version`.
    time: u64,
    /// The version of the latest heartbeat of which all changes are known here.
    version: VersionVector,
    was_in_sync: bool,
    is_idle: bool,
    backlog: Backlog,
    unlinked_at: Option<u64>,
    /// The peer's latest [`Message::Absent`]: its time, and the time since which each member is absent.
    absent: (u64, BTreeMap<NodeName, u64>),
    transfer: Transfer,
    /// The version at which the latest snapshot for the site began. No gap is detected until the site reports it.
    snapshot_version: VersionVector,
    /// The end of the WAL when that snapshot began.
    snapshot_until: Option<WalOffset>,
    /// The time since which the site lacks changes that the WAL no longer has. 0 skips the wait for a snapshot.
    gap: Option<MonotonicTime>,
    /// The number of the latest [`Message::ReadKeys`] that the site was sent.
    read_keys: u64,
}

/// The [traffic classes](crate::Class) that have messages queued on a link. The site adds no messages to these
/// classes, but still sends heartbeats.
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
    pub(crate) sent: MonotonicTime,
    pub(crate) arrived: MonotonicTime,
}

/// The state of the snapshot that a site is sent.
#[derive(Clone, Copy, Debug, Default)]
enum Transfer {
    #[default]
    None,
    Wanted,
    /// The cursor of the next chunk, and the store's incarnation and flush count when the snapshot began.
    Chunk(Cursor, ReplicaId, u64),
}

impl Peer {
    /// Returns true while the site is linked.
    pub const fn is_linked(&self) -> bool {
        self.is_linked
    }

    /// Returns the WAL position before which the site has confirmed every frame.
    pub const fn confirmed_offset(&self) -> WalOffset {
        self.confirmed
    }

    /// Returns the wall clock at the site's latest heartbeat.
    pub const fn last_seen(&self) -> u64 {
        self.last_seen
    }

    /// Returns the newest format that the site can read.
    pub const fn newest_format(&self) -> u8 {
        self.newest_format
    }

    /// Returns true if no data could be sent to the site at the latest [`Writable`](crate::Input::Writable), because
    /// there was none or the link had a backlog.
    pub const fn is_idle(&self) -> bool {
        self.is_idle
    }

    /// Returns all changes that the site has reported, once a heartbeat has come over its present link.
    pub const fn latest_report(&self) -> Option<&VersionVector> {
        if self.is_linked && self.arrived.0 > 0 {
            Some(self.reported())
        } else {
            None
        }
    }

    /// Returns the site's directory id, if the site can vote.
    pub(crate) const fn voter_directory(&self) -> Option<u64> {
        self.voter_directory
    }

    /// Returns true if `incarnation` is the site's current one.
    pub(crate) fn writes_as(&self, incarnation: ReplicaId) -> bool {
        self.incarnation == Some(incarnation)
    }

    /// Returns true if `incarnation` belongs to this peer, and not to another process with the same name.
    fn has_incarnation(&self, incarnation: ReplicaId) -> bool {
        self.writes_as(incarnation) || self.linked_as == Some(incarnation)
    }

    /// Returns all changes that the site has reported.
    pub(crate) const fn reported(&self) -> &VersionVector {
        self.progress.version()
    }

    /// Returns the peer's clock at the latest heartbeat whose changes have all arrived here. The peer has hidden all
    /// keys that expired by then.
    pub(crate) const fn time(&self) -> u64 {
        self.time
    }

    /// Returns the site's monotonic clock in the latest heartbeat over this link, or 0.
    pub(crate) const fn arrived(&self) -> MonotonicTime {
        self.arrived
    }

    /// Returns true if the two sites have been in sync at some time since this site's start: a heartbeat has reported
    /// all that this site had at its start, and nothing that this site lacked.
    pub(crate) const fn was_in_sync(&self) -> bool {
        self.was_in_sync
    }

    /// Returns the time at which the latest link ended.
    pub(crate) const fn unlinked_at(&self) -> Option<u64> {
        self.unlinked_at
    }

    /// Returns the site's latest [`Message::Absent`]: its time, and the members without a link to the site, each with
    /// the time since which the site has sent it nothing.
    pub(crate) const fn absent(&self) -> &(u64, BTreeMap<NodeName, u64>) {
        &self.absent
    }

    pub(crate) const fn backlog(&self) -> Backlog {
        self.backlog
    }

    /// Returns true while the site is sent a snapshot instead of frames.
    pub(crate) const fn is_sending_snapshot(&self) -> bool {
        !matches!(self.transfer, Transfer::None)
    }

    /// Marks the site as linked. A site without a cluster is sent a snapshot, unless it uses the shared log.
    fn link(&mut self, hello: &Hello, is_on_shared_log: bool) {
        self.is_linked = true;
        self.is_on_shared_log = is_on_shared_log;
        self.incarnation = Some(hello.incarnation);
        self.linked_as = self.incarnation;
        self.newest_format = hello.formats.1;
        let can_vote = hello.directory != 0 && hello.role == Role::Voter;
        self.voter_directory = can_vote.then_some(hello.directory);
        self.arrived = MonotonicTime::ZERO;
        self.progress.rewind();
        if hello.cluster == 0 && !is_on_shared_log {
            self.transfer = Transfer::Wanted;
        }
    }

    pub(crate) fn unlink(&mut self, time: u64) {
        self.is_linked = false;
        self.unlinked_at = Some(time);
        self.absent = Default::default();
        self.transfer = Transfer::None;
        self.gap = None;
        self.forget_snapshot();
    }

    pub(crate) const fn set_backlog(&mut self, backlog: Backlog) {
        self.backlog = backlog;
    }

    /// Sets [`Self::last_seen`], as if a heartbeat had arrived at `time`.
    pub(crate) const fn mark_alive(&mut self, time: u64) {
        self.last_seen = time;
    }

    /// Discards the peer's report of absent members if its clock has jumped back. Newer reports would seem outdated.
    pub(crate) fn on_clock_reading(&mut self, time: u64) {
        if self.absent.0 > time.saturating_add(MAX_CLOCK_SKEW) {
            self.absent = Default::default();
        }
    }

    /// Stores the content of a [`Message::Absent`], unless a later one is known.
    pub(crate) fn record_absent(&mut self, time: u64, members: &[(&str, u64)]) {
        if self.absent.0 <= time {
            self.absent = (
                time,
                members
                    .iter()
                    .map(|(name, since)| (NodeName::new(name), *since))
                    .collect(),
            );
        }
    }

    /// Receives a heartbeat. `has_ours` is true if it includes what this site had at its start.
    fn receive(&mut self, name: NodeName, heartbeat: Heartbeat, has_ours: bool, cx: &mut Cx<'_>) {
        let Heartbeat {
            incarnation,
            version,
            time,
            sent,
            arrived,
        } = heartbeat;
        self.progress
            .record_version(incarnation, &version, arrived, cx.now.monotonic);

        // A heartbeat can be overtaken by a later one.
        if !self.writes_as(incarnation) || sent >= self.arrived {
            self.last_seen = cx.store.now();
            self.arrived = sent;
            self.incarnation = Some(incarnation);
            // Until the version is here, a later expiry that was set before this time may be missing.
            if cx.store.knows(&version) {
                // Cap the time, because the peer would correct a clock that is further ahead.
                self.time = time.min((cx.now.wall + MAX_CLOCK_SKEW).0);
                self.version = version;
                self.was_in_sync |= has_ours;
                if !cx.replica.is_loading() {
                    let state = if cx.replica.clock().is_wrong(name) {
                        CLOCKS_DIFFER
                    } else {
                        IN_SYNC
                    };
                    cx.show_link_state(name, state);
                }
            }
        }

        // Clients in `WAIT` depend on the confirmed position. A read error is left to the next `send_frames`.
        self.skip_confirmed(cx);
    }

    /// Sends a heartbeat with this site's encoded version. If the site has reported its latest snapshot, this also
    /// confirms the WAL up to the beginning of that snapshot.
    pub(crate) fn send_heartbeat(&mut self, name: NodeName, version: &[u8], cx: &mut Cx<'_>) {
        // After a snapshot, the site writes as a new incarnation, and its progress starts over.
        if let Some(until) = self.snapshot_until
            && self.has_snapshot()
        {
            self.progress.confirm_up_to(until);
        }

        let incarnation = cx.store.id();
        let version = Bytes::new(version);
        let time = cx.store.now();
        let sent = cx.now.monotonic;
        cx.send(
            name,
            &Message::Heartbeat {
                incarnation,
                version,
                time,
                sent,
                arrived: self.arrived,
            },
        );
    }

    /// Sends about `room` bytes of the frames that the site lacks, unless the shared log delivers them. Returns false
    /// if the WAL cannot be read. Begins a snapshot if the WAL cannot supply what the site lacks.
    ///
    /// See [`Sender`] for `sends_group_frames`.
    pub(crate) fn send_frames(
        &mut self,
        name: NodeName,
        room: usize,
        sends_group_frames: bool,
        cx: &mut Cx<'_>,
    ) -> bool {
        let me = cx.name();
        // A voter accepts a proposal only with its causal past, so the frames of authors to which it has no link are
        // relayed at once.
        let urgent: Vec<NodeName> = if cx.store.homes.raft_group().is_some() {
            self.absent.1.keys().copied().collect()
        } else {
            Vec::new()
        };
        let sender = Sender {
            name: me,
            until: cx.sendable_offset(),
            sends_group_frames,
            urgent: &urgent,
        };

        self.is_idle = true;
        if self.is_on_shared_log {
            self.skip_confirmed(cx);
            return true;
        }
        if self.backlog.has_data {
            self.progress.on_queued(cx.now.monotonic);
            return true;
        }

        let mut send = |frame: &Frame| {
            cx.out
                .push(Effect::Send(name, Message::encode_frame(&frame.bytes)));
        };
        let Ok(size) = self
            .progress
            .send_due(cx.wal, sender, cx.now.monotonic, room, &mut send)
        else {
            if self.has_snapshot() && !cx.replica.is_loading() {
                let reason =
                    format!("the log of {me} cannot be read, and {name} lacks a part of it");
                self.begin_snapshot(name, &reason, cx);
            }
            return false;
        };

        self.is_idle = size == 0 && !self.progress.is_reading();
        self.update_confirmed(cx);
        if self.update_gap(cx) {
            let reason = format!("{name} lacks changes that the log of {me} no longer has");
            self.begin_snapshot(name, &reason, cx);
        }
        true
    }

    /// Begins to send a snapshot, and shows both operators the reason.
    pub(crate) fn begin_snapshot(&mut self, name: NodeName, reason: &str, cx: &mut Cx<'_>) {
        let problem = format!("{reason}: it receives a full snapshot");
        cx.send(name, &Message::Problem(&problem));
        cx.show_link_state(name, problem);
        self.transfer = Transfer::Wanted;
        self.gap = None;
        self.is_idle = false;
    }

    /// Sends the next part of the snapshot. The frames since its beginning are sent afterwards, as usual.
    ///
    /// # Errors
    /// This site got a snapshot itself meanwhile. The link ends, and the transfer begins again later.
    pub(crate) fn send_snapshot(
        &mut self,
        to: NodeName,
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
                // The WAL is kept as before: the site may refuse the snapshot, and then needs other frames.
                self.snapshot_version = cx.store.version();
                cx.send(
                    to,
                    &Message::SnapshotHead(Bytes::new(&cx.store.snapshot_head())),
                );
                self.transfer =
                    Transfer::Chunk(Cursor::default(), cx.store.id(), cx.store.flushes());
            }
            Transfer::Chunk(_, source, _) if source != cx.store.id() => {
                return Err(Reason::local(
                    "snapshot transfer aborted: this site is itself loading one",
                ));
            }
            // After a flush, the remaining chunks would belong to a different data set.
            Transfer::Chunk(.., flushes) if flushes != cx.store.flushes() => {
                self.transfer = Transfer::Wanted;
            }
            Transfer::Chunk(from, source, flushes) => {
                let (chunk, next) = cx.store.snapshot_chunk(from, room);
                cx.out.push(Effect::Send(to, Message::encode_chunk(&chunk)));
                self.transfer = next.map_or(Transfer::None, |next| {
                    Transfer::Chunk(next, source, flushes)
                });
                if next.is_none() {
                    cx.send(
                        to,
                        &Message::SnapshotEnd(Bytes::new(&wire::encode(&cx.store.version()))),
                    );
                }
            }
        }
        Ok(())
    }

    /// Stops waiting for the site to confirm a snapshot, so that it gets another if it lacks changes.
    pub(crate) fn forget_snapshot(&mut self) {
        self.snapshot_version = VersionVector::default();
        self.snapshot_until = None;
    }

    /// Advances and returns the first WAL position that must be kept for the site.
    fn update_needed_offset(&mut self, store: &Store) -> WalOffset {
        let (version, known) = self.reached.get_or_insert_with(|| {
            (
                self.progress.version().clone(),
                self.progress.confirmed_offset(),
            )
        });
        if store.knows(version) {
            self.needed = *known;
            self.reached = None;
        }
        self.needed.min(self.confirmed)
    }

    /// Returns true if the site has reported all changes of its latest snapshot, or was sent none.
    fn has_snapshot(&self) -> bool {
        self.reported().includes(&self.snapshot_version)
    }

    /// Tracks for how long the site has lacked changes that the WAL no longer has. Returns true once no third site has
    /// supplied them for [`GAP_TIMEOUT`]. This happens if a forgotten site returns, or starts from an old backup.
    fn update_gap(&mut self, cx: &Cx<'_>) -> bool {
        if cx.replica.is_loading() {
            self.gap.take_if(|since| *since != MonotonicTime::ZERO);
            return false;
        }
        if !self.has_snapshot()
            || !self
                .progress
                .lacks_trimmed_changes(cx.wal, &cx.store.version())
        {
            self.gap = None;
            return false;
        }

        let since = *self.gap.get_or_insert(cx.now.monotonic);
        cx.now.monotonic.since(since) >= GAP_TIMEOUT
    }

    /// Advances the position up to which the site has the WAL.
    fn skip_confirmed(&mut self, cx: &mut Cx<'_>) {
        if self.progress.skip_confirmed(cx.wal).is_ok() {
            self.update_confirmed(cx);
        }
    }

    fn update_confirmed(&mut self, cx: &mut Cx<'_>) {
        if self.confirmed != self.progress.confirmed_offset() {
            self.confirmed = self.progress.confirmed_offset();
            cx.out.push(Effect::Confirmed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestSite, store};
    use crate::{Settings, Wal};

    /// Over a slow link, a joining site dials repeatedly, and has its snapshot before one handshake ends.
    #[test]
    fn a_late_handshake_of_a_joining_site_is_not_a_second_site() {
        let mut paris = TestSite::new("paris");
        let mut tokyo = TestSite::open(
            store("tokyo", 1),
            Settings {
                cluster: None,
                ..Settings::new("tokyo")
            },
            7,
        );
        let late = tokyo.hello(0, Vec::new());
        paris.connect(&mut tokyo);
        for _ in 0..3 {
            paris.tick_towards(&mut tokyo);
            tokyo.tick_towards(&mut paris);
        }
        assert!(
            !paris
                .peer(tokyo.name())
                .unwrap()
                .writes_as(late.incarnation)
        );
        assert_eq!(paris.link(&late), Ok(false));
        assert!(
            paris
                .link(&Hello {
                    incarnation: store("tokyo", 2).id(),
                    ..late
                })
                .is_err()
        );
    }

    /// A flush can arrive after a later heartbeat, and then needs the frames that its author lacked.
    #[test]
    fn the_wal_is_kept_until_all_changes_that_a_peer_has_reported_have_arrived() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        let other = paris.link_to("tokyo", 1);
        paris.cx().commit();
        let end = paris.wal.end();
        paris.receive_heartbeat(
            other,
            &paris.store.version().joined(&tokyo.store.version()),
            1,
        );
        assert_eq!(paris.peer(other.node).unwrap().confirmed_offset(), end);
        assert_eq!(
            paris
                .site
                .peers
                .update_needed_offset(&[], &paris.site.store),
            WalOffset::ZERO
        );
        paris.learn(tokyo.store.take_frames());
        assert_eq!(
            paris
                .site
                .peers
                .update_needed_offset(&[], &paris.site.store),
            end
        );
    }
}
