//! A site's data directory on the simulated disk, written and opened by the code of the server.
//!
//! A directory is marked as *behind* if other sites may have changes of this site that it lacks. A [`Sabotage`] is a
//! deliberate violation of the state machine's assumptions, which the fault search must detect.

use std::io;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::data_dir::{
    DataDirWriter, Files, HEAD, OpenError, PendingSync, Tail, WalWriter, append_record, file_name,
    identify, is_behind, mark_behind, open, record, records,
};
use quipu_site::{Entry, MonotonicTime, Opened, SnapshotStep, Wal, WalOffset};
use quipu_store::{Frame, Rope};

use crate::sabotage::Sabotage;
use crate::simulated::{Disk, OpenFile};

/// A data directory, and its WAL as the state machine sees it. The WAL's segments have about `SEGMENT` bytes.
pub(crate) struct Directory<const SEGMENT: u64 = { Disk::SEGMENT_SIZE }> {
    disk: Disk,
    pub(crate) wal: DirectoryWal<SEGMENT>,
    dir_writer: DataDirWriter<Disk>,
    last_snapshot: u64,
    /// True if the WAL ended with an incomplete write when it was opened.
    is_torn: bool,
    /// The latest incarnation, for [`Sabotage::ReusesIncarnation`].
    incarnation: Option<ReplicaId>,
}

/// A WAL whose frames are also kept in memory.
pub(crate) struct DirectoryWal<const SEGMENT: u64> {
    writer: WalWriter<Segmented<SEGMENT>>,
    pub(crate) frames: Vec<StoredFrame>,
    /// The sync that is running. It covers nothing that was appended after its beginning.
    running_sync: Option<PendingSync<OpenFile>>,
    /// True if clients expect their writes on disk, as with `--fsync always`.
    pub(crate) syncs_always: bool,
}

/// A disk whose WAL segments have `SEGMENT` bytes. Each new segment syncs the WAL, so small ones hide a missing sync.
#[derive(Clone)]
struct Segmented<const SEGMENT: u64>(Disk);

/// A frame with its start and end positions in the WAL, and the time at which it was appended.
pub(crate) struct StoredFrame {
    frame: Frame,
    at: u64,
    next: u64,
    since: MonotonicTime,
}

impl<const SEGMENT: u64> Default for Directory<SEGMENT> {
    fn default() -> Self {
        Self::new(Disk::new(0))
    }
}

impl<const SEGMENT: u64> Directory<SEGMENT> {
    fn new(disk: Disk) -> Self {
        let writer = WalWriter::new(Segmented(disk.clone()), Tail::default());
        let wal = DirectoryWal {
            writer,
            frames: Vec::new(),
            running_sync: None,
            syncs_always: false,
        };
        let dir_writer = DataDirWriter::new(disk.clone(), None);
        Self {
            dir_writer,
            disk,
            wal,
            last_snapshot: 0,
            is_torn: false,
            incarnation: None,
        }
    }

    /// Returns a copy of the directory that is not open yet.
    pub(crate) fn copy(&self) -> Self {
        Self {
            incarnation: self.incarnation,
            ..Self::new(self.disk.copy())
        }
    }

    /// Opens the directory and recovers its data, as a starting server does. A sabotage can make the site reuse its
    /// incarnation, or accept wrong checksums.
    pub(crate) fn open(
        &mut self,
        name: &str,
        incarnation: u64,
        sabotage: Option<Sabotage>,
    ) -> Result<Opened, OpenError> {
        if sabotage == Some(Sabotage::IgnoresChecksums) {
            self.disk
                .change_wals(|bytes| *bytes = with_valid_checksums(bytes));
        }
        let new = ReplicaId::new(NodeName::new(name), incarnation);
        let me = if sabotage == Some(Sabotage::ReusesIncarnation) {
            self.incarnation.unwrap_or(new)
        } else {
            new
        };
        self.incarnation = Some(me);

        let mut found = open(&self.disk, me, incarnation)?;
        let numbers = std::iter::repeat_with(|| identify(&self.disk, incarnation, false))
            .find_map(Result::ok);
        found
            .content
            .set_directory_numbers(numbers.expect("some attempt succeeds"));

        self.dir_writer = DataDirWriter::new(self.disk.clone(), found.tail.snapshot);
        self.last_snapshot = found.content.last_snapshot.0;
        self.is_torn = found.is_torn;
        self.wal.writer = WalWriter::new(Segmented(self.disk.clone()), found.tail);
        self.sync();
        self.wal.read_frames(&self.disk);
        Ok(found.content)
    }

