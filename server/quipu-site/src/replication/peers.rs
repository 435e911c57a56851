//! All *peers*: the other sites that have been linked since this site's start.
//!
//! [`Peers`] accepts links, and answers questions about all peers, such as how much of the WAL they still need.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use quipu_store::{ELECTED, RaftGroupReport, Standing, Store, Version};
use serde_bytes::Bytes;

use super::audience::Audience;
use super::heartbeats::Heartbeat;
use super::intents::Intents;
use super::peer::Peer;
use super::sync_source::SyncSource;
use crate::protocol::{
    CatchUp, DeltaHeartbeat, Effect, Hello, Intent, Message, MonotonicTime, Reason, TransferId,
    TransferStatus, WalOffset,
};
use crate::replica::{Cx, Replica, admission, members};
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

/// Time for which a site that has begun to join may still become a member, in milliseconds.
pub(crate) const JOIN_TIMEOUT: u64 = 3_600_000;

/// The members without a link, each with the time since which this site has sent it nothing.
pub type Absences = BTreeMap<NodeName, u64>;

/// The other sites. One that is joining is linked, but not a member yet.
#[derive(Default)]
pub(crate) struct Peers {
    pub(crate) audience: Audience,
    pub(crate) intents: Intents,
    /// The sites that should take over this site's homes and stocks, if they can.
    pub(crate) successors: Vec<NodeName>,
    all: BTreeMap<NodeName, Peer>,
    /// The sites that were forgotten here.
    forgotten: BTreeMap<NodeName, ForgottenPeer>,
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

/// The last that is known of a forgotten site.
struct ForgottenPeer {
    version: Version,
    /// The changes that it had on disk, if it was linked since this site's start.
    durable: Option<Version>,
}

impl Peers {
    pub(crate) fn new(at_start: Version) -> Self {
        Self {
            at_start,
            ..Self::default()
        }
    }

    /// Chooses the site that takes over from this one. Preferred successors come first, and then the site that has
    /// confirmed most of the WAL.
    pub(crate) fn choose_successor(
        &self,
        eligible: impl Iterator<Item = NodeName>,
    ) -> Option<NodeName> {
        eligible.max_by_key(|site| {
            (
                self.successors.contains(site),
                self.get(*site).map(Peer::confirmed_offset),
            )
        })
    }

    /// Begins a link, unless there is one. Returns true if it is new.
    ///
    /// Fails if the other site's name is in use or collides with another, if it belongs to another cluster or cannot
    /// read this cluster's format, if it was forgotten too long ago, or if both sites are waiting for a snapshot.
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

        replica.admission.check(store)?;
        if theirs.cluster == 0 && replica.may_write() {
            store.reuse_name(name);
            if store.is_refused(name) {
                // The new site has data before it is a member, and may need another link by then.
                store.set_standing(name, Some(Standing::Forgotten(store.now())));
            }
        }
        admission::check_peer(store, name)?;

        self.forgotten.remove(&name);
        self.earlier_absences.remove(&name);
        store.expect_others(true);
        store.peers.set_linked(name.as_str(), true);
        store.directories.set_other(name.as_str(), theirs.directory);
        let is_on_shared_log =
            replica.uses_shared_log() && theirs.address.starts_with(ON_SHARED_LOG);
        self.audience.link(name);
        self.intents.link(name);
        self.all
            .entry(name)
            .or_default()
            .link(theirs, is_on_shared_log);
        Ok(true)
    }

    /// Records the end of a link at a time of the wall clock.
    pub(crate) fn unlink(&mut self, name: NodeName, time: u64) {
        self.audience.unlink(name);
        self.intents.unlink(name);
        self.source.end(name);
        self.update(name, |peer| peer.unlink(time));
    }

