//! The interface through which Raft reaches clocks, disk and network.

use quipu_crdt::NodeName;
use quipu_store::Rope;

use super::log::RaftEntry;
use crate::protocol::{Now, RaftMessage, WalOffset};

/// The site around a [`Raft`](super::Raft): its clocks, its WAL, its store and its links.
///
/// Records share the WAL with the frames, so one sync covers an entry and its causal past. A power cut may
/// lose any suffix of the WAL after [`synced`](Self::synced).
pub(crate) trait RaftHost {
    fn now(&self) -> Now;

    /// Returns a random number below a positive bound.
    fn random(&mut self, below: u64) -> u64;

    /// Appends a record to the WAL. A start passes it to [`RaftLog::replay`](super::RaftLog::replay).
    fn append(&mut self, record: Rope);

    /// Requests an fsync of the whole WAL, and returns the WAL's end.
    fn sync(&mut self) -> WalOffset;

    /// Returns the offset before which the WAL is on disk.
    fn synced(&self) -> WalOffset;

    /// Returns true if the WAL has the plain writes that the entry's author had seen.
    fn has_past(&self, entry: &RaftEntry) -> bool;

    /// Returns true while the content is incomplete or not on disk, the clock is unverified, or the WAL cannot
    /// be written. The site then accepts no entry, does not vote, and does not lead.
    fn is_loading(&self) -> bool;

    /// Sends a message. Entries keep their order, and so do all other messages.
    fn send(&mut self, to: NodeName, message: RaftMessage<'_>);

    /// Requests a call of [`Raft::send_entries`](super::Raft::send_entries) once the link has room.
    fn wake(&mut self, to: NodeName);
}
