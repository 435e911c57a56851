//! The leader runs requests on a speculative store, the *draft*, and proposes each frame of the draft as an entry.
//!
//! A site sends its requests in *envelopes*: messages that are numbered within a *session*. After a gap or a change of
//! the route, it begins a new session; see `session.rs`. Locks expire by the *group's clock*, which is the leader's
//! wall clock minus a *lag*.

use quipu_crdt::NodeName;
use quipu_store::{
    AwaitedElection, ELECTED, Frame, FrameError, Position, RaftGroupReport, Store, Term, Version,
    Voter, continue_raft_group, draft, settle_stock,
};

use super::host::Environment;
use super::session::{Arrival, Sessions};
use crate::consensus::{Raft, RaftEntry};
use crate::home::Homes;
use crate::home::readiness::{CATCH_UP_INTERVAL, Handover, MAX_LAG};
use crate::protocol::{Effect, Envelope, Message, MonotonicTime, Now, Reason, WallTime};
use crate::replica::{Cx, members};
use crate::replication::Peers;

/// Minimum time between two empty entries that only report the group's progress to garbage collection, in milliseconds.
const REPORT_INTERVAL: u64 = 1000;

/// The state of the leader in one term.
pub(super) struct Leader {
    term: Term,
    draft: Store,
    /// The received requests, and the blocked clients of all sites.
    homes: Homes,
    sessions: Sessions,
    /// The effects of the tasks that have run, such as published messages. They are released when their entry commits.
    effects: Vec<(Position, Vec<Effect>)>,
    /// The monotonic clock at the latest proposal.
    last_proposal: MonotonicTime,
    /// The site that an operator wants as the leader, after the entry at this position.
    successor: Option<(NodeName, Position)>,
    /// The entry after whose commit the group's clock jumps forward to this site's clock. No task runs until then.
    catching_up: Option<Position>,
    /// The monotonic time before which the leader does not try to make the group's clock jump forward.
    next_catch_up: MonotonicTime,
}

impl Leader {
    /// Begins a term: applies the inherited entries to a new draft, and proposes the first entry of the term.
    pub(super) fn new(raft: &mut Raft, host: &mut Environment<'_, '_>) -> Result<Self, FrameError> {
        let inherited = raft
            .unapplied()
            .map(|entry| Frame::from_bytes(entry.frame.clone()))
            .collect::<Result<Vec<_>, _>>()?;
        let seed = host.cx.random(..);
        let mut draft = draft::new(host.cx.store, host.group, &inherited, seed)?;
        draft.set_lag(raft.lag());

        let mut leader = Self {
            term: raft.term(),
            draft,
            homes: Homes::for_draft(),
            sessions: Sessions::default(),
            effects: Vec::new(),
            last_proposal: MonotonicTime::ZERO,
            successor: None,
            catching_up: None,
            next_catch_up: MonotonicTime::ZERO,
        };
        leader.propose_empty(None, raft, host);
        Ok(leader)
    }

    pub(super) fn step_down(self, store: &mut Store) {
        draft::end(self.draft, store);
    }

    /// Frees the keys that the draft has copied from `store`. They are copied again when they are needed.
    pub(super) fn release_copies(&mut self, store: &mut Store) {
        draft::release(&mut self.draft, store);
    }

    pub(super) const fn term(&self) -> Term {
        self.term
    }

    pub(super) const fn draft(&self) -> &Store {
        &self.draft
    }

    pub(super) const fn homes(&self) -> &Homes {
        &self.homes
    }

    pub(super) const fn homes_mut(&mut self) -> &mut Homes {
        &mut self.homes
    }

    /// Returns true if [`Self::serve`] has something to do.
    pub(super) fn has_work(&self, raft: &Raft, store: &Store) -> bool {
        (self.homes.has_requests()
            || self.draft.watches.has_ready()
            || draft::has_changes(&self.draft, store))
            && raft.accepts_proposals()
            && self.catching_up.is_none()
    }

