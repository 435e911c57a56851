//! The interface through which a site appends to its write-ahead log (WAL), and reads it to replicate.

use std::io;

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, Store};

use crate::protocol::{MonotonicTime, WalOffset};

/// The frames that a site has made or received, in the order in which it applied them.
pub trait Wal {
    /// The position of the first frame that is kept.
    fn begin(&self) -> WalOffset;

    /// The position after the last frame.
    fn end(&self) -> WalOffset;

    /// The position before which the WAL has reached the operating system, and survives a crash of the process.
    fn written(&self) -> WalOffset {
        self.end()
    }

    /// The position before which the WAL is as durable as the fsync policy promises to clients.
    fn durable(&self) -> WalOffset {
        self.written()
    }

    /// The position before which the WAL is on disk.
    fn synced(&self) -> WalOffset {
        self.durable()
    }

    /// Returns the free bytes of the disk outside its reserve, if they are known.
    fn free_space(&self) -> Option<u64> {
        None
    }

    /// Returns the entry at a position before the end, or `None` if it cannot be read.
    fn read(&mut self, position: WalOffset) -> Option<Entry<'_>>;

    /// Like [`Self::read`], for a caller that needs only the frame's header. A large frame may be truncated after the
    /// header.
    fn skim(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        self.read(position)
    }

    /// Appends a frame at the time `now`.
    fn append(&mut self, frame: Frame, now: MonotonicTime);

    /// Returns true if this WAL is part of a data directory.
    fn has_directory(&self) -> bool {
        false
    }

    /// Reads the store from that directory, as a start does, and blocks meanwhile. It writes as `me`.
    ///
    /// # Errors
    /// The directory cannot be read, or there is none.
    fn recover(&self, _me: ReplicaId, _seed: u64) -> io::Result<Store> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A frame in a WAL.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// The frame.
    pub frame: &'a Frame,
    /// The time at which the frame was added.
    pub since: MonotonicTime,
    /// The position after the entry.
    pub next: WalOffset,
}

/// Visits the frames from a position on, up to the first unreadable one. Returns the next position.
pub(crate) fn scan(wal: &mut dyn Wal, from: WalOffset, mut visit: impl FnMut(&Frame)) -> WalOffset {
    let mut position = from.max(wal.begin());
    while position < wal.end()
        && let Some(entry) = wal.read(position)
    {
        position = entry.next;
        visit(entry.frame);
    }
    position
}

/// A WAL in memory.
#[derive(Clone, Debug, Default)]
pub struct MemoryWal {
    /// The position of the first frame.
    pub begin: WalOffset,
    /// The frames, each with the time at which it was added.
    pub frames: Vec<(Frame, MonotonicTime)>,
}

impl Wal for MemoryWal {
    fn begin(&self) -> WalOffset {
        self.begin
    }

    fn end(&self) -> WalOffset {
        self.begin + self.frames.len() as u64
    }

    fn read(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        let at = position.0.checked_sub(self.begin.0)?;
        let (frame, since) = self.frames.get(usize::try_from(at).ok()?)?;
        Some(Entry {
            frame,
            since: *since,
            next: position + 1,
        })
    }

    fn append(&mut self, frame: Frame, now: MonotonicTime) {
        self.frames.push((frame, now));
    }
}
