//! Appends to the WAL's segments, syncs them, and rewrites the unsynced records after a disk error.

use std::io;

use quipu_store::Rope;

use super::manifest::file_name;
use super::{File, Files, OpenError, append_rope, distance};

/// The state of the WAL after recovery, from which its [`WalWriter`] continues.
#[derive(Clone, Debug, Default)]
pub struct Tail {
    /// The positions at which the files begin, ascending.
    pub segments: Vec<u64>,
    /// The position before which the newest snapshot covers the WAL.
    pub snapshot: Option<u64>,
    /// The WAL is certainly on disk up to this position.
    pub synced: u64,
    /// The records after that position.
    pub unsynced: Rope,
}

impl Tail {
    /// Fails if the valid records end before a position up to which the WAL was once synced.
    pub fn check_reaches(&self, synced: u64) -> Result<(), OpenError> {
        let end = self.synced + self.unsynced.len() as u64;
        match self.segments.last() {
            _ if end >= synced => Ok(()),
            Some(base) => Err(OpenError::Corrupt(file_name("log", *base), end - base)),
            None => Err(OpenError::Missing(file_name("log", end))),
        }
    }
}

/// Writes the WAL of one directory.
///
/// Records are [added](Self::add) in memory, [written](Self::write) to a file, and then
/// [synced](Self::begin_sync). They stay in memory until they are synced. After an error, call
/// [`write`](Self::write) again until it succeeds.
pub struct WalWriter<F: Files> {
    files: F,
    tail: Tail,
    /// The newest file, unless a new one must begin.
    file: Option<F::File>,
    /// The WAL was written up to this position.
    written: u64,
    /// True after a failed write, which may have left something in the file.
    is_torn: bool,
    /// The position up to which the running sync makes the WAL durable.
    syncing: Option<u64>,
    /// The size in bytes after which a new file begins.
    segment_size: u64,
    /// True if small writes are followed by padding.
    is_padded: bool,
    /// The length of the newest file with its padding, or 0 if it has none.
    padded_length: u64,
}

/// A sync that can run while the WAL is written.
pub struct PendingSync<F: File> {
    file: F,
    until: u64,
}

/// The result of a [`PendingSync`], for [`WalWriter::end_sync`].
#[derive(Debug)]
pub struct Synced {
    until: u64,
    result: io::Result<()>,
}

impl<F: File> PendingSync<F> {
    /// Runs the fsync, and blocks until it returns.
    pub fn run(self) -> Synced {
        Synced {
            until: self.until,
            result: self.file.sync(),
        }
    }
}

impl<F: Files> WalWriter<F> {
    /// Continues the WAL of a directory. The first [`write`](Self::write) begins a new file.
    pub fn new(files: F, tail: Tail) -> Self {
        let written = tail.synced;
        Self {
            segment_size: files.segment_size(),
            files,
            tail,
            file: None,
            written,
            is_torn: false,
            syncing: None,
            is_padded: false,
            padded_length: 0,
        }
    }

    /// Lets the WAL's files end with [padding](super#rules). That pays if most writes are synced one by one.
    pub const fn enable_padding(&mut self) {
        self.is_padded = true;
    }

    /// The files of the directory.
    pub const fn files(&self) -> &F {
        &self.files
    }

    /// The positions at which the files of the WAL begin, ascending.
    pub fn segments(&self) -> &[u64] {
        &self.tail.segments
    }

    /// The open file of the newest segment, with its name. There is none while a new one must begin.
    pub fn open_segment(&self) -> Option<(&F::File, String)> {
        Some((self.file.as_ref()?, file_name("log", self.base())))
    }

    /// The position after the last record.
    pub fn end(&self) -> u64 {
        self.tail.synced + self.tail.unsynced.len() as u64
    }

    /// The operating system has the WAL up to this position, and keeps it if the process is killed.
    pub const fn written(&self) -> u64 {
        self.written
    }

    /// The WAL is on disk up to this position.
    pub const fn synced(&self) -> u64 {
        self.tail.synced
    }

    /// The memory for records that are not on disk, in bytes. Some of it is kept for the next ones.
    pub fn memory(&self) -> usize {
        self.tail.unsynced.memory()
    }

    /// Returns an upper bound of the [memory](Self::memory) once these records are [added](Self::add).
    pub fn max_memory_after(&self, records: &Rope) -> usize {
        let unsynced = &self.tail.unsynced;
        let needed = unsynced.owned_len() + records.owned_len();
        let fits = unsynced.shared_len() + records.shared_len() == 0 && needed <= self.memory();
        // A buffer that grows doubles its capacity.
        self.memory() + if fits { 0 } else { 2 * needed }
    }

    /// Frees the memory that is kept for the next records.
    pub fn release_memory(&mut self) {
        self.tail.unsynced.shrink_to(0);
    }

    /// Returns true if the next [`write`](Self::write) only appends to a file, and needs no fsync.
    pub fn is_quick(&self) -> bool {
        self.file.is_some() && !self.is_torn && !self.is_file_full()
    }

    /// True if the next [`write`](Self::write) syncs the file and begins a new one, unless a sync is running.
    pub fn is_file_full(&self) -> bool {
        self.file.is_some() && self.written - self.base() >= self.segment_size
    }

    /// Sets the size in bytes after which a new file begins, up to [`Files::segment_size`].
    pub fn limit_segment_size(&mut self, bytes: u64) {
        self.segment_size = bytes.min(self.files.segment_size());
    }

    /// Adds records, which the next [`write`](Self::write) writes.
    pub fn add(&mut self, records: &Rope) {
        self.tail.unsynced.append(records);
    }

