//! The elected home: voters choose a leader by Raft's rules, and it decides for all sites.
//!
//! - **Every site treats the elected home as a remote site,** named [`ELECTED`]. Even the leader's own clients send
//!   requests to it, and find their results in its frames. A new leader therefore knows which requests have run.
//! - **The leader runs requests on a speculative store, the draft.** Each frame of the draft is a Raft entry.
//! - **No store applies an entry before it is committed.** From then on it is an ordinary frame, so catch-up,
//!   snapshots and compaction work as for any other frame. Raft keeps only the unapplied entries.
//!
//! `host.rs` connects Raft to the WAL and the links. `leader.rs` has the draft. `session.rs` numbers the
//! messages to the leader, and `routing.rs` carries them. `reads.rs` answers reads without the leader. `start.rs` finds
//! the first voters.
//!
//! # Consequences
//!
//! - A script's `PUBLISH` waits for the commit. If the leader is deposed first, the message is lost, although the
//!   script's writes may commit.
//! - The group counts as a member for purging expired keys. Otherwise the extension of a lock could commit after the
//!   lock was purged. While keys wait to be purged, the leader commits an empty entry every second, which serves as the
//!   group's heartbeat.

mod host;
mod leader;
pub(crate) mod reads;
mod routing;
mod session;
pub(crate) mod start;
#[cfg(test)]
mod tests;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{ELECTED, Position, RaftGroupReport, Store, Term, Voter, draft};

use crate::consensus::{Raft, RaftLog, RaftOptions, RaftStatus};
use crate::home::Homes;
use crate::protocol::{RaftMessage, Role, WalOffset};
use crate::replica::{Cx, members};
use crate::replication::{Peers, VoteLinks};
use host::{Environment, HostState};
use leader::Leader;
use routing::Router;
use session::Route;

/// A site's part in the elected home.
#[derive(Default)]
pub(crate) struct Election {
    pub(crate) links: VoteLinks,
    /// The Raft log recovered from the WAL. It is kept here until the site joins that log's Raft group, or a later
    /// group.
    recovered: RaftLog,
    /// The latest Raft group. It is kept while no key has the elected home, because it can become active again.
    joined: Option<Joined>,
    /// True while some prefix has the elected home, or this site is a witness that has joined a group.
    is_active: bool,
    router: Router,
    host: HostState,
    /// The offset of the snapshot after which the WAL has a checkpoint of the log.
    checkpoint: Option<WalOffset>,
    /// True once the site is about to stop.
    is_closed: bool,
    /// True while the site asks not to be a voter, because it leaves for good.
    is_retired: bool,
}

/// The state of a site in one Raft group.
struct Joined {
    group: ReplicaId,
    raft: Raft,
    leader: Option<Leader>,
    /// The position of the store's latest entry, as Raft knows it.
    applied: Position,
    /// True if this site has created the group. It then campaigns at the first Raft message from another site.
    is_founder: bool,
}

/// The elected home, as one site sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ElectionStatus {
    /// The leader, if this site is in contact with it, directly or through another site.
    pub leader: Option<NodeName>,
    /// True if requests reach the leader through another site.
    pub is_relayed: bool,
    /// The Raft group, unless this site only reads its entries.
    pub group: Option<ReplicaId>,
    /// The latest term that this site knows.
    pub term: Term,
    /// The latest list of voters, which may not be committed yet.
    pub voters: Vec<Voter>,
    /// The number of voters that this site reaches in both directions, itself included.
    pub connected_voters: usize,
    /// The number of terms whose leader this site has known since its start.
    pub elections: u64,
    /// The time since the latest direct contact with a leader, in milliseconds.
    pub silence: u64,
    /// The position of the latest entry that the store has applied.
    pub applied: Position,
    /// The position of the latest entry, committed or not.
    pub position: Position,
    /// The number of entries that are not applied yet, and their size in bytes.
    pub open: (usize, usize),
    /// The number of keys in the leader's draft, and their size in bytes. Zeros at other sites.
    pub draft: (usize, usize),
    /// The time by which the group's clock, by which locks expire, is behind this site's, in milliseconds, if this site
    /// leads.
    pub lag: u64,
}

/// The state of a voter, as one site sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// The voter is this site, or is linked and not silent.
    Reachable,
    /// The voter has no link to this site, or is silent.
    Unreachable,
    /// A site has the voter's name, but has another directory id or no longer votes.
    Replaced,
    /// The voter is linked, but acknowledges nothing: its disk is full or hangs, or it is loading.
    Stalled,
}

