//! The beginning of an elected home: the sites that could vote, and the wish of a cluster's founder.

use quipu_store::{ELECTIONS, Voter, move_home};

use crate::home::Homes;
use crate::protocol::Role;
use crate::replica::{Cx, members};
use crate::replication::{Peer, Peers, VoteLinks};

/// Tells the store which sites could be the first voters. Begins to elect if the cluster was founded for that.
pub(crate) fn tick(links: &VoteLinks, homes: &Homes, peers: &Peers, cx: &mut Cx<'_>) {
    if cx.replica.is_loading() || cx.replica.only_reads() || cx.replica.clock().is_unverified() {
        return;
    }
    if cx.store.format() >= ELECTIONS {
        links.iter().for_each(|(name, hello)| _ = members::set_witness(cx.store, name, Some(&hello.address)));
    }
    let candidates = candidates(links, peers, cx);
    cx.store.peers.note_candidates(candidates);
    let is_home = cx.store.homes.home_of(b"").is_some_and(|(_, home)| home.site == cx.name().as_str());
    if is_home
        && members::awaits_election(cx.store)
        && homes.readiness.decides(cx.store, cx.replica)
        && move_home(cx.store, b"*", b"auto").is_ok()
        || cx.store.homes.chain().is_some() && members::awaits_election(cx.store)
    {
        members::note_elected(cx.store);
    }
}

/// Returns this site, the members that are in sync with it, and then the witnesses.
fn candidates(links: &VoteLinks, peers: &Peers, cx: &Cx<'_>) -> Vec<Voter> {
    let own = Some(cx.store.directories.own()).filter(|_| cx.replica.settings().role == Role::Voter);
    let others = members::others(cx.store).into_iter().map(|name| {
        let is_fit = peers.was_in_sync(name) && peers.is_reachable(name.as_str(), cx.store);
        (name, peers.get_linked(name).filter(|_| is_fit).and_then(Peer::voter), false)
    });
    let witnesses = links.iter().map(|(name, hello)| (name, Some(hello.directory), true));
    let all = std::iter::once((cx.name(), own, false)).chain(others).chain(witnesses);
    all.filter_map(|(name, directory, is_witness)| {
        Some(Voter { name, directory: directory.filter(|number| *number != 0)?, is_witness })
    })
    .collect()
}
