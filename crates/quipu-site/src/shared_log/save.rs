//! Saving a snapshot beside the shared log, and removing the messages that an older one covers.
//!
//! A [`Mark`] is the position and the checksum of a message in the shared log. The *flush count* of the store grows
//! with each flush of all keys and each merge of a snapshot, both of which move keys to other cells.

use quipu_crdt::ReplicaId;
use quipu_store::{Cursor, Version};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::{Mark, SYNCED_AFTER, request};
use crate::protocol::{EngineRequest, Message, MonotonicTime, SnapshotStep, WalOffset};
use crate::replica::{Cx, members};

/// The first part of a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct Title<'a> {
    pub(super) cluster: u64,
    /// The last message that the snapshot covers.
    pub(super) mark: Mark,
    #[serde(borrow)]
    pub(super) version: &'a Bytes,
}

/// The snapshot that this site saves, and the reasons for the next one.
#[derive(Default)]
pub(super) struct Saver {
    saving: Option<Saving>,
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
    size: u64,
}

/// The next step of saving a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SaveStep {
    Title,
    Head,
    Chunk(Cursor),
    End,
    /// All parts are written. The snapshot is completed once the shared log has the WAL up to this position.
    AwaitFrames(WalOffset),
    /// The engine was asked to complete the snapshot.
    AwaitCompletion,
}

impl Saver {
    /// Makes a snapshot due at this site, because the shared log lacks changes that the WAL no longer has.
    pub(super) const fn require(&mut self) {
        self.is_required = true;
    }

    pub(super) fn cancel(&mut self) {
        self.saving = None;
    }

    pub(super) const fn count_message(&mut self, size: usize) {
        self.bytes_since_snapshot += size as u64;
    }

    /// Records a complete snapshot of any site.
    pub(super) fn record_snapshot(&mut self, position: u64, now: MonotonicTime) {
        self.covered.get_or_insert((position, now));
        self.bytes_since_snapshot = 0;
    }

    /// Returns true if this site should save a snapshot. `is_first` marks the site that usually saves them: the first
    /// by name among the linked sites that use the shared log.
    pub(super) fn is_due(&self, is_first: bool, cx: &Cx<'_>) -> bool {
        let has_grown =
            self.bytes_since_snapshot > cx.replica.settings().snapshot_after.max(self.size);
        self.is_required || is_first && (has_grown || self.flushes != cx.store.flushes())
    }

    /// Begins a snapshot that ends at the message `begin`, if given, or finishes the unfinished snapshot. Cancels that
    /// one instead if a newer one is complete, unless it is required. `newest` is the position of the newest complete
    /// snapshot, and the shared log has the WAL up to `known`.
    pub(super) fn tick(
        &mut self,
        begin: Option<Mark>,
        newest: u64,
        known: WalOffset,
        cx: &mut Cx<'_>,
    ) {
        match (&mut self.saving, begin) {
            // An older snapshot must not take the place of one that another site has completed meanwhile.
            (Some(saving), _) if saving.mark.position < newest && !self.is_required => {
                self.cancel();
            }
            (Some(saving), _) if matches!(saving.next, SaveStep::AwaitFrames(end) if known >= end) =>
            {
                saving.next = SaveStep::AwaitCompletion;
                request(
                    EngineRequest::Save(SnapshotStep::End(saving.mark.position)),
                    cx,
                );
            }
            (None, Some(mark)) => self.begin(mark, cx),
            _ => {}
        }
    }

    /// Writes the next part, after the engine has stored the previous one. Returns the snapshot's position and version
    /// once it is complete. `read` is the last message read, from which the snapshot restarts if the store was replaced
    /// or flushed. First seals the open frame and appends it to the WAL.
    pub(super) fn resume(&mut self, read: Mark, cx: &mut Cx<'_>) -> Option<(u64, Version)> {
        cx.commit();
        let saving = self.saving.as_mut()?;
        let (part, next) = match saving.next {
            SaveStep::AwaitCompletion => return self.end(cx),
            _ if saving.source != (cx.store.id(), cx.store.flushes()) => {
                self.begin(read, cx);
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
                    postcard::to_allocvec(&title).expect("a title can be encoded"),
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
        request(EngineRequest::Save(SnapshotStep::Part(part.into())), cx);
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
            size: 0,
        });
        request(EngineRequest::Save(SnapshotStep::Begin), cx);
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