    /// Handles an envelope that has arrived from the linked site `via`, or from this one.
    /// The first envelope of a session drops the requests of its site's earlier session, which the site resends.
    pub(super) fn receive(
        &mut self,
        via: NodeName,
        envelope: Envelope<'_>,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) -> Result<Arrival, Reason> {
        let site = NodeName::new(envelope.site);
        let arrival = self.sessions.receive(via, envelope, cx.now);
        if arrival == Arrival::First {
            self.homes.unlink(site, &mut self.draft);
        }
        if arrival == Arrival::OutOfSequence || envelope.content.is_empty() {
            return Ok(arrival);
        }

        match postcard::take_from_bytes(envelope.content) {
            Ok((
                Message::Requests {
                    incarnation,
                    version,
                    before,
                    requests,
                },
                rest,
            )) if incarnation.node == site => {
                let version = Version::decode(version).map_err(Reason::corrupt)?;
                self.homes.receive(
                    incarnation,
                    before,
                    version,
                    requests,
                    peers,
                    &mut self.draft,
                );
                self.homes
                    .receive_previews(site, postcard::from_bytes(rest).unwrap_or_default());
            }
            Ok((Message::Script { hash, text }, _)) => {
                self.homes
                    .receive_script(site, hash, text.map(|text| &text[..]));
            }
            _ => return Err(Reason::corrupt(())),
        }
        Ok(arrival)
    }

    /// Forgets the requests that have come over a link that has ended.
    pub(super) fn unlink(&mut self, name: NodeName) {
        while let Some((site, _)) = self.sessions.end_via(name) {
            self.homes.unlink(site, &mut self.draft);
        }
    }

    /// Runs the received requests, serves blocked clients, and proposes the resulting frames. While a handover from a
    /// fixed home cannot be confirmed, it runs nothing, and may start a new term with a larger clock lag.
    pub(super) fn serve(&mut self, raft: &mut Raft, peers: &Peers, host: &mut Environment<'_, '_>) {
        let mut effects = Vec::new();
        self.enter(host.cx);
        if let Err(handover) = self.confirm_moves(peers, host) {
            self.leave_and_propose(None, raft, host);
            // Voters remember the smallest lag of each term. If the lag grew within a term, locks would expire early.
            if handover.lag > self.draft.lag() {
                raft.renew_term(handover.lag, host);
            }
            host.state.handover = Some(handover);
            return;
        }

        let Cx {
            store,
            replica,
            wal,
            now,
            ..
        } = host.cx;
        let source = Some(&mut **store);
        let cx = &mut Cx {
            store: &mut self.draft,
            source,
            replica,
            wal: *wal,
            now: *now,
            out: &mut effects,
        };
        self.homes.serve(peers, cx);
        // Results reach the sites with the commit.
        while self.homes.take_site_with_results().is_some() {}

        let successor = self.draft.homes.take_successor();
        self.leave_and_propose(None, raft, host);
        if !effects.is_empty() {
            self.effects.push((raft.last_position(), effects));
        }
        if let Some(site) = successor {
            self.successor = Some((site, raft.last_position()));
        }
    }

    /// Releases the effects of the entries up to a committed position, and hands over if an operator has asked.
    pub(super) fn on_committed(
        &mut self,
        committed: Position,
        raft: &mut Raft,
        host: &mut Environment<'_, '_>,
    ) {
        // The commit of a later leader's entry does not imply that this leader's entries are committed.
        let is_committed =
            |position: Position| position.term == committed.term && position <= committed;
        let released = self
            .effects
            .extract_if(.., |(position, _)| is_committed(*position));
        host.cx
            .out
            .extend(released.flat_map(|(_, effects)| effects));

        let caught_up = self.catching_up.take_if(|position| is_committed(*position));
        if caught_up.is_some() {
            self.end_lag(raft);
        }

        if let Some((site, _)) = self
            .successor
            .take_if(|(_, position)| is_committed(*position))
            && site != host.cx.name()
        {
            raft.transfer(Some(site), host);
        }
    }

