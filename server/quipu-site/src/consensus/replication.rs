//! Log replication: the leader proposes an entry, the voters accept and acknowledge it, and each one commits it.
//!
//! A *stream* is the leader's sending state for one follower. A *probe* is an append without entries, which a follower
//! rejects if it has lost an entry. A follower *holds* the entries that it has received but cannot accept yet.

use quipu_crdt::NodeName;
use quipu_store::{Position, Term, Voter};
use tracing::debug;

use super::commit::is_committed;
use super::role::RaftRole;
use super::voters::is_single_change;
use super::{Raft, RaftEntry, RaftHost, witness};
use crate::protocol::{Append, RaftMessage};

impl Raft {
    /// Appends an entry to the leader's log. Returns false, and steps down, if this site does not lead, the entry is
    /// not a valid successor of the last entry, or it changes the voters unsafely.
    pub(crate) fn propose(&mut self, entry: RaftEntry, host: &mut dyn RaftHost) -> bool {
        let follows = entry.previous == self.log.last() && entry.position.term == self.term();
        let is_safe = entry.voters.as_ref().is_none_or(|new| {
            self.may_change_voters()
                && is_single_change(self.voters(), new)
                && new.contains(&self.me)
        });
        if !(self.is_leader() && follows && is_safe && entry.is_well_formed()) {
            self.step_down("an own entry cannot follow the log", host);
            return false;
        }

        host.append(self.log.append(entry));
        self.acknowledge_after_sync(host);
        for follower in self.followers() {
            host.wake(follower.name);
        }
        true
    }

    /// Sends a follower its next entries, until they exceed `room` bytes.
    pub(crate) fn send_entries(&mut self, to: NodeName, mut room: usize, host: &mut dyn RaftHost) {
        let is_follower = self.followers().any(|follower| follower.name == to);
        if !is_follower || room == 0 {
            return;
        }
        let Some(leadership) = self.role.leadership_mut() else {
            return;
        };

        let stream = leadership.stream(to);
        while room > 0
            && let Some(append) = stream.next(&self.log, &mut room)
        {
            host.send(to, RaftMessage::Append(append));
        }
        if stream.has_more(&self.log) {
            host.wake(to);
        }
    }

    /// Records the last entry that the store has applied, and the voter configuration as of that entry. The entry may
    /// have come from [`next_committed`](Self::next_committed), as an ordinary frame, or in a snapshot. A leader whose
    /// log lacks it steps down.
    pub(crate) fn on_applied(
        &mut self,
        position: Position,
        voters: &[Voter],
        host: &mut dyn RaftHost,
    ) {
        if position.index <= self.log.applied().index {
            return;
        }

        // If this site's log lacks a committed entry, a later leader must have committed it.
        if !self.log.contains(position) {
            self.step_down("a later leader has committed an entry", host);
        }

        if position.term > self.log.applied().term {
            debug!(term = %position.term, %position, "applied the first entry of a term");
        }
        self.log.set_applied(position);
        self.log.set_applied_voters(voters);
        self.observe_term(position.term, host);
        self.poll(host);
    }

    /// Returns the next committed entry to apply. Each call returns the same entry until
    /// [`on_applied`](Self::on_applied) is called.
    pub(crate) fn next_committed(&self) -> Option<&RaftEntry> {
        if self.log.has_gap() {
            return None;
        }
        let next = self.unapplied().next()?;
        (next.position.index <= self.log.commit_index()).then_some(next)
    }

    /// Sends a site all unapplied entries again, if this site leads.
    pub(super) fn restart_stream(&mut self, to: NodeName, host: &mut dyn RaftHost) {
        if let RaftRole::Leader(leadership) = &mut self.role {
            leadership.stream(to).rewind(Position::default());
            host.wake(to);
        }
    }

    /// Asks the followers that are behind whether they have lost entries.
    pub(super) fn probe_followers(&mut self, host: &mut dyn RaftHost) {
        let is_behind = |voter: &Voter| {
            self.unapplied().len() > 0 && self.contacts.progress(voter) < self.log.last()
        };
        let behind: Vec<Voter> = self.followers().filter(is_behind).collect();
        let RaftRole::Leader(leadership) = &mut self.role else {
            return;
        };

        for follower in behind {
            leadership.stream(follower.name).request_probe();
            host.wake(follower.name);
        }
    }

    /// Rewinds a follower's stream to the last entry that both logs are known to share.
    pub(super) fn receive_reject(
        &mut self,
        from: NodeName,
        term: Term,
        round: u64,
        last: Position,
        host: &mut dyn RaftHost,
    ) {
        if term != self.log.term() {
            return;
        }
        let Some(leadership) = self.role.leadership_mut() else {
            return;
        };

        let stream = leadership.stream(from);
        // A rejection from before the latest rewind is stale.
        if round == stream.round() {
            debug!(%term, follower = %from, %last, "resending entries");
            stream.rewind(self.log.latest_implied_by(last).unwrap_or_default());
            host.wake(from);
        }
    }