    /// Drops the state of a site that is no longer a member. Only its versions are kept.
    pub(crate) fn forget(&mut self, name: NodeName) {
        let peer = self.all.remove(&name);
        let (version, durable) = peer.map(|peer| (peer.version, peer.durable)).unzip();
        let version = version.unwrap_or_default();
        self.forgotten
            .insert(name, ForgottenPeer { version, durable });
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
        if peer.status() != Some(heartbeat.status) {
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
        if let Some(peer) = self.all.get_mut(&name) {
            peer.send_heartbeat(name, self.source.request_to(name), self.awaited, cx);
        }
    }

    /// Announces this site's intent to all peers without delay.
    pub(crate) fn announce(&mut self, intent: Intent) {
        self.intents.announce(intent);
        let linked: Vec<_> = self.linked_names().collect();
        self.links_to_wake.extend(linked);
    }

    /// Asks the peers to confirm the WAL up to a position without delay.
    pub(crate) fn await_confirmations(&mut self, position: WalOffset) {
        self.awaited = self.awaited.max(position);
    }

    /// Requests the next offer, unless a request is open. With `needs_snapshot`, it asks for a snapshot even if no
    /// peer offers one. The snapshots that the `diverged` peers offer would be refused.
    pub(crate) fn choose_source(
        &mut self,
        needs_snapshot: bool,
        diverged: &[NodeName],
        now: MonotonicTime,
    ) {
        let offer_of = |(name, peer): (NodeName, &Peer)| {
            let fallback = needs_snapshot.then_some(CatchUp::Snapshot);
            let is_useful =
                |offer: &CatchUp| *offer == CatchUp::Frames || !diverged.contains(&name);
            let offer = peer.offer_since(self.last_snapshot).filter(is_useful);
            Some((name, offer.or(fallback)?))
        };
        let offers: Vec<_> = self.linked().filter_map(offer_of).collect();
        self.links_to_wake.extend(self.source.choose(&offers, now));
    }

    /// Records that the transfer of a peer's snapshot is over.
    pub(crate) fn record_snapshot(&mut self, name: NodeName, now: MonotonicTime) {
        self.source.end(name);
        self.last_snapshot = Some(now);
        self.links_to_wake.insert(name);
    }

    /// Reports to the sender of a snapshot at once. Returns false if no link can take the report.
    pub(crate) fn send_transfer_status(
        &mut self,
        name: NodeName,
        id: TransferId,
        status: TransferStatus,
        cx: &mut Cx<'_>,
    ) -> bool {
        let can_send = self.is_linked(name);
        if can_send {
            cx.send(name, &Message::Transfer(id, status));
            self.links_to_wake.insert(name);
        }
        can_send
    }

    /// Handles a report from the receiver of a snapshot.
    pub(crate) fn receive_transfer_status(
        &mut self,
        name: NodeName,
        id: TransferId,
        status: TransferStatus,
        cx: &mut Cx<'_>,
    ) {
        if let Some(peer) = self.all.get_mut(&name).filter(|peer| peer.is_linked()) {
            peer.receive_transfer_status(name, id, status, cx);
            if peer.is_idle() {
                self.links_to_wake.insert(name);
            }
        }
    }

    /// Drops the interrupted transfers that can no longer resume. Call it at each tick.
    pub(crate) fn expire_transfers(&mut self, now: MonotonicTime) {
        for peer in self.all.values_mut() {
            peer.expire_transfer(now);
        }
    }

    /// Returns the memory of the snapshot records that peers have not acknowledged, in bytes.
    pub(crate) fn transfer_memory(&self) -> usize {
        self.all.values().map(Peer::transfer_memory).sum()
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

        if peer.read_keys != *number {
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
            if peer.is_expected() || members.contains(name) {
                needed = needed.min(peer.update_needed_offset(store));
            }
        }
        needed
    }

    /// Returns the first WAL position that a linked site may still need, as of the latest update. A site whose link has
    /// broken while it caught up from a snapshot counts as linked for a while.
    pub(crate) fn needed_by_linked(&self) -> WalOffset {
        let expected = self.all.values().filter(|peer| peer.is_expected());
        let needed = expected.map(Peer::needed_offset);
        needed.min().unwrap_or(WalOffset::MAX)
    }

    /// Returns the WAL position before which all linked sites have every frame.
    pub(crate) fn confirmed_by_linked(&self) -> WalOffset {
        let confirmed = self.linked().map(|(_, peer)| peer.confirmed_offset());
        confirmed.min().unwrap_or(WalOffset::MAX)
    }

    /// Lets the store fold the increments of this site's earlier incarnations, once all members have them on disk. A site
    /// without peers never folds: it could be a copy of another such site, and both would fold the same increments.
    /// A forgotten site must have them too, because it could otherwise remove only some of the increments.
    pub(crate) fn fold_incarnations(&mut self, others: &[NodeName], store: &mut Store) {
        if !self.has_folded
            && !others.is_empty()
            && others.iter().all(|name| self.was_in_sync(*name))
            && self.known_by_all(others, store).includes(&self.at_start)
        {
            let foldable = store.seen_by_former_members(others, &self.at_start);
            self.has_folded = foldable.includes(&self.at_start);
            store.fold_previous_incarnations(&foldable);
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
        self.all.values_mut().for_each(Peer::hasten_snapshot);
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

    /// Like [`Self::is_first_on_shared_log`], without the sites that have reported that they lack the WAL before
    /// `position`.
    pub(crate) fn is_first_with_frames(&self, me: NodeName, position: WalOffset) -> bool {
        self.linked().all(|(name, peer)| {
            let is_behind = peer.has_heartbeat() && peer.confirmed_offset() < position;
            !peer.is_on_shared_log || name > me || is_behind
        })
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
            .chain(self.forgotten.values().map(|peer| &peer.version))
    }

    /// Like [`Self::versions`], without the sites that have handed everything over before their removal, or are expelled.
    pub(crate) fn awaited_versions(&self, store: &Store) -> Vec<&Version> {
        let is_gone = |name| {
            matches!(
                store.standing(name),
                Some(Standing::Retired(_) | Standing::Expelled)
            )
        };
        let known = self.all.iter().map(|(name, peer)| (name, &peer.version));
        let forgotten = self.forgotten.iter();
        known
            .chain(forgotten.map(|(name, peer)| (name, &peer.version)))
            .filter(|(name, _)| self.is_linked(**name) || !is_gone(**name))
            .map(|(_, version)| version)
            .collect()
    }

    /// Recomputes the changes that this site and each peer have on disk. Call it at each tick.
    pub(crate) fn update_durable(&mut self, store: &Store, replica: &Replica) {
        for (name, peer) in &mut self.all {
            peer.update_durable(*name, store, replica.on_disk().version());
        }
    }

    /// Returns the changes that a running incarnation has on disk. This site has all that it had at that point.
    pub(crate) fn version_of(&self, incarnation: ReplicaId) -> Option<&Version> {
        let peer = self.get(incarnation.node)?;
        peer.writes_as(incarnation).then_some(&peer.durable)
    }

    /// Returns the changes that this site, all `others` and any elected home have on disk. No later change can be
    /// concurrent with these, so their metadata can go.
    pub(crate) fn known_by_all(&self, others: &[NodeName], store: &Store) -> Version {
        self.common_version(others, store, |peer| &peer.durable)
    }

    /// Like [`Self::known_by_all`], with the changes that a power cut can still take back.
    pub(crate) fn confirmed_by_all(&self, others: &[NodeName], store: &Store) -> Version {
        self.common_version(others, store, Peer::version)
    }

    /// Returns the changes that all `others` and the known ones of the `former` members have on disk, or `None` if there
    /// are no such sites.
    pub(crate) fn on_all_disks(&self, others: &[NodeName], former: &[NodeName]) -> Option<Version> {
        let durable = |name: &NodeName| match self.get(*name) {
            Some(peer) => Some(peer.durable.clone()),
            None => self.forgotten.get(name)?.durable.clone(),
        };
        let members = others.iter().map(|name| durable(name).unwrap_or_default());
        members
            .chain(former.iter().filter_map(durable))
            .reduce(|common, version| common.intersection(&version))
    }

    fn common_version(
        &self,
        others: &[NodeName],
        store: &Store,
        version_of: fn(&Peer) -> &Version,
    ) -> Version {
        let version = RaftGroupReport::version(store).unwrap_or_else(|| store.version());
        others.iter().fold(version, |common, name| {
            self.get(*name).map_or_else(Version::default, |peer| {
                common.intersection(version_of(peer))
            })
        })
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
        for _ in 0..4 {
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

    /// After a power cut, the peer would need these frames again.
    #[test]
    fn the_wal_is_kept_until_a_peer_has_it_on_disk() {
        let mut paris = TestSite::new("paris");
        let tokyo = paris.link_to("tokyo", 1);
        paris.cx().commit();
        let (version, end) = (paris.store.version(), paris.wal.end());
        let needed = |paris: &mut TestSite| {
            let site = &mut *paris.site;
            site.peers.update_needed_offset(&[], &site.store)
        };

        let heartbeat = DeltaHeartbeat::of_version(tokyo, &version, 1, MonotonicTime::ZERO);
        paris.receive("tokyo", &[Message::DeltaHeartbeat(heartbeat).encode()]);
        assert_eq!(paris.peer(tokyo.node).unwrap().confirmed_offset(), end);
        assert_eq!(needed(&mut paris), WalOffset::ZERO);

        paris.receive_heartbeat(tokyo, &version, 1);
        assert_eq!(needed(&mut paris), end);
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