impl Election {
    pub(crate) fn new(recovered: RaftLog) -> Self {
        Self {
            recovered,
            ..Self::default()
        }
    }

    /// Resumes all work that new frames, messages, requests or an fsync have unblocked.
    #[inline]
    pub(crate) fn poll(&mut self, homes: &mut Homes, peers: &mut Peers, cx: &mut Cx<'_>) {
        if self.is_active || cx.store.homes.raft_group().is_some() {
            self.poll_group(homes, peers, cx);
        }
    }

    /// Returns true if reads need a round, or if the leader has work: requests of its own clients, or changed keys on
    /// which clients are blocked.
    #[inline]
    pub(crate) fn needs_poll(&self, homes: &Homes, store: &Store) -> bool {
        self.active().is_some_and(|Joined { raft, leader, .. }| {
            let has_work = |leader: &Leader| {
                homes.requests.has_unsent(NodeName::new(ELECTED))
                    || draft::has_changes(leader.draft(), store) && leader.has_work(raft, store)
            };
            homes.requests.has_new_reads() || leader.as_ref().is_some_and(has_work)
        })
    }

    /// Returns true if the site takes part in elections, and so in read rounds.
    pub(crate) const fn has_read_rounds(&self) -> bool {
        self.is_active
    }

    /// Sends heartbeats, starts elections, and does the leader's periodic work.
    pub(crate) fn tick(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if cx.replica.is_witness()
            && self.joined.is_none()
            && let Some(group) = self.recovered.raft_group()
        {
            self.join(group, peers, cx);
        }

        self.router.tick(peers, cx);
        let may_decide = !self.is_closed;
        self.with_raft(cx, |Joined { raft, leader, .. }, host| {
            let mut sites = members::names(host.cx.store);
            sites.extend(members::witnesses(host.cx.store));
            raft.tick(&sites, host);
            if let Some(leader) = leader
                .as_mut()
                .filter(|leader| may_decide && leads(raft, leader))
            {
                leader.tick(raft, peers, host);
            }
        });
    }

    pub(crate) fn receive(
        &mut self,
        from: NodeName,
        group: ReplicaId,
        message: RaftMessage<'_>,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) {
        // A witness has no store from which it could learn of a Raft group.
        let known = self
            .joined
            .as_ref()
            .map(|joined| joined.group)
            .or_else(|| self.recovered.raft_group());
        if cx.replica.is_witness() && known < Some(group) {
            self.join(group, peers, cx);
        }

        self.with_raft(cx, |joined, host| {
            if joined.group == group {
                joined.raft.receive(from, message, host);
                if std::mem::take(&mut joined.is_founder) && joined.raft.term() == Term::default() {
                    joined.raft.campaign(host);
                }
            }
        });
    }

    /// Sends a voter the entries that it lacks, until they exceed `room` bytes.
    pub(crate) fn send_entries(&mut self, to: NodeName, room: usize, cx: &mut Cx<'_>) {
        self.with_raft(cx, |joined, host| joined.raft.send_entries(to, room, host));
    }

    /// Returns true if this site should send committed entries at once, as ordinary frames, to a site or (for `None`)
    /// to the shared log. The leader does so for receivers that got no proposals, and a follower for sites that lack a
    /// leader.
    pub(crate) fn sends_committed_to(&self, site: Option<NodeName>) -> bool {
        self.active().is_some_and(|Joined { raft, .. }| match site {
            None => raft.is_leader(),
            Some(site) if raft.is_leader() => raft.has_skipped(site),
            Some(site) => raft.leader().is_some() && !raft.reaches_leader(site),
        })
    }

    pub(crate) fn unlink(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        self.links.unlink(name);
        self.router.unlink(name);
        self.host.linked.remove(&name);

        if let Some(Joined {
            group,
            raft,
            leader,
            ..
        }) = &mut self.joined
        {
            raft.unlink(
                name,
                &mut Environment {
                    group: *group,
                    state: &mut self.host,
                    cx,
                },
            );
            if let Some(leader) = leader {
                leader.unlink(name);
            }
        }
    }

    /// Queues a new link for Raft, which learns of it when it next runs.
    pub(crate) fn link(&mut self, name: NodeName) {
        self.host.linked.insert(name);
    }

    /// Queues a keepalive for Raft, which learns of it when it next runs.
    pub(crate) fn mark_alive(&mut self, name: NodeName) {
        self.host.alive.insert(name);
    }

