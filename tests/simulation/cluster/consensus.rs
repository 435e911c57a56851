//! The invariants of the election, checked after each step of each site.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::{Ballot, Site};
use quipu_store::{ELECTED, Frame, Term, Voter, results_of};

/// The history of all Raft groups.
#[derive(Default)]
pub(crate) struct Consensus {
    /// The entries that some site has applied, by group and by the number of their first change.
    committed: BTreeMap<(ReplicaId, u64), Frame>,
    /// The requests that these entries answer.
    answered: BTreeSet<(ReplicaId, u64)>,
    /// The leader of each term of each group, and the number of its process, which changes with each restart.
    leaders: BTreeMap<(ReplicaId, Term), (NodeName, u64)>,
    /// The latest vote that each voter has sent, with its group, by the voter's directory id.
    votes: BTreeMap<u64, (ReplicaId, Ballot)>,
}

impl Consensus {
    /// Records a frame in a site's WAL. Returns true if it is a Raft entry that no site had applied before. Fails if it
    /// conflicts with an applied entry, or answers a request for the second time.
    ///
    /// Clients see only applied frames. If all sites apply the same entries, none can show one that was dropped.
    pub(crate) fn record_applied(&mut self, frame: &Frame) -> Result<bool, String> {
        let Frame {
            incarnation: group,
            first,
            last,
            ..
        } = *frame;
        if group.node.as_str() != ELECTED {
            return Ok(false);
        }

        let before = self.committed.range((group, 0)..=(group, last)).next_back();
        if let Some((_, other)) = before.filter(|(_, other)| other.last >= first) {
            return if other == frame {
                Ok(false)
            } else {
                Err(format!("two decisions have the number {first}"))
            };
        }

        self.committed.insert((group, first), frame.clone());
        match results_of(&frame.bytes).find(|(request, _)| !self.answered.insert(*request)) {
            Some(((asker, serial), _)) => Err(format!("request {serial} of {asker} has run twice")),
            None => Ok(true),
        }
    }

    /// Records a vote that is sent. Fails if the voter has voted for another candidate in the same term.
    pub(crate) fn record_vote(
        &mut self,
        group: ReplicaId,
        voter: Voter,
        ballot: Ballot,
    ) -> Result<(), String> {
        match self.votes.insert(voter.directory, (group, ballot)) {
            Some((same, earlier))
                if same == group
                    && earlier.term == ballot.term
                    && earlier.candidate != ballot.candidate =>
            {
                Err(format!(
                    "{} votes twice in term {}",
                    voter.name, ballot.term
                ))
            }
            _ => Ok(()),
        }
    }

    /// Records the state of a site. Returns its term if it has just become the leader. Fails if the term has another
    /// leader, or if the site has forgotten a vote.
    pub(crate) fn record_state(
        &mut self,
        site: &Site,
        process: u64,
    ) -> Result<Option<Term>, String> {
        let (name, Some((term, is_leader))) = (site.name(), site.leadership()) else {
            return Ok(None);
        };

        // A witness has no Raft group in its store, and the terms of a later group begin again.
        let group = site.home_map().raft_group().map(|group| group.id);
        if let Some((voted_in, ballot)) = self.votes.get(&site.inspect().directories.own())
            && group.is_none_or(|group| group == *voted_in)
            && term < ballot.term
            && site.election().and_then(|it| it.group) <= Some(*voted_in)
        {
            return Err(format!(
                "{name} has forgotten its vote in term {}",
                ballot.term
            ));
        }

        if !is_leader {
            return Ok(None);
        }
        let Some(group) = group else {
            return Ok(None);
        };

        match self.leaders.insert((group, term), (name, process)) {
            None => Ok(Some(term)),
            Some(leader) if leader == (name, process) => Ok(None),
            Some((other, _)) => Err(format!("term {term} has two leaders: {other} and {name}")),
        }
    }
}
