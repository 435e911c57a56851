//! The witness: a third voter for two sites, which stores a position instead of entries.
//!
//! Its acknowledgement counts like any other, and it then refuses candidates that lack the entry. It cannot
//! give them that entry, so only the leader's site can lead until the other one has caught up. The leader
//! therefore uses the witness only while it has no other way to commit.

use quipu_store::{Position, Voter};

use super::log::RaftLog;
use super::voters::is_majority;

/// Returns the witness among the voters, if the full sites that keep up with the leader are no majority.
pub(super) fn needed(voters: &[Voter], keeps_up: impl Fn(&Voter) -> bool) -> Option<Voter> {
    let witness = *voters.iter().find(|voter| voter.is_witness)?;
    let is_needed = !is_majority(voters, |voter| !voter.is_witness && keeps_up(voter));
    is_needed.then_some(witness)
}

/// Returns true if a witness stores a position from a leader.
pub(super) fn accepts(log: &RaftLog, position: Position) -> bool {
    // The witness may have voted in a later term for a site that lacks this position.
    let is_current = position.term == log.term();
    is_current && position > log.last()
}
