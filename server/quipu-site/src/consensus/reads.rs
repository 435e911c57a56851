//! Read rounds: a site learns that it has applied every committed entry, without adding one to the log.
//!
//! This is Raft's *read index*, which any site obtains from a majority instead of from the leader. It asks the voters for
//! the ends of their logs. The round is *complete* once the site has applied the ends that a majority has reported.
//!
//! An entry that was committed before the round began is in the log of one of these voters, so the site then has it. No
//! clock or lease is involved, and it does not matter who leads:
//!
//! - A deposed leader hears of a later entry from one of the voters, and waits for it.
//! - A new leader's own log ends with the entries that it has inherited, so it waits for its first commit.
//! - A reported entry that is never committed sorts before the next leader's first one.
//!
//! The majority is one of the voters as of the last applied entry. A majority of these overlaps with the majority that
//! commits the next change of the voters, so the site cannot miss that change either.

use std::collections::VecDeque;

use quipu_crdt::NodeName;
use quipu_store::{Position, Voter};

use super::voters::is_majority;
use super::{Raft, RaftHost};
use crate::protocol::RaftMessage;

/// The open rounds of this site, oldest first. Their numbers are consecutive, and each lasts at most an election timeout.
#[derive(Default)]
pub(super) struct ReadRounds {
    /// The number of the latest round. The first one is random, so that no answer to an earlier process fits.
    latest: Option<u64>,
    open: VecDeque<ReadRound>,
}

struct ReadRound {
    number: u64,
    /// The caller's number for the last read that the round covers.
    last_read: u64,
    deadline: u64,
    ends: Vec<(Voter, Position)>,
}

/// The end of a round.
pub(crate) struct EndedRound {
    /// The argument of [`Raft::begin_read_round`].
    pub(crate) last_read: u64,
    /// True if this site has applied every entry that was committed before the round began. False if it cannot tell.
    pub(crate) is_complete: bool,
}

impl Raft {
    /// Asks the voters for the ends of their logs. Several rounds can be open, so no read waits for an earlier round.
    pub(crate) fn begin_read_round(&mut self, last_read: u64, host: &mut dyn RaftHost) {
        self.uptime.advance(host.now());
        let number = self.reads.latest.unwrap_or_else(|| host.random(1 << 62)) + 1;
        self.reads.latest = Some(number);

        self.reads.open.push_back(ReadRound {
            number,
            last_read,
            deadline: self.uptime.now().saturating_add(self.options.timeout),
            ends: vec![(self.me, self.log.last())],
        });
        for voter in self.voters() {
            self.send(voter.name, RaftMessage::ReadRound(number), host);
        }
    }

    /// Ends the oldest round if it is complete, has timed out, or cannot reach a majority.
    pub(crate) fn take_read_round(&mut self, host: &dyn RaftHost) -> Option<EndedRound> {
        let round = self.reads.open.front()?;
        let applied = self.log.applied();
        let is_applied = |voter: &Voter| {
            let mut ends = round.ends.iter();
            ends.any(|(sender, last)| sender == voter && *last <= applied)
        };

        let is_complete = is_majority(self.log.applied_voters(), is_applied);
        let may_wait = self.uptime.now() < round.deadline && self.is_connected_to_majority();
        if !is_complete && may_wait {
            return None;
        }

        let last_read = self.reads.open.pop_front()?.last_read;
        Some(EndedRound {
            last_read,
            is_complete: is_complete && !host.is_loading(),
        })
    }

    pub(super) fn receive_read_round(&self, from: NodeName, round: u64, host: &mut dyn RaftHost) {
        // As for a vote, the log of a site that is loading proves nothing.
        if !host.is_loading() {
            let (voter, last) = (self.me, self.log.last());
            self.send(from, RaftMessage::LogEnd { voter, round, last }, host);
        }
    }

    /// Records the end of a voter's log. It also serves the earlier rounds whose question or answer was lost.
    pub(super) fn receive_log_end(&mut self, voter: Voter, round: u64, last: Position) {
        if self.reads.latest < Some(round) {
            return;
        }

        let count = self.reads.open.partition_point(|it| it.number <= round);
        for open in self.reads.open.range_mut(..count).rev() {
            if open.ends.iter().any(|(sender, _)| *sender == voter) {
                break;
            }
            open.ends.push((voter, last));
        }
    }
}
