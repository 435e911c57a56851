//! Elections: a pre-vote, which changes nothing, and then a vote in a new term.
//!
//! A term has at most one leader, because each voter votes once per term. That leader has every committed entry: at
//! least one site that voted for it has the entry, and no site votes for a candidate whose log is behind its own.
//!
//! A voter becomes a candidate only if it exchanges messages in both directions with a majority, and then wins a
//! pre-vote. A leader steps down when it loses its majority, because its heartbeats would otherwise prevent an
//! election.

use quipu_crdt::NodeName;
use quipu_store::{Term, Voter};

use tracing::debug;

use super::role::{Campaign, RaftRole};
use super::voters::is_majority;
use super::{Raft, RaftHost};
use crate::protocol::{Ballot, RaftMessage, WalOffset, WallTime};

/// The election timers, and the vote that waits for an fsync.
#[derive(Default)]
pub(super) struct Elections {
    /// The time at which the site starts a pre-vote.
    deadline: u64,
    /// A granted vote, and the offset up to which the WAL must be synced before it counts.
    unsynced_vote: Option<(Ballot, WalOffset)>,
    /// The latest term in which this site has known a leader.
    leader_term: Term,
    /// The uptime at the latest contact with the leader of `leader_term`, or at which this site stepped down.
    leader_contact: u64,
    /// The number of terms whose leader this site has known since its start.
    leaders_seen: u64,
}

impl Elections {
    pub(super) fn record_leader(&mut self, term: Term, now: u64) {
        self.leaders_seen += u64::from(term != self.leader_term);
        self.leader_term = term;
        self.leader_contact = now;
    }

    pub(super) const fn record_step_down(&mut self, now: u64) {
        self.leader_contact = now;
    }

    /// Returns true while a granted vote waits for an fsync.
    #[inline]
    pub(super) const fn is_syncing(&self) -> bool {
        self.unsynced_vote.is_some()
    }

    /// Returns the time since the latest contact with a leader, or since this site stepped down, in milliseconds.
    pub(super) const fn silence(&self, now: u64) -> u64 {
        now - self.leader_contact
    }

    pub(super) const fn leaders_seen(&self) -> u64 {
        self.leaders_seen
    }
}

impl Raft {
    /// Starts an election at once, without a pre-vote. It deposes a healthy leader. Does nothing if this site leads
    /// already, or cannot be a candidate.
    pub(crate) fn campaign(&mut self, host: &mut dyn RaftHost) {
        let Some(ballot) = self.next_ballot(false, host) else {
            return;
        };

        self.observe_term(ballot.term, host);
        debug!(term = %ballot.term, last = %ballot.last, "standing for election");
        self.role = RaftRole::Candidate(Campaign::new(ballot));

        self.request_votes(ballot, host);
        self.grant_vote(ballot, host);
    }

    /// Enters a term if it is later than the current one. The site then becomes a follower without a leader.
    pub(super) fn observe_term(&mut self, term: Term, host: &mut dyn RaftHost) {
        if term <= self.term() {
            return;
        }

        debug!(%term, previous = %self.term(), "entering a later term");
        host.append(self.log.set_vote(term, None));
        // A vote in the new term promises that no further entry of an earlier leader is accepted.
        self.held.clear();
        self.step_down("a later term has begun", host);
        self.role = RaftRole::LEADERLESS;
    }

    /// Schedules a pre-vote after `delay` plus a jitter of up to half the timeout, which makes split votes rare.
    pub(super) fn reset_election_timer(&mut self, delay: u64, host: &mut dyn RaftHost) {
        let jitter = host.random((self.options.timeout / 2).max(1));
        self.elections.deadline = self
            .uptime
            .now()
            .saturating_add(delay)
            .saturating_add(jitter);
    }

    /// Detects that the leader has timed out, and starts a pre-vote once the election timer has expired.
    pub(super) fn tick_follower(&mut self, host: &mut dyn RaftHost) {
        let now = self.uptime.now();
        if let Some(leader) = self.role.followed() {
            let silence_ms = self.elections.silence(now);
            if silence_ms < self.options.timeout {
                return;
            }
            debug!(term = %self.term(), %leader, silence_ms, "the leader has timed out");
            self.role = RaftRole::LEADERLESS;
        }

        if now < self.elections.deadline || self.elections.is_syncing() {
            return;
        }

        self.role.end_pre_vote();
        // A site that cannot reach a majority cannot win, and its pre-vote would only make better candidates
        // withdraw.
        if self.is_connected_to_majority() {
            self.start_pre_vote(host);
        }
    }

    /// Repeats the request for a vote to a site that may have missed it.
    pub(super) fn repeat_vote_request(&self, to: NodeName, host: &mut dyn RaftHost) {
        if let Some(ballot) = self.role.ballot() {
            self.send(to, RaftMessage::RequestVote(ballot), host);
        }
    }

    pub(super) fn receive_vote_request(&mut self, ballot: Ballot, host: &mut dyn RaftHost) {
        if !ballot.is_pre_vote {
            self.observe_term(ballot.term, host);
        }

        // A candidate whose log ends earlier may lack a committed entry.
        let is_up_to_date = ballot.last >= self.log.last();
        if !is_up_to_date {
            return self.refuse_vote(ballot, "the candidate's log is behind");
        }
        if host.is_loading() {
            return self.refuse_vote(ballot, "this site is loading, or cannot write");
        }

        if ballot.is_pre_vote {
            self.answer_pre_vote(ballot, host);
            return;
        }

        // A voter has one vote in a term.
        let is_free = self
            .log
            .voted_for()
            .is_none_or(|candidate| candidate == ballot.candidate);
        if ballot.term == self.term() && is_free {
            self.grant_vote(ballot, host);
        } else {
            self.refuse_vote(ballot, "the term is over, or this site has voted in it");
        }
    }

