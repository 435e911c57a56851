//! The thread that writes snapshots, keeps the manifest up to date, and deletes old segments.
//!
//! On Linux, a snapshot is dropped from the page cache while it is written, because usually only the next start reads
//! it. The WAL stays cached, because the main thread reads it for peers that lag.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use quipu_site::SnapshotStep;
use quipu_site::data_dir::DataDirWriter;
use quipu_store::Rope;
use tokio::sync::mpsc::UnboundedSender;

use super::gauge::SpaceGauge;
use super::{Disk, DiskJob, DiskState};
use crate::clock::instant;
use crate::storage::files::Directory;
use crate::tasks::lock;

/// Interval at which the thread checks whether the WAL has grown.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum lag of the manifest behind the WAL. An update costs a sync, so it is rare while the WAL grows.
const MAX_MANIFEST_LAG: Duration = Duration::from_secs(10);

/// Work for the thread. It is done in order.
pub(super) enum CompactorJob {
    Snapshot(SnapshotStep),
    /// Delete the segments that only hold records before this position.
    DropBefore(u64),
    /// Sync everything, and confirm it.
    Finish(UnboundedSender<()>),
}

pub(super) struct Compactor {
    dir_writer: DataDirWriter<Directory>,
    state: Arc<DiskState>,
    wal_jobs: Sender<DiskJob>,
    /// The time of the manifest's last update.
    manifest_updated_at: Instant,
    /// The WAL's synced position at the latest check.
    last_synced: u64,
    /// True if the latest update of the manifest failed, which was reported.
    has_failed: bool,
}

impl Compactor {
    /// Creates the compactor. The directory's newest snapshot, if any, covers the WAL before the position `snapshot`.
    pub(super) fn new(directory: Directory, snapshot: Option<u64>, disk: &Disk) -> Self {
        Self {
            dir_writer: DataDirWriter::new(directory, snapshot),
            state: Arc::clone(&disk.state),
            wal_jobs: disk.jobs.clone(),
            manifest_updated_at: instant(),
            last_synced: 0,
            has_failed: false,
        }
    }

    /// Executes jobs until all senders are gone. Between jobs, it updates an outdated manifest if the WAL has stopped
    /// growing, or after [`MAX_MANIFEST_LAG`].
    pub(super) fn run(mut self, inbox: &Receiver<CompactorJob>, on_idle: fn()) {
        self.update_manifest();
        loop {
            match inbox.recv_timeout(POLL_INTERVAL) {
                Ok(job) => self.execute(job),
                Err(RecvTimeoutError::Timeout) => on_idle(),
                Err(RecvTimeoutError::Disconnected) => return,
            }

            let (segments, synced) = self
                .state
                .with_writer(|writer| (writer.segments().to_vec(), writer.synced()));
            let is_quiet = std::mem::replace(&mut self.last_synced, synced) == synced;
            if self.dir_writer.is_outdated(&segments, synced)
                && (is_quiet || self.manifest_updated_at.elapsed() >= MAX_MANIFEST_LAG)
            {
                self.update_manifest();
            }
        }
    }

    fn execute(&mut self, job: CompactorJob) {
        match job {
            CompactorJob::Snapshot(SnapshotStep::Begin) => self.dir_writer.begin_snapshot(),
            CompactorJob::Snapshot(SnapshotStep::Part(part)) => {
                self.add_part(&part);
                lock(&self.state.status).queued_snapshot_bytes -= part.len();
                // The queue has room again, so wake the task that makes the next part.
                self.state.progress.send_modify(|_| {});
            }
            CompactorJob::Snapshot(SnapshotStep::End(position)) => self.end_snapshot(position),
            CompactorJob::DropBefore(position) => {
                self.state
                    .with_writer(|writer| writer.drop_before(position));
                self.state.publish_segments();
                self.delete_replaced_files(SpaceGauge::on_wal_trimmed);
                let written = self.state.written.load(Ordering::Relaxed);
                self.state.gauge.refresh(written);
            }
            CompactorJob::Finish(done) => {
                _ = self.request_sync().recv();
                self.update_manifest();
                // The receiver is gone if `Disk::finish` has given up.
                let _ = done.send(());
            }
        }

        let unfinished = self.dir_writer.unfinished_size();
        self.state
            .gauge
            .set_unfinished_size(unfinished.unwrap_or(0));
    }