    /// Ends silent sessions, serves requests, trims the draft, and proposes changes of the voters.
    /// Also reduces the clock lag, reports the group's progress to garbage collection, and makes this site a fixed
    /// home if the cluster is [too small](Self::suspend_without_quorum) for elections.
    pub(super) fn tick(&mut self, raft: &mut Raft, peers: &Peers, host: &mut Environment<'_, '_>) {
        let now = host.cx.now;
        while let Some((site, session)) = self.sessions.end_silent(peers, host.cx.store, now) {
            self.homes.unlink(site, &mut self.draft);
            host.cx.send(
                session.via,
                &Message::SessionLost {
                    site: site.as_str(),
                    session: session.number,
                },
            );
        }

        if !raft.accepts_proposals() || self.catching_up.is_some() {
            return;
        }
        self.serve(raft, peers, host);
        if host.state.handover.is_some() || !raft.is_leader() {
            return;
        }

        self.homes.readiness.reduce_lag(&mut self.draft, now);
        raft.set_lag(self.draft.lag());
        self.enter(host.cx);
        draft::trim(&mut self.draft, host.cx.store, now.monotonic.0);
        self.suspend_without_quorum(host.cx);
        self.leave_and_propose(None, raft, host);

        if let Some(voters) = raft.next_voters() {
            self.propose_empty(Some(voters), raft, host);
        } else if now.monotonic >= self.last_proposal + REPORT_INTERVAL
            && raft.unapplied().len() == 0
            && RaftGroupReport::is_awaited(host.cx.store)
        {
            self.propose_empty(None, raft, host);
        }

        if self.draft.lag() > MAX_LAG && now.monotonic >= self.next_catch_up {
            self.catch_up(raft, host);
        }
    }

    /// Settles some stocks in the draft, and proposes the transfers. Returns false if no task may run now.
    pub(super) fn settle_stocks(
        &mut self,
        names: &[Vec<u8>],
        raft: &mut Raft,
        host: &mut Environment<'_, '_>,
    ) -> bool {
        if !raft.accepts_proposals() || self.catching_up.is_some() || host.state.handover.is_some()
        {
            return false;
        }

        self.enter(host.cx);
        for name in names {
            draft::load(&mut self.draft, host.cx.store, name);
            settle_stock(&mut self.draft, name);
        }
        self.leave_and_propose(None, raft, host);
        true
    }

    /// Extends all locks by the lag of the group's clock, so that the clock can jump to this site's. If there are too
    /// many, it changes nothing, and a later tick tries again.
    ///
    /// Voters learn the clock from heartbeats, so it may jump only after the commit. A lock that was taken in
    /// between would end early.
    fn catch_up(&mut self, raft: &mut Raft, host: &mut Environment<'_, '_>) {
        self.enter(host.cx);
        let is_extended = draft::extend_locks(&mut self.draft, host.cx.store);
        self.leave_and_propose(None, raft, host);

        if !is_extended {
            self.next_catch_up = host.cx.now.monotonic + CATCH_UP_INTERVAL;
        } else if raft.unapplied().len() == 0 {
            self.end_lag(raft);
        } else {
            self.catching_up = Some(raft.last_position());
        }
    }

    fn end_lag(&mut self, raft: &mut Raft) {
        self.draft.set_lag(0);
        raft.set_lag(0);
    }

