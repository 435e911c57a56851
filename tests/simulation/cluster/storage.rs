//! The open data directory of a process. The server's code recovers and writes its files. This file stands in for the
//! threads of the server's `storage/disk/`.
//!
//! A frame is *appended* in memory, handed over by the host, *written* to the operating system, and *synced*. A kill
//! loses what is not written, and a power cut may lose what is not synced.

use std::io;

use quipu_crdt::ReplicaId;
use quipu_site::data_dir::{
    DataDirWriter, Files, HEAD, OpenError, PendingSync, WalWriter, append_record, file_name,
    identify, is_behind, is_fetching, is_restored, mark_behind, mark_fetching, mark_if_copied,
    open, read_absences, record, records, write_absences,
};
use quipu_site::{
    Absences, DiskSpace, Durability, Entry, MonotonicTime, Opened, SnapshotStep, SpacePlan, Wal,
    WalOffset,
};
use quipu_store::{Frame, Rope, Store};

use super::disk::{Disk, OpenFile};
use crate::faults::sabotage::Sabotage;

/// The number of attempts of a blocking sync. They outlast random failures, but not a full disk.
const MAX_ATTEMPTS: usize = 100;

pub(crate) struct Storage {
    disk: Disk,
    durability: Durability,
    writer: WalWriter<Disk>,
    dir_writer: DataDirWriter<Disk>,

    /// All frames of the WAL.
    frames: Vec<StoredFrame>,
    /// The records that the host has not handed over yet.
    appended: Rope,
    is_sync_requested: bool,
    /// The sync that is running. Later records wait for its end.
    running_sync: Option<PendingSync<OpenFile>>,
    has_error: bool,
    /// The highest position that was written when a sync could have failed.
    written_before_sync: WalOffset,
    /// The free space outside the host's reserve, if the disk has a size.
    spare: Option<u64>,

    /// The position up to which the newest snapshot covers the WAL.
    last_snapshot: WalOffset,
    /// The result of a snapshot, until the host takes it.
    saved_snapshot: Option<(WalOffset, Option<u64>)>,
}

/// A frame with its start and end positions in the WAL, and the time at which it was appended.
struct StoredFrame {
    frame: Frame,
    at: WalOffset,
    next: WalOffset,
    since: MonotonicTime,
}

impl Storage {
    /// Recovers a directory as a starting server does.
    pub(super) fn open(
        disk: &Disk,
        id: ReplicaId,
        seed: u64,
        mut durability: Durability,
        sabotage: Option<Sabotage>,
    ) -> Result<(Opened, Self), OpenError> {
        match sabotage {
            Some(Sabotage::IgnoresChecksums) => {
                disk.change_wals(|bytes| *bytes = with_valid_checksums(bytes));
            }
            Some(Sabotage::AcknowledgesEarly) => durability = Durability::Written,
            _ => {}
        }

        let mut found = open(disk, id, seed)?;
        if found.is_torn {
            mark_behind(disk, true).expect("the disk works at a start");
        }
        mark_if_copied(disk, &found.content).expect("the disk works at a start");
        let numbers = identify(disk, seed, false).expect("the disk works at a start");
        found.content.set_directory_numbers(numbers);

        let mut storage = Self {
            disk: disk.clone(),
            durability,
            dir_writer: DataDirWriter::new(disk.clone(), found.tail.snapshot),
            writer: WalWriter::new(disk.clone(), found.tail),
            frames: Vec::new(),
            appended: Rope::default(),
            is_sync_requested: false,
            running_sync: None,
            has_error: false,
            written_before_sync: WalOffset::ZERO,
            spare: None,
            last_snapshot: found.content.last_snapshot,
            saved_snapshot: None,
        };
        if durability == Durability::Synced {
            storage.writer.enable_padding();
        }
        storage.sync_all();
        storage.read_frames();
        Ok((found.content, storage))
    }

    /// Writes what the host has handed over, and begins a sync if one is requested. Returns true if one has begun.
    pub(super) fn work(&mut self) -> bool {
        if self.running_sync.is_some() {
            return false;
        }

        self.written_before_sync = self.written_before_sync.max(self.written());
        self.has_error = self.writer.write().is_err();
        if !self.has_error && std::mem::take(&mut self.is_sync_requested) {
            self.running_sync = self.writer.begin_sync();
        }
        self.running_sync.is_some()
    }

