//! The write-ahead log (WAL): every frame that this site has made or received, in the order in which it applied them.
//!
//! This is the main thread's side. [`quipu_site::data_dir`] describes the files. A segment is deleted once a
//! snapshot covers it and the site no longer retains it for other members.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::time::Duration;

use quipu_crdt::ReplicaId;
use quipu_site::data_dir::{
    Files, HEAD, SkimmedRecord, append_record, file_name, is_fetching, mark_behind, mark_fetching,
    open, read_absences, read_record, records, skim_record, write_absences,
};
use quipu_site::{
    Absences, Disk as _, DiskSpace, Durability, Entry, MonotonicTime, SpacePlan, Wal, WalOffset,
};
use quipu_store::{Frame, Rope, SharedBytes, Store, keys_of};

use crate::clock::instant;
use crate::storage::disk::Disk;
use crate::storage::files::{Directory, OpenFile};

/// Bytes of recent frames that are kept in memory for peers.
const MAX_CACHED: usize = 8 << 20;

/// The longest time for which a transaction or script waits for one sync.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

/// The main thread's side of the WAL.
pub(crate) struct FileWal {
    directory: Directory,
    disk: Disk,
    /// The positions at which the known segments begin, ascending.
    segments: Vec<u64>,
    end: WalOffset,
    /// Records that were appended since the latest [`FileWal::write`].
    unwritten: Rope,
    /// The position up to which clients have waited for the WAL.
    awaited: WalOffset,
    /// The latest frames, which peers read without a file access. A frame stays at least until it is synced.
    recent: VecDeque<CachedFrame>,
    /// The memory of the recent frames, without the large values that they share with the store.
    recent_bytes: usize,
    /// The end position of each recent frame that shares large values with the store, and the length of those values.
    shared: VecDeque<(WalOffset, usize)>,
    /// The sum of these lengths.
    shared_bytes: usize,
    /// The latest frame that was read from a file.
    last_read: Option<CachedFrame>,
    /// The segment that was read last, with the position at which it begins.
    open_segment: Option<(u64, OpenFile)>,
    /// The position of the latest snapshot whose end was reported to the host.
    reported_snapshot: Option<u64>,
    /// The time spent on writes since [`FileWal::take_write_time`].
    write_time: Duration,
}

/// A frame in memory.
struct CachedFrame {
    position: WalOffset,
    /// The position of the following frame.
    next: WalOffset,
    /// The time of the append, or zero for a frame that was read from a file.
    since: MonotonicTime,
    frame: Frame,
    extent: Extent,
}

/// The part of a frame's bytes that is needed or present.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Extent {
    Header,
    Whole,
}

impl FileWal {
    /// Continues the WAL of a directory, which ends at `end`.
    pub(crate) fn new(directory: Directory, end: WalOffset, disk: Disk) -> Self {
        Self {
            directory,
            segments: disk.segments(),
            disk,
            end,
            unwritten: Rope::default(),
            awaited: end,
            recent: VecDeque::new(),
            recent_bytes: 0,
            shared: VecDeque::new(),
            shared_bytes: 0,
            last_read: None,
            open_segment: None,
            reported_snapshot: None,
            write_time: Duration::ZERO,
        }
    }

    pub(crate) const fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Takes the time for which writes have blocked this thread since the last call.
    pub(crate) fn take_write_time(&mut self) -> Duration {
        std::mem::take(&mut self.write_time)
    }

    /// Returns the memory that frames take, without shared values. The disk's thread has a copy of unsynced ones.
    pub(crate) fn memory(&self) -> usize {
        let synced = self.synced();
        let unsynced = self.end.since(synced + self.shared_after(synced) as u64);
        let unsynced = usize::try_from(unsynced.max(self.disk.memory())).unwrap_or(0);
        let frames = self.recent_bytes
            + self
                .last_read
                .as_ref()
                .map_or(0, |read| read.frame.bytes.memory());

        self.unwritten.memory()
            + self.recent.capacity() * size_of::<CachedFrame>()
            + frames
            + unsynced
    }

    /// Returns the keys changed by the frames that have not reached the operating system.
    pub(crate) fn unwritten_keys(&self) -> BTreeSet<Vec<u8>> {
        let written = self.written();
        let frames = self.recent.iter().filter(|cached| cached.next > written);
        frames
            .flat_map(|cached| keys_of(&cached.frame.bytes).0)
            .collect()
    }