    /// Confirms the prefixes that fixed homes have handed over. Fails with the handover if its clock is behind the
    /// draft's clock.
    ///
    /// No decision is made until the previous home's clock has caught up, or locks would expire early. The handover
    /// stays unconfirmed meanwhile, so that a later leader waits too.
    fn confirm_moves(
        &mut self,
        peers: &Peers,
        host: &mut Environment<'_, '_>,
    ) -> Result<(), Handover> {
        let name = host.cx.name();
        let now = host.cx.now;
        let mut earlier = host.state.handover.take();
        while let Some(handover) = Handover::next(&self.draft, Some(name), peers, now) {
            // The first measurement is the most exact one.
            let handover = earlier
                .take_if(|earlier| earlier.is_same_move(&handover))
                .unwrap_or(handover);
            if handover.lag > self.draft.lag()
                || WallTime(self.draft.now()) > self.running_time(now)
            {
                return Err(handover);
            }

            handover.confirm(&mut self.draft);
            self.advance_clock(now);
        }
        Ok(())
    }

    /// Makes this site a fixed home if the cluster has fewer than two members, or fewer than three members and
    /// witnesses. That lasts until there are enough again. A group of two voters needs both, so it would be
    /// unavailable twice as often as a single home.
    fn suspend_without_quorum(&mut self, cx: &Cx<'_>) {
        let sites = members::names(cx.store).len();
        if sites < 2 || sites + members::witnesses(cx.store).len() < 3 {
            for prefix in members::prefixes_of(&self.draft, ELECTED) {
                self.draft.set_home(&prefix, cx.name().as_str(), false);
                self.draft
                    .set_awaited_election(&prefix, Some(AwaitedElection::Suspended));
            }
        }
    }

    /// Proposes an entry without commands. It records the term, and the new voters if there are any.
    fn propose_empty(
        &mut self,
        voters: Option<Vec<Voter>>,
        raft: &mut Raft,
        host: &mut Environment<'_, '_>,
    ) {
        self.enter(host.cx);
        continue_raft_group(&mut self.draft, self.term, voters.clone());
        self.leave_and_propose(voters, raft, host);
    }

    /// Brings the draft up to date. Commands run on the draft between this and [`Self::leave_and_propose`].
    fn enter(&mut self, cx: &mut Cx<'_>) {
        quipu_store::once::correct_duplicates(cx.store, true);
        draft::enter(&mut self.draft, cx.store);
        self.advance_clock(cx.now);
    }

    /// Sets the draft's time. The time is frozen while a handover is unconfirmed, because the previous home's clock
    /// may be behind.
    fn advance_clock(&mut self, now: Now) {
        let limit = match self.draft.unconfirmed_handover() {
            Some(_) => self.draft.now() + self.draft.lag(),
            None => u64::MAX,
        };
        self.draft.set_time(now.wall.0.min(limit));
    }

    /// Returns the draft's time as it would be if its clock were not frozen.
    const fn running_time(&self, now: Now) -> WallTime {
        now.wall.before(self.draft.lag())
    }

    /// Ends a use of the draft, and proposes its new frames as entries. The last entry carries the new `voters`, if
    /// any. If Raft refuses an entry, this site steps down and the rest is not proposed.
    fn leave_and_propose(
        &mut self,
        mut voters: Option<Vec<Voter>>,
        raft: &mut Raft,
        host: &mut Environment<'_, '_>,
    ) {
        self.draft.take_frames().for_each(drop);
        draft::leave(&mut self.draft, host.cx.store);

        // The draft's clock is frozen while it is ahead. If the entry carried that frozen time, voters would
        // underestimate the lag, and the next leader would expire locks early.
        let time = WallTime(self.draft.now()).min(self.running_time(host.cx.now));

        let last_index = raft.last_position().index;
        let mut frames = draft::open_frames(&self.draft)
            .filter(|frame| frame.last > last_index)
            .peekable();
        while let Some(frame) = frames.next() {
            let entry = RaftEntry {
                position: Position {
                    term: self.term,
                    index: frame.last,
                },
                previous: raft.last_position(),
                time,
                voters: voters.take_if(|_| frames.peek().is_none()),
                frame: frame.bytes.clone(),
            };
            if !raft.propose(entry, host) {
                return;
            }
            self.last_proposal = host.cx.now.monotonic;
        }
    }
}
