//! The commit rule, and the acknowledgements that it counts.
//!
//! An acknowledgement is a log position. It says that a voter accepted the entry at that position *while the entry's
//! term was the voter's current term*, and that the voter's log is on disk up to the entry. Any site can count
//! acknowledgements, whatever its current term.

use std::collections::VecDeque;

use quipu_store::{Position, Voter};

use super::log::RaftLog;
use super::voters::is_majority;
use crate::protocol::WalOffset;

/// The maximum number of acknowledgements that wait for an fsync. Beyond it, a new one replaces the newest.
const MAX_SYNCS: usize = 1024;

/// This site's acknowledgements.
#[derive(Default)]
pub(super) struct Acknowledgements {
    /// The latest acknowledgement whose entry is on disk.
    synced: Position,
    /// The later acknowledgements, each with the offset up to which the WAL must be synced before it is sent.
    unsynced: VecDeque<(Position, WalOffset)>,
}

impl Acknowledgements {
    /// Queues an acknowledgement, which counts once the WAL is synced up to `wal_end`.
    pub(super) fn push(&mut self, position: Position, wal_end: WalOffset) {
        let latest = self
            .unsynced
            .back()
            .map_or(self.synced, |(latest, _)| *latest);
        assert!(
            position.term >= latest.term,
            "{position:?} is acknowledged after {latest:?}"
        );

        self.unsynced.truncate(MAX_SYNCS - 1);
        self.unsynced.push_back((position, wal_end));
    }

    /// Releases the acknowledgements that are on disk now. Returns true if there is a new one.
    pub(super) fn on_synced(&mut self, wal_synced: WalOffset) -> bool {
        let before = self.synced;
        // An acknowledged entry must survive a power cut.
        while let Some((position, _)) = self.unsynced.pop_front_if(|(_, end)| *end <= wal_synced) {
            self.synced = position;
        }
        self.synced != before
    }

    pub(super) const fn synced(&self) -> Position {
        self.synced
    }

    #[inline]
    pub(super) fn is_syncing(&self) -> bool {
        !self.unsynced.is_empty()
    }
}

/// Returns true if a majority has acknowledged the unapplied entry at `position`. That commits the entry and all
/// earlier entries.
pub(super) fn is_committed(
    log: &RaftLog,
    position: Position,
    acknowledged: impl Fn(&Voter) -> Position,
) -> bool {
    // An acknowledgement from a later term can be for a log without this entry.
    let has_entry =
        |acknowledged: Position| acknowledged.term == position.term && acknowledged >= position;
    is_majority(log.voters_at(position.index), |voter| {
        has_entry(acknowledged(voter))
    })
}