    /// Sends the granted vote once it is on disk, and restarts the election timer. A vote for this site itself is
    /// counted instead, which can make it the leader.
    pub(super) fn send_synced_vote(&mut self, host: &mut dyn RaftHost) {
        // A voter that forgot its vote in a power cut could vote again.
        let synced = self
            .elections
            .unsynced_vote
            .take_if(|(_, end)| *end <= host.synced());
        let Some((ballot, _)) = synced else { return };

        if ballot.candidate == self.me {
            self.reset_election_timer(self.options.timeout / 2, host);
            self.receive_vote(self.me, ballot, None, host);
        } else {
            self.reset_election_timer(self.options.timeout, host);
            let clock = self.log.clock().time(ballot.last.term, host.now());
            self.send(
                ballot.candidate.name,
                RaftMessage::Vote {
                    voter: self.me,
                    ballot,
                    clock,
                },
                host,
            );
        }
    }

    /// Counts a vote. A majority of pre-votes starts the election. A majority of real votes makes this site the leader,
    /// unless it is loading. The majority must include its own vote.
    ///
    /// `clock` is the voter's lower bound of the clock of the leader of `ballot.last.term`.
    pub(super) fn receive_vote(
        &mut self,
        voter: Voter,
        ballot: Ballot,
        clock: Option<WallTime>,
        host: &mut dyn RaftHost,
    ) {
        let Some(campaign) = self.role.campaign_mut(ballot) else {
            return;
        };

        if self.log.voters().contains(&voter) && !campaign.votes.contains(&voter) {
            debug!(term = %ballot.term, voter = %voter.name, pre_vote = ballot.is_pre_vote, "received a vote");
            campaign.votes.push(voter);
        }

        // The candidate may have no sample of the previous leader's clock.
        if let Some(time) = clock {
            self.log
                .clock_mut()
                .observe(ballot.last.term, time, host.now());
        }

        // Without its own vote on disk, a site could lead the same term again after a power cut.
        let has_own_vote = campaign.votes.contains(&self.me);
        if has_own_vote && is_majority(self.log.voters(), |voter| campaign.votes.contains(voter)) {
            if ballot.is_pre_vote {
                self.campaign(host);
            } else if !host.is_loading() {
                self.become_leader(host);
            }
        }
    }

    /// Starts a pre-vote, which asks the voters whether this site could win. A site that cannot win never increments
    /// the term, so it does not disrupt the leader.
    fn start_pre_vote(&mut self, host: &mut dyn RaftHost) {
        let Some(ballot) = self.next_ballot(true, host) else {
            return;
        };

        self.reset_election_timer(self.options.timeout / 2, host);
        debug!(term = %ballot.term, last = %ballot.last, "starting a pre-vote");
        self.role.begin_pre_vote(ballot);

        self.request_votes(ballot, host);
        self.receive_vote(self.me, ballot, None, host);
    }

    fn answer_pre_vote(&mut self, ballot: Ballot, host: &mut dyn RaftHost) {
        // Leader stickiness: a leader is not deposed while a majority receives its heartbeats.
        let has_leader = self.leader().is_some();
        if has_leader {
            return self.refuse_vote(ballot, "this site hears a leader");
        }
        if ballot.term <= self.term() || self.elections.is_syncing() {
            return self.refuse_vote(ballot, "an election is under way");
        }

        // If two sites run a pre-vote at once, the site that sorts lower by log position and name withdraws. This
        // avoids a split vote.
        let is_ahead = (self.log.last(), self.me) > (ballot.last, ballot.candidate);
        if !(is_ahead && matches!(self.role, RaftRole::PreCandidate { .. })) {
            let pause = self.uptime.now().saturating_add(self.options.timeout / 2);
            self.elections.deadline = self.elections.deadline.max(pause);
            self.role.end_pre_vote();
        }

        self.send(
            ballot.candidate.name,
            RaftMessage::Vote {
                voter: self.me,
                ballot,
                clock: None,
            },
            host,
        );
    }

    /// Appends a vote to the WAL. [`send_synced_vote`](Self::send_synced_vote) sends it once it is on disk.
    pub(super) fn grant_vote(&mut self, ballot: Ballot, host: &mut dyn RaftHost) {
        host.append(self.log.set_vote(ballot.term, Some(ballot.candidate)));
        debug!(term = %ballot.term, candidate = %ballot.candidate.name, "granting a vote");
        self.role.end_pre_vote();
        self.elections.unsynced_vote = Some((ballot, host.sync()));
    }

    /// Logs why a candidate gets no vote. The candidate gets no reply.
    fn refuse_vote(&self, ballot: Ballot, reason: &str) {
        let Ballot {
            candidate,
            term,
            last,
            is_pre_vote,
        } = ballot;
        debug!(
            %term,
            candidate = %candidate.name,
            pre_vote = is_pre_vote,
            candidate_last = %last,
            last = %self.log.last(),
            reason,
            "refusing a vote"
        );
    }

    fn request_votes(&self, ballot: Ballot, host: &mut dyn RaftHost) {
        for voter in self.voters() {
            self.send(voter.name, RaftMessage::RequestVote(ballot), host);
        }
    }

    /// Returns the ballot for the next term, if this site can be a candidate.
    fn next_ballot(&self, is_pre_vote: bool, host: &dyn RaftHost) -> Option<Ballot> {
        let is_complete = !host.is_loading() && !self.log.has_gap();
        let can_lead = self.voters().contains(&self.me) && !self.me.is_witness && is_complete;
        if !can_lead || self.is_leader() {
            return None;
        }

        let term = self.term().next()?;
        Some(Ballot {
            candidate: self.me,
            term,
            last: self.log.last(),
            is_pre_vote,
        })
    }
}
