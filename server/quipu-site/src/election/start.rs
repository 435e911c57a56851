//! The bootstrap of an elected home: finding the first voters, and moving to it the key prefixes that were waiting for
//! enough voters. Each prefix has a home.

use quipu_store::{ELECTED, Store, Voter, elect_home, has_first_voters};

use crate::home::Homes;
use crate::protocol::Role;
use crate::replica::{Cx, members};
use crate::replication::{Peer, Peers, VoteLinks};

/// Records the linked witnesses, and tells the store which sites could be the first voters. Once there are enough,
/// moves the waiting prefixes whose home is this site to the elected home. Does nothing on a read replica, while the
/// site is loading, or while its clock is unverified.
pub(crate) fn tick(links: &VoteLinks, homes: &Homes, peers: &Peers, cx: &mut Cx<'_>) {
    if cx.replica.is_loading() || cx.replica.is_read_replica() || cx.replica.clock().is_unverified()
    {
        return;
    }
    for (name, hello) in links.iter() {
        members::set_witness(cx.store, name, Some(&hello.address));
    }

    let candidates = candidates(links, peers, cx);
    cx.store.peers.set_candidates(candidates);

    // The successor of a leaving home starts the election.
    let can_decide =
        homes.readiness.can_decide(cx.store, cx.replica) && !peers.intents.own().is_departure();
    for (prefix, _) in cx.store.awaited_elections() {
        let site = cx
            .store
            .homes
            .all()
            .get(&prefix)
            .map(|home| home.site.as_str());
        let is_done = match site {
            Some(site) if site == cx.name().as_str() => can_decide && elect(&prefix, cx.store),
            Some(site) => site == ELECTED,
            None => !prefix.is_empty(),
        };
        if is_done {
            cx.store.set_awaited_election(&prefix, None);
        }
    }
}

/// Tries to move a prefix of this site to the elected home, and returns true on success. Only the home of the empty
/// prefix can create a Raft group, so this may move the prefix to that site instead, and return false.
fn elect(prefix: &[u8], store: &mut Store) -> bool {
    if store.homes.raft_group().is_none() && !has_first_voters(store) {
        return false;
    }
    if elect_home(store, prefix) {
        return true;
    }

    let founder = store
        .homes
        .home_of(b"")
        .map(|(_, home)| home.site.clone())
        .unwrap_or_default();
    if store
        .peers
        .candidates()
        .iter()
        .any(|voter| voter.name.as_str() == founder)
    {
        store.set_home(prefix, &founder, false);
    }
    false
}

/// Returns the sites that could be the first voters: this site, the reachable members that have been in sync with it,
/// and then the linked witnesses. Leaves out those that cannot vote, or are leaving.
fn candidates(links: &VoteLinks, peers: &Peers, cx: &Cx<'_>) -> Vec<Voter> {
    let mut candidates = Vec::new();
    let mut add = |name, directory, is_witness| {
        // A site without a directory id has no durable identity as a voter.
        if directory != 0 {
            candidates.push(Voter {
                name,
                directory,
                is_witness,
            });
        }
    };

    if cx.replica.settings().role == Role::Voter && !peers.intents.own().is_departure() {
        add(cx.name(), cx.store.directories.own(), false);
    }
    for name in members::others(cx.store) {
        let is_eligible = peers.was_in_sync(name)
            && !peers.intents.of(name).is_departure()
            && peers.is_reachable(name.as_str(), cx.store);
        if is_eligible
            && let Some(directory) = peers.get_linked(name).and_then(Peer::voter_directory)
        {
            add(name, directory, false);
        }
    }
    for (name, hello) in links.iter() {
        add(name, hello.directory, true);
    }
    candidates
}
