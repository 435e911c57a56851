//! The write-ahead log (WAL): every frame that this site made or received, in the order in which it learned them.
//!
//! This is the main thread's side. [`quipu_site::data_dir`] describes the files. One of them is deleted once a snapshot of the
//! content replaces it and every member has its frames.

use std::collections::{BTreeSet, VecDeque};
use std::io;

use quipu_site::data_dir::{Files, HEAD, append_record, file_name, read_record, records};
use quipu_site::{Entry, Wal};
use quipu_store::{Frame, keys_of, ordered};

use crate::storage::disk::Disk;
use crate::storage::files::{Directory, Open};

/// Bytes of recent frames that are kept in memory for peers.
const RECENT: usize = 8 << 20;

/// The main thread's side of the WAL.
pub(crate) struct FileWal {
    directory: Directory,
    disk: Disk,
    /// The positions at which the files began at the latest look, ascending.
    files: Vec<u64>,
    end: u64,
    /// Records that were appended since the latest [`FileWal::write`].
    unwritten: Vec<u8>,
    /// The position up to which clients have waited for the WAL.
    awaited: u64,
    recent: VecDeque<Kept>,
    recent_bytes: usize,
    /// The latest frame that was read from a file, and that file.
    read: Option<Kept>,
    open: Option<(u64, Open)>,
}

/// A frame in memory.
struct Kept {
    position: u64,
    next: u64,
    since: u64,
    frame: Frame,
}

impl FileWal {
    /// Continues the WAL of a directory, which ends at `end`.
    pub(crate) fn new(directory: Directory, end: u64, disk: Disk) -> Self {
        Self {
            directory,
            files: disk.segments(),
            disk,
            end,
            unwritten: Vec::new(),
            awaited: end,
            recent: VecDeque::new(),
            recent_bytes: 0,
            read: None,
            open: None,
        }
    }

    pub(crate) const fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Hands all appended frames to the disk at once. `is_urgent` is true if a client waits for the WAL.
    pub(crate) fn write(&mut self, is_urgent: bool) {
        if !self.unwritten.is_empty() || is_urgent && self.awaited < self.end {
            self.disk.append(&mut self.unwritten, is_urgent);
        }
        if is_urgent {
            self.awaited = self.end;
        }
    }

    /// Frees frames in memory that are on disk: those before `needed`, and the oldest others if there are too many.
    pub(crate) fn free_frames(&mut self, needed: u64) {
        let synced = self.disk.synced();
        let is_free = |kept: &Kept, bytes| kept.next <= synced && (kept.next <= needed || bytes > RECENT);
        while self.recent.front().is_some_and(|kept| is_free(kept, self.recent_bytes)) {
            let Some(kept) = self.recent.pop_front() else { break };
            self.recent_bytes -= kept.frame.bytes.capacity();
        }
        self.read.take_if(|kept| kept.next <= needed);
        if self.recent.is_empty() {
            self.recent = VecDeque::new();
        }
    }

    /// Returns the memory that frames take, in bytes. The disk's thread has another copy of what is not synced yet.
    pub(crate) fn memory(&self) -> usize {
        let unsynced = self.end.saturating_sub(self.disk.synced()).max(self.disk.memory());
        let unsynced = usize::try_from(unsynced).unwrap_or(0);
        let frames = self.recent_bytes + self.read.as_ref().map_or(0, |kept| kept.frame.bytes.capacity());
        self.unwritten.capacity() + self.recent.capacity() * size_of::<Kept>() + frames + unsynced
    }

    /// Returns the keys that frames change which the operating system does not have.
    pub(crate) fn unwritten_keys(&self) -> BTreeSet<Vec<u8>> {
        let written = self.disk.written();
        let frames = self.recent.iter().filter(|kept| kept.next > written);
        ordered::collect(frames.flat_map(|kept| keys_of(&kept.frame.bytes).0))
    }

    /// Deletes the files before a position.
    pub(crate) fn drop_before(&mut self, until: u64) {
        self.look();
        let count = self.files.iter().skip(1).take_while(|next| **next <= until).count();
        if count > 0 {
            self.files.drain(..count);
            self.disk.drop_before(until);
        }
    }

    /// Finds out which files there are. Some that this side no longer needs may not be deleted yet.
    fn look(&mut self) {
        let begin = self.begin();
        self.files = self.disk.segments();
        self.files.retain(|base| *base >= begin);
    }

    /// Reads the frame at a position from its file.
    fn read_file(&mut self, position: u64) -> io::Result<Kept> {
        self.read_from_known(position).or_else(|_| {
            // The position may be in a file that is newer than the latest look.
            self.look();
            self.open = None;
            self.read_from_known(position)
        })
    }

    fn read_from_known(&mut self, position: u64) -> io::Result<Kept> {
        let base = self.files.iter().rev().find(|base| **base <= position).copied().unwrap_or(0);
        if self.open.as_ref().is_none_or(|(open, _)| *open != base) {
            self.open = Some((base, self.directory.open(&file_name("log", base))?));
        }
        let Some((_, file)) = &self.open else { return Err(io::ErrorKind::NotFound.into()) };
        let bytes = read_record(file, position - base)?;
        let [record] = records(&bytes).0[..] else { return Err(io::ErrorKind::InvalidData.into()) };
        let frame = Frame::from_bytes(record.to_vec()).map_err(io::Error::other)?;
        Ok(Kept { position, next: position + bytes.len() as u64, since: 0, frame })
    }
}

impl Wal for FileWal {
    fn begin(&self) -> u64 {
        self.files.first().copied().unwrap_or(0)
    }

    fn end(&self) -> u64 {
        self.end
    }

    fn written(&self) -> u64 {
        self.disk.written()
    }

    fn durable(&self) -> u64 {
        self.disk.durable().done
    }

    fn synced(&self) -> u64 {
        self.disk.synced()
    }

    fn read(&mut self, position: u64) -> Option<Entry<'_>> {
        let at = self.recent.binary_search_by_key(&position, |kept| kept.position);
        if at.is_err() && self.read.as_ref().is_none_or(|kept| kept.position != position) {
            self.read = Some(self.read_file(position).ok()?);
        }
        let kept = if let Ok(at) = at { self.recent.get(at) } else { self.read.as_ref() };
        kept.map(|kept| Entry { frame: &kept.frame, since: kept.since, next: kept.next })
    }

    /// Appends a frame, which is written with the next call of [`FileWal::write`].
    fn append(&mut self, frame: Frame, now: u64) {
        append_record(&mut self.unwritten, &frame.bytes);
        let next = self.end + (HEAD + frame.bytes.len()) as u64;
        self.recent_bytes += frame.bytes.capacity();
        self.recent.push_back(Kept { position: self.end, next, since: now, frame });
        self.end = next;
        if self.recent_bytes > RECENT {
            self.free_frames(0);
        }
    }
}
