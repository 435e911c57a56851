//! The sender's end of a snapshot transfer. `protocol/transfer.rs` describes the stream.
//!
//! The sender keeps each record until the receiver has acknowledged it.

use std::collections::VecDeque;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, Rope, Version};
use serde_bytes::Bytes;

use crate::protocol::{Message, Reason, SnapshotPart, TransferId, WalOffset};
use crate::replica::Cx;

/// The unacknowledged bytes at which sending pauses, as a multiple of a link's room. That is 8 MB in the server.
const WINDOW: usize = 32;

/// The number of parts that fill a link's room. A link must carry one part between two breaks.
const PARTS: usize = 4;

/// The smallest useful size of a part, in bytes.
const MIN_PART: usize = 512;

/// A snapshot that is being sent to one peer.
pub(super) struct Transfer {
    stage: TransferStage,
    /// The incarnation of the store that the snapshot comes from.
    source: ReplicaId,
    /// The version of the head, and the end of the WAL at that version.
    pub(super) head: (Version, WalOffset),
    window: Window,
}

/// The content of the next record.
enum TransferStage {
    Head,
    /// The cursor of the next chunk, and the store's flush count at the head.
    Chunks(Cursor, u64),
    /// The frames between two positions, with which the snapshot reaches the version `target`.
    Frames {
        next: WalOffset,
        end: WalOffset,
        target: Version,
    },
    Done,
}

/// The unacknowledged records. Positions are those in the stream.
#[derive(Default)]
struct Window {
    id: TransferId,
    records: VecDeque<Rope>,
    begin: u64,
    sent: u64,
    end: u64,
    /// True from the end of a link until the receiver reports its position on a new one.
    is_paused: bool,
}

impl Transfer {
    pub(super) fn new(cx: &mut Cx<'_>) -> Self {
        Self {
            stage: TransferStage::Head,
            source: cx.store.id(),
            head: (cx.store.version(), cx.wal.end()),
            window: Window {
                id: cx.random(..),
                ..Window::default()
            },
        }
    }

    /// Sends the next record, of about `room` bytes, or a piece of a larger one. Returns false if it must wait for the
    /// receiver or for the disk.
    ///
    /// # Errors
    /// The rest of the snapshot no longer exists.
    pub(super) fn send(
        &mut self,
        to: NodeName,
        room: usize,
        cx: &mut Cx<'_>,
    ) -> Result<bool, Reason> {
        debug_assert!(self.is_sending());
        let has_room =
            self.window.sent == self.window.end && self.window.len() < room.saturating_mul(WINDOW);
        if has_room && let Some(record) = self.next_record(room, cx)? {
            self.window.end += record.len() as u64;
            self.window.records.push_back(record);
        }
        Ok(self.window.send(to, room, cx))
    }

    /// Interrupts the transfer at the end of its link.
    pub(super) const fn pause(mut self) -> Self {
        self.window.is_paused = true;
        self
    }

    /// Frees the records before a position, and continues there if the transfer is paused. Returns false if that
    /// position is outside the window.
    pub(super) fn acknowledge(&mut self, offset: u64) -> bool {
        let window = &mut self.window;
        if !(window.begin..=window.sent).contains(&offset) {
            return false;
        }

        if std::mem::take(&mut window.is_paused) {
            window.sent = offset;
        }
        while let Some(size) = window.records.front().map(|record| record.len() as u64)
            && window.begin + size <= offset
        {
            window.begin += size;
            window.records.pop_front();
        }
        true
    }

    pub(super) const fn id(&self) -> TransferId {
        self.window.id
    }

    /// Returns true while the receiver is working on this snapshot over the present link, and has no use for frames.
    pub(super) const fn is_open(&self) -> bool {
        !self.window.is_paused
    }

    /// Returns true if the transfer is open, and has more to send.
    pub(super) const fn is_sending(&self) -> bool {
        let has_unsent = self.window.sent < self.window.end;
        self.is_open() && (has_unsent || !matches!(self.stage, TransferStage::Done))
    }

