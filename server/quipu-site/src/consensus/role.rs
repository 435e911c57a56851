//! The role of a site in its current term.

use quipu_crdt::NodeName;
use quipu_store::Voter;

use super::leader::Leadership;
use crate::protocol::Ballot;

/// The role of a site, with the state that only this role has. A later term makes any site a follower.
pub(super) enum RaftRole {
    /// The site accepts the entries of the term's leader.
    Follower {
        /// The leader, until it times out.
        leader: Option<NodeName>,
    },
    /// The site asks whether it could win the next term.
    PreCandidate {
        pre_vote: Campaign,
        /// The site's campaign for the current term, which delayed votes can still win.
        candidacy: Option<Campaign>,
    },
    /// The site has begun the term, and asks for votes.
    Candidate(Campaign),
    /// The site has won the term.
    Leader(Leadership),
}

/// A ballot of this site, and the votes for it.
pub(super) struct Campaign {
    pub(super) ballot: Ballot,
    pub(super) votes: Vec<Voter>,
}

impl Campaign {
    pub(super) const fn new(ballot: Ballot) -> Self {
        Self {
            ballot,
            votes: Vec::new(),
        }
    }
}

impl RaftRole {
    /// A follower that knows no leader.
    pub(super) const LEADERLESS: Self = Self::Follower { leader: None };

    /// Becomes a pre-candidate, and keeps a running campaign for the current term. Panics if the site is the leader.
    pub(super) fn begin_pre_vote(&mut self, ballot: Ballot) {
        let candidacy = match std::mem::replace(self, Self::LEADERLESS) {
            Self::Follower { .. } => None,
            Self::PreCandidate { candidacy, .. } => candidacy,
            Self::Candidate(candidacy) => Some(candidacy),
            Self::Leader(_) => unreachable!("a leader stands for term {}", ballot.term),
        };
        *self = Self::PreCandidate {
            pre_vote: Campaign::new(ballot),
            candidacy,
        };
    }

    /// Abandons a running pre-vote. The site becomes a candidate again if it was one, or else a follower that knows no
    /// leader.
    pub(super) fn end_pre_vote(&mut self) {
        if let Self::PreCandidate { candidacy, .. } = self {
            *self = candidacy.take().map_or(Self::LEADERLESS, Self::Candidate);
        }
    }

    /// Returns the running campaign with this ballot.
    pub(super) fn campaign_mut(&mut self, ballot: Ballot) -> Option<&mut Campaign> {
        let campaign = match self {
            Self::PreCandidate { pre_vote, .. } if ballot.is_pre_vote => pre_vote,
            Self::PreCandidate {
                candidacy: Some(candidacy),
                ..
            }
            | Self::Candidate(candidacy) => candidacy,
            _ => return None,
        };
        (campaign.ballot == ballot).then_some(campaign)
    }

    pub(super) const fn leadership_mut(&mut self) -> Option<&mut Leadership> {
        if let Self::Leader(leadership) = self {
            Some(leadership)
        } else {
            None
        }
    }

    pub(super) const fn leadership(&self) -> Option<&Leadership> {
        if let Self::Leader(leadership) = self {
            Some(leadership)
        } else {
            None
        }
    }

    /// Returns the ballot of the latest running campaign.
    pub(super) const fn ballot(&self) -> Option<Ballot> {
        match self {
            Self::PreCandidate {
                pre_vote: campaign, ..
            }
            | Self::Candidate(campaign) => Some(campaign.ballot),
            Self::Follower { .. } | Self::Leader(_) => None,
        }
    }

    /// Returns the other site that leads the current term, until it times out.
    pub(super) const fn followed(&self) -> Option<NodeName> {
        if let Self::Follower { leader } = self {
            *leader
        } else {
            None
        }
    }
}