    pub(crate) fn is_behind(&self) -> bool {
        is_behind(&self.disk).expect("names can be listed")
    }

    /// Marks the directory as behind if its WAL had a torn end, as the server does at its start.
    pub(crate) fn mark_if_torn(&self) {
        if self.is_torn {
            mark_behind(&self.disk, true).expect("a file can be created");
        }
    }

    /// Removes the mark of a directory that is behind.
    pub(crate) fn mark_caught_up(&self) {
        mark_behind(&self.disk, false).expect("a file can be removed");
    }

    /// Writes and syncs the WAL, and retries until that succeeds. Then tries once to update the manifest.
    pub(crate) fn sync(&mut self) {
        self.end_sync();
        while self
            .wal
            .writer
            .write()
            .and_then(|()| self.wal.writer.sync())
            .is_err()
        {}
        let _ = self
            .dir_writer
            .write_manifest(self.wal.writer.segments(), self.wal.writer.synced());
    }

    /// Begins a background sync, which [`end_sync`](Self::end_sync) completes. Returns false if one is running, or if
    /// everything is on disk.
    pub(crate) fn begin_sync(&mut self) -> bool {
        let Some(sync) = self.wal.writer.begin_sync() else {
            return false;
        };
        self.wal.running_sync.replace(sync).is_none()
    }

    /// Completes the running sync, if there is one. Returns false if it fails.
    pub(crate) fn end_sync(&mut self) -> bool {
        let Some(sync) = self.wal.running_sync.take() else {
            return true;
        };
        let result = self.wal.writer.end_sync(sync.run());
        self.wal.write();
        result.is_ok()
    }

    /// Leaves the files as a killed process does: the operating system has the whole WAL.
    pub(crate) fn end_process(&mut self) {
        self.wal.running_sync = None;
        self.wal.write();
    }

    /// Performs one step of saving a snapshot. After the last step, returns the WAL position that the snapshot covers,
    /// and its size, or `None` as the size if saving failed.
    pub(crate) fn save(&mut self, step: SnapshotStep) -> Option<(u64, Option<u64>)> {
        match step {
            SnapshotStep::Begin => self.dir_writer.begin_snapshot(),
            SnapshotStep::Part(part) => self.dir_writer.add_part(&part),
            SnapshotStep::End(position) => {
                self.sync();
                let size = self.dir_writer.end_snapshot(position);
                if size.is_some() {
                    self.last_snapshot = position;
                }
                return Some((position, size));
            }
        }
        None
    }

    /// Returns the position up to which the snapshot covers the WAL.
    pub(crate) const fn last_snapshot(&self) -> u64 {
        self.last_snapshot
    }

    /// Returns the frames of the WAL from an index on.
    pub(crate) fn frames_from(&self, index: usize) -> Vec<Frame> {
        self.wal.frames[index..]
            .iter()
            .map(|stored| stored.frame.clone())
            .collect()
    }

    /// Returns the number of an incarnation's last change before a WAL position, or 0 if the WAL has none.
    pub(crate) fn last_before(&self, position: u64, incarnation: ReplicaId) -> u64 {
        let frames =
            self.wal.frames.iter().filter(|stored| {
                stored.next <= position && stored.frame.incarnation == incarnation
            });
        frames.map(|stored| stored.frame.last).max().unwrap_or(0)
    }

    pub(crate) fn drop_wal_before(&mut self, position: u64) {
        self.wal.writer.drop_before(position);
        let _ = self
            .dir_writer
            .write_manifest(self.wal.writer.segments(), self.wal.writer.synced());
        let WalOffset(begin) = self.wal.begin();
        self.wal.frames.retain(|stored| stored.at >= begin);
    }

