//! All other sites that were linked since the start.

use std::collections::BTreeMap;

use quipu_crdt::{Lattice, NodeName, VersionVector};
use quipu_store::Store;
use serde_bytes::Bytes;

use super::peer::{Heartbeat, Peer};
use crate::protocol::{EXTENDED_MESSAGES, Effect, Hello, Message, Reason};
use crate::replica::{Cx, Replica, members, version_up_to};
use crate::settings::ON_SHARED_LOG;

/// Time without a heartbeat after which a site counts as unreachable, in milliseconds.
pub(crate) const MAX_SILENCE: u64 = 2000;

/// The other sites. One that is joining is linked, but no member yet.
#[derive(Default)]
pub(crate) struct Peers {
    all: BTreeMap<NodeName, Peer>,
    /// The latest known versions of the sites that were forgotten here.
    forgotten: BTreeMap<NodeName, VersionVector>,
    /// This site's version at its start, until all members have it.
    at_start: Option<VersionVector>,
    /// The wall clock soon after the start.
    started: Option<u64>,
    /// The number of the latest [`Message::ReadKeys`], and that message.
    read_keys: (u64, Vec<u8>),
}

impl Peers {
    pub(crate) fn new(at_start: VersionVector) -> Self {
        Self { at_start: Some(at_start), ..Self::default() }
    }

