//! The sites that remain after a departure, and whether they can do without the leaving one.

use quipu_crdt::NodeName;
use quipu_store::Voter;

use super::Obstacle;
use crate::election::Reachability;
use crate::protocol::Intent;
use crate::replica::members;
use crate::replication::Peer;
use crate::site::Site;

/// The number of voters to which a leader fills up its group.
const MIN_VOTERS: usize = 3;

/// Returns the reachable members that are not known to be leaving or loading.
pub(super) fn staying(site: &Site) -> Vec<NodeName> {
    let intents = &site.peers.intents;
    // Reports are current only during a departure.
    let is_loading = |name| {
        let report = intents.report_of(name, &site.store);
        intents.own().is_departure() && report.is_some_and(|report| report.version.is_none())
    };

    let mut names = members::others(&site.store);
    names.retain(|name| {
        site.is_reachable(name.as_str()) && !intents.of(*name).is_departure() && !is_loading(*name)
    });
    names
}

/// Returns the reachable peers whose answer to the latest round, or a change that it names, has not arrived.
pub(super) fn unanswered(site: &Site) -> Vec<NodeName> {
    let intents = &site.peers.intents;
    site.peers
        .linked_names()
        .filter(|name| site.is_reachable(name.as_str()))
        .filter(|name| intents.report_of(*name, &site.store).is_none())
        .collect()
}

/// Chooses the site that gets the stocks. One that cannot vote comes late, because it may have no disk.
pub(super) fn for_stocks(site: &Site) -> Option<NodeName> {
    let peers = staying(site)
        .into_iter()
        .filter_map(|name| Some((name, site.peer(name)?)));
    let (name, _) = peers.max_by_key(|(name, peer)| {
        (
            site.peers.successors.contains(name),
            peer.voter_directory().is_some(),
            peer.confirmed_offset(),
        )
    })?;
    Some(name)
}

pub(super) fn is_home(site: &Site) -> bool {
    !site.has_handed_over(site.name())
}

/// Returns true if the site is among the committed voters, or among the proposed ones.
pub(super) fn is_voter(site: &Site) -> bool {
    let Some((group, status)) = site.store.homes.raft_group().zip(site.election()) else {
        return false;
    };
    let mut voters = group.voters.iter().chain(&status.voters);
    voters.any(|voter| voter.name == site.name() && voter.directory == site.store.directories.own())
}

/// Returns true if the leader, or any peer while there is none, has answered that it counts on this site's vote.
pub(super) fn is_vote_expected(site: &Site) -> bool {
    let leader = site.election().and_then(|status| status.leader);
    site.peers
        .linked_names()
        .filter(|name| leader.is_none_or(|leader| leader == *name))
        .filter_map(|name| site.peers.intents.report_of(name, &site.store))
        .any(|report| report.counts_on_vote)
}

/// Checks that a majority runs once the leader has replaced or removed all voters that leave for good. `joining` further
/// sites will be able to vote by then.
pub(super) fn check_majority(site: &Site, joining: usize) -> Result<(), Obstacle> {
    let Some(status) = site.election() else {
        return Ok(());
    };
    if status.is_relayed {
        return Err(Obstacle::NoLeader);
    }
    if !is_voter(site) {
        return Ok(());
    }

    let intent = |voter: &Voter| site.peers.intents.of(voter.name);
    let runs = |voter: &&Voter| site.reachability_of(voter) == Reachability::Reachable;
    let others = || status.voters.iter().filter(|it| it.name != site.name());
    let (present, absent): (Vec<&Voter>, Vec<_>) =
        others().partition(|voter| runs(voter) && !intent(voter).is_departure());
    let remaining = others().filter(|it| intent(it) != Intent::Leave).count();

    let standbys = staying(site).into_iter().filter(|name| {
        site.peer(*name).and_then(Peer::voter_directory).is_some()
            && others().all(|voter| voter.name != *name)
    });
    let vacancies = status.voters.len().max(MIN_VOTERS) - remaining;
    let added = vacancies.min(standbys.count().saturating_add(joining));

    let has_majority = 2 * status.voters.iter().filter(runs).count() > status.voters.len();
    let keeps_majority = 2 * (present.len() + added) > remaining + added;
    let can_elect = added > 0 || present.iter().any(|voter| !voter.is_witness);
    if !(has_majority && keeps_majority && can_elect) {
        let absent = absent.iter().map(|voter| voter.name).collect();
        return Err(Obstacle::NoMajority { absent });
    }
    status.leader.map(drop).ok_or(Obstacle::NoLeader)
}
