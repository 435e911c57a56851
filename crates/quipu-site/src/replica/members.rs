//! The sites of the cluster: their names and addresses. They are a hash under a reserved key, so that all sites share
//! them. The empty name holds the cluster's number, and names that begin with a zero byte belong to the store.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{HOMES, RESERVED, Replies, Reply, lean};

use crate::Site;
use crate::replication::peer::Peer;
use crate::shared_log::ON_SHARED_LOG;

impl Site {
    /// Returns all sites of the cluster with their addresses.
    pub fn members(&mut self) -> BTreeMap<String, String> {
        let Reply::Array(parts) = self.call(&[b"HGETALL", RESERVED]) else { return BTreeMap::new() };
        let text = |part: &Reply| match part {
            Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            _ => String::new(),
        };
        let pairs = parts.as_chunks::<2>().0.iter().map(|[name, address]| (text(name), text(address)));
        lean::collect(pairs.filter(|(name, _)| !name.is_empty() && !name.starts_with('\0')))
    }

    /// Returns the members that use the same shared log as this site.
    pub(crate) fn members_on_shared_log(&mut self) -> Vec<NodeName> {
        if self.shared_log.is_none() {
            return Vec::new();
        }
        let members = self.members().into_iter().filter(|(_, address)| address.starts_with(ON_SHARED_LOG));
        members.map(|(name, _)| NodeName::new(&name)).collect()
    }

    /// Returns the cluster's number, or 0 if the site has not joined one.
    pub fn cluster(&mut self) -> u64 {
        self.field(b"").and_then(|number| String::from_utf8_lossy(&number).parse().ok()).unwrap_or(0)
    }

    /// Creates a cluster of one site.
    pub(crate) fn found(&mut self, number: u64) {
        self.call(&[b"HSET", RESERVED, b"", number.to_string().as_bytes()]);
    }

    /// Makes this site the home of the cluster that it has just founded, unless that must remain readable for an older release.
    pub(crate) fn settle(&mut self) {
        if self.settings.format >= HOMES {
            self.store.write_format(self.settings.format);
            self.store.set_home(b"", self.name().as_str(), false);
        }
    }

    /// Moves the homes of a site here that is gone.
    fn take_homes(&mut self, of: &str) {
        let homes = self.store.homes().iter().filter(|(_, home)| home.site == of);
        for prefix in homes.map(|(prefix, _)| prefix.clone()).collect::<Vec<_>>() {
            self.store.set_home(&prefix, self.name().as_str(), true);
        }
    }

    /// Leaves the cluster and founds a new one of only this site. The sites of the old one refuse links to it.
    pub fn leave(&mut self, number: u64) {
        let others: Vec<String> =
            self.members().into_keys().filter(|name| name != self.name().as_str()).collect();
        for name in others {
            self.take_homes(&name);
            self.call(&[b"HDEL", RESERVED, name.as_bytes()]);
        }
        self.found(number);
        self.store.note_restored();
        // After damage to the earlier WAL, the site would be one of the old cluster again, and nobody would send what it lacks.
        self.snapshots.want();
    }

    /// Writes this site's address into the list of members, unless it is already there. Others may have forgotten the site
    /// while it was away.
    pub(crate) fn introduce(&mut self) {
        if self.only_reads() || self.is_clock_unverified() {
            return;
        }
        let (name, address) = (self.name(), self.settings.address.clone());
        if self.field(name.as_str().as_bytes()).as_deref() != Some(address.as_bytes()) {
            self.call(&[b"HSET", RESERVED, name.as_str().as_bytes(), address.as_bytes()]);
        }
    }

    /// Removes a site from the members, so that the WAL is no longer kept for it. Returns false if it is none.
    ///
    /// # Errors
    /// The reason for which the site cannot be removed.
    pub fn forget(&mut self, name: &str) -> Result<bool, &'static str> {
        // The list of members has long names in their short form.
        let peer = NodeName::new(name);
        let name = peer.as_str();
        if self.only_reads() {
            return Err("this site is read-only: ask another one");
        }
        if peer == self.name() {
            return Err("a site cannot forget itself: ask another one");
        }
        if self.peers.get(&peer).is_some_and(Peer::is_linked) {
            return Err("this site is linked: stop it first");
        }
        let is_known = self.members().contains_key(name);
        if is_known {
            self.take_homes(name);
            self.call(&[b"HDEL", RESERVED, name.as_bytes()]);
            let version = self.peers.remove(&peer).map(|peer| peer.version).unwrap_or_default();
            self.forgotten.insert(peer, version);
        }
        Ok(is_known)
    }

    fn field(&mut self, field: &[u8]) -> Option<Vec<u8>> {
        match self.call(&[b"HGET", RESERVED, field]) {
            Reply::Bulk(value) => Some(value),
            _ => None,
        }
    }

    pub(crate) fn call(&mut self, args: &[&[u8]]) -> Reply {
        let mut replies = Replies::default();
        self.store.execute(args, &mut replies);
        replies.take().pop().unwrap_or(Reply::Null)
    }
}
