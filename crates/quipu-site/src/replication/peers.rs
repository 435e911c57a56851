//! The replication state of each *peer*: another site that has been linked since this site's start.
//!
//! [`Peers`] accepts links, and answers questions about all peers, such as how much of the WAL they still need. A
//! [`Peer`] records heartbeats, and sends either frames or a snapshot. In a peer's comments, "the site" is that peer.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{Cursor, ELECTED, Frame, RaftGroupReport, Store, Version};
use serde_bytes::Bytes;

use super::audience::Audience;
use super::heartbeats::{Heartbeat, Heartbeats};
use super::progress::{FrameProgress, Sender};
use super::sync_source::SyncSource;
use crate::protocol::{
    CLOCKS_DIFFER, CatchUp, DELTA_HEARTBEATS, DeltaHeartbeat, EXTENDED_MESSAGES, Effect, Hello,
    IN_SYNC, LinkStatus, MAX_CLOCK_SKEW, Message, MonotonicTime, Reason, Role, WalOffset,
};
use crate::replica::{Cx, Replica, members};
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

/// Time after which a peer that has not repeated its [`Message::Absent`] is linked to all members, in milliseconds.
const ABSENT_TTL: u64 = 1000;

/// The age from which the first frame that a newly linked peer lacks belongs to a backlog, in milliseconds.
const BACKLOG_AGE: u64 = 1000;

/// The members without a link, each with the time since which this site has sent it nothing.
pub type Absences = BTreeMap<NodeName, u64>;

/// The other sites. One that is joining is linked, but not a member yet.
#[derive(Default)]
pub(crate) struct Peers {
    pub(crate) audience: Audience,
    all: BTreeMap<NodeName, Peer>,
    /// The latest known versions of the sites that were forgotten here.
    forgotten: BTreeMap<NodeName, Version>,
    /// This site's version at its start.
    at_start: Version,
    /// True once all members have that version, and the earlier incarnations are folded.
    has_folded: bool,
    /// The wall clock at the first call of [`Peers::begin_absences`], soon after the start.
    started: Option<u64>,
    /// The absences that had begun before the start.
    earlier_absences: Absences,
    source: SyncSource,
    /// The time at which the latest snapshot has arrived. Offers that were made without knowing it are outdated.
    last_snapshot: Option<MonotonicTime>,
    /// The position up to which clients wait for the confirmations of peers.
    awaited: WalOffset,
    /// The peers that wait for the next heartbeat.
    links_to_wake: BTreeSet<NodeName>,
    /// The number of the latest [`Message::ReadKeys`], and that message.
    read_keys: (u64, Vec<u8>),
    /// The wall clock since which no leader of the elected home is known.
    vacant_since: Option<u64>,
}

impl Peers {
    pub(crate) fn new(at_start: Version) -> Self {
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
        self.earlier_absences.remove(&name);
        store.expect_others(true);
        store.peers.set_linked(name.as_str(), true);
        store.directories.set_other(name.as_str(), theirs.directory);
        let is_on_shared_log =
            replica.uses_shared_log() && theirs.address.starts_with(ON_SHARED_LOG);
        self.audience.link(name, newest);
        self.all
            .entry(name)
            .or_default()
            .link(theirs, is_on_shared_log, replica.settings().format);
        Ok(true)
    }

    /// Records the end of a link at a time of the wall clock.
    pub(crate) fn unlink(&mut self, name: NodeName, time: u64) {
        self.audience.unlink(name);
        self.source.end(name);
        self.update(name, |peer| peer.unlink(time));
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
        let Some(peer) = self.all.get_mut(&name) else {
            return;
        };
        if !peer.has_heartbeat || peer.status != heartbeat.status {
            self.links_to_wake.insert(name);
        }
        peer.receive(name, heartbeat, &self.at_start, cx);
    }

