//! The messages with which sites elect a leader, and commit its entries.

use quipu_store::{Position, Term, Voter};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::protocol::WallTime;

/// A message of the consensus protocol. Add new variants at the end, because a variant is encoded by its index.
///
/// Any message may be lost. Entries are queued behind the frames of their causal past, so the other kinds can overtake
/// them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RaftMessage<'a> {
    /// The sender's state, on each tick and whenever it has more entries on disk.
    Heartbeat(RaftHeartbeat),
    /// Entries from the leader.
    Append(#[serde(borrow)] Append<'a>),
    /// The answer to an [`Append`] without entries, if earlier entries were lost. The leader sends them again.
    Reject {
        /// The term of the rejected message.
        term: Term,
        /// The `round` field of the rejected `Append`.
        round: u64,
        /// The end of the sender's log.
        last: Position,
    },
    /// A candidate asks for a vote. A rejection is not answered.
    RequestVote(Ballot),
    /// A granted vote. Unless it is a pre-vote, it is on the sender's disk.
    Vote {
        /// The sender.
        voter: Voter,
        /// The ballot of the request.
        ballot: Ballot,
        /// A lower bound of the clock of the leader that made the candidate's last entry.
        clock: Option<WallTime>,
    },
    /// The leader of this term transfers its leadership: the receiver starts an election without a pre-vote.
    TimeoutNow(Term),
    /// The leader has its log on disk up to this position. A witness stores the position instead of the entries.
    Witness(Position),
    /// The sender has reads to answer, and asks for the end of the receiver's log.
    ReadRound(u64),
    /// The answer to a [`Self::ReadRound`]. A site that is loading sends none.
    LogEnd {
        /// The sender.
        voter: Voter,
        /// The number of the round.
        round: u64,
        /// The end of the sender's log when the question arrived.
        last: Position,
    },
}

impl RaftMessage<'_> {
    /// Returns true for an [`Append`], even one without entries. It is queued behind frames, unlike the other kinds.
    pub const fn is_entries(&self) -> bool {
        matches!(self, Self::Append(_))
    }
}

/// The state of a site, for another one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RaftHeartbeat {
    pub(crate) sender: Voter,
    pub(crate) term: Term,
    /// The clock by which the Raft group's locks expire, if the sender is the leader of the term.
    pub(crate) leader_clock: Option<WallTime>,
    /// The latest entry that the sender accepted in that entry's own term, and has on disk.
    pub(crate) acknowledged: Position,
    /// The latest entry that the sender has applied, which is therefore committed.
    pub(crate) applied: Position,
    /// The leader of the term, if the sender is the leader or is in contact with it.
    pub(crate) leader: Option<Voter>,
    /// True if the sender has received a heartbeat of the receiver within the election timeout.
    pub(crate) is_receiver_alive: bool,
    /// False if the leader must not choose the sender as a voter.
    pub(crate) may_vote: bool,
    /// True while the sender accepts no entries: it is loading, its clock is unverified, or it cannot write its WAL.
    pub(crate) is_loading: bool,
    /// The voters, from a leader to a witness. Otherwise empty.
    pub(crate) voters: Vec<Voter>,
}

/// Consecutive entries of the leader's log. Without entries, it asks whether `previous` has arrived.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Append<'a> {
    pub(crate) term: Term,
    /// The number of times that the leader has gone back to resend entries to this receiver. It ignores rejections from
    /// earlier rounds.
    pub(crate) round: u64,
    /// The latest entry that the leader has applied. Entries up to it arrive as ordinary frames.
    pub(crate) committed: Position,
    /// The predecessor of the first entry.
    pub(crate) previous: Position,
    #[serde(borrow)]
    pub(crate) entries: Vec<AppendedEntry<'a>>,
}

/// An entry in an [`Append`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AppendedEntry<'a> {
    pub(crate) position: Position,
    /// The leader's clock when the entry was made.
    pub(crate) time: WallTime,
    /// The new voters, if the entry changes them.
    pub(crate) voters: Option<Vec<Voter>>,
    #[serde(borrow)]
    pub(crate) frame: &'a Bytes,
}

/// The subject of a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    /// The site that wants to lead.
    pub candidate: Voter,
    /// The term that the candidate wants to lead.
    pub term: Term,
    /// The end of the candidate's log. A vote repeats it, because a power cut can shorten that log.
    pub last: Position,
    /// True if the candidate only asks whether it could win. That changes no term and no vote.
    pub is_pre_vote: bool,
}
