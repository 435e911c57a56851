//! Loading the snapshot of the shared log. `save.rs` describes its parts.
//!
//! A returning site then *completes* the new store with the messages after the snapshot, while its old store serves.
//! They make the snapshot consistent, and have the changes that the site's WAL has dropped. They need no disk space.
//!
//! A download outlives its session, and the next one resumes it if the engine still has the same snapshot.

use quipu_store::{Frame, Store, Version};

use super::catch_up::RELOAD_DELAY;
use super::error::LoadError;
use super::parts::take_frame;
use super::reader::LogReader;
use super::session::Stage;
use super::snapshot::TitleCheck;
use super::{Mark, SharedLog, request, show};
use crate::protocol::{EngineRequest, Message, MonotonicTime, StoredMessage};
use crate::replica::{CausalBuffer, Cx, members};
use crate::replication::Peers;
use crate::snapshot::Snapshots;

/// The time for which an interrupted download is kept, in milliseconds.
const RESUME_TIMEOUT: u64 = 60_000;

/// A snapshot that is being loaded.
pub(super) struct Download {
    /// The last message that it covers.
    mark: Mark,
    /// The number of parts that have arrived, including the title, and their size in bytes.
    parts: u64,
    size: usize,
    /// The time at which its session has ended, until it is resumed.
    interrupted: Option<MonotonicTime>,
    /// The store, once the head has arrived.
    store: Option<Box<Store>>,
    /// The version at which the store is consistent, once the snapshot's end has arrived.
    target: Option<Version>,
    /// The reader of the following messages, once all parts have arrived.
    reader: Option<LogReader>,
    /// The frames whose dependencies the store lacks.
    buffer: CausalBuffer,
}

impl Download {
    fn new(mark: Mark) -> Self {
        Self {
            mark,
            parts: 1,
            size: 0,
            interrupted: None,
            store: None,
            target: None,
            reader: None,
            buffer: CausalBuffer::default(),
        }
    }

    pub(super) fn interrupt(&mut self, now: MonotonicTime) {
        self.interrupted.get_or_insert(now);
    }

    /// Returns true if the download is interrupted, and no longer worth its memory.
    pub(super) fn is_abandoned(&self, cx: &Cx<'_>) -> bool {
        let is_in_the_way = cx.replica.lacks_memory() && !cx.replica.is_loading();
        self.interrupted
            .is_some_and(|since| is_in_the_way || cx.now.monotonic >= since + RESUME_TIMEOUT)
    }

    pub(super) fn store(&self) -> Option<&Store> {
        self.store.as_deref()
    }

    /// Adds the head, a chunk, the end, or a part of the tail.
    fn add(&mut self, mut part: &[u8], cx: &mut Cx<'_>) -> Result<(), LoadError> {
        self.parts += 1;
        self.size += part.len();
        if self.target.is_some() {
            while !part.is_empty() {
                self.add_frame(take_frame(&mut part).map_err(|_| LoadError::Corrupt)?)?;
            }
            return Ok(());
        }

        match (Message::decode(part), &mut self.store) {
            (Some(Message::SnapshotHead(head)), None) => {
                let (incarnation, seed) = cx.new_incarnation();
                let store = Store::restore(incarnation, seed, head).map_err(LoadError::Content)?;
                self.store = Some(Box::new(store));
            }
            (Some(Message::SnapshotChunk(chunk)), Some(store)) => {
                store.add_chunk(chunk).map_err(LoadError::Content)?;
            }
            (Some(Message::SnapshotEnd(version)), Some(_)) => {
                self.target = Some(Version::decode(version).map_err(|_| LoadError::Corrupt)?);
            }
            _ => return Err(LoadError::Corrupt),
        }
        Ok(())
    }

    fn add_message(&mut self, stored: &StoredMessage) -> Result<(), LoadError> {
        self.size += stored.message.len();
        let frames = self.reader.as_mut().and_then(|reader| reader.read(stored));
        frames
            .ok_or(LoadError::Corrupt)?
            .into_iter()
            .try_for_each(|frame| self.add_frame(frame))
    }

    fn add_frame(&mut self, frame: Frame) -> Result<(), LoadError> {
        let store = self.store.as_mut().ok_or(LoadError::Corrupt)?;
        drop(store.keys.take_lazy_free());
        self.buffer
            .replay(store, frame.bytes)
            .map_err(LoadError::Content)
    }

    /// Returns true if the store is consistent and has all changes of this site, or further frames could only wait.
    fn is_complete(&self, cx: &Cx<'_>) -> bool {
        let both = self.store().zip(self.target.as_ref());
        both.is_some_and(|(store, target)| store.knows(target) && store.knows(&cx.store.frontier()))
            || self.buffer.is_full(cx.replica.settings())
    }
}