    /// Completes the running sync, if there is one. Returns false if it fails. Its records are then written again.
    pub(super) fn end_sync(&mut self) -> bool {
        self.written_before_sync = self.written_before_sync.max(self.written());
        let sync = self.running_sync.take();
        sync.is_none_or(|sync| self.writer.end_sync(sync.run()).is_ok())
    }

    /// Performs one step of saving a snapshot.
    pub(super) fn save(&mut self, step: SnapshotStep) {
        match step {
            SnapshotStep::Begin => self.dir_writer.begin_snapshot(),
            SnapshotStep::Part(part) => self.dir_writer.add_part(&part),
            SnapshotStep::End(position) => {
                self.sync_all();
                let is_covered = self.writer.synced() >= position;
                let size = is_covered
                    .then(|| self.dir_writer.end_snapshot(position))
                    .flatten();

                if size.is_some() {
                    self.last_snapshot = WalOffset(position);
                    self.write_manifest();
                }
                self.saved_snapshot = Some((WalOffset(position), size));
            }
        }
    }

    /// Deletes the segments that a snapshot covers, whether or not other sites need them.
    pub(super) fn drop_before_snapshot(&mut self) {
        quipu_site::Disk::drop_before(self, self.last_snapshot);
    }

    /// Returns true if [`Storage::work`] has something to do.
    pub(super) fn has_work(&self) -> bool {
        let is_unwritten = self.writer.written() < self.writer.end();
        self.running_sync.is_none() && (is_unwritten || self.is_sync_requested || self.has_error)
    }

    /// Returns true if the directory is marked as behind: other sites may have changes of this site that it lacks.
    pub(super) fn is_behind(&self) -> bool {
        is_behind(&self.disk).expect("names can be listed")
    }

    /// Returns true if the directory may lack changes that it once had on disk.
    pub(super) fn is_restored(&self) -> bool {
        is_restored(&self.disk).expect("names can be listed")
    }

    /// Returns the frames that a crash may lose whatever the server does. A power cut loses the unsynced ones. A kill
    /// loses those that the operating system has dropped in a failed sync, until they are written again.
    pub(crate) fn frames_at_risk(&self, loses_power: bool) -> impl Iterator<Item = &Frame> {
        let (after, until) = if loses_power {
            (self.synced(), self.end())
        } else {
            (self.written(), self.written_before_sync)
        };

        let stored = self.frames.iter().rev();
        stored
            .take_while(move |stored| stored.next > after)
            .filter(move |stored| stored.next <= until)
            .map(|stored| &stored.frame)
    }

    /// Writes and syncs all that was handed over, and updates the manifest.
    fn sync_all(&mut self) {
        self.end_sync();
        let mut attempt = || self.writer.write().and_then(|()| self.writer.sync());
        self.has_error = !(0..MAX_ATTEMPTS).any(|_| attempt().is_ok());
        self.write_manifest();
    }

    /// Tries once to update the manifest. As in the server, the next update makes up for a failure.
    fn write_manifest(&mut self) {
        _ = self
            .dir_writer
            .write_manifest(self.writer.segments(), self.writer.synced());
    }

    /// Reads all frames from the files.
    fn read_frames(&mut self) {
        let segments = self.writer.segments();
        for (index, base) in segments.iter().enumerate() {
            let file = self.disk.open(&file_name("log", *base));
            let mut bytes = file.expect("the file is there").bytes();
            if let Some(next) = segments.get(index + 1) {
                bytes.truncate(usize::try_from(next - base).expect("a file is small"));
            }

            let mut at = WalOffset(*base);
            for record in records(&bytes).0 {
                let next = at + (HEAD + record.len()) as u64;
                self.frames.push(StoredFrame {
                    frame: Frame::from_bytes(record.to_vec()).expect("a frame of its own"),
                    at,
                    next,
                    since: MonotonicTime::ZERO,
                });
                at = next;
            }
        }
    }
}