    /// Holds the leader's entries, accepts those that are ready, and rejects a probe that shows a lost entry.
    pub(super) fn receive_append(
        &mut self,
        from: NodeName,
        append: Append<'_>,
        host: &mut dyn RaftHost,
    ) {
        let Append {
            term,
            round,
            committed,
            previous,
            ..
        } = append;
        self.observe_term(term, host);
        // Ignore an earlier term: this site may since have voted for a candidate that lacks these entries.
        let is_current = term == self.term();
        if !is_current || self.is_leader() || self.me.is_witness {
            return;
        }

        let is_probe = append.entries.is_empty();
        self.held.extend(append);
        self.accept_held(host);
        self.learn_commit(committed);

        if is_probe && self.held.has_lost(previous, &self.log) {
            self.send(
                from,
                RaftMessage::Reject {
                    term,
                    round,
                    last: self.log.last(),
                },
                host,
            );
        }
    }

    /// Stores a position from the leader, if this site is a witness that is not loading, and the position is new and of
    /// the current term.
    pub(super) fn receive_position(&mut self, position: Position, host: &mut dyn RaftHost) {
        self.observe_term(position.term, host);
        if self.me.is_witness && witness::accepts(&self.log, position) && !host.is_loading() {
            host.append(self.log.set_witnessed(position));
            self.acknowledge_after_sync(host);
        }
    }

    /// Moves held entries to the log, stopping at the first whose predecessor or causal past has not arrived. Does
    /// nothing while the site is loading.
    pub(super) fn accept_held(&mut self, host: &mut dyn RaftHost) {
        if self.held.is_empty() || host.is_loading() {
            return;
        }

        let before = self.log.last();
        // An entry must wait for its causal past. If that were lost with the leader, no site could apply the
        // committed entry.
        while let Some(entry) = self.held.take_next(&self.log, |entry| host.has_past(entry)) {
            self.log
                .clock_mut()
                .observe(entry.position.term, entry.time, host.now());
            host.append(self.log.append(entry));
        }

        if self.log.last() != before {
            self.acknowledge_after_sync(host);
            self.advance_commit();
        }
    }

    /// Acknowledges the end of the log once it is on disk, but only if it is of the current term.
    pub(super) fn acknowledge_after_sync(&mut self, host: &mut dyn RaftHost) {
        let last = self.log.last();
        // An entry of an earlier term can be replaced although a majority has it (figure 8 of the Raft paper).
        if last.term == self.term() {
            self.acknowledgements.push(last, host.sync());
        }
    }

    /// Sends the acknowledgements that an fsync has made durable, in a heartbeat, and counts them towards the commit.
    pub(super) fn send_synced_acknowledgement(&mut self, host: &mut dyn RaftHost) {
        if !self.acknowledgements.on_synced(host.synced()) {
            return;
        }

        if self.me.is_witness {
            self.send_heartbeats(host);
        } else {
            for follower in self.followers() {
                self.send_heartbeat(follower.name, host);
            }
        }

        self.advance_commit();
        self.inform_witness(host);
    }

    /// Advances the commit index to an entry that another site has applied.
    pub(super) fn learn_commit(&mut self, committed: Position) {
        if let Some(position) = self.log.latest_implied_by(committed) {
            self.log.commit(position);
        }
    }

    /// Commits the latest entry that a majority has acknowledged.
    pub(super) fn advance_commit(&mut self) {
        // The store lacks some committed entries, which may have changed the voters.
        if self.log.has_gap() {
            return;
        }

        let own = self.acknowledgements.synced();
        let acknowledged = |voter: &Voter| {
            if *voter == self.me {
                own
            } else {
                self.contacts.acknowledged(voter)
            }
        };

        // Only the positions that some site has acknowledged need to be tried.
        let committed = self
            .contacts
            .heartbeats()
            .map(|site| site.acknowledged)
            .chain([own])
            .filter_map(|position| self.log.latest_implied_by(position))
            .filter(|position| is_committed(&self.log, *position, acknowledged))
            .max();
        if let Some(position) = committed {
            self.log.commit(position);
        }
    }

    /// Returns the other linked voters that keep a log.
    fn followers(&self) -> impl Iterator<Item = Voter> {
        self.voters()
            .iter()
            .copied()
            .filter(|voter| !voter.is_witness && self.contacts.is_linked(voter.name))
    }
}
