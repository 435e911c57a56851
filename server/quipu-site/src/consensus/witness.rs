//! The witness: a third voter for two sites, which stores a position instead of entries.
//!
//! A witness's acknowledgement counts like any other, and the witness then refuses to vote for candidates that lack
//! the entry. It cannot send them the entry, so only the current leader can be elected until the second site has
//! caught up. The leader therefore uses the witness only when it cannot commit otherwise.

use quipu_store::{Position, Voter};

use super::log::RaftLog;
use super::voters::is_majority;

/// Returns the witness among the voters, if the voters with data that keep up with the leader are not a majority.
pub(super) fn needed(voters: &[Voter], keeps_up: impl Fn(&Voter) -> bool) -> Option<Voter> {
    let witness = *voters.iter().find(|voter| voter.is_witness)?;
    let is_needed = !is_majority(voters, |voter| !voter.is_witness && keeps_up(voter));
    is_needed.then_some(witness)
}

/// Returns true if a witness may store this position from a leader.
pub(super) fn accepts(log: &RaftLog, position: Position) -> bool {
    // Ignore an earlier term: the witness may since have voted for a candidate that lacks this position.
    let is_current = position.term == log.term();
    is_current && position > log.last()
}