impl Wal for Storage {
    fn begin(&self) -> WalOffset {
        WalOffset(self.writer.segments().first().copied().unwrap_or(0))
    }

    fn end(&self) -> WalOffset {
        WalOffset(self.writer.end() + self.appended.len() as u64)
    }

    fn written(&self) -> WalOffset {
        WalOffset(self.writer.written())
    }

    fn durable(&self) -> WalOffset {
        self.durability.offset_in(self)
    }

    fn synced(&self) -> WalOffset {
        WalOffset(self.writer.synced())
    }

    fn has_directory(&self) -> bool {
        true
    }

    fn recover(&self, me: ReplicaId, seed: u64) -> io::Result<Store> {
        let found = open(&self.disk, me, seed).map_err(io::Error::other)?;
        Ok(found.content.store)
    }

    fn free_space(&self) -> Option<u64> {
        self.spare
    }

    fn read(&mut self, position: WalOffset) -> Option<Entry<'_>> {
        let index = self
            .frames
            .binary_search_by_key(&position, |stored| stored.at);
        let stored = &self.frames[index.ok()?];
        Some(Entry {
            frame: &stored.frame,
            since: stored.since,
            next: stored.next,
        })
    }

    fn append(&mut self, frame: Frame, now: MonotonicTime) {
        let at = self.end();
        append_record(&mut self.appended, &frame.bytes);
        self.frames.push(StoredFrame {
            frame,
            at,
            next: self.end(),
            since: now,
        });
    }
}

impl quipu_site::Disk for Storage {
    fn durability(&self) -> Durability {
        self.durability
    }

    /// Like the server, it writes at once if the disk is idle and the write needs no sync.
    fn write(&mut self, is_urgent: bool) {
        let syncs_always = self.durability == Durability::Synced;
        self.is_sync_requested |= syncs_always && is_urgent;
        if self.appended.is_empty() {
            return;
        }

        self.writer.add(&std::mem::take(&mut self.appended));
        if !syncs_always && self.running_sync.is_none() && self.writer.is_quick() {
            // `work` retries a write that fails, and reports its error.
            _ = self.writer.write();
        }
    }

    fn request_sync(&mut self) {
        self.is_sync_requested |= self.writer.synced() < self.writer.end();
    }

    fn sync_blocking(&mut self) {
        self.sync_all();
    }

    fn has_error(&self) -> bool {
        self.has_error
    }

    fn free_frames(&mut self, _: WalOffset) {}

    fn drop_before(&mut self, position: WalOffset) {
        let begin = self.begin();
        self.writer.drop_before(position.0);

        let kept = self.begin();
        if kept != begin {
            self.write_manifest();
            self.frames.retain(|stored| stored.at >= kept);
        }
    }

    fn has_room(&self) -> bool {
        true
    }

    fn take_saved_snapshot(&mut self) -> Option<(WalOffset, Option<u64>)> {
        self.saved_snapshot.take()
    }

    fn space(&self) -> Option<DiskSpace> {
        let free = self.disk.free()?;
        let unfinished = self.disk.size_of(|name| name.ends_with("unfinished"));
        let snapshot = file_name("copy", self.last_snapshot.0);
        Some(DiskSpace {
            capacity: (free + self.disk.used()) as u64,
            free: ((free + unfinished) as u64).saturating_sub(self.end().since(self.written())),
            snapshot: self.disk.size_of(|name| name == snapshot) as u64,
            last_segment: WalOffset(self.writer.segments().last().copied().unwrap_or(0)),
        })
    }

    fn set_space_plan(&mut self, plan: SpacePlan) {
        self.spare = Some(plan.spare);
        self.writer.limit_segment_size(plan.segment_size);
    }

    fn absences(&self) -> Absences {
        read_absences(&self.disk)
    }

    fn record_absences(&mut self, absences: &Absences) -> io::Result<()> {
        write_absences(&self.disk, absences)
    }

    fn is_fetching(&self) -> bool {
        is_fetching(&self.disk)
    }

    fn end_fetching(&mut self) -> io::Result<()> {
        mark_fetching(&self.disk, false)
    }

    fn mark_behind(&mut self, is_behind: bool) -> io::Result<()> {
        mark_behind(&self.disk, is_behind)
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