    /// Returns an upper bound of the memory that only the recent frames keep. A value that a key still has costs
    /// nothing here, whereas reading it from the file for a peer would make a second copy.
    fn cached_bytes(&self) -> usize {
        self.recent_bytes + self.shared_bytes.min(SharedBytes::memory_in_transit())
    }

    /// Returns the length of the shared values in the recent frames after a position.
    fn shared_after(&self, position: WalOffset) -> usize {
        self.shared
            .iter()
            .rev()
            .take_while(|(end, _)| *end > position)
            .map(|(_, length)| length)
            .sum()
    }

    /// Fetches the list of segments from the disk thread. Leaves out those that were dropped here and are not deleted
    /// yet.
    fn refresh_segments(&mut self) {
        let begin = self.begin();
        self.segments = self.disk.segments();
        self.segments.retain(|base| *base >= begin.0);
    }

    /// Returns the frame at an offset, from memory or else from its file.
    fn entry(&mut self, position: WalOffset, extent: Extent) -> Option<Entry<'_>> {
        let at = self
            .recent
            .binary_search_by_key(&position, |cached| cached.position);
        if at.is_err() {
            // The previous frame can be large too, so it is freed before the read.
            self.last_read
                .take_if(|cached| cached.position != position || cached.extent < extent);
            if self.last_read.is_none() {
                self.last_read = Some(self.read_file(position, extent).ok()?);
            }
        }

        let cached = if let Ok(at) = at {
            self.recent.get(at)
        } else {
            self.last_read.as_ref()
        };
        cached.map(|cached| Entry {
            frame: &cached.frame,
            since: cached.since,
            next: cached.next,
        })
    }

    /// Reads the frame at an offset from its file.
    fn read_file(&mut self, position: WalOffset, extent: Extent) -> io::Result<CachedFrame> {
        if let Ok(frame) = self.read_from_known_segments(position, extent) {
            return Ok(frame);
        }

        // The position may be in a file that is newer than the known segments.
        self.refresh_segments();
        self.open_segment = None;
        match self.read_from_known_segments(position, extent) {
            // The beginning of a frame with very many changes is not a valid frame.
            Err(_) if extent == Extent::Header => {
                self.read_from_known_segments(position, Extent::Whole)
            }
            result => result,
        }
    }

    /// Reads a frame from the last known segment that begins at or before `position`.
    fn read_from_known_segments(
        &mut self,
        position: WalOffset,
        extent: Extent,
    ) -> io::Result<CachedFrame> {
        let base = self
            .segments
            .iter()
            .rev()
            .find(|base| **base <= position.0)
            .copied()
            .unwrap_or(0);
        let (_, file) = match &mut self.open_segment {
            Some(open) if open.0 == base => open,
            other => other.insert((base, self.directory.open(&file_name("log", base))?)),
        };

        let record = match extent {
            Extent::Header => skim_record(file, position.0 - base)?,
            Extent::Whole => SkimmedRecord::Whole(read_record(file, position.0 - base)?),
        };

        let (frame, size, extent) = match record {
            SkimmedRecord::Beginning { content, size } => {
                (Frame::from_bytes(content), size, Extent::Header)
            }
            SkimmedRecord::Whole(bytes) => {
                let [record] = records(&bytes).0[..] else {
                    return Err(io::ErrorKind::InvalidData.into());
                };
                (Frame::from_bytes(record), bytes.len() as u64, Extent::Whole)
            }
        };

        let frame = frame.map_err(io::Error::other)?;
        Ok(CachedFrame {
            position,
            next: position + size,
            since: MonotonicTime::ZERO,
            frame,
            extent,
        })
    }
}

impl Wal for FileWal {
    fn begin(&self) -> WalOffset {
        WalOffset(self.segments.first().copied().unwrap_or(0))
    }

    fn end(&self) -> WalOffset {
        self.end
    }

    fn written(&self) -> WalOffset {
        WalOffset(self.disk.written())
    }

    fn durable(&self) -> WalOffset {
        self.durability().offset_in(self)
    }

    fn synced(&self) -> WalOffset {
        WalOffset(self.disk.synced())
    }

    fn has_directory(&self) -> bool {
        true
    }

    fn recover(&self, me: ReplicaId, seed: u64) -> io::Result<Store> {
        let found = open(&self.directory, me, seed).map_err(io::Error::other)?;
        Ok(found.content.store)
    }

