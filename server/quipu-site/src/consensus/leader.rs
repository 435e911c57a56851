//! The leader role: becoming the leader, periodic work, leadership transfer and stepping down.
//!
//! Locks expire by the *group's clock*, which is the leader's wall clock minus a *lag*.

use std::collections::{BTreeMap, VecDeque};

use quipu_crdt::NodeName;
use quipu_store::{Position, Voter};
use tracing::debug;

use super::role::RaftRole;
use super::stream::{EntryStream, MAX_UNAPPLIED_BYTES};
use super::voters::{self, VoterStatus};
use super::{Raft, RaftHost, witness};
use crate::protocol::{RaftHeartbeat, RaftMessage};

/// The number of election timeouts for which a voter must be absent before it is replaced.
const REPLACE_AFTER: u64 = 60;

/// The number of election timeouts by which a site may lag, and still become a voter.
const IN_SYNC_WITHIN: u64 = 3;

/// The state that only a leader has.
pub(super) struct Leadership {
    /// The uptime at which this site became the leader.
    since: u64,
    /// The number of milliseconds by which the group's clock is behind this site's.
    lag: u64,
    streams: BTreeMap<NodeName, EntryStream>,
    /// The uptime and the last log position at each recent tick, oldest first.
    history: VecDeque<(u64, Position)>,
    transfer: Option<LeaderTransfer>,
}

/// A transfer of the leadership. The leader proposes nothing, so that its successor can catch up.
struct LeaderTransfer {
    successor: Voter,
    deadline: u64,
    /// True once the successor was sent `TimeoutNow`.
    is_sent: bool,
}

impl Leadership {
    pub(super) fn stream(&mut self, to: NodeName) -> &mut EntryStream {
        self.streams.entry(to).or_default()
    }

    /// Returns the last log position as of `age` milliseconds ago. A site that lacks this position lags by at least
    /// `age`.
    fn position_before(&self, age: u64, now: u64) -> Position {
        let sample = self.history.iter().rfind(|(time, _)| now - time >= age);
        sample.map(|(_, position)| *position).unwrap_or_default()
    }
}

impl Raft {
    /// Sets the lag of the group's clock, if this site is the leader.
    pub(crate) fn set_lag(&mut self, lag: u64) {
        if let RaftRole::Leader(leadership) = &mut self.role {
            leadership.lag = lag;
            let term = self.log.term();
            self.log
                .clock_mut()
                .set(term, lag.try_into().unwrap_or(i64::MAX));
        }
    }

    /// Steps down, and campaigns at once for a new term whose clock has at least this lag. A new term is needed
    /// because the lag must never grow within a term.
    pub(crate) fn renew_term(&mut self, lag: u64, host: &mut dyn RaftHost) {
        self.step_down("the Raft group's clock needs a larger lag", host);
        self.campaign(host);
        self.min_lag = lag;
    }

    /// Begins to transfer the leadership to the voter `to`, or else to the most up-to-date voter. Returns the
    /// successor, or `None` if this site does not lead or no such voter can lead now. If the successor has not taken
    /// over after two election timeouts, this site resumes as the leader.
    pub(crate) fn transfer(
        &mut self,
        to: Option<NodeName>,
        host: &mut dyn RaftHost,
    ) -> Option<NodeName> {
        self.uptime.advance(host.now());
        let now = self.uptime.now();

        let can_lead = |site: &&RaftHeartbeat| {
            self.voters().contains(&site.sender)
                && !site.sender.is_witness
                && site.may_vote
                && !site.is_loading
        };
        let successor = self
            .contacts
            .reachable(now)
            .filter(can_lead)
            .map(|site| site.sender)
            .filter(|site| to.is_none_or(|name| name == site.name))
            .max_by_key(|site| self.contacts.progress(site))?;

        let deadline = now.saturating_add(self.options.timeout.saturating_mul(2));
        self.role.leadership_mut()?.transfer = Some(LeaderTransfer {
            successor,
            deadline,
            is_sent: false,
        });
        debug!(term = %self.term(), successor = %successor.name, "transferring the leadership");

        self.continue_transfer(host);
        Some(successor.name)
    }

