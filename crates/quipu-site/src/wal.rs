//! The write-ahead log (WAL) of a site, as the state machine sees it.

use quipu_store::Frame;

/// The frames that a site knows, in the order of learning them. A position is an index or a file offset.
pub trait Wal {
    /// The position of the first frame that is kept.
    fn begin(&self) -> u64;

    /// The position after the last frame.
    fn end(&self) -> u64;

    /// The position before which the WAL survives the end of the process.
    fn written(&self) -> u64 {
        self.end()
    }

    /// The position before which the WAL is as durable as clients expect.
    fn durable(&self) -> u64 {
        self.written()
    }

    /// The position before which the WAL is on disk.
    fn synced(&self) -> u64 {
        self.durable()
    }

    /// Returns the entry at a position before the end, or `None` if it cannot be read.
    fn read(&mut self, position: u64) -> Option<Entry<'_>>;

    /// Appends a frame at the time `now`, in milliseconds.
    fn append(&mut self, frame: Frame, now: u64);
}

/// A frame in a WAL.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// The frame.
    pub frame: &'a Frame,
    /// The time at which the frame was added, in milliseconds.
    pub since: u64,
    /// The position after the entry.
    pub next: u64,
}

/// Visits the frames from a position on, up to the first unreadable one. Returns the next position.
pub(crate) fn scan(wal: &mut dyn Wal, from: u64, mut visit: impl FnMut(&Frame)) -> u64 {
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
    pub begin: u64,
    /// The frames, each with the time at which it was added.
    pub frames: Vec<(Frame, u64)>,
}

impl Wal for MemoryWal {
    fn begin(&self) -> u64 {
        self.begin
    }

    fn end(&self) -> u64 {
        self.begin + self.frames.len() as u64
    }

    fn read(&mut self, position: u64) -> Option<Entry<'_>> {
        let at = position.checked_sub(self.begin)?;
        let (frame, since) = self.frames.get(usize::try_from(at).ok()?)?;
        Some(Entry { frame, since: *since, next: position + 1 })
    }

    fn append(&mut self, frame: Frame, now: u64) {
        self.frames.push((frame, now));
    }
}