    /// Begins a link, unless there is one. Returns true if it is new.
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
        if name == me || self.get_linked(name).is_some_and(|peer| !peer.writes_as(theirs.incarnation)) {
            return refused(&format!("two sites have the name {name}: give each its own with --site"));
        }
        if theirs.cluster != 0 && ![0, theirs.cluster].contains(&members::cluster(store)) {
            return refused(
                "the sites belong to different clusters: start one with an empty data directory to join the other",
            );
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
            return refused("both sites are waiting for a snapshot");
        }
        if self.is_linked(name) {
            return Ok(false);
        }
        self.forgotten.remove(&name);
        store.peers.note_linked(name.as_str(), true);
        store.directories.note_other(name.as_str(), theirs.directory);
        let is_on_shared_log = replica.uses_shared_log() && theirs.address.starts_with(ON_SHARED_LOG);
        self.all.entry(name).or_default().link(theirs, is_on_shared_log);
        Ok(true)
    }

    /// Drops the state of a site that is no member any more.
    pub(crate) fn forget(&mut self, name: NodeName) {
        let version = self.all.remove(&name).map(|peer| peer.version().clone());
        self.forgotten.insert(name, version.unwrap_or_default());
    }

    pub(crate) fn receive_heartbeat(&mut self, name: NodeName, heartbeat: Heartbeat, cx: &mut Cx<'_>) {
        let has_ours = self.at_start.as_ref().is_some_and(|at_start| heartbeat.version.includes(at_start));
        if let Some(peer) = self.all.get_mut(&name) {
            peer.receive(name, heartbeat, has_ours, cx);
        }
    }

    /// Makes the next message about keys that were read here. Links take it when they have room.
    pub(crate) fn collect_read_keys(&mut self, store: &mut Store) {
        let keys = store.keys.take_read();
        if !keys.is_empty() {
            let keys = keys.iter().map(|(key, count)| (Bytes::new(key), *count)).collect();
            self.read_keys = (self.read_keys.0 + 1, Message::ReadKeys(keys).encode());
        }
    }

    /// Sends the latest message about keys that were read here, unless the site has it.
    pub(crate) fn send_read_keys(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        let (number, message) = &self.read_keys;
        let peer = self.all.get_mut(&name).filter(|peer| peer.reads() >= EXTENDED_MESSAGES);
        if peer.is_some_and(|peer| peer.note_read_keys(*number)) {
            cx.out.push(Effect::Send(name, message.clone()));
        }
    }

    /// Returns the first position of the WAL that a linked site or one of these members can need.
    pub(crate) fn needed(&mut self, members: &[NodeName], store: &Store) -> u64 {
        let has_stranger = members.iter().any(|name| !self.all.contains_key(name));
        let peers = self.all.iter_mut().filter(|(name, peer)| peer.is_linked() || members.contains(name));
        peers.map(|(_, peer)| peer.needed(store)).fold(if has_stranger { 0 } else { u64::MAX }, u64::min)
    }

    /// Lets the store fold the increments of this site's earlier incarnations, once all members have them. A site without others
    /// could be a copy of another such site, and both would fold the same increments.
    pub(crate) fn fold_incarnations(&mut self, others: &[NodeName], store: &mut Store) {
        if !others.is_empty()
            && others.iter().all(|name| self.was_in_sync(*name))
            && let Some(at_start) = self.at_start.take()
        {
            store.fold_earlier_incarnations(&at_start);
        }
    }

    /// Returns the time since which the members that were never linked are absent. The first call sets it.
    pub(crate) fn begin_absences(&mut self, time: u64) -> u64 {
        *self.started.get_or_insert(time)
    }

    /// Lets the absence of members begin at this time, because earlier times are from another clock.
    pub(crate) fn restart_absences(&mut self, time: u64) {
        self.started = self.started.map(|_| time);
        self.all.values_mut().for_each(|peer| peer.restart_absence(time));
    }

    pub(crate) fn get_mut(&mut self, name: NodeName) -> Option<&mut Peer> {
        self.all.get_mut(&name)
    }

    /// Changes a peer, if it is known.
    pub(crate) fn update(&mut self, name: NodeName, change: impl FnOnce(&mut Peer)) {
        self.all.entry(name).and_modify(change);
    }

    pub(crate) fn update_all(&mut self, change: fn(&mut Peer)) {
        self.all.values_mut().for_each(change);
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

    /// Returns the names of the linked sites that read a format.
    pub(crate) fn reading(&self, format: u8) -> impl Iterator<Item = NodeName> {
        self.linked().filter(move |(_, peer)| peer.reads() >= format).map(|(name, _)| name)
    }

    /// Returns these members, and then the sites that are joining.
    pub(crate) fn with_joining(&self, members: &[NodeName]) -> impl Iterator<Item = NodeName> {
        members.iter().copied().chain(self.linked_names().filter(|name| !members.contains(name)))
    }

    /// Returns the wall clock soon after the start, once it is known.
    pub(crate) const fn started(&self) -> Option<u64> {
        self.started
    }

    /// Returns the time since the latest sign of a site in milliseconds, or `None` if it is neither this one nor linked.
    pub(crate) fn silence_of(&self, site: &str, store: &Store) -> Option<u64> {
        if site == store.id().node.as_str() {
            return Some(0);
        }
        Some(store.now().saturating_sub(self.get_linked(NodeName::new(site))?.heard()))
    }

    pub(crate) fn is_reachable(&self, site: &str, store: &Store) -> bool {
        self.silence_of(site, store).is_some_and(|silence| silence < MAX_SILENCE)
    }

    /// Returns the versions of all sites, including the forgotten ones.
    pub(crate) fn versions(&self) -> impl Iterator<Item = &VersionVector> {
        self.all.values().map(Peer::version).chain(self.forgotten.values())
    }

    /// Returns the changes that this site and all these others have.
    pub(crate) fn known_by_all(&self, others: &[NodeName], store: &Store) -> VersionVector {
        let mut common = VersionVector::default();
        for (incarnation, number) in store.version().iter() {
            let known =
                others.iter().map(|name| self.get(*name).map_or(0, |peer| peer.version().of(incarnation)));
            common.join(&version_up_to(incarnation, known.fold(number, u64::min)));
        }
        common
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Wal;
    use crate::testing::Host;

    /// The site can have flushed before it received a frame. Its flush can arrive after its heartbeat, and then needs the frame.
    #[test]
    fn the_wal_is_kept_until_all_that_a_site_had_is_here() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(Host::new);
        let other = paris.link_to("tokyo", 1);
        paris.cx().commit();
        let end = paris.wal.end();
        paris.hear(other, &paris.store.version().joined(&tokyo.store.version()), 1);
        assert_eq!(paris.peer(other.node).unwrap().known(), end);
        assert_eq!(paris.site.peers.needed(&[], &paris.site.store), 0);
        paris.learn(tokyo.store.take_frames());
        assert_eq!(paris.site.peers.needed(&[], &paris.site.store), end);
    }
}
