//! Majorities, and the leader's choice of voters.
//!
//! A *full* site is one with data, unlike a witness. A *standby* is an eligible site that is not a voter.
//!
//! A group has three voters, or five if five full sites are eligible and none of them is long absent. A witness only
//! stands in for a missing third site. Each change adds or removes one voter. An absent voter is removed before
//! its replacement is added, so that it does not enlarge the quorum. A connected one is removed afterwards, because the
//! majority may depend on it until then.
//!
//! With fewer than three possible voters, the leader becomes a fixed home. Elections are only suspended then, because
//! the member list can shrink briefly, as during the move of a range. The home bootstraps a new group as soon as it has
//! three voters again.

use quipu_store::Voter;

/// A voter, as the leader sees it.
#[derive(Clone, Copy)]
pub(super) struct VoterStatus {
    pub(super) voter: Voter,
    pub(super) is_connected: bool,
    /// True if the site was removed from the cluster, has a new directory id, or asks not to vote.
    pub(super) is_obsolete: bool,
    pub(super) is_long_absent: bool,
}

/// Returns true if more than half of the voters meet a condition.
pub(super) fn is_majority(voters: &[Voter], condition: impl Fn(&Voter) -> bool) -> bool {
    2 * voters.iter().filter(|voter| condition(voter)).count() > voters.len()
}

/// Returns true if two lists differ by at most one voter.
pub(super) fn is_single_change(old: &[Voter], new: &[Voter]) -> bool {
    let missing =
        |from: &[Voter], to: &[Voter]| from.iter().filter(|voter| !to.contains(voter)).count();
    missing(old, new) + missing(new, old) <= 1
}

/// Returns the voters after the next change, if one is due. `standbys` are the other sites that could vote now.
pub(super) fn next(
    leader: Voter,
    statuses: &[VoterStatus],
    standbys: &[Voter],
) -> Option<Vec<Voter>> {
    let voters: Vec<Voter> = statuses.iter().map(|status| status.voter).collect();
    // With two of five voters lost, the next loss would stop all decisions, so shrink to three.
    let present = statuses
        .iter()
        .filter(|status| !status.is_long_absent && !status.is_obsolete)
        .map(|status| &status.voter);
    let sites = present
        .chain(standbys)
        .filter(|site| !site.is_witness)
        .count();
    let wanted = if sites >= 5 { 5 } else { 3 };

    // The new voters commit the change, so a majority of them must be connected.
    let is_connected = |voter: &Voter| {
        statuses
            .iter()
            .any(|status| status.voter == *voter && status.is_connected)
    };
    let remove = |is_due: &dyn Fn(&VoterStatus, &[Voter]) -> bool| {
        statuses
            .iter()
            .rev()
            .filter(|status| status.voter != leader)
            .find_map(|status| {
                let rest: Vec<Voter> = voters
                    .iter()
                    .copied()
                    .filter(|voter| *voter != status.voter)
                    .collect();
                (is_due(status, &rest) && is_majority(&rest, is_connected)).then_some(rest)
            })
    };

    let add = |limit: usize| {
        if voters.len() >= limit {
            return None;
        }
        let standby = best_standby(&voters, standbys)?;
        Some([&voters[..], &[standby]].concat())
    };

    let has_full_standby = standbys.iter().any(|standby| !standby.is_witness);
    let is_retiring = |status: &&VoterStatus| status.is_obsolete && status.is_connected;
    let retiring = statuses.iter().filter(is_retiring).count();
    let is_surplus = voters.len() - retiring > wanted;

    // The first change that is possible wins.
    remove(&|status, _| status.is_obsolete && !status.is_connected)
        .or_else(|| add(wanted + retiring))
        .or_else(|| remove(&|status, _| status.is_obsolete))
        .or_else(|| {
            remove(&|status, rest| {
                status.is_long_absent && (is_surplus || best_standby(rest, standbys).is_some())
            })
        })
        .or_else(|| remove(&|status, _| status.voter.is_witness && has_full_standby))
        .or_else(|| {
            remove(&|status, _| is_surplus && (status.voter.is_witness || !status.is_connected))
        })
        .or_else(|| remove(&|_, _| is_surplus))
}

/// Returns the best standby to add to `voters`: a full site, or else a witness if there are fewer than three voters and
/// no witness among them.
fn best_standby(voters: &[Voter], standbys: &[Voter]) -> Option<Voter> {
    let needs_witness = voters.len() < 3 && voters.iter().all(|voter| !voter.is_witness);
    let is_new = |standby: &&Voter| voters.iter().all(|voter| voter.name != standby.name);
    let best = standbys
        .iter()
        .filter(is_new)
        .min_by_key(|standby| standby.is_witness)?;
    (!best.is_witness || needs_witness).then_some(*best)
}