    /// Returns the heartbeat that a delta stands for, unless it is outdated or its base is unknown.
    pub(crate) fn decode_heartbeat(
        &mut self,
        name: NodeName,
        delta: &DeltaHeartbeat,
        store: &Store,
    ) -> Option<Heartbeat> {
        self.all
            .get_mut(&name)?
            .heartbeats
            .as_mut()?
            .receive(delta, store)
    }

    /// Sends a peer a heartbeat, if one is due.
    pub(crate) fn send_heartbeat(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        let Some(peer) = self.all.get_mut(&name) else {
            return;
        };

        if let Some(heartbeats) = &mut peer.heartbeats {
            let status = LinkStatus {
                offer: peer.offer,
                request: self.source.request_to(name),
                awaits_confirmation: peer.confirmed < self.awaited,
            };
            return heartbeats.send(name, status, peer.status.awaits_confirmation, cx);
        }

        let version = cx.advance_confirmed_version().encode();
        let heartbeat = Message::Heartbeat {
            incarnation: cx.store.id(),
            version: Bytes::new(&version),
            time: cx.store.now(),
            sent: cx.now.monotonic,
            arrived: peer.arrived,
        };
        cx.send(name, &heartbeat);
    }

    /// Asks the peers to confirm the WAL up to a position without delay.
    pub(crate) fn await_confirmations(&mut self, position: WalOffset) {
        self.awaited = self.awaited.max(position);
    }

    /// Requests the next offer, unless a request is open. With `needs_snapshot`, it asks for a snapshot even if no
    /// peer offers one.
    pub(crate) fn choose_source(&mut self, needs_snapshot: bool, now: MonotonicTime) {
        let offer_of = |(name, peer): (NodeName, &Peer)| {
            let is_current = Some(peer.progress.arrived()) > self.last_snapshot;
            let fallback = (needs_snapshot && peer.makes_offers()).then_some(CatchUp::Snapshot);
            Some((name, peer.status.offer.filter(|_| is_current).or(fallback)?))
        };
        let offers: Vec<_> = self.linked().filter_map(offer_of).collect();
        self.links_to_wake.extend(self.source.choose(&offers, now));
    }

    /// Records that the whole snapshot of a peer has arrived.
    pub(crate) fn record_snapshot(&mut self, name: NodeName, now: MonotonicTime) {
        self.source.end(name);
        self.last_snapshot = Some(now);
        self.links_to_wake.insert(name);
    }