    /// Records whether the WAL cannot be written, or its fsync hangs.
    pub(crate) const fn set_unwritable(&mut self, is_unwritable: bool) {
        self.host.is_unwritable = is_unwritable;
    }

    /// Writes a checkpoint of the Raft log if a snapshot has begun, because recovery reads only the records after the
    /// snapshot.
    pub(crate) fn checkpoint(&mut self, snapshot: Option<WalOffset>, cx: &mut Cx<'_>) {
        if std::mem::replace(&mut self.checkpoint, snapshot) != snapshot {
            let records = self.joined.as_ref().map_or_else(
                || self.recovered.checkpoint(),
                |joined| joined.raft.checkpoint(),
            );
            for record in &records {
                host::append(record, cx);
            }
        }
    }

    /// Begins to transfer the leadership, if this site is the leader. Returns the successor, if a voter can lead now.
    pub(crate) fn hand_over(
        &mut self,
        preferred: &[NodeName],
        cx: &mut Cx<'_>,
    ) -> Option<NodeName> {
        self.with_raft(cx, |joined, host| {
            let chosen = preferred
                .iter()
                .find_map(|site| joined.raft.transfer(Some(*site), host));
            chosen.or_else(|| joined.raft.transfer(None, host))
        })
        .flatten()
    }

    /// Moves the elected home's units of some stocks to the shares that sell them. Returns false unless this site leads,
    /// and can propose that now.
    pub(crate) fn settle_stocks(&mut self, names: &[Vec<u8>], cx: &mut Cx<'_>) -> bool {
        cx.commit();
        let settled = self.with_raft(cx, |Joined { raft, leader, .. }, host| {
            let leader = leader.as_mut().filter(|leader| leads(raft, leader));
            leader.is_some_and(|leader| leader.settle_stocks(names, raft, host))
        });
        settled == Some(true)
    }

    /// Stops the site from running further requests as the leader.
    pub(crate) const fn close(&mut self) {
        self.is_closed = true;
    }

    /// Sets whether the site asks the leader to replace it as a voter. It votes until that is done.
    pub(crate) const fn set_retired(&mut self, is_retired: bool) {
        self.is_retired = is_retired;
    }

    /// Returns true if another site is a voter, or could be made one.
    pub(crate) fn counts_on(&self, name: NodeName) -> bool {
        self.active()
            .is_some_and(|joined| joined.raft.counts_on(name))
    }

    /// Returns the offset up to which the WAL must be synced.
    pub(crate) const fn needs_synced(&self) -> WalOffset {
        self.host.needs_synced
    }

    /// Takes the next site whose link should be woken to send at once.
    pub(crate) fn take_link_to_wake(&mut self) -> Option<NodeName> {
        self.host.links_to_wake.pop_first()
    }

    /// Returns the site to which requests for the elected home go.
    pub(crate) fn next_hop(&self) -> Option<NodeName> {
        self.router.route().map(|route| route.next_hop)
    }

    /// Returns the leader's state as a home.
    pub(crate) fn leader_homes(&self) -> Option<&Homes> {
        self.joined.as_ref()?.leader.as_ref().map(Leader::homes)
    }

    pub(crate) fn leader_homes_mut(&mut self) -> Option<&mut Homes> {
        self.joined.as_mut()?.leader.as_mut().map(Leader::homes_mut)
    }

    /// Frees the keys that the leader's draft has copied from `store`.
    pub(crate) fn release_copies(&mut self, store: &mut Store) {
        if let Some(leader) = self
            .joined
            .as_mut()
            .and_then(|joined| joined.leader.as_mut())
        {
            leader.release_copies(store);
        }
    }

    /// Returns the bytes that the draft has copied since [`Self::release_copies`], if this site leads.
    pub(crate) fn copied_bytes(&self) -> Option<u64> {
        Some(draft::copied_bytes(
            self.joined.as_ref()?.leader.as_ref()?.draft(),
        ))
    }

    /// Returns the memory of the entries that are not applied yet, including those that wait for their causal past.
    pub(crate) fn uncommitted_bytes(&self) -> usize {
        self.joined
            .as_ref()
            .map_or(0, |joined| joined.raft.buffered_bytes())
    }

    /// Returns true if a voter, which can be this site, says that it accepts no entries now.
    pub(crate) fn is_stalled(&self, voter: NodeName, me: NodeName) -> bool {
        if voter == me {
            self.host.is_unwritable
        } else {
            self.active()
                .is_some_and(|joined| joined.raft.is_loading(voter))
        }
    }