    /// Returns the first WAL position that the remaining records need.
    pub(super) const fn needed_offset(&self) -> WalOffset {
        match self.stage {
            TransferStage::Chunks(..) => self.head.1,
            TransferStage::Frames { next, .. } => next,
            _ => WalOffset::MAX,
        }
    }

    /// Returns the memory of the unacknowledged records, without the large values that they share.
    pub(super) fn memory(&self) -> usize {
        self.window.records.iter().map(Rope::memory).sum()
    }

    fn next_record(&mut self, room: usize, cx: &mut Cx<'_>) -> Result<Option<Rope>, Reason> {
        if self.source != cx.store.id() || cx.replica.is_unloaded() {
            return Err(Reason::local(
                "snapshot transfer aborted: this site is itself loading one",
            ));
        }
        if self.needed_offset() < cx.wal.begin() {
            return Err(lacks_frames());
        }
        // After a flush, the remaining chunks would belong to a different data set.
        if matches!(self.stage, TransferStage::Chunks(_, flushes) if flushes != cx.store.flushes())
        {
            self.stage = TransferStage::Head;
        }

        match &mut self.stage {
            TransferStage::Head => {
                self.head = (cx.store.version(), cx.wal.end());
                self.stage = TransferStage::Chunks(Cursor::default(), cx.store.flushes());
                let head = Message::SnapshotHead(Bytes::new(&cx.store.snapshot_head())).encode();
                Ok(Some(head.into()))
            }
            TransferStage::Chunks(cursor, _) => {
                let (chunk, next) = cx.store.snapshot_chunk(*cursor, room);
                if let Some(next) = next {
                    *cursor = next;
                } else {
                    self.stage = TransferStage::Frames {
                        next: self.head.1,
                        end: cx.wal.end(),
                        target: cx.store.version(),
                    };
                }
                Ok(Some(Message::encode_chunk(&chunk)))
            }
            // The snapshot must not become usable before its results and sales are durable here.
            TransferStage::Frames { end, .. } if cx.sendable_offset() < *end => Ok(None),
            TransferStage::Frames { next, end, target } => {
                let mut record = Rope::default();
                while next < end && record.len() < room {
                    let entry = cx.wal.read(*next).ok_or_else(lacks_frames)?;
                    // The records of Raft have no changes, and stay at this site.
                    if entry.frame.last >= entry.frame.first {
                        record.append(&Message::encode_frame(&entry.frame.bytes));
                    }
                    *next = entry.next;
                }

                if next >= end {
                    record.push(&Message::SnapshotEnd(Bytes::new(&target.encode())).encode());
                    self.stage = TransferStage::Done;
                }
                Ok(Some(record))
            }
            TransferStage::Done => Ok(None),
        }
    }
}

impl Window {
    fn len(&self) -> usize {
        self.records.iter().map(Rope::len).sum()
    }

    /// Sends parts of the first record that has unsent bytes. Returns false if there is none.
    fn send(&mut self, to: NodeName, room: usize, cx: &mut Cx<'_>) -> bool {
        debug_assert!(self.begin <= self.sent && self.sent <= self.end);
        debug_assert_eq!(self.begin + self.len() as u64, self.end);

        let mut at = usize::try_from(self.sent - self.begin).unwrap_or(usize::MAX);
        let mut records = self.records.iter();
        let record = loop {
            match records.next() {
                Some(record) if at >= record.len() => at -= record.len(),
                Some(record) => break record,
                None => return false,
            }
        };

        // A chunk is a little larger than the room.
        let limit = at.saturating_add(room.saturating_mul(2));
        let part_size = MIN_PART.max(room / PARTS);
        for bytes in record.pieces(at).flat_map(|piece| piece.chunks(part_size)) {
            at += bytes.len();
            let part = SnapshotPart {
                transfer: self.id,
                offset: self.sent,
                ends_record: at == record.len(),
                bytes: Bytes::new(bytes),
            };
            cx.send(to, &Message::SnapshotPart(part));
            self.sent += bytes.len() as u64;
            if at >= limit {
                break;
            }
        }
        true
    }
}

fn lacks_frames() -> Reason {
    Reason::local(
        "snapshot transfer aborted: the write-ahead log no longer has the changes since its beginning",
    )
}