    /// Appends a part to the snapshot, or aborts that if it would leave no space for the WAL.
    fn add_part(&mut self, part: &Rope) {
        let Some(size) = self.dir_writer.unfinished_size() else {
            return;
        };

        if self
            .state
            .gauge
            .has_room_for_snapshot(size, part.len() as u64)
        {
            self.state
                .gauge
                .set_unfinished_size(size + part.len() as u64);
            self.dir_writer.add_part(part);
        } else {
            self.dir_writer
                .abort_snapshot(io::ErrorKind::StorageFull.into());
        }
    }

    /// Completes the snapshot, and deletes the previous one. Aborts it if the WAL cannot be written, because the WAL
    /// may need its space, or that of the segments which the next jobs delete.
    fn end_snapshot(&mut self, position: u64) {
        let synced = self.request_sync();
        while synced.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let error = lock(&self.state.status).error.clone();
            if let Some(error) = error {
                self.dir_writer.abort_snapshot(io::Error::other(error));
                break;
            }
        }

        if let Some(size) = self.while_busy(|dir_writer| dir_writer.end_snapshot(position)) {
            lock(&self.state.status).snapshots.size = size;
            lock(&self.state.status).snapshots.completed = Some(position);
            self.delete_replaced_files(|gauge| gauge.set_snapshot_size(size));
        }

        if let Some(error) = self.dir_writer.take_error() {
            self.state.warn(format!(
                "a snapshot cannot be written, so the write-ahead log keeps growing: {error}"
            ));
        }
        lock(&self.state.status).snapshots.ended = Some(position);
    }

    /// Updates the manifest, which deletes the files that it no longer lists, and tells the gauge.
    fn delete_replaced_files(&mut self, report: impl FnOnce(&SpaceGauge)) {
        let state = Arc::clone(&self.state);
        state.gauge.while_deleting(|| {
            self.update_manifest();
            report(&state.gauge);
        });
    }

    /// Asks the WAL thread to sync everything that was handed over. Returns the receiver of its confirmation.
    fn request_sync(&self) -> Receiver<()> {
        let (done, synced) = channel();
        // The WAL thread decrements this when the job is done.
        self.state.busy_count.fetch_add(1, Ordering::Relaxed);
        // That thread runs as long as this sender exists.
        _ = self.wal_jobs.send(DiskJob::Sync(done));
        synced
    }

    /// Writes the list of files that must exist. If that fails, the next check retries it.
    fn update_manifest(&mut self) {
        let (segments, synced) = self
            .state
            .with_writer(|writer| (writer.segments().to_vec(), writer.synced()));
        self.manifest_updated_at = instant();
        let result = self.while_busy(|dir_writer| dir_writer.write_manifest(&segments, synced));

        let had_failed = std::mem::replace(&mut self.has_failed, result.is_err());
        if !had_failed && let Err(error) = result {
            self.state.warn(format!(
                "the data directory's manifest cannot be updated: {error}"
            ));
        }
    }

    /// Runs work that calls fsync. Meanwhile the main thread hands its WAL writes to the WAL thread, because they
    /// could block.
    fn while_busy<T>(&mut self, work: impl FnOnce(&mut DataDirWriter<Directory>) -> T) -> T {
        self.state.busy_count.fetch_add(1, Ordering::Relaxed);
        let result = work(&mut self.dir_writer);
        self.state.busy_count.fetch_sub(1, Ordering::Release);
        result
    }
}