    /// Takes a peer whose link should be filled at once.
    pub(crate) fn take_link_to_wake(&mut self) -> Option<NodeName> {
        self.links_to_wake.pop_first()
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

    /// Returns the first WAL position that a linked site may still need, as of the latest update.
    pub(crate) fn needed_by_linked(&self) -> WalOffset {
        let needed = self
            .linked()
            .map(|(_, peer)| peer.needed.min(peer.confirmed));
        needed.min().unwrap_or(WalOffset::MAX)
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

    /// Returns the members without a link. The first call sets the time for those that were never linked.
    pub(crate) fn absences(&mut self, store: &Store) -> Absences {
        let started = *self.started.get_or_insert(store.now());
        let since = |name| {
            let unlinked = self.get(name).and_then(Peer::unlinked_at);
            let earlier = self.earlier_absences.get(&name).copied();
            unlinked.or(earlier).unwrap_or(started)
        };

        let absent = members::others(store)
            .into_iter()
            .filter(|name| !self.is_linked(*name));
        absent.map(|name| (name, since(name))).collect()
    }

    /// Continues the absences that the data directory has recorded. Call it before the first link.
    pub(crate) fn resume_absences(&mut self, absences: Absences) {
        self.earlier_absences = absences;
    }

    /// Restarts all absences at `time` after a clock jump, because the earlier timestamps are no longer comparable.
    pub(crate) fn restart_absences(&mut self, time: u64) {
        self.started = self.started.map(|_| time);
        self.earlier_absences.clear();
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
    pub(crate) fn versions(&self) -> impl Iterator<Item = &Version> {
        self.all
            .values()
            .map(|peer| &peer.version)
            .chain(self.forgotten.values())
    }

    /// Returns the changes that this site, all `others` and any elected home have seen.
    pub(crate) fn known_by_all(&self, others: &[NodeName], store: &Store) -> Version {
        let version = RaftGroupReport::version(store).unwrap_or_else(|| store.version());
        others.iter().fold(version, |common, name| {
            self.get(*name)
                .map_or_else(Version::default, |peer| common.intersection(&peer.version))
        })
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
    reached: Option<(Version, WalOffset)>,
    /// This site's wall clock at the peer's latest heartbeat.
    last_seen: u64,
    /// The peer's monotonic clock in its latest heartbeat on this link, or 0.
    arrived: MonotonicTime,
    /// The peer's wall clock in the heartbeat that reported `version`.
    time: u64,
    /// The version of the latest heartbeat of which all changes are known here.
    version: Version,
    /// A later version with its time, which replaces the two above once its changes have arrived. While the peer keeps
    /// writing, each of its heartbeats is ahead of its frames.
    next_version: Option<(Version, u64)>,
    /// The state of the link's heartbeats, unless one of the two releases is older than format 8.
    heartbeats: Option<Heartbeats>,
    /// True once a heartbeat has come over this link.
    has_heartbeat: bool,
    /// The offers and requests in the peer's latest heartbeat.
    status: LinkStatus,
    /// The data that this site offers the peer.
    offer: Option<CatchUp>,
    /// The number of the latest request for a snapshot that was served on this link.
    served: u64,
    /// True if the site has linked without any data, and has not been sent any.
    is_empty: bool,
    /// True from the beginning of a link, or the site's latest snapshot, until it lacks only few or recent frames.
    is_catching_up: bool,
    was_in_sync: bool,
    /// True once this site has had all changes of a heartbeat on this link.
    has_caught_up: bool,
    is_idle: bool,
    backlog: Backlog,
    unlinked_at: Option<u64>,
    /// The peer's latest [`Message::Absent`]: its time, and the time since which each member is absent.
    absent: (u64, BTreeMap<NodeName, u64>),
    transfer: Transfer,
    /// The version at which the latest snapshot for the site began. No gap is detected until the site reports it.
    snapshot_version: Version,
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
    pub const fn latest_report(&self) -> Option<&Version> {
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
    pub(crate) const fn reported(&self) -> &Version {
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

    /// Returns true if the sites [were in sync](Self::was_in_sync), and this site has caught up with the peer on their
    /// present link. During an absence, the peer may have dropped frames that this site lacked.
    pub(crate) const fn is_in_sync(&self) -> bool {
        self.was_in_sync && self.has_caught_up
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

    /// Returns true if the two sites send each other snapshots and backlogs only on request.
    pub(crate) const fn makes_offers(&self) -> bool {
        self.heartbeats.is_some()
    }

    /// Marks the site as linked. `format` is the newest one of this site's release.
    fn link(&mut self, hello: &Hello, is_on_shared_log: bool, format: u8) {
        self.is_linked = true;
        self.is_on_shared_log = is_on_shared_log;
        self.incarnation = Some(hello.incarnation);
        self.linked_as = self.incarnation;
        self.newest_format = hello.formats.1;
        let can_vote = hello.directory != 0 && hello.role == Role::Voter;
        self.voter_directory = can_vote.then_some(hello.directory);
        self.arrived = MonotonicTime::ZERO;
        self.progress.rewind();

        self.is_empty = hello.cluster == 0;
        self.is_catching_up = true;
        let has_deltas = self.newest_format.min(format) >= DELTA_HEARTBEATS;
        self.heartbeats = has_deltas.then(|| Heartbeats::new(self.is_empty));
    }

    fn unlink(&mut self, time: u64) {
        self.is_linked = false;
        self.unlinked_at = Some(time);
        self.absent = Default::default();
        self.transfer = Transfer::None;
        self.gap = None;
        self.forget_snapshot();

        self.next_version = None;
        self.heartbeats = None;
        self.has_heartbeat = false;
        self.has_caught_up = false;
        self.status = LinkStatus::default();
        self.served = 0;
    }

    /// Records that a frame has come from the site, which waits for its confirmation.
    pub(crate) const fn record_frame(&mut self) {
        if let Some(heartbeats) = &mut self.heartbeats {
            heartbeats.record_frame();
        }
    }

    /// Makes the next heartbeat due, for tests whose clocks stand still.
    #[cfg(test)]
    pub(crate) fn hasten_heartbeat(&mut self) {
        self.heartbeats.iter_mut().for_each(Heartbeats::hasten);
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

    /// Receives a heartbeat. `at_start` is the version that this site had at its start.
    fn receive(
        &mut self,
        name: NodeName,
        heartbeat: Heartbeat,
        at_start: &Version,
        cx: &mut Cx<'_>,
    ) {
        let Heartbeat {
            incarnation,
            version,
            time,
            sent,
            arrived,
            status,
        } = heartbeat;
        self.progress
            .record_version(incarnation, &version, arrived, cx.now.monotonic);

        if !self.writes_as(incarnation) {
            // The site has loaded a snapshot.
            self.is_empty = false;
            self.is_catching_up = true;
            self.next_version = None;
            self.restart_gap();
        }

        // A heartbeat can be overtaken by a later one.
        let mut is_known = false;
        if !self.writes_as(incarnation) || sent >= self.arrived {
            self.has_heartbeat = true;
            self.last_seen = cx.store.now();
            self.arrived = sent;
            self.incarnation = Some(incarnation);
            self.status = status;

            // Cap the time, because the peer would correct a clock that is further ahead.
            let time = time.min((cx.now.wall + MAX_CLOCK_SKEW).0);
            is_known = self.advance_version(version, time, cx.store);
        }

        // Clients in `WAIT` depend on the confirmed position. A read error is left to the next `send_frames`.
        self.skip_confirmed(cx);
        if !is_known {
            return;
        }

        self.has_caught_up = true;
        self.was_in_sync = self.was_in_sync || self.version.includes(at_start);
        let needs_snapshot = self.confirmed < cx.wal.begin();
        if !needs_snapshot && !cx.replica.is_loading() {
            let state = if cx.replica.clock().is_wrong(name) {
                CLOCKS_DIFFER
            } else {
                IN_SYNC
            };
            cx.show_link_state(name, state);
        }
    }

    /// Adopts the version and the time of the latest heartbeat whose changes have all arrived. Returns false if there
    /// is no new one.
    fn advance_version(&mut self, version: Version, time: u64, store: &Store) -> bool {
        // Until the version is here, a later expiry that was set before this time may be missing.
        if store.knows(&version) {
            (self.version, self.time) = (version, time);
            self.next_version = None;
            return true;
        }

        let reached = self
            .next_version
            .take_if(|(earlier, _)| store.knows(earlier));
        self.next_version.get_or_insert((version, time));
        let Some((earlier, earlier_time)) = reached else {
            return false;
        };
        // The peer's clock may have been set back since.
        (self.version, self.time) = (earlier, earlier_time.min(time));
        true
    }

    /// Determines what the site needs to catch up, and begins a snapshot if it has requested one. An older release
    /// makes no requests, and is sent its snapshot at once.
    pub(crate) fn update_offer(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        self.offer = None;
        if self.is_sending_snapshot() {
            return;
        }

        // After a snapshot, the site writes as a new incarnation, and its progress starts over.
        if let Some(until) = self.snapshot_until
            && self.has_snapshot()
        {
            self.progress.confirm_up_to(until);
        }
        if self.is_on_shared_log {
            return;
        }

        self.skip_confirmed(cx);
        let needs_snapshot = self.is_empty || self.has_heartbeat && self.update_gap(cx);
        let request = match self.status.request {
            Some((CatchUp::Snapshot, number)) if number > self.served => Some(number),
            _ => None,
        };

        if cx.replica.is_loading() || !needs_snapshot && request.is_none() {
            self.offer = self.update_backlog(cx).then_some(CatchUp::Frames);
        } else if request.is_none() && self.makes_offers() {
            self.offer = Some(CatchUp::Snapshot);
        } else {
            self.served = request.unwrap_or(self.served);
            if std::mem::take(&mut self.is_empty) {
                self.transfer = Transfer::Wanted;
            } else {
                let me = cx.name();
                let reason = format!("{name} lacks changes that the log of {me} no longer has");
                self.begin_snapshot(name, &reason, cx);
            }
        }
    }

    /// Returns true while the site is catching up, and lacks many old frames that it can apply.
    fn update_backlog(&mut self, cx: &Cx<'_>) -> bool {
        let is_candidate =
            self.is_catching_up && self.makes_offers() && self.has_heartbeat && !self.is_empty;
        if !is_candidate || self.lacks_trimmed_changes(cx) {
            return false;
        }

        let size = cx.wal.end().since(self.progress.confirmed_offset());
        let is_recent =
            |since| since != MonotonicTime::ZERO && cx.now.monotonic.since(since) < BACKLOG_AGE;
        self.is_catching_up = size > cx.replica.settings().chunk as u64
            && !self.progress.missing_since().is_some_and(is_recent);
        self.is_catching_up
    }

    /// Returns false while frames would be wasted: it is not known which ones the site lacks, it could not apply them,
    /// or it gets them from another peer.
    fn wants_frames(&self) -> bool {
        if !self.makes_offers() {
            return true;
        }

        let can_apply = self.has_heartbeat
            && !self.is_empty
            && self.gap.is_none_or(|since| since == MonotonicTime::ZERO);
        can_apply
            && match self.status.request {
                Some((requested, _)) => requested == CatchUp::Frames,
                None => self.offer.is_none(),
            }
    }

    /// Sends about `room` bytes of the frames that the site lacks, unless the shared log delivers them. Returns false,
    /// and begins a snapshot, if the WAL cannot be read.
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
        let is_current = self.time < self.absent.0.saturating_add(ABSENT_TTL);
        let urgent: Vec<NodeName> = if is_current && cx.store.homes.raft_group().is_some() {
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
        if !self.wants_frames() {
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
                        &Message::SnapshotEnd(Bytes::new(&cx.store.version().encode())),
                    );
                }
            }
        }
        Ok(())
    }

    /// Stops waiting for the site to confirm a snapshot, so that it gets another if it lacks changes.
    pub(crate) fn forget_snapshot(&mut self) {
        self.snapshot_version = Version::default();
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
    /// supplied them for [`GAP_TIMEOUT`]. This happens if a site returns after a long time, or from an old backup.
    fn update_gap(&mut self, cx: &Cx<'_>) -> bool {
        if cx.replica.is_loading() {
            self.restart_gap();
            return false;
        }
        if !self.has_snapshot() || !self.lacks_trimmed_changes(cx) {
            self.gap = None;
            return false;
        }

        let since = *self.gap.get_or_insert(cx.now.monotonic);
        cx.now.monotonic.since(since) >= GAP_TIMEOUT
    }

    /// Lets the wait for a third site begin anew, unless it is to be skipped.
    fn restart_gap(&mut self) {
        self.gap.take_if(|since| *since != MonotonicTime::ZERO);
    }

    fn lacks_trimmed_changes(&self, cx: &Cx<'_>) -> bool {
        self.progress
            .lacks_trimmed_changes(cx.wal, &cx.store.version())
    }

    /// Advances the position up to which the site has the WAL.
    fn skip_confirmed(&mut self, cx: &mut Cx<'_>) {
        if self.progress.skip_confirmed(cx.wal).is_ok() {
            self.update_confirmed(cx);
        }
    }

    fn update_confirmed(&mut self, cx: &mut Cx<'_>) {
        // The progress skips the trimmed frames, but `WAIT` must not count a site that lacks them.
        if self.confirmed < cx.wal.begin()
            && (!self.has_heartbeat || self.lacks_trimmed_changes(cx))
        {
            return;
        }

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
