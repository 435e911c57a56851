//! The two ends of the stream of entries from the leader to a follower.
//!
//! The leader sends each entry once on a link, without waiting for answers. While the follower is behind, it also sends
//! a *probe*, a message without entries, on each tick. A follower that lacks an entry rejects the probe, and the leader
//! rewinds.

use std::collections::VecDeque;

use quipu_store::Position;
use serde_bytes::Bytes;

use super::log::{RaftEntry, RaftLog};
use crate::protocol::{Append, AppendedEntry};

/// The total size of unapplied entries at which a leader stops taking proposals.
pub(super) const MAX_UNAPPLIED_BYTES: usize = 64 << 20;

/// The total size of *held* entries, which a follower has received but cannot accept yet, at which it drops further
/// ones.
pub(super) const MAX_HELD_BYTES: usize = MAX_UNAPPLIED_BYTES;

/// The size at which a message takes no more entries.
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// The leader's end of a stream.
#[derive(Default)]
pub(super) struct EntryStream {
    /// The last entry that was sent.
    sent: Position,
    /// The number of rewinds. A rejection echoes it, so that a stale one can be ignored.
    round: u64,
    is_probe_due: bool,
}

impl EntryStream {
    /// Returns the next entries, or else a probe if one is due. The entries count as sent, and their bytes are
    /// subtracted from `room`. Includes at least one pending entry, even if it exceeds `room`.
    pub(super) fn next<'a>(&mut self, log: &'a RaftLog, room: &mut usize) -> Option<Append<'a>> {
        let previous = if self.sent.index > log.applied().index {
            self.sent
        } else {
            log.applied()
        };

        let mut entries = Vec::new();
        let mut bytes = 0;
        for entry in log.after(previous.index) {
            let RaftEntry { position, time, .. } = *entry;
            let frame = Bytes::new(&entry.frame);
            entries.push(AppendedEntry {
                position,
                time,
                voters: entry.voters.clone(),
                frame,
            });
            self.sent = position;
            bytes += entry.bytes();
            if bytes >= MAX_MESSAGE_BYTES.min(*room) {
                break;
            }
        }
        *room = room.saturating_sub(bytes);

        let is_due = !entries.is_empty() || std::mem::take(&mut self.is_probe_due);
        is_due.then(|| Append {
            term: log.term(),
            round: self.round,
            committed: log.applied(),
            previous,
            entries,
        })
    }

    pub(super) const fn request_probe(&mut self) {
        self.is_probe_due = true;
    }

    /// Makes the stream resend everything after the position `after`, or all unapplied entries if that position is
    /// applied.
    pub(super) const fn rewind(&mut self, after: Position) {
        self.sent = after;
        self.round += 1;
    }

    pub(super) const fn sent(&self) -> Position {
        self.sent
    }

    pub(super) const fn round(&self) -> u64 {
        self.round
    }

    pub(super) fn has_more(&self, log: &RaftLog) -> bool {
        self.is_probe_due || log.after(self.sent.index).len() > 0
    }
}

/// The follower's end of a stream: entries of the current term's leader that it cannot accept yet.
#[derive(Default)]
pub(super) struct HeldEntries {
    entries: VecDeque<RaftEntry>,
    bytes: usize,
    /// The latest entry that the leader has applied.
    committed: Position,
}

impl HeldEntries {
    /// Adds the entries of a message, stopping at the first invalid entry or at [`MAX_HELD_BYTES`].
    pub(super) fn extend(&mut self, append: Append<'_>) {
        self.committed = append.committed;
        let mut previous = append.previous;
        for AppendedEntry {
            position,
            time,
            voters,
            frame,
        } in append.entries
        {
            let entry = RaftEntry {
                position,
                previous,
                time,
                voters,
                frame: (&frame[..]).into(),
            };
            if !entry.is_well_formed()
                || position.term > append.term
                || self.bytes >= MAX_HELD_BYTES
            {
                return;
            }

            previous = position;
            self.bytes += entry.bytes();
            self.entries.push_back(entry);
        }
    }

    /// Takes the next entry that continues the log, if `is_ready` holds for it. Drops the duplicates and conflicting
    /// entries that precede it.
    pub(super) fn take_next(
        &mut self,
        log: &RaftLog,
        is_ready: impl Fn(&RaftEntry) -> bool,
    ) -> Option<RaftEntry> {
        loop {
            let entry = self.entries.front()?;
            // A duplicate must not truncate the entries after it, and a committed entry must never be replaced.
            let is_new =
                !log.contains(entry.position) && entry.previous.index >= log.commit_index();
            // Log matching: two logs that share an entry share all earlier ones.
            let follows = log.contains(entry.previous);
            let must_wait = if follows {
                !is_ready(entry)
            } else {
                self.arrives_as_frame(entry.previous)
            };
            if is_new && must_wait {
                return None;
            }

            let entry = self.entries.pop_front()?;
            self.bytes -= entry.bytes();
            if is_new && follows {
                return Some(entry);
            }
        }
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns true if the entry at `position`, which the leader has sent, has not arrived, and will not arrive as a
    /// frame. Always false while any entry is held.
    pub(super) fn has_lost(&self, position: Position, log: &RaftLog) -> bool {
        let is_known = log.contains(position) || position.index <= log.applied().index;
        self.is_empty() && !is_known && !self.arrives_as_frame(position)
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns true if the leader has applied an entry. Ordinary replication then delivers it, not this stream.
    const fn arrives_as_frame(&self, position: Position) -> bool {
        position.index <= self.committed.index
    }
}