    /// Returns the latest term, and true if this site is its leader.
    pub(crate) fn leadership(&self) -> Option<(Term, bool)> {
        self.active()
            .map(|joined| (joined.raft.term(), joined.raft.is_leader()))
    }

    pub(crate) fn status(&self, store: &Store) -> Option<ElectionStatus> {
        let Some(Joined {
            raft,
            leader,
            applied,
            ..
        }) = self.active()
        else {
            // A read replica knows only the committed entries.
            let group = store.homes.raft_group()?;
            let report = RaftGroupReport::of(store)?;
            let term = group.term;
            let voters = group.voters.clone();
            let applied = report.position;
            return Some(ElectionStatus {
                term,
                voters,
                applied,
                position: applied,
                ..ElectionStatus::default()
            });
        };

        let RaftStatus {
            leader: direct_leader,
            connected_voters,
            elections,
            silence,
            ..
        } = raft.status();
        Some(ElectionStatus {
            leader: direct_leader.or_else(|| raft.relayed_leader()),
            is_relayed: self.router.route().is_some_and(|route| route.is_relayed),
            connected_voters,
            elections,
            silence,
            group: self.active().map(|joined| joined.group),
            lag: raft.lag(),
            term: raft.term(),
            voters: raft.voters().to_vec(),
            applied: *applied,
            position: raft.last_position(),
            open: (raft.unapplied().len(), raft.unapplied_bytes()),
            draft: leader
                .as_ref()
                .map_or((0, 0), |leader| draft::memory(leader.draft())),
        })
    }

    fn active(&self) -> Option<&Joined> {
        if self.is_active {
            self.joined.as_ref()
        } else {
            None
        }
    }

    /// Runs `work` if the group is active, after passing Raft the links and keepalives since its last run.
    fn with_raft<T>(
        &mut self,
        cx: &mut Cx<'_>,
        work: impl FnOnce(&mut Joined, &mut Environment<'_, '_>) -> T,
    ) -> Option<T> {
        if !self.is_active {
            return None;
        }
        let joined = self.joined.as_mut()?;
        joined.raft.set_retired(self.is_retired);
        let mut host = Environment {
            group: joined.group,
            state: &mut self.host,
            cx,
        };

        while let Some(name) = host.state.linked.pop_first() {
            joined.raft.link(name, &mut host);
        }
        while let Some(name) = host.state.alive.pop_first() {
            joined.raft.mark_alive(name, &mut host);
        }
        Some(work(joined, &mut host))
    }

    /// Applies committed entries, updates the route to the leader, and runs the pending requests if this site leads.
    fn poll_group(&mut self, homes: &mut Homes, peers: &mut Peers, cx: &mut Cx<'_>) {
        if cx.replica.is_read_replica() {
            return;
        }

        self.join_current_group(peers, cx);
        if self.with_raft(cx, Joined::advance) == Some(true) {
            // The clients of these sites may wait for a result in the new entries.
            let receivers: Vec<NodeName> = peers
                .linked_names()
                .filter(|name| self.sends_committed_to(Some(*name)))
                .collect();
            self.host.links_to_wake.extend(receivers);
        }
        // The latest entry can have ended the Raft group.
        self.join_current_group(peers, cx);
        let route = self.active().and_then(Joined::route);
        peers.set_vacant(self.is_active && route.is_none(), cx.store);
        self.router.set_route(route, homes, &mut self.host, cx);
        self.advance_reads(homes, peers, cx);

        let Some(Joined {
            group,
            raft,
            leader: Some(leader),
            ..
        }) = &mut self.joined
        else {
            return;
        };

        self.router.deliver_own(homes, leader, peers, cx);
        if !self.is_closed && leader.has_work(raft, cx.store) {
            leader.homes_mut().executor.clone_from(&homes.executor);
            leader.serve(
                raft,
                peers,
                &mut Environment {
                    group: *group,
                    state: &mut self.host,
                    cx,
                },
            );
        }
    }

    fn advance_reads(&mut self, homes: &mut Homes, peers: &Peers, cx: &mut Cx<'_>) {
        let advance = |joined: &mut Joined, host: &mut Environment<'_, '_>| {
            reads::advance(&mut joined.raft, homes, peers, host)
        };
        if self.with_raft(cx, advance) == Some(true) {
            let next_hop = self.next_hop().filter(|name| *name != cx.name());
            self.host.links_to_wake.extend(next_hop);
        }
    }