    /// Returns true if this site leads, and has applied entries that it never streamed to the site `name`.
    pub(crate) fn has_skipped(&self, name: NodeName) -> bool {
        self.role.leadership().is_some_and(|leadership| {
            leadership
                .streams
                .get(&name)
                .is_none_or(|stream| stream.sent() < self.log.applied())
        })
    }

    /// Returns the number of milliseconds by which the leader keeps the group's clock behind its own.
    pub(crate) fn lag(&self) -> u64 {
        self.role
            .leadership()
            .map_or(0, |leadership| leadership.lag)
    }

    /// Returns true if this site leads, is not transferring the leadership, and is below the limit on unapplied
    /// entries. The first entry of a term must be proposed regardless, because it commits the entries of earlier
    /// terms.
    pub(crate) fn accepts_proposals(&self) -> bool {
        self.role
            .leadership()
            .is_some_and(|leadership| leadership.transfer.is_none())
            && self.unapplied_bytes() < MAX_UNAPPLIED_BYTES
    }

    /// Returns the voters that the leader should propose now, if they differ from the current ones.
    pub(crate) fn next_voters(&self) -> Option<Vec<Voter>> {
        if !self.may_change_voters()
            || !self.accepts_proposals()
            || !self.members.contains(&self.me.name)
        {
            return None;
        }

        let now = self.uptime.now();
        let recent = self
            .role
            .leadership()?
            .position_before(self.timeouts(IN_SYNC_WITHIN), now);
        let is_in_sync =
            |site: &RaftHeartbeat| site.applied.term == self.term() && site.applied >= recent;
        let is_eligible = |site: &&RaftHeartbeat| {
            let is_ready =
                self.is_member(&site.sender) && (site.sender.is_witness || is_in_sync(site));
            is_ready && site.may_vote && !site.is_loading
        };
        let mut standbys: Vec<Voter> = self
            .contacts
            .reachable(now)
            .filter(is_eligible)
            .map(|site| site.sender)
            .collect();
        standbys.retain(|standby| !self.voters().contains(standby));

        let statuses: Vec<VoterStatus> = self
            .voters()
            .iter()
            .map(|voter| self.voter_status(*voter))
            .collect();
        voters::next(self.me, &statuses, &standbys)
    }

    pub(super) fn become_leader(&mut self, host: &mut dyn RaftHost) {
        let term = self.term();
        assert_eq!(
            self.log.voted_for(),
            Some(self.me),
            "a leader without its own vote in term {term}"
        );
        assert!(
            !self.me.is_witness && !self.is_leader(),
            "a witness or a leader wins term {term}"
        );

        let since = self.uptime.now();
        self.elections.record_leader(self.log.term(), since);
        self.role = RaftRole::Leader(Leadership {
            since,
            lag: 0,
            streams: BTreeMap::new(),
            history: VecDeque::new(),
            transfer: None,
        });

        // The group's clock continues from the clock of the leader that proposed the last entry.
        let inherited = self.log.clock().lag_after(self.log.last().term);
        let min_lag = std::mem::take(&mut self.min_lag);
        self.set_lag(inherited.max(min_lag));

        debug!(%term, last = %self.log.last(), open = self.unapplied().len(), lag_ms = self.lag(), "leading");
        self.send_heartbeats(host);
    }

    /// Ends this site's leadership, if it has one. Its unapplied entries stay, and the next leader may commit them.
    pub(crate) fn step_down(&mut self, reason: &str, host: &mut dyn RaftHost) {
        if self.is_leader() {
            debug!(term = %self.term(), open = self.unapplied().len(), reason, "resigning");
            self.role = RaftRole::LEADERLESS;
            self.elections.record_step_down(self.uptime.now());
            self.reset_election_timer(self.options.timeout, host);
            self.send_heartbeats(host);
        }
    }

