//! The interface through which Raft reaches clocks, disk and network.

use quipu_crdt::NodeName;
use quipu_store::Rope;

use super::log::RaftEntry;
use crate::protocol::{Now, RaftMessage, WalOffset};

/// The environment of a [`Raft`](super::Raft) instance: the site's clocks, WAL, store and links.
///
/// Records share the WAL with the frames, so one sync covers an entry and its causal past. A power cut may
/// lose any suffix of the WAL after [`synced`](Self::synced).
pub(crate) trait RaftHost {
    fn now(&self) -> Now;

    /// Returns a random number below a positive bound.
    fn random(&mut self, below: u64) -> u64;

    /// Appends a record to the WAL. After a restart, the host passes the record to
    /// [`RaftLog::replay`](super::RaftLog::replay).
    fn append(&mut self, record: Rope);

    /// Requests an fsync of the whole WAL, and returns the WAL's end.
    fn sync(&mut self) -> WalOffset;

    /// Returns the offset before which the WAL is on disk.
    fn synced(&self) -> WalOffset;

    /// Returns true if the WAL has the entry's causal past: the plain writes that the leader had seen when it
    /// proposed the entry.
    fn has_past(&self, entry: &RaftEntry) -> bool;

    /// Returns true while the data set is incomplete or not on disk, the clock is unverified, or the WAL cannot be
    /// written. The site then accepts no entry, does not vote, and does not lead. For a witness, only the WAL counts.
    fn is_loading(&self) -> bool;

    /// Sends a message. Messages with entries arrive in order, and so do all other messages, but the two kinds can
    /// overtake each other.
    fn send(&mut self, to: NodeName, message: RaftMessage<'_>);

    /// Requests a call of [`Raft::send_entries`](super::Raft::send_entries) once the link is writable.
    fn wake(&mut self, to: NodeName);
}
