//! Saving a snapshot beside the shared log, and removing the messages that an older one covers.
//!
//! A [`Mark`] is the position and the checksum of a message in the shared log. The *flush count* of the store grows
//! with each flush of all keys and each merge of a snapshot, both of which move keys to other cells.
//!
//! The store changes while its chunks are written, so a snapshot is consistent only with the frames of that time. They
//! are normally in the shared log. If that is full, they follow the snapshot's end as further parts, its *tail*.

use quipu_crdt::ReplicaId;
use quipu_store::{Cursor, Version};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::content::SYNCED_AFTER;
use super::error::LoadError;
use super::parts::push_frame;
use super::space::{HEAD_START, LogSpace};
use super::{Mark, request};
use crate::protocol::{EngineRequest, Message, MonotonicTime, SnapshotStep, WalOffset};
use crate::replica::{Cx, members};
use crate::replication::Peers;

/// The pause after a refused snapshot, as a multiple of the time that it has taken.
const PAUSE_FACTOR: u64 = 2;

/// The first part of a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct Title<'a> {
    pub(super) cluster: u64,
    /// The last message that the snapshot covers.
    pub(super) mark: Mark,
    #[serde(borrow)]
    pub(super) version: &'a Bytes,
}

impl<'a> Title<'a> {
    pub(super) fn decode(part: &'a [u8]) -> Result<Self, LoadError> {
        postcard::from_bytes(part).map_err(|_| LoadError::Corrupt)
    }
}

/// The snapshot that this site saves, and the reasons for the next one.
#[derive(Default)]
pub(super) struct Saver {
    saving: Option<Saving>,
    /// True while the engine has not answered a step. No snapshot begins meanwhile, or it would take that answer.
    is_waiting: bool,
    /// The time before which no snapshot begins.
    paused_until: MonotonicTime,
    /// True if the shared log lacks changes that the WAL no longer has. Only a snapshot can bring them.
    is_required: bool,
    /// The store's flush count when this site's latest complete snapshot began. A new site could not apply the later
    /// flushes.
    flushes: u64,
    /// The size of the messages since the newest snapshot.
    bytes_since_snapshot: u64,
    /// The size of the latest snapshot that this site has made.
    size: u64,
    /// The position of an earlier snapshot, and the time at which it was found. When this site completes a snapshot,
    /// `end` trims the log up to that position if the earlier one is old enough to be on the engine's disk.
    covered: Option<(u64, MonotonicTime)>,
}

/// An unfinished snapshot.
struct Saving {
    mark: Mark,
    version: Version,
    /// The incarnation of the store, and its number of flushes. If one changes, the snapshot begins again.
    source: (ReplicaId, u64),
    next: SaveStep,
    since: MonotonicTime,
    /// The WAL position of the first frame that neither `version` nor the tail includes.
    tail: WalOffset,
    size: u64,
}

/// The next step of saving a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SaveStep {
    Title,
    Head,
    Chunk(Cursor),
    End,
    /// The end is written. The snapshot is completed once the shared log or the tail has the WAL up to this
    /// position.
    AwaitFrames(WalOffset),
    /// The engine was asked to complete the snapshot.
    AwaitCompletion,
}

impl Saver {
    /// Makes a snapshot due at this site, because the shared log lacks changes that the WAL no longer has.
    pub(super) const fn require(&mut self) {
        self.is_required = true;
    }

    /// Drops the unfinished snapshot, and expects no answer for it.
    pub(super) fn cancel(&mut self) {
        self.saving = None;
        self.is_waiting = false;
    }

    /// Drops a snapshot that the engine has refused, and delays the next one.
    pub(super) fn on_refused(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now.monotonic;
        let wasted = self
            .saving
            .as_ref()
            .map_or(0, |saving| now.since(saving.since));
        self.paused_until = now + (PAUSE_FACTOR * wasted + cx.random(HEAD_START));
        self.cancel();
    }

    pub(super) const fn count_message(&mut self, size: u64) {
        self.bytes_since_snapshot += size;
    }

    /// Records a complete snapshot of any site.
    pub(super) fn record_snapshot(&mut self, position: u64, now: MonotonicTime) {
        self.covered.get_or_insert((position, now));
        self.bytes_since_snapshot = 0;
    }

    /// Returns true if this site should save a snapshot. That is the task of the first by name among the linked sites
    /// that use the shared log, and are not behind by more than the growth between two snapshots. One that is further
    /// behind cannot save a snapshot, and may need it to catch up.
    pub(super) fn is_due(&self, peers: &Peers, space: &LogSpace, cx: &Cx<'_>) -> bool {
        let growth = cx.replica.settings().snapshot_after.max(self.size);
        let recent = WalOffset(cx.wal.end().0.saturating_sub(growth));
        let is_first = peers.is_first_with_frames(cx.name(), recent);

        let has_grown = self.bytes_since_snapshot > growth.min(space.max_growth());
        self.is_required || is_first && (has_grown || self.flushes != cx.store.flushes())
    }

