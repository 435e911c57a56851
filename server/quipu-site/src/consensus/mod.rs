//! Consensus for an elected home: Raft, as in Ongaro's dissertation. Its log holds only unapplied entries.
//!
//! A committed entry is an ordinary frame, so the site's usual replication, snapshots and compaction handle the
//! committed log. The module also differs from Raft in these ways:
//!
//! - **Indexes grow, but are not consecutive.** An entry names the position of its predecessor.
//! - **A voter accepts an entry only with its causal past**: the plain writes that the leader had seen. A plain write
//!   is a write that any site accepts without the home.
//! - **Any voter commits.** Acknowledgements go to all voters, which saves a follower one message delay.
//! - **A witness votes without a log.** It stores one position.
//! - **Any site obtains a read index,** by asking a majority.
//!
//! | file | content |
//! |---|---|
//! | `host.rs` | the disk, links and clocks that [`Raft`] is given |
//! | `log.rs`, `record.rs` | the persistent state, and its records in the WAL |
//! | `role.rs` | follower, pre-candidate, candidate or leader |
//! | `contacts.rs`, `heartbeat.rs` | the state of the other sites, and the detection of failures |
//! | `election.rs` | pre-votes and votes |
//! | `leader.rs` | a leader's duties, and leadership transfer |
//! | `replication.rs`, `stream.rs`, `commit.rs` | log replication, from a proposal to its commit |
//! | `reads.rs` | reads without an entry |
//! | `voters.rs`, `witness.rs` | the choice of voters, and the use of a witness |
//! | `clock.rs` | the group's clock across leaders, and the uptime for timeouts |
//!
//! Every change of term or role is a `tracing` event. `docs/internals/homes.md` has the reasons.

mod clock;
mod commit;
mod contacts;
mod election;
mod heartbeat;
mod host;
mod leader;
mod log;
mod reads;
mod record;
mod replication;
mod role;
mod stream;
#[cfg(test)]
mod tests;
mod voters;
mod witness;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Position, Rope, Term, Voter};
use tracing::debug;

use crate::protocol::RaftMessage;
use clock::Uptime;
use commit::Acknowledgements;
use contacts::Contacts;
use election::Elections;
pub(crate) use host::RaftHost;
pub(crate) use log::RaftEntry;
pub use log::RaftLog;
use reads::ReadRounds;
use role::RaftRole;
use stream::HeldEntries;

/// The settings of one site.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RaftOptions {
    /// The election timeout in milliseconds. All other timeouts are multiples of it.
    pub(crate) timeout: u64,
    /// False if the leader must not choose this site as a voter.
    pub(crate) may_vote: bool,
}

/// One site's Raft instance. Sites without a vote have one too, so that they know the leader.
pub(crate) struct Raft {
    me: Voter,
    options: RaftOptions,
    /// True while this site asks to be replaced as a voter, although its options let it vote.
    is_retired: bool,
    log: RaftLog,
    uptime: Uptime,
    contacts: Contacts,
    /// The members of the cluster at the latest tick.
    members: Vec<NodeName>,
    elections: Elections,
    role: RaftRole,
    /// The minimum lag of the group's clock behind this site's wall clock, in milliseconds. It applies if this site
    /// wins the election that `renew_term` has started. `clock.rs` explains the lag.
    min_lag: u64,
    held: HeldEntries,
    acknowledgements: Acknowledgements,
    reads: ReadRounds,
}

/// The state of the consensus at one site, for operators.
#[derive(Clone, Debug)]
pub(crate) struct RaftStatus {
    pub(crate) leader: Option<NodeName>,
    /// The number of voters that this site is connected to in both directions, including itself.
    pub(crate) connected_voters: usize,
    /// The number of terms whose leader this site has followed, or has been, since its start.
    pub(crate) elections: u64,
    /// The time since the latest contact with a leader, in milliseconds.
    pub(crate) silence: u64,
}

impl Raft {
    /// Creates an instance that continues from `log`, unless the log belongs to another Raft group or data directory.
    /// `applied` is the last entry that the store has applied, and `voters` is the configuration as of that entry.
    pub(crate) fn new(
        group: ReplicaId,
        me: Voter,
        options: RaftOptions,
        mut log: RaftLog,
        applied: Position,
        voters: Vec<Voter>,
        host: &mut dyn RaftHost,
    ) -> Self {
        log.resume(group, me.directory, applied, voters);
        let mut raft = Self {
            me,
            options,
            is_retired: false,
            log,
            uptime: Uptime::new(host.now(), options.timeout),
            contacts: Contacts::new(options.timeout),
            members: Vec::new(),
            elections: Elections::default(),
            role: RaftRole::LEADERLESS,
            min_lag: 0,
            held: HeldEntries::default(),
            acknowledgements: Acknowledgements::default(),
            reads: ReadRounds::default(),
        };
        debug!(term = %raft.term(), %applied, last = %raft.log.last(), "joining the consensus");

        raft.observe_term(applied.term, host);
        raft.reset_election_timer(options.timeout, host);
        if raft.log.last() > applied {
            // The replayed records may have been written, but not synced.
            raft.acknowledge_after_sync(host);
        }
        raft
    }

