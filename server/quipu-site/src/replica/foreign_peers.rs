//! The listed peers that belong to another cluster.
//!
//! Sites with one list of peers are meant to be one cluster, and their clients use them interchangeably. If they form
//! several clusters, each would grant the same lock. A site is therefore *outnumbered*, and decides nothing, unless its
//! own cluster has more servers than there are such peers. One stray server thus stops itself, but not a healthy majority.
//!
//! A peer counts until it answers otherwise, so a partition does not let an outnumbered site decide again.
//!
//! A site without peers can have lost its data while no member could reach it. It is outnumbered if more servers of other
//! clusters dial it than its own cluster has. A single one can be a stray server that lists it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_store::Store;

use super::members;
use crate::protocol::Hello;

/// The maximum number of remembered callers.
const MAX_CALLERS: usize = 64;

/// The servers of other clusters that have answered this site since its start.
#[derive(Default)]
pub(crate) struct ForeignPeers {
    /// The number of the cluster and the name of the site at each address.
    by_address: BTreeMap<String, (u64, String)>,
    /// The addresses of such servers that have dialled this site, if it has no peers.
    callers: BTreeSet<String>,
    is_outnumbered: bool,
}

impl ForeignPeers {
    /// Records the hello of the authenticated server at an address that this site has dialled.
    pub(crate) fn on_answer(&mut self, address: &str, theirs: &Hello, store: &Store) {
        let ours = members::cluster(store);
        if ours != 0 && ![0, ours].contains(&theirs.cluster) {
            let server = (theirs.cluster, theirs.site.clone());
            self.by_address.insert(address.to_owned(), server);
        } else {
            self.by_address.remove(address);
        }
    }

    /// Records the hello of an authenticated server that has dialled this site, which has no peers.
    pub(crate) fn on_call(&mut self, theirs: &Hello, store: &Store) {
        let is_foreign = ![0, members::cluster(store)].contains(&theirs.cluster);
        if is_foreign && self.callers.len() < MAX_CALLERS {
            self.callers.insert(theirs.address.clone());
        }
    }

    /// Records a new link. Its other end has joined this cluster, and is no longer dialled.
    pub(crate) fn on_link(&mut self, theirs: &Hello) {
        self.by_address.remove(&theirs.address);
        self.callers.remove(&theirs.address);
    }

    /// Decides whether the site is outnumbered. `peers` are the addresses in its settings.
    pub(crate) fn update(&mut self, peers: &[String], store: &Store) {
        let listed = peers.iter().filter_map(|peer| self.by_address.get(peer));
        // One server can be listed under several addresses.
        let foreign = listed.collect::<BTreeSet<_>>().len();
        let own = || self.count_own_servers(store);
        self.is_outnumbered = foreign > 0 && foreign >= own()
            || !self.callers.is_empty() && self.callers.len() > own();
    }

    /// Returns the addresses of the callers, if they outnumber this site.
    pub(crate) fn callers(&self) -> impl Iterator<Item = &str> {
        let callers = self.callers.iter().map(String::as_str);
        callers.filter(|_| self.is_outnumbered)
    }

    pub(crate) const fn is_outnumbered(&self) -> bool {
        self.is_outnumbered
    }

    pub(crate) fn contains(&self, address: &str) -> bool {
        self.by_address.contains_key(address)
    }

    /// Counts the members and witnesses, except those at whose address another cluster answers.
    fn count_own_servers(&self, store: &Store) -> usize {
        let witnesses = members::witnesses(store).into_iter();
        let witnesses = witnesses.filter_map(|name| members::witness_address(store, name));
        let addresses = members::addresses(store).into_values().chain(witnesses);
        addresses.filter(|address| !self.contains(address)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestSite;

    /// Returns true if paris is outnumbered, given its other members and the listed addresses of strays. A letter
    /// after the name of a stray makes another address of it.
    fn is_outnumbered(others: &[&str], strays: &[&str]) -> bool {
        let mut paris = TestSite::new("paris");
        for name in others {
            paris.store.write_reserved(name.as_bytes(), name.as_bytes());
        }

        let mut foreign = ForeignPeers::default();
        for address in strays {
            let hello = Hello {
                site: address.trim_end_matches(char::is_uppercase).to_owned(),
                cluster: members::cluster(&paris.store) + 1,
                ..paris.hello(0, Vec::new())
            };
            foreign.on_answer(address, &hello, &paris.store);
        }

        let peers: Vec<_> = strays.iter().map(ToString::to_string).collect();
        foreign.update(&peers, &paris.store);
        foreign.is_outnumbered()
    }

    #[test]
    fn only_a_cluster_with_more_servers_than_its_foreign_peers_decides() {
        assert!(!is_outnumbered(&[], &[]));
        assert!(is_outnumbered(&[], &["tokyo"]));
        assert!(is_outnumbered(&["tokyo"], &["tokyo"]));
        assert!(is_outnumbered(&["tokyo"], &["oslo", "rome"]));

        assert!(!is_outnumbered(&["tokyo"], &["oslo"]));
        assert!(!is_outnumbered(&["tokyo"], &["oslo", "osloB"]));
        assert!(!is_outnumbered(&["tokyo", "oslo"], &["oslo"]));
    }
}
