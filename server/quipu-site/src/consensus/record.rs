//! Raft's records in the WAL.

use quipu_crdt::ReplicaId;
use quipu_store::{FrameError, Position, Rope, Term, Voter};
use serde::{Deserialize, Serialize};

use crate::protocol::WallTime;

/// A change of the persistent state.
#[derive(Serialize, Deserialize)]
pub(super) struct RaftRecord {
    pub(super) owner: RecordOwner,
    /// A term, and an upper bound on how far its leader's clock is behind this site's, in milliseconds.
    pub(super) lag: Option<(Term, i64)>,
    pub(super) body: RecordBody,
}

/// The Raft group and the data directory for which a record was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RecordOwner {
    pub(super) group: ReplicaId,
    pub(super) directory: u64,
}

/// The body of a record. Add new variants at the end, because a variant is encoded by its index.
#[derive(Serialize, Deserialize)]
pub(super) enum RecordBody {
    /// The current term, and the vote in it.
    Vote {
        term: Term,
        voted_for: Option<Voter>,
    },
    /// An accepted entry. Its frame follows the record.
    Entry {
        position: Position,
        previous: Position,
        time: WallTime,
        voters: Option<Vec<Voter>>,
    },
    /// The position that a witness has acknowledged.
    Witnessed(Position),
}

impl RaftRecord {
    /// Returns a record and the bytes after it.
    pub(super) fn decode(bytes: &[u8]) -> Result<(Self, &[u8]), FrameError> {
        postcard::take_from_bytes(bytes).map_err(|_| FrameError::Malformed { at: 0 })
    }

    pub(super) fn encode(&self) -> Rope {
        let bytes = postcard::serialize_with_flavor(self, Vec::with_capacity(128));
        bytes
            .expect("a record has no part that cannot be encoded")
            .into()
    }
}