    /// Advances the timeouts and sends heartbeats. Must be called every 100 ms.
    pub(crate) fn tick(&mut self, members: &[NodeName], host: &mut dyn RaftHost) {
        self.uptime.advance(host.now());
        members.clone_into(&mut self.members);
        self.contacts.prune(self.log.voters());
        self.poll(host);

        if self.is_leader() {
            self.tick_leader(host);
        } else {
            self.tick_follower(host);
        }
        self.send_heartbeats(host);
    }

    /// Handles a message from a linked site.
    pub(crate) fn receive(
        &mut self,
        from: NodeName,
        message: RaftMessage<'_>,
        host: &mut dyn RaftHost,
    ) {
        self.uptime.advance(host.now());

        match message {
            RaftMessage::Heartbeat(heartbeat) if heartbeat.sender.name == from => {
                self.receive_heartbeat(heartbeat, host);
            }
            RaftMessage::Append(append) => self.receive_append(from, append, host),
            RaftMessage::Reject { term, round, last } => {
                self.receive_reject(from, term, round, last, host);
            }
            RaftMessage::RequestVote(ballot) if ballot.candidate.name == from => {
                self.receive_vote_request(ballot, host);
            }
            RaftMessage::Vote {
                voter,
                ballot,
                clock,
            } if voter.name == from => {
                self.receive_vote(voter, ballot, clock, host);
            }
            RaftMessage::TimeoutNow(term) if term == self.term() => {
                debug!(%term, leader = %from, "the leader hands over to this site");
                self.campaign(host);
            }
            RaftMessage::Witness(position) => self.receive_position(position, host),
            RaftMessage::ReadRound(round) => self.receive_read_round(from, round, host),
            RaftMessage::LogEnd { voter, round, last } if voter.name == from => {
                self.receive_log_end(voter, round, last);
            }
            _ => {}
        }

        self.poll(host);
    }

    /// Resumes work that was waiting for an fsync or for missing frames.
    pub(crate) fn poll(&mut self, host: &mut dyn RaftHost) {
        if self.needs_poll() {
            self.accept_held(host);
            self.send_synced_vote(host);
            self.send_synced_acknowledgement(host);
        }
    }

    /// Returns true while work is waiting for an fsync or for missing frames.
    #[inline]
    pub(crate) fn needs_poll(&self) -> bool {
        !self.held.is_empty() || self.elections.is_syncing() || self.acknowledgements.is_syncing()
    }

    pub(crate) const fn set_retired(&mut self, is_retired: bool) {
        self.is_retired = is_retired;
    }

    /// Returns true if another site is a voter, or offers to be one in its latest heartbeat.
    pub(crate) fn counts_on(&self, name: NodeName) -> bool {
        self.voters().iter().any(|voter| voter.name == name)
            || self.contacts.latest(name).is_some_and(|site| site.may_vote)
    }

    const fn may_vote(&self) -> bool {
        self.options.may_vote && !self.is_retired
    }

    pub(crate) const fn is_leader(&self) -> bool {
        matches!(self.role, RaftRole::Leader(_))
    }

    pub(crate) const fn term(&self) -> Term {
        self.log.term()
    }

    /// Returns the leader, if it is this site or has not timed out.
    pub(crate) fn leader(&self) -> Option<NodeName> {
        if self.is_leader() {
            Some(self.me.name)
        } else {
            self.role.followed()
        }
    }

    /// Returns the voters. A configuration change takes effect as soon as it is in the log, before it is committed.
    pub(crate) fn voters(&self) -> &[Voter] {
        self.log.voters()
    }

    /// Returns the position of the last entry, whether it is applied or not.
    pub(crate) fn last_position(&self) -> Position {
        self.log.last()
    }

    /// Returns the entries that are accepted and not yet applied, oldest first.
    pub(crate) fn unapplied(&self) -> impl ExactSizeIterator<Item = &RaftEntry> {
        self.log.after(0)
    }

    pub(crate) const fn unapplied_bytes(&self) -> usize {
        self.log.unapplied_bytes()
    }

    /// Returns the memory of the unapplied entries plus the held entries, which wait for their causal past.
    pub(crate) const fn buffered_bytes(&self) -> usize {
        self.log.unapplied_bytes() + self.held.bytes()
    }

    /// Returns true if the latest heartbeat of another site says that it [is loading](RaftHost::is_loading).
    pub(crate) fn is_loading(&self, name: NodeName) -> bool {
        self.contacts
            .latest(name)
            .is_some_and(|site| site.is_loading)
    }

    /// Returns records that replace all earlier ones. See [`RaftLog::checkpoint`].
    pub(crate) fn checkpoint(&self) -> Vec<Rope> {
        self.log.checkpoint()
    }

    pub(crate) fn status(&self) -> RaftStatus {
        RaftStatus {
            leader: self.leader(),
            connected_voters: self
                .voters()
                .iter()
                .filter(|voter| self.is_connected(voter))
                .count(),
            elections: self.elections.leaders_seen(),
            silence: if self.is_leader() {
                0
            } else {
                self.elections.silence(self.uptime.now())
            },
        }
    }
}
