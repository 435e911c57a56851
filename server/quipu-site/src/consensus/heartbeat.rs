//! Heartbeats: each site sends its term, its progress and its current leader to all other sites.

use quipu_crdt::NodeName;
use quipu_store::Voter;
use tracing::debug;

use super::role::RaftRole;
use super::voters::is_majority;
use super::{Raft, RaftHost};
use crate::protocol::{RaftHeartbeat, RaftMessage};

impl Raft {
    /// Handles a new link. Messages on an earlier link to the site may have been lost.
    pub(crate) fn link(&mut self, name: NodeName, host: &mut dyn RaftHost) {
        self.contacts.set_linked(name, true);
        self.send_heartbeat(name, host);
        self.restart_stream(name, host);
    }

    /// Handles the end of a link. If this site was following that site, the election timer expires early.
    pub(crate) fn unlink(&mut self, name: NodeName, host: &mut dyn RaftHost) {
        self.uptime.advance(host.now());
        self.contacts.set_linked(name, false);
        self.lose_leader(name, host);
    }

    /// Handles a keepalive from a site that sends no heartbeats, because it runs a long script.
    pub(crate) fn mark_alive(&mut self, name: NodeName, host: &mut dyn RaftHost) {
        self.uptime.advance(host.now());
        self.contacts.mark_alive(name, self.uptime.now());
        if self.role.followed() == Some(name) {
            self.follow(name, host);
        }
    }

    /// Returns the site to send requests to: the leader if messages pass both ways, or else a [relay](Self::relay).
    /// Without a relay, it is the leader that this site follows, even if that seems unreachable.
    pub(crate) fn route(&self) -> Option<NodeName> {
        let is_reachable = |name: &NodeName| {
            self.is_leader()
                || self
                    .contacts
                    .reachable(self.uptime.now())
                    .any(|site| site.sender.name == *name)
        };
        self.leader()
            .filter(is_reachable)
            .or_else(|| self.relay())
            .or(self.role.followed())
    }

    /// Returns a follower that is in contact with the leader, and can forward requests to it.
    pub(crate) fn relay(&self) -> Option<NodeName> {
        let mut sites = self.contacts.reachable(self.uptime.now());
        let relay = sites.find(|site| self.can_relay(site) && site.leader_clock.is_none())?;
        Some(relay.sender.name)
    }

    /// Returns the leader that the [relay](Self::relay) follows.
    pub(crate) fn relayed_leader(&self) -> Option<NodeName> {
        Some(self.contacts.latest(self.relay()?)?.leader?.name)
    }

    /// Returns true if the site `name` is reachable, and is the leader or can relay requests to the leader.
    pub(crate) fn reaches_leader(&self, name: NodeName) -> bool {
        self.contacts
            .reachable(self.uptime.now())
            .any(|site| site.sender.name == name && self.can_relay(site))
    }

    /// Handles a heartbeat. It can change this site's term and leader, commit entries, and continue a transfer of the
    /// leadership.
    pub(super) fn receive_heartbeat(&mut self, heartbeat: RaftHeartbeat, host: &mut dyn RaftHost) {
        let RaftHeartbeat {
            sender,
            term,
            leader_clock,
            applied,
            ..
        } = heartbeat;
        self.observe_term(term, host);

        let had_leader = self.role.followed().is_some();
        if term == self.term() && !self.is_leader() {
            // Only a leader sends its clock.
            if let Some(time) = leader_clock {
                self.follow(sender.name, host);
                if !host.is_loading() {
                    self.log
                        .clock_mut()
                        .observe_heartbeat(term, time, host.now());
                }
                if self.me.is_witness && !heartbeat.voters.is_empty() {
                    self.log.set_applied_voters(&heartbeat.voters);
                }
            } else {
                self.lose_leader(sender.name, host);
            }
        }

        // Report a change of leader or a restored connection at once, without waiting for the next tick.
        let is_back = self.contacts.record_heartbeat(heartbeat, self.uptime.now());
        if had_leader != self.role.followed().is_some() {
            self.send_heartbeats(host);
        } else if is_back {
            self.send_heartbeat(sender.name, host);
        }
        if is_back {
            self.repeat_vote_request(sender.name, host);
        }

        self.learn_commit(applied);
        self.advance_commit();
        self.continue_transfer(host);
    }

    pub(super) fn send_heartbeats(&self, host: &mut dyn RaftHost) {
        for name in self.contacts.linked() {
            self.send_heartbeat(name, host);
        }
    }

    pub(super) fn send_heartbeat(&self, to: NodeName, host: &mut dyn RaftHost) {
        // A witness has no log from which it could learn the voters.
        let needs_voters = self.is_leader()
            && self
                .contacts
                .latest(to)
                .is_some_and(|latest| latest.sender.is_witness);
        let followed = self
            .role
            .followed()
            .and_then(|name| self.contacts.latest(name));

        let heartbeat = RaftHeartbeat {
            sender: self.me,
            term: self.term(),
            leader_clock: self.is_leader().then(|| host.now().wall.before(self.lag())),
            acknowledged: self.acknowledgements.synced(),
            applied: self.log.applied(),
            leader: if self.is_leader() {
                Some(self.me)
            } else {
                followed.map(|site| site.sender)
            },
            is_receiver_alive: self.contacts.is_alive(to, self.uptime.now()),
            may_vote: self.may_vote(),
            is_loading: host.is_loading(),
            voters: if needs_voters {
                self.voters().to_vec()
            } else {
                Vec::new()
            },
        };
        self.send(to, RaftMessage::Heartbeat(heartbeat), host);
    }

    /// Sends a message if there is a link.
    pub(super) fn send(&self, to: NodeName, message: RaftMessage<'_>, host: &mut dyn RaftHost) {
        if self.contacts.is_linked(to) {
            host.send(to, message);
        }
    }

    /// Returns true for this site, and for a voter with which messages have recently passed in both directions.
    pub(super) fn is_connected(&self, voter: &Voter) -> bool {
        *voter == self.me || self.contacts.is_connected(voter, self.uptime.now())
    }

    pub(super) fn is_connected_to_majority(&self) -> bool {
        is_majority(self.voters(), |voter| self.is_connected(voter))
    }

    /// Becomes or remains a follower of `leader`, and restarts the election timer.
    fn follow(&mut self, leader: NodeName, host: &mut dyn RaftHost) {
        if self.role.followed() != Some(leader) {
            debug!(term = %self.term(), %leader, last = %self.log.last(), "following a leader");
        }

        self.role = RaftRole::Follower {
            leader: Some(leader),
        };
        self.min_lag = 0;
        self.elections
            .record_leader(self.log.term(), self.uptime.now());
        self.reset_election_timer(self.options.timeout, host);
    }

    /// Records that the site `name` is not the leader. If this site was following it, the election timer expires
    /// early.
    fn lose_leader(&mut self, name: NodeName, host: &mut dyn RaftHost) {
        if self.role.followed() == Some(name) {
            debug!(term = %self.term(), leader = %name, "the leader has resigned, or its link has ended");
            self.role = RaftRole::LEADERLESS;
            self.reset_election_timer(0, host);
        }
    }

    /// Returns true if a site knows the current term's leader. A witness never relays: it cannot return the result.
    fn can_relay(&self, site: &RaftHeartbeat) -> bool {
        site.leader.is_some() && site.term == self.term() && !site.sender.is_witness
    }
}