    /// Begins a snapshot that ends at the message `begin`, if given, or finishes the unfinished snapshot. Cancels that
    /// one instead if a newer one is complete, unless it is required. `newest` is the position of the newest complete
    /// snapshot, and the shared log has the WAL up to `known`. If the log `is_full`, the tail takes the remaining frames.
    pub(super) fn tick(
        &mut self,
        begin: Option<Mark>,
        newest: u64,
        known: WalOffset,
        is_full: bool,
        cx: &mut Cx<'_>,
    ) {
        if self.is_waiting {
            return;
        }
        let Some(saving) = &mut self.saving else {
            if let Some(mark) = begin.filter(|_| cx.now.monotonic >= self.paused_until) {
                self.begin(mark, cx);
            }
            return;
        };

        // An older snapshot must not take the place of one that another site has completed meanwhile.
        if saving.mark.position < newest && !self.is_required {
            return self.cancel();
        }
        let SaveStep::AwaitFrames(end) = saving.next else {
            return;
        };

        let is_sendable = is_full && cx.sendable_offset() >= end;
        if known >= end || is_sendable && saving.tail >= end {
            saving.next = SaveStep::AwaitCompletion;
            let step = SnapshotStep::End(saving.mark.position);
            self.save(step, cx);
        } else if is_sendable {
            match saving.next_of_tail(end, cx) {
                Some(part) => self.save(SnapshotStep::Part(part.into()), cx),
                None => self.cancel(),
            }
        }
    }

    /// Writes the next part, after the engine has stored the previous one. Returns the snapshot's position and version
    /// once it is complete. Cancels it if the store was replaced or flushed. First seals the open frame and appends it
    /// to the WAL.
    pub(super) fn resume(&mut self, cx: &mut Cx<'_>) -> Option<(u64, Version)> {
        cx.commit();
        self.is_waiting = false;
        let saving = self.saving.as_mut()?;
        let (part, next) = match saving.next {
            SaveStep::AwaitCompletion => return self.end(cx),
            _ if saving.source != (cx.store.id(), cx.store.flushes()) => {
                self.cancel();
                return None;
            }
            SaveStep::AwaitFrames(_) => return None,
            SaveStep::Title => {
                let version = saving.version.encode();
                let cluster = members::cluster(cx.store);
                let title = Title {
                    cluster,
                    mark: saving.mark,
                    version: Bytes::new(&version),
                };
                (
                    postcard::to_vec(&title).expect("a title can be encoded"),
                    SaveStep::Head,
                )
            }
            SaveStep::Head => {
                let head = cx.store.snapshot_head();
                (
                    Message::SnapshotHead(Bytes::new(&head)).encode(),
                    SaveStep::Chunk(Cursor::default()),
                )
            }
            SaveStep::Chunk(from) => {
                let (chunk, next) = cx.store.snapshot_chunk(from, cx.replica.settings().chunk);
                (
                    Message::encode_chunk(&chunk).into_vec(),
                    next.map_or(SaveStep::End, SaveStep::Chunk),
                )
            }
            SaveStep::End => {
                let version = cx.store.version().encode();
                (
                    Message::SnapshotEnd(Bytes::new(&version)).encode(),
                    SaveStep::AwaitFrames(cx.wal.end()),
                )
            }
        };

        saving.next = next;
        saving.size += part.len() as u64;
        self.save(SnapshotStep::Part(part.into()), cx);
        None
    }

    /// Seals the open frame and appends it to the WAL, then begins a snapshot that covers the messages up to `mark`.
    fn begin(&mut self, mark: Mark, cx: &mut Cx<'_>) {
        cx.commit();
        let source = (cx.store.id(), cx.store.flushes());
        self.saving = Some(Saving {
            mark,
            version: cx.store.version(),
            source,
            next: SaveStep::Title,
            since: cx.now.monotonic,
            tail: cx.wal.end(),
            size: 0,
        });
        self.save(SnapshotStep::Begin, cx);
    }

    fn save(&mut self, step: SnapshotStep, cx: &mut Cx<'_>) {
        self.is_waiting = true;
        request(EngineRequest::Save(step), cx);
    }

    /// Records that the snapshot is complete, and trims the log up to an earlier snapshot if that is due.
    fn end(&mut self, cx: &mut Cx<'_>) -> Option<(u64, Version)> {
        let saving = self.saving.take()?;
        self.is_required = false;
        self.size = saving.size;
        self.flushes = saving.source.1;

        if let Some((before, _)) = self
            .covered
            .take_if(|(_, since)| cx.now.monotonic >= *since + SYNCED_AFTER)
        {
            request(EngineRequest::Trim(before + 1), cx);
        }
        Some((saving.mark.position, saving.version))
    }
}

impl Saving {
    /// Returns the next part of the tail, which ends at `end`, or `None` if the WAL cannot be read.
    fn next_of_tail(&mut self, end: WalOffset, cx: &mut Cx<'_>) -> Option<Vec<u8>> {
        if self.tail < cx.wal.begin() {
            return None;
        }

        let mut part = Vec::new();
        while self.tail < end && part.len() < cx.replica.settings().chunk {
            let entry = cx.wal.read(self.tail)?;
            push_frame(&mut part, entry.frame);
            self.tail = entry.next;
        }
        Some(part)
    }
}