impl SharedLog {
    /// Receives a part of the newest snapshot, or learns that there is none.
    pub(super) fn load(
        &mut self,
        part: Option<&[u8]>,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let result = match (self.stage, part) {
            (Stage::Choosing, _) => self.receive_title(part, cx),
            (Stage::Loading, Some(part)) => self.load_part(part, snapshots, peers, cx),
            (Stage::Loading, None) => {
                self.stage = Stage::Completing;
                Ok(())
            }
            _ if self.snapshot.title_check == TitleCheck::Requested => {
                self.on_title_checked(part, cx)
            }
            _ => return,
        };

        match result {
            Ok(()) if self.stage == Stage::Completing => self.complete(&[], snapshots, peers, cx),
            Ok(()) => {}
            Err(error) => self.fail_download(&error, cx),
        }
    }

    /// Applies messages to the new store. Then requests the next ones, or installs it.
    pub(super) fn complete(
        &mut self,
        messages: &[StoredMessage],
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let Some(download) = &mut self.download else {
            return;
        };
        if let Err(error) = messages
            .iter()
            .try_for_each(|stored| download.add_message(stored))
        {
            return self.fail_download(&error, cx);
        }
        if let Some(store) = download.store() {
            snapshots.make_room(store, download.size, peers, cx);
        }

        // An engine that has lost messages reuses their positions.
        let covered = if self.snapshot.is_ahead {
            self.loss.until()
        } else {
            download.mark.position
        };
        let after_snapshot = || LogReader::after(covered, self.origin.owner());
        let position = download.reader.get_or_insert_with(after_snapshot).position;
        let has_next = (self.loss.until()..self.fence.position() - 1).contains(&position);
        if has_next && members::cluster(cx.store) != 0 && !download.is_complete(cx) {
            request(EngineRequest::Read(position), cx);
        } else if let Err(error) = self.install(snapshots, peers, cx) {
            self.fail_download(&error, cx);
        }
    }

    /// Frees the download, if there is one, and ends its session.
    pub(crate) fn cancel_download(&mut self, cx: &mut Cx<'_>) {
        self.drop_download(cx);
        if matches!(self.stage, Stage::Loading | Stage::Completing) {
            self.end_session(cx.now.monotonic);
        }
    }

    /// Begins or resumes the download of the snapshot that ends at the message `mark`.
    pub(super) fn begin_download(&mut self, mark: Mark, cx: &mut Cx<'_>) {
        self.stage = Stage::Loading;
        let Some(download) = self
            .download
            .as_mut()
            .filter(|download| download.mark == mark)
        else {
            self.drop_download(cx);
            self.download = Some(Download::new(mark));
            return request(EngineRequest::LoadMore, cx);
        };

        download.interrupted = None;
        if download.reader.is_some() {
            self.stage = Stage::Completing;
        } else {
            request(EngineRequest::Resume(download.parts), cx);
        }
    }

    /// Drops the parts so far, because the engine cannot continue after them.
    pub(super) fn restart_download(&mut self, cx: &mut Cx<'_>) {
        if let Some(Download { mark, .. }) = self.download
            && self.stage == Stage::Loading
        {
            self.drop_download(cx);
            self.begin_download(mark, cx);
        }
    }

    pub(super) fn drop_download(&mut self, cx: &mut Cx<'_>) {
        if let Some(store) = self.download.take().and_then(|download| download.store) {
            cx.store.free_later(*store);
        }
    }

    fn fail_download(&mut self, error: &LoadError, cx: &mut Cx<'_>) {
        show(error.to_string(), cx);
        self.drop_download(cx);
        self.end_session(cx.now.monotonic + RELOAD_DELAY);
    }

    fn load_part(
        &mut self,
        part: &[u8],
        snapshots: &mut Snapshots,
        peers: &Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), LoadError> {
        let download = self.download.as_mut().ok_or(LoadError::Corrupt)?;
        download.add(part, cx)?;
        if let Some(store) = download.store() {
            snapshots.make_room(store, download.size, peers, cx);
        }
        request(EngineRequest::LoadMore, cx);
        Ok(())
    }

    /// Replaces the store by the loaded snapshot, and begins to read the messages after it.
    fn install(
        &mut self,
        snapshots: &mut Snapshots,
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) -> Result<(), LoadError> {
        let Some(Download {
            mark,
            store: Some(store),
            target: Some(target),
            ..
        }) = self.download.take()
        else {
            return Err(LoadError::Corrupt);
        };
        if let Err(error) = snapshots.install(*store, target, peers, cx) {
            self.catch_up.on_refused();
            self.seek(Mark::default(), cx.now);
            return Err(LoadError::Install(error));
        }
        if snapshots.is_installing() {
            // The next session begins when the stores are swapped.
            self.reload(cx.now);
            return Ok(());
        }

        self.catch_up.on_installed(cx);
        let mark = if self.snapshot.is_ahead {
            Mark::default()
        } else {
            mark
        };
        self.seek(mark, cx.now);
        self.begin_to_read(cx);
        Ok(())
    }
}
