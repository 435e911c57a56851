//! The thread that makes snapshots of the content, notes which files must be there, and deletes old ones.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use quipu_site::data_dir::Keeper;
use tokio::sync::mpsc::UnboundedSender;

use crate::clock::instant;
use crate::storage::disk::{DiskJob, DiskState};
use crate::storage::files::Directory;

/// Interval at which the thread looks whether the WAL has grown.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Longest time for which the note of what must be there is older than the WAL. It costs a sync, so while the WAL grows
/// it is rare.
const NOTE_EVERY: Duration = Duration::from_secs(10);

/// Work for the thread. It is done in order.
pub(crate) enum Chore {
    /// Begin a snapshot of the content.
    BeginSnapshot,
    /// Append a part to the snapshot.
    SnapshotPart(Vec<u8>),
    /// Complete the snapshot, which covers the WAL before this position.
    EndSnapshot(u64),
    /// Delete the files of the WAL that only hold records before this position.
    DropBefore(u64),
    /// Sync everything, and confirm it.
    Finish(UnboundedSender<()>),
}

pub(crate) struct Housekeeper {
    keeper: Keeper<Directory>,
    state: Arc<DiskState>,
    wal_jobs: Sender<DiskJob>,
    /// The time of the latest note, and the position up to which the WAL was synced at the latest look.
    noted: Instant,
    seen: u64,
    /// True if the latest note failed, which was reported.
    has_failed: bool,
}

impl Housekeeper {
    pub(crate) fn new(
        directory: Directory,
        snapshot: Option<u64>,
        state: Arc<DiskState>,
        wal_jobs: Sender<DiskJob>,
    ) -> Self {
        Self {
            keeper: Keeper::new(directory, snapshot),
            state,
            wal_jobs,
            noted: instant(),
            seen: 0,
            has_failed: false,
        }
    }

    pub(crate) fn run(mut self, inbox: &Receiver<Chore>) {
        self.note();
        loop {
            match inbox.recv_timeout(LOOK_EVERY) {
                Ok(chore) => self.carry_out(chore),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            let (segments, synced) = self.state.write(|writer| (writer.segments().to_vec(), writer.synced()));
            let is_quiet = std::mem::replace(&mut self.seen, synced) == synced;
            if self.keeper.is_outdated(&segments, synced) && (is_quiet || self.noted.elapsed() >= NOTE_EVERY)
            {
                self.note();
            }
        }
    }

    fn carry_out(&mut self, chore: Chore) {
        match chore {
            Chore::BeginSnapshot => self.keeper.begin_snapshot(),
            Chore::SnapshotPart(part) => {
                self.keeper.add_part(&part);
                self.state.parts.fetch_sub(1, Ordering::Relaxed);
                // The next part can be made.
                self.state.tell.send_modify(|_| {});
            }
            Chore::EndSnapshot(position) => {
                self.sync_wal();
                let size = self.while_busy(|keeper| keeper.end_snapshot(position));
                if let Some(size) = size {
                    self.state.snapshot_size.store(size, Ordering::Relaxed);
                    self.state.last_snapshot.store(position + 1, Ordering::Relaxed);
                    self.note();
                }
                if let Some(error) = self.keeper.take_error() {
                    self.state.warn(format!(
                        "a snapshot cannot be written, so the write-ahead log keeps growing: {error}"
                    ));
                }
                self.state.ended.store(position + 1, Ordering::Relaxed);
            }
            Chore::DropBefore(position) => {
                self.state.write(|writer| writer.drop_before(position));
                self.state.publish_segments();
                self.note();
            }
            Chore::Finish(done) => {
                self.sync_wal();
                self.note();
                // The receiver is gone if the server was stopped a second time.
                let _ = done.send(());
            }
        }
    }

    /// Waits until everything that was handed over is synced.
    fn sync_wal(&self) {
        let (done, wait) = channel();
        self.state.busy.fetch_add(1, Ordering::Relaxed);
        if self.wal_jobs.send(DiskJob::Sync(done)).is_ok() {
            let _ = wait.recv();
        }
    }

    /// Notes what must be there. If that fails, the next look tries it again.
    fn note(&mut self) {
        let (segments, synced) = self.state.write(|writer| (writer.segments().to_vec(), writer.synced()));
        self.noted = instant();
        let result = self.while_busy(|keeper| keeper.note(&segments, synced));
        if !std::mem::replace(&mut self.has_failed, result.is_err())
            && let Err(error) = result
        {
            self.state.warn(format!("the data directory's manifest cannot be updated: {error}"));
        }
    }

    /// Does something that syncs. A write to the WAL could wait for it, so the main thread does not write meanwhile.
    fn while_busy<T>(&mut self, work: impl FnOnce(&mut Keeper<Directory>) -> T) -> T {
        self.state.busy.fetch_add(1, Ordering::Relaxed);
        let result = work(&mut self.keeper);
        self.state.busy.fetch_sub(1, Ordering::Release);
        result
    }
}