    /// Steps down if this site can no longer lead. Otherwise asks lagging followers whether they have lost entries, and
    /// informs the witness. It also abandons an overdue transfer of the leadership, and begins one if this site may not
    /// vote.
    pub(super) fn tick_leader(&mut self, host: &mut dyn RaftHost) {
        let now = self.uptime.now();
        let history_age = self.timeouts(IN_SYNC_WITHIN);
        let is_connected = self.is_connected_to_majority();
        let RaftRole::Leader(leadership) = &mut self.role else {
            return;
        };

        // Check quorum: the voters that still follow an isolated leader would refuse to elect another one.
        let is_isolated = !is_connected && now - leadership.since >= self.options.timeout;
        if is_isolated {
            return self.step_down("no majority is connected", host);
        }
        if host.is_loading() {
            return self.step_down("this site is loading, or cannot write", host);
        }

        // Keep one sample that is old enough for `position_before`, and all later ones.
        leadership.history.push_back((now, self.log.last()));
        while leadership
            .history
            .get(1)
            .is_some_and(|(time, _)| now - time >= history_age)
        {
            leadership.history.pop_front();
        }

        leadership
            .streams
            .retain(|name, _| self.contacts.is_linked(*name));
        leadership
            .transfer
            .take_if(|transfer| now >= transfer.deadline);

        // A leader never removes itself from the voters. Its successor does.
        if !self.options.may_vote
            && leadership.transfer.is_none()
            && self.log.applied() == self.log.last()
        {
            self.transfer(None, host);
        }

        self.probe_followers(host);
        self.inform_witness(host);
    }

    /// Tells the successor to start its election, once it has the whole log.
    pub(super) fn continue_transfer(&mut self, host: &mut dyn RaftHost) {
        let RaftRole::Leader(Leadership {
            transfer: Some(transfer),
            ..
        }) = &mut self.role
        else {
            return;
        };

        if !transfer.is_sent && self.contacts.progress(&transfer.successor) >= self.log.last() {
            transfer.is_sent = true;
            let successor = transfer.successor.name;
            self.send(successor, RaftMessage::TimeoutNow(self.term()), host);
        }
    }

    /// Sends the witness the leader's position, if unapplied entries cannot be committed without it.
    pub(super) fn inform_witness(&self, host: &mut dyn RaftHost) {
        let RaftRole::Leader(leadership) = &self.role else {
            return;
        };

        let overdue = || leadership.position_before(self.options.timeout, self.uptime.now());
        let keeps_up = |voter: &Voter| {
            *voter == self.me
                || self.is_connected(voter) && self.contacts.progress(voter) >= overdue()
        };
        let Some(witness) = witness::needed(self.voters(), keeps_up) else {
            return;
        };

        // Send only a synced position. If the leader lost it in a power cut, the witness would be ahead of every
        // candidate, and would never vote again.
        let position = self.acknowledgements.synced();
        let is_unapplied = position.term == self.term() && position > self.log.applied();
        if is_unapplied && position > self.contacts.acknowledged(&witness) {
            self.send(witness.name, RaftMessage::Witness(position), host);
        }
    }

    /// Returns true if a configuration change is safe now: every majority of the new voters would overlap every
    /// majority that another site may still use.
    pub(super) fn may_change_voters(&self) -> bool {
        // Majorities are certain to overlap only if two configurations differ by one voter, so only one change may be
        // pending.
        let is_only_change = !self.log.is_changing_voters();
        // An earlier leader may have left an uncommitted change at other sites. Once an entry of this term is
        // committed, that change can no longer take effect.
        let has_committed = self.log.applied().term == self.term();
        is_only_change && has_committed
    }

    fn voter_status(&self, voter: Voter) -> VoterStatus {
        let absence = if voter == self.me {
            0
        } else {
            self.contacts.absence(&voter, self.uptime.now())
        };
        let has_left = self
            .contacts
            .latest(voter.name)
            .is_some_and(|site| site.sender != voter || !site.may_vote);

        VoterStatus {
            voter,
            is_connected: voter == self.me
                || self.is_connected(&voter) && self.contacts.is_linked(voter.name),
            is_obsolete: has_left
                || !self.is_member(&voter)
                || voter == self.me && !self.may_vote(),
            is_long_absent: absence >= self.timeouts(REPLACE_AFTER),
        }
    }

    fn is_member(&self, site: &Voter) -> bool {
        self.members.contains(&site.name)
    }

    /// Returns the length of `count` election timeouts, in milliseconds.
    const fn timeouts(&self, count: u64) -> u64 {
        self.options.timeout.saturating_mul(count)
    }
}