    /// Joins the Raft group that the store names, or becomes inactive if there is none.
    fn join_current_group(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if cx.replica.is_witness() || cx.replica.is_incomplete(cx.store) {
            return;
        }
        match cx.store.homes.raft_group().map(|group| group.id) {
            Some(group)
                if self
                    .joined
                    .as_ref()
                    .is_none_or(|joined| joined.group != group) =>
            {
                self.join(group, peers, cx);
            }
            group => self.is_active = group.is_some(),
        }

        if !self.is_active {
            self.step_down(cx.store);
        }
    }

    fn step_down(&mut self, store: &mut Store) {
        if let Some(leader) = self.joined.as_mut().and_then(|joined| joined.leader.take()) {
            leader.step_down(store);
        }
    }

    /// Starts a Raft instance for a group, with the log from the WAL if that belongs to it.
    fn join(&mut self, group: ReplicaId, peers: &Peers, cx: &mut Cx<'_>) {
        self.step_down(cx.store);

        let settings = cx.replica.settings();
        let directory = cx.store.directories.own();
        let me = Voter {
            name: cx.name(),
            directory,
            is_witness: settings.role == Role::Witness,
        };
        let options = RaftOptions {
            timeout: settings.failover_after,
            may_vote: settings.role != Role::NonVoter && directory != 0,
        };

        let applied =
            RaftGroupReport::of(cx.store).map_or_else(Position::default, |report| report.position);
        let voters = cx
            .store
            .homes
            .raft_group()
            .map(|group| group.voters.clone())
            .unwrap_or_default();
        // The site that creates a group lists itself first.
        let is_founder = applied == Position::default() && voters.first() == Some(&me);

        let log = std::mem::take(&mut self.recovered);
        let host = &mut Environment {
            group,
            state: &mut self.host,
            cx,
        };
        let raft = Raft::new(group, me, options, log, applied, voters, host);
        self.host.linked.extend(
            peers
                .linked_names()
                .chain(self.links.iter().map(|(name, _)| name)),
        );

        self.joined = Some(Joined {
            group,
            raft,
            leader: None,
            applied,
            is_founder,
        });
        self.is_active = true;
    }
}

impl Joined {
    /// Applies the committed entries, and creates or drops the leader's state. Returns true if it applied any.
    fn advance(&mut self, host: &mut Environment<'_, '_>) -> bool {
        let before = self.applied;
        self.on_applied(host);
        self.raft.poll(host);

        while let Some(entry) = self.raft.next_committed() {
            // If this copy is corrupt, another site sends the frame.
            _ = host.cx.receive_frame(entry.frame.clone());
            if !self.on_applied(host) {
                break;
            }
        }

        if let Some(leader) = self.leader.take_if(|leader| !leads(&self.raft, leader)) {
            leader.step_down(host.cx.store);
        }
        if self.raft.is_leader() && self.leader.is_none() {
            match Leader::new(&mut self.raft, host) {
                Ok(leader) => self.leader = Some(leader),
                // Another voter may have an intact copy of the unapplied entries.
                Err(_) => self.raft.step_down("an open entry is damaged", host),
            }
        }
        self.applied != before
    }

    /// Tells Raft which entries the store has. Returns false if there is no new one.
    fn on_applied(&mut self, host: &mut Environment<'_, '_>) -> bool {
        let store = &*host.cx.store;
        // Raft drops applied entries, and would lack them if the site returned to its own data.
        if host.cx.replica.is_incomplete(store) {
            return false;
        }

        let latest = RaftGroupReport::latest(store, self.group);
        debug_assert!(
            latest.as_ref().is_none_or(|(_, at)| *at >= self.applied),
            "the store has lost entries that Raft has applied"
        );
        let Some((group, position)) = latest.filter(|(_, at)| *at > self.applied) else {
            return false;
        };

        self.applied = position;
        self.raft.on_applied(position, &group.voters.clone(), host);
        if let Some(leader) = &mut self.leader {
            leader.on_committed(position, &mut self.raft, host);
        }
        true
    }

    fn route(&self) -> Option<Route> {
        let next_hop = self.raft.route()?;
        Some(Route {
            next_hop,
            is_relayed: self.raft.leader() != Some(next_hop),
            term: self.raft.term(),
        })
    }
}

/// Returns true if this site is still the leader of the term for which `leader` was created.
fn leads(raft: &Raft, leader: &Leader) -> bool {
    raft.is_leader() && raft.term() == leader.term()
}