    /// Simulates a power cut, which loses a random part of the unsynced data.
    pub(crate) fn cut_power(&mut self, rng: &mut fastrand::Rng) {
        self.disk.set_seed(rng.u64(..));
        self.disk.cut_power();
    }

    /// Makes each sync fail with a chance of one in `one_of`, or never for 0.
    pub(crate) fn set_failing(&self, one_of: usize) {
        self.disk.set_failing(one_of);
    }

    /// Flips one random bit in each WAL segment.
    pub(crate) fn corrupt(&mut self, rng: &mut fastrand::Rng) {
        self.disk.change_wals(|bytes| {
            if !bytes.is_empty() {
                let at = rng.usize(..bytes.len());
                bytes[at] ^= 1 << rng.u8(..8);
            }
        });
    }
}

impl<const SEGMENT: u64> DirectoryWal<SEGMENT> {
    /// Writes the appended frames without a sync, and retries until that succeeds.
    fn write(&mut self) {
        while self.writer.write().is_err() {}
    }

    /// Reads all frames from the files.
    fn read_frames(&mut self, disk: &Disk) {
        self.frames.clear();
        let wals = self.writer.segments();
        for (index, base) in wals.iter().enumerate() {
            let mut bytes = disk
                .open(&file_name("log", *base))
                .expect("the file is there")
                .bytes();
            if let Some(next) = wals.get(index + 1) {
                bytes.truncate(usize::try_from(next - base).expect("a file is small"));
            }

            let mut at = *base;
            for record in records(&bytes).0 {
                let next = at + (HEAD + record.len()) as u64;
                let frame = Frame::from_bytes(record.to_vec()).expect("a frame of its own");
                self.frames.push(StoredFrame {
                    frame,
                    at,
                    next,
                    since: MonotonicTime::ZERO,
                });
                at = next;
            }
        }
    }
}

impl<const SEGMENT: u64> Wal for DirectoryWal<SEGMENT> {
    fn begin(&self) -> WalOffset {
        WalOffset(self.writer.segments().first().copied().unwrap_or(0))
    }

    fn end(&self) -> WalOffset {
        WalOffset(self.writer.end())
    }

    fn durable(&self) -> WalOffset {
        if self.syncs_always {
            self.synced()
        } else {
            self.end()
        }
    }

    fn synced(&self) -> WalOffset {
        WalOffset(self.writer.synced())
    }

    fn read(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        let at = self
            .frames
            .binary_search_by_key(&position.0, |stored| stored.at)
            .ok()?;
        let StoredFrame {
            frame, next, since, ..
        } = self.frames.get(at)?;
        Some(Entry {
            frame,
            since: *since,
            next: WalOffset(*next),
        })
    }

    /// Appends a frame, and writes it at once unless a sync is running.
    fn append(&mut self, frame: Frame, now: MonotonicTime) {
        let mut record = Rope::default();
        let at = self.writer.end();
        append_record(&mut record, &frame.bytes);
        self.writer.add(&record);
        if self.running_sync.is_none() {
            self.write();
        }
        self.frames.push(StoredFrame {
            frame,
            at,
            next: self.writer.end(),
            since: now,
        });
    }
}

impl<const SEGMENT: u64> Files for Segmented<SEGMENT> {
    type File = OpenFile;

    const SECTOR: usize = Disk::SECTOR;
    const SEGMENT_SIZE: u64 = SEGMENT;

    fn list(&self) -> io::Result<Vec<String>> {
        self.0.list()
    }

    fn open(&self, name: &str) -> io::Result<OpenFile> {
        self.0.open(name)
    }

    fn create(&self, name: &str) -> io::Result<OpenFile> {
        self.0.create(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }
}

/// Returns the records of a WAL segment with recomputed checksums, up to the first empty or incomplete one.
fn with_valid_checksums(mut bytes: &[u8]) -> Vec<u8> {
    let mut resealed = Vec::new();
    while let Some((head, rest)) = bytes.split_at_checked(HEAD) {
        let length = u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize;
        let Some((content, rest)) = rest.split_at_checked(length) else {
            break;
        };
        if content.is_empty() {
            break;
        }

        resealed.extend(record(content));
        bytes = rest;
    }
    resealed
}