    /// Writes everything that was added. If it begins a new file, it also syncs, and blocks until that is done.
    ///
    /// # Errors
    /// An error of the disk. Nothing is lost.
    pub fn write(&mut self) -> io::Result<()> {
        // Two syncs of one file would share an error, and only one of them would report it.
        if self.is_file_full() && self.syncing.is_none() {
            self.sync()?;
            self.file = None;
        }

        let Some(file) = &self.file else {
            return self.begin_file();
        };

        let end = self.end();
        if self.written == end {
            return Ok(());
        }

        let length = self.written - self.base();
        if self.is_torn {
            file.cut(length)?;
        }

        let from = distance(self.tail.synced, self.written);
        let write = |at, piece: &[u8]| file.write(at, piece).map(|()| at + piece.len() as u64);
        let result = self.tail.unsynced.pieces(from).try_fold(length, write);
        self.is_torn = result.is_err();
        if let Err(error) = result {
            // No sync may save a part of a record. If a power cut lost the rest of its sector, but kept later
            // records, recovery would take that for corruption.
            let _ = file.cut(length);
            self.padded_length = 0;
            return Err(error);
        }

        let size = end - std::mem::replace(&mut self.written, end);
        if self.is_padded && length + size >= self.padded_length {
            self.pad(size);
        }
        Ok(())
    }

    /// Extends the newest file with zeros, if they last for many writes of this size.
    fn pad(&mut self, write_size: u64) {
        let length = self.written - self.base();
        let room = self.segment_size.saturating_sub(length);
        let size = (length / 4).min(MAX_PADDING).min(room);
        let is_worthwhile = size >= MIN_PADDED_WRITES * write_size.max(F::SECTOR as u64);
        let Some(file) = self.file.as_ref().filter(|_| is_worthwhile) else {
            return;
        };

        // One large write would get a large page in the system's cache, which then counts as dirty as a whole.
        let end = length + size;
        let mut pages = (length..end).step_by(PAGE.len());
        // Without padding, the syncs are only slower.
        _ = pages.try_for_each(|at| file.write(at, &PAGE[..distance(at, end).min(PAGE.len())]));
        self.padded_length = end;
    }

    /// Begins to sync what was written. Returns `None` if nothing is to be synced, or a sync is running.
    pub fn begin_sync(&mut self) -> Option<PendingSync<F::File>> {
        if self.syncing.is_some() || self.written <= self.tail.synced {
            return None;
        }

        let file = self.file.as_ref()?;
        self.syncing = Some(self.written);
        Some(PendingSync {
            file: file.clone(),
            until: self.written,
        })
    }

    /// Records the result of a sync.
    ///
    /// # Errors
    /// The sync's error. The next [`write`](Self::write) begins a new file, and rewrites what may be lost.
    pub fn end_sync(&mut self, Synced { until, result }: Synced) -> io::Result<()> {
        self.syncing = None;
        if result.is_err() {
            self.file = None;
            self.is_torn = false;
            self.written = self.tail.synced;
            return result;
        }

        let size = distance(self.tail.synced, until);
        self.tail.unsynced.remove_front(size);
        // The next syncs probably need as much memory. Allocating it again costs a page fault for each page.
        if size < self.tail.unsynced.memory() / 16 {
            self.tail.unsynced.shrink_to(MIN_CAPACITY);
        }
        self.tail.synced = until;
        Ok(())
    }

    /// Syncs what was written, and waits for it. No other sync may be running.
    ///
    /// # Errors
    /// The error of the sync. The next [`write`](Self::write) begins a new file.
    pub fn sync(&mut self) -> io::Result<()> {
        match self.begin_sync() {
            Some(sync) => self.end_sync(sync.run()),
            None => Ok(()),
        }
    }

    /// Forgets the segments that end before a position. The [`DataDirWriter`](super::DataDirWriter) deletes their
    /// files.
    pub fn drop_before(&mut self, position: u64) {
        let count = self
            .tail
            .segments
            .iter()
            .skip(1)
            .take_while(|next| **next <= position)
            .count();
        self.tail.segments.drain(..count);
    }

    /// Begins a new file at the last synced position, and makes it durable with everything that follows.
    fn begin_file(&mut self) -> io::Result<()> {
        let file = self.files.create(UNFINISHED)?;
        if !self.tail.unsynced.is_empty() {
            append_rope(&file, &self.tail.unsynced)?;
            file.sync()?;
        }

        let base = self.tail.synced;
        self.files.rename(UNFINISHED, &file_name("log", base))?;
        self.files.sync()?;
        if self.tail.segments.last() != Some(&base) {
            // The rest of the previous file is in the new one, so it only takes space.
            if let Some(previous) = self.tail.segments.last() {
                let _ = self
                    .files
                    .open(&file_name("log", *previous))
                    .and_then(|file| file.cut(base - previous));
            }
            self.tail.segments.push(base);
        }

        self.file = Some(file);
        self.padded_length = 0;
        self.tail.synced = self.end();
        self.written = self.tail.synced;
        self.tail.unsynced = Rope::default();
        Ok(())
    }

    /// Returns the position at which the newest segment begins.
    fn base(&self) -> u64 {
        self.tail.segments.last().copied().unwrap_or(0)
    }
}

/// The name of a file of the WAL until it is complete.
const UNFINISHED: &str = "log-unfinished";

/// The maximum size of a file's padding, in bytes. It is also at most a quarter of the records.
const MAX_PADDING: u64 = 256 << 10;

/// The number of writes for which new padding must have room. Large writes gain less than the zeros cost.
const MIN_PADDED_WRITES: u64 = 8;

/// One page of padding.
static PAGE: [u8; 4096] = [0; 4096];

/// Memory for unsynced records that a sync does not free, in bytes. Beginning a new file frees all of it.
const MIN_CAPACITY: usize = 1 << 20;