    fn free_space(&self) -> Option<u64> {
        self.disk.space_plan().map(|plan| plan.spare)
    }

    fn read(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        self.entry(position, Extent::Whole)
    }

    fn skim(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        self.entry(position, Extent::Header)
    }

    /// Appends a frame, which is written with the next call of [`FileWal::write`].
    fn append(&mut self, frame: Frame, now: MonotonicTime) {
        append_record(&mut self.unwritten, &frame.bytes);
        let next = self.end + (HEAD + frame.bytes.len()) as u64;
        self.recent_bytes += frame.bytes.memory();
        if let length @ 1.. = frame.bytes.shared_len() {
            self.shared.push_back((next, length));
            self.shared_bytes += length;
        }

        self.recent.push_back(CachedFrame {
            position: self.end,
            next,
            since: now,
            frame,
            extent: Extent::Whole,
        });
        self.end = next;

        if self.recent_bytes > MAX_CACHED || !self.shared.is_empty() {
            self.free_frames(WalOffset::ZERO);
        }
    }
}

impl quipu_site::Disk for FileWal {
    #[inline]
    fn durability(&self) -> Durability {
        self.disk.durability()
    }

    /// Hands all appended frames to the disk at once.
    fn write(&mut self, is_urgent: bool) {
        if !self.unwritten.is_empty() || is_urgent && self.awaited < self.end {
            let begin = instant();
            self.disk.append(&mut self.unwritten, is_urgent);
            self.write_time += begin.elapsed();
        }
        if is_urgent {
            self.awaited = self.end;
        }
    }

    fn request_sync(&mut self) {
        self.disk.request_sync();
    }

    fn request_background_sync(&mut self) {
        self.disk.request_background_sync();
    }

    fn sync_blocking(&mut self) {
        self.disk.wait_for_sync(SYNC_TIMEOUT);
    }

    #[inline]
    fn has_error(&self) -> bool {
        self.disk.has_error()
    }

    /// Frees cached frames that are synced: those before `needed`, and further ones, oldest first, while the cache
    /// exceeds [`MAX_CACHED`].
    fn free_frames(&mut self, needed: WalOffset) {
        let synced = self.synced();
        while let Some(&CachedFrame {
            next, ref frame, ..
        }) = self.recent.front()
            && next <= synced
            && (next <= needed || self.cached_bytes() > MAX_CACHED)
        {
            self.recent_bytes -= frame.bytes.memory();
            self.shared_bytes -= self
                .shared
                .pop_front_if(|(end, _)| *end == next)
                .map_or(0, |(_, length)| length);
            self.recent.pop_front();
        }

        self.last_read.take_if(|cached| cached.next <= needed);
        if self.recent.is_empty() {
            self.recent = VecDeque::new();
            self.unwritten.shrink_to(0);
        }
    }

    fn drop_before(&mut self, position: WalOffset) {
        self.refresh_segments();
        let count = self
            .segments
            .iter()
            .skip(1)
            .take_while(|next| **next <= position.0)
            .count();
        if count > 0 {
            self.segments.drain(..count);
            // A deleted file keeps its space while it is open.
            self.open_segment = None;
            self.disk.drop_before(position.0);
        }
    }

    fn has_room(&self) -> bool {
        self.disk.has_room()
    }

    fn take_saved_snapshot(&mut self) -> Option<(WalOffset, Option<u64>)> {
        let snapshots = self.disk.snapshots();
        let ended = snapshots.ended?;
        let is_new = self.reported_snapshot.replace(ended) != Some(ended);

        let size = (snapshots.completed >= Some(ended)).then_some(snapshots.size);
        is_new.then_some((WalOffset(ended), size))
    }

    fn space(&self) -> Option<DiskSpace> {
        self.disk.space(self.end)
    }

    fn set_space_plan(&mut self, plan: SpacePlan) {
        self.disk.set_space_plan(plan);
    }

    fn absences(&self) -> Absences {
        read_absences(&self.directory)
    }

    fn record_absences(&mut self, absences: &Absences) -> io::Result<()> {
        write_absences(&self.directory, absences)
    }

    fn is_fetching(&self) -> bool {
        is_fetching(&self.directory)
    }

    fn end_fetching(&mut self) -> io::Result<()> {
        mark_fetching(&self.directory, false)
    }

    fn mark_behind(&mut self, is_behind: bool) -> io::Result<()> {
        mark_behind(&self.directory, is_behind)
    }
}
