//! The threads that write to the disk, so that the main thread can serve clients during I/O.
//!
//! One thread writes the WAL. The compactor writes snapshots and deletes old segments, so that records of the
//! WAL never wait behind a snapshot. [`quipu_site::data_dir`] has the rules that keep the WAL durable.
//!
//! A short write to a file is cheaper than waking a thread. Unless a client waits for its sync, the main thread
//! therefore writes it itself while the WAL thread is idle and no sync is running.

mod compactor;
mod gauge;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use quipu_site::data_dir::{Synced, WalWriter};
use quipu_site::{DiskSpace, Durability, SnapshotStep, SpacePlan, WalOffset};
use quipu_store::Rope;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use self::compactor::{Compactor, CompactorJob};
use self::gauge::SpaceGauge;
use crate::clock::{delay, instant};
use crate::config::{Config, Fsync};
use crate::storage::files::Directory;
use crate::storage::watermark::Watermark;
use crate::tasks::{lock, spawn_thread};

/// Time for which a stopping server waits for a disk that refuses writes.
const STOP_TIMEOUT: Duration = Duration::from_secs(4);

/// Interval at which the thread checks whether a sync is due. With `--fsync always`, changes of other sites
/// also wait this long for a sync, because their authors have them on disk.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Interval at which a *dormant* thread checks its file and the free space. The next write wakes it earlier.
const DORMANT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The time after a sync from which the thread of a WAL without further records is dormant.
const DORMANT_AFTER: Duration = Duration::from_secs(2);

/// Maximum number of bytes that the main thread writes itself.
const MAX_INLINE_WRITE: usize = 256 << 10;

/// Number of bytes of a snapshot that may wait for the disk before no further chunk is made.
const MAX_QUEUED_SNAPSHOT_BYTES: usize = 1 << 20;

/// Delay before a failed write is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval of syncs with `--fsync everysec`.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The time after a sync from which a WAL without further records counts as idle.
const IDLE_AFTER: Duration = Duration::from_millis(200);

/// Number of unsynced bytes at which a sync begins in any case. They are kept in memory.
const SYNC_AFTER: u64 = 8 << 20;

/// Number of unsynced bytes at which writing waits for the sync.
const MAX_UNSYNCED: u64 = 64 << 20;

/// A job for the thread that writes the WAL.
enum DiskJob {
    /// Append these records. The flag is true if a client waits for them, so that `--fsync always` syncs at once.
    Append(Rope, bool),
    /// Sync everything, regardless of the configuration, and then notify the sender.
    Sync(Sender<()>),
}

/// A handle to the threads.
#[derive(Clone)]
pub(crate) struct Disk {
    jobs: Sender<DiskJob>,
    compactor_jobs: Sender<CompactorJob>,
    state: Arc<DiskState>,
    progress: watch::Receiver<DiskProgress>,
    fsync: Fsync,
}

/// The positions up to which the WAL is written and synced. The main thread wakes when they change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskProgress {
    written: u64,
    synced: u64,
}

/// The results of the snapshots since the start.
#[derive(Clone, Copy, Default)]
pub(crate) struct SnapshotResults {
    /// The position up to which the newest complete snapshot covers the WAL.
    pub(crate) completed: Option<u64>,
    /// The size of the newest complete snapshot in bytes, or 0.
    pub(crate) size: u64,
    /// The position of the newest snapshot that has ended, complete or not.
    pub(crate) ended: Option<u64>,
}

/// The state that all threads share.
struct DiskState {
    writer: Mutex<WalWriter<Directory>>,
    /// The file that records the position of the latest sync, so that a truncated WAL is detected.
    watermark: Watermark,
    gauge: SpaceGauge,
    /// The size of a segment in the host's latest plan. Every write checks it, so it takes no lock.
    segment_size: AtomicU64,
    progress: watch::Sender<DiskProgress>,
    /// The positions up to which the WAL was passed to [`Disk::append`], written to the operating system, and synced.
    sent: AtomicU64,
    written: AtomicU64,
    synced: AtomicU64,
    /// The memory of the `WalWriter` in bytes. It is raised before the buffer grows: the main thread would otherwise take
    /// the growth for keys, and evict some.
    memory: AtomicU64,
    /// The memory of the records that wait for the WAL thread, in bytes.
    queued_memory: AtomicU64,
    status: Mutex<DiskStatus>,
    /// True from [`Disk::request_sync`] until the thread begins that sync.
    has_sync_request: AtomicBool,
    /// True if other sites wait for a sync, before they free memory.
    is_sync_overdue: AtomicBool,
    /// True while the WAL thread waits for [`DORMANT_POLL_INTERVAL`].
    is_dormant: AtomicBool,
    /// True while the status has an error. Every write command checks this, so it takes no lock.
    has_error: AtomicBool,
    /// The number of the WAL thread's unfinished jobs, plus the running syncs, including the compactor's. The main
    /// thread writes the WAL itself only while this is 0.
    busy_count: AtomicU64,
}

/// The part of the shared state that most commands do not read. Its lock is never held during I/O.
#[derive(Default)]
struct DiskStatus {
    /// The positions at which the segments of the WAL begin, ascending.
    segments: Vec<u64>,
    snapshots: SnapshotResults,
    /// Number of bytes of the snapshot that wait for the disk.
    queued_snapshot_bytes: usize,
    error: Option<Arc<io::Error>>,
    /// Errors that are not logged yet, and the number of all errors.
    warnings: Vec<String>,
    errors: u64,
    /// Number of syncs of the WAL.
    syncs: u64,
}

impl DiskState {
    /// Calls a function with the `WalWriter`, and publishes its progress.
    fn with_writer<T>(&self, operation: impl FnOnce(&mut WalWriter<Directory>) -> T) -> T {
        let mut writer = lock(&self.writer);
        writer.limit_segment_size(self.segment_size.load(Ordering::Relaxed));
        let synced = writer.synced();
        let result = operation(&mut writer);

        if writer.synced() != synced {
            self.watermark.set(writer.synced());
        }
        self.written.store(writer.written(), Ordering::Relaxed);
        self.synced.store(writer.synced(), Ordering::Relaxed);
        self.memory.store(writer.memory() as u64, Ordering::SeqCst);
        result
    }

    /// Moves queued records into the `WalWriter`.
    fn add_queued(&self, records: Rope) {
        self.with_writer(|writer| {
            self.expect_growth(writer.max_memory_after(&records));
            writer.add(&records);
        });

        let memory = records.memory() as u64;
        drop(records);
        self.queued_memory.fetch_sub(memory, Ordering::SeqCst);
    }

    /// Publishes the memory that the `WalWriter` may reach within the current [call](Self::with_writer).
    fn expect_growth(&self, memory: usize) {
        self.memory.store(memory as u64, Ordering::SeqCst);
    }

    /// Counts an error, and queues a message for the operator unless it is queued already.
    fn warn(&self, text: String) {
        let mut status = lock(&self.status);
        status.errors += 1;
        if !status.warnings.contains(&text) {
            status.warnings.push(text);
        }
    }

    fn publish_segments(&self) {
        let segments = lock(&self.writer).segments().to_vec();
        lock(&self.status).segments = segments;
    }

    fn set_error(&self, error: Option<io::Error>) {
        self.has_error.store(error.is_some(), Ordering::Relaxed);
        lock(&self.status).error = error.map(Arc::new);
    }
}

impl Disk {
    /// Starts the WAL thread and the compactor. `snapshot` is the WAL position of the newest snapshot. `error` is that
    /// of the writer's first write, if it failed. The WAL thread then retries the write.
    pub(crate) fn start(
        mut writer: WalWriter<Directory>,
        snapshot: Option<u64>,
        config: &Config,
        error: Option<io::Error>,
    ) -> Self {
        let Config {
            fsync,
            purge_thread,
            ..
        } = *config;
        if fsync == Fsync::Always {
            writer.enable_padding();
        }

        let (jobs, inbox) = channel();
        let (compactor_jobs, compactor_inbox) = channel();
        let directory = writer.files().clone();
        let (sender, progress) = watch::channel(DiskProgress::default());
        let state = Arc::new(DiskState {
            watermark: Watermark::create(&directory.0, writer.synced()),
            gauge: SpaceGauge::new(&directory.0, snapshot, writer.written()),
            segment_size: u64::MAX.into(),
            progress: sender,
            sent: writer.end().into(),
            written: writer.written().into(),
            synced: writer.synced().into(),
            memory: AtomicU64::default(),
            queued_memory: AtomicU64::default(),
            status: Mutex::default(),
            has_sync_request: AtomicBool::default(),
            is_sync_overdue: AtomicBool::default(),
            is_dormant: AtomicBool::default(),
            has_error: AtomicBool::default(),
            busy_count: AtomicU64::default(),
            writer: Mutex::new(writer),
        });

        state.publish_segments();
        let has_failed = error.is_some();
        state.set_error(error);
        let worker = WalThread::new(Arc::clone(&state), fsync);
        spawn_thread(move || worker.run(&inbox, purge_thread));

        let disk = Self {
            jobs,
            compactor_jobs,
            state,
            progress,
            fsync,
        };
        let compactor = Compactor::new(directory, snapshot, &disk);
        spawn_thread(move || compactor.run(&compactor_inbox, purge_thread));

        if has_failed {
            // The WAL thread retries the failed write.
            disk.send(DiskJob::Append(Rope::default(), false));
        }
        disk
    }

    /// Appends records to the WAL, and empties `records`. A small write happens on this thread if the disk is idle, and
    /// any other on the WAL thread. `is_urgent` is true if a client waits for the records.
    pub(crate) fn append(&self, records: &mut Rope, is_urgent: bool) {
        let state = &self.state;
        state
            .sent
            .fetch_add(records.len() as u64, Ordering::Relaxed);

        // A write would wait for a running sync. The WAL thread also retries an inline write that fails.
        let needs_sync = is_urgent && self.fsync == Fsync::Always;
        let is_written = !needs_sync
            && state.busy_count.load(Ordering::Acquire) == 0
            && records.len() <= MAX_INLINE_WRITE
            && state.with_writer(|writer| {
                if !writer.is_quick() {
                    return false;
                }
                writer.add(records);
                records.clear();
                writer.write().is_ok()
            });
        if !is_written {
            let memory = records.memory() as u64;
            state.queued_memory.fetch_add(memory, Ordering::SeqCst);
            self.send(DiskJob::Append(std::mem::take(records), is_urgent));
        } else if state.is_dormant.swap(false, Ordering::Relaxed) {
            self.send(DiskJob::Append(Rope::default(), false));
        }
    }

    /// Asks the WAL thread to begin a sync soon, beside which it keeps writing.
    pub(crate) fn request_background_sync(&self) {
        self.state.is_sync_overdue.store(true, Ordering::Relaxed);
    }

    /// Asks the WAL thread to sync everything, regardless of the configuration. Does not wait. An earlier request that
    /// is still queued serves this one too.
    pub(crate) fn request_sync(&self) {
        if !self.state.has_sync_request.swap(true, Ordering::AcqRel) {
            // Nobody waits for the confirmation.
            self.send(DiskJob::Sync(channel().0));
        }
    }

    /// Syncs everything, and blocks the thread until that is done or the time is over.
    pub(crate) fn wait_for_sync(&self, timeout: Duration) {
        let (done, wait) = channel();
        self.send(DiskJob::Sync(done));
        // The sync continues after a timeout, and the replies still wait for it.
        let _ = wait.recv_timeout(timeout);
    }

    /// Takes the error messages that are not logged yet.
    pub(crate) fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.state.status).warnings)
    }

    /// Returns the number of errors since the start.
    pub(crate) fn error_count(&self) -> u64 {
        lock(&self.state.status).errors
    }

    /// Returns the number of syncs of the WAL since the start.
    pub(crate) fn syncs(&self) -> u64 {
        lock(&self.state.status).syncs
    }

    fn send(&self, job: DiskJob) {
        self.state.busy_count.fetch_add(1, Ordering::Relaxed);
        // The thread runs as long as this sender exists.
        let _ = self.jobs.send(job);
    }

    /// Hands a step of a snapshot to the compactor.
    pub(crate) fn save_snapshot(&self, step: SnapshotStep) {
        if let SnapshotStep::Part(part) = &step {
            lock(&self.state.status).queued_snapshot_bytes += part.len();
        }
        let _ = self.compactor_jobs.send(CompactorJob::Snapshot(step));
    }

    /// Asks the compactor to delete the segments that only hold records before a position.
    pub(super) fn drop_before(&self, position: u64) {
        let _ = self.compactor_jobs.send(CompactorJob::DropBefore(position));
    }

    /// Returns true if the compactor's queue has room for another chunk of a snapshot.
    pub(crate) fn has_room(&self) -> bool {
        lock(&self.state.status).queued_snapshot_bytes < MAX_QUEUED_SNAPSHOT_BYTES
    }

    /// Returns the position up to which the WAL was handed to the disk.
    pub(crate) fn sent(&self) -> u64 {
        self.state.sent.load(Ordering::Relaxed)
    }

    /// Returns the position up to which the operating system has the WAL.
    pub(crate) fn written(&self) -> u64 {
        self.state.written.load(Ordering::Relaxed)
    }

    /// Returns the position up to which the WAL is synced. Frames before it can be read back from the files.
    pub(crate) fn synced(&self) -> u64 {
        self.state.synced.load(Ordering::Relaxed)
    }

    /// Returns the memory of the WAL thread in bytes: its queue, the unsynced records, and spare capacity.
    pub(crate) fn memory(&self) -> u64 {
        // Records leave the queue last, so it is read first.
        let queued = self.state.queued_memory.load(Ordering::SeqCst);
        queued + self.state.memory.load(Ordering::SeqCst)
    }

    /// Returns the size of the chunks of a snapshot that wait for the compactor, in bytes.
    pub(crate) fn queued_snapshot_bytes(&self) -> u64 {
        lock(&self.state.status).queued_snapshot_bytes as u64
    }

    /// Returns the positions at which the segments of the WAL begin, ascending.
    pub(crate) fn segments(&self) -> Vec<u64> {
        lock(&self.state.status).segments.clone()
    }

    /// Returns the space that is left when the WAL is written up to `end`.
    pub(super) fn space(&self, end: WalOffset) -> Option<DiskSpace> {
        let last_segment = lock(&self.state.status).segments.last().copied();
        self.state
            .gauge
            .space(end, WalOffset(last_segment.unwrap_or(0)))
    }

    pub(super) fn space_plan(&self) -> Option<SpacePlan> {
        self.state.gauge.plan()
    }

    pub(super) fn set_space_plan(&self, plan: SpacePlan) {
        self.state.gauge.set_plan(plan);
        self.state
            .segment_size
            .store(plan.segment_size, Ordering::Relaxed);
    }

    pub(crate) fn snapshots(&self) -> SnapshotResults {
        lock(&self.state.status).snapshots
    }

    /// Returns the durability that the fsync policy promises to clients.
    #[inline]
    pub(crate) const fn durability(&self) -> Durability {
        match self.fsync {
            Fsync::Always => Durability::Synced,
            Fsync::Everysec | Fsync::No => Durability::Written,
            Fsync::SharedLog => Durability::SharedLog,
        }
    }

    /// Returns a receiver that changes when the threads have made progress.
    pub(crate) fn progress(&self) -> watch::Receiver<DiskProgress> {
        self.progress.clone()
    }

    /// Waits until all queued data is synced and the manifest is updated. Returns false if the disk refuses writes for
    /// [`STOP_TIMEOUT`].
    pub(crate) async fn finish(&self) -> bool {
        let (done, mut wait) = mpsc::unbounded_channel();
        let _ = self.compactor_jobs.send(CompactorJob::Finish(done));

        let mut failing_for = Duration::ZERO;
        while failing_for < STOP_TIMEOUT {
            if timeout(POLL_INTERVAL, wait.recv()).await.is_ok() {
                return true;
            }
            failing_for = if self.has_error() {
                failing_for + POLL_INTERVAL
            } else {
                Duration::ZERO
            };
        }
        false
    }

    /// Sets whether the site takes part in elections. A voter keeps renaming its [`Watermark`] file, so that a
    /// restore of older files over its directory is detected.
    pub(crate) fn set_voter(&self, is_voter: bool) {
        self.state.watermark.set_voter(is_voter);
    }

    /// Returns true if an error currently prevents writes.
    #[inline]
    pub(crate) fn has_error(&self) -> bool {
        self.state.has_error.load(Ordering::Relaxed)
    }

    /// Returns the error that keeps the WAL from being written, until a retry succeeds.
    pub(crate) fn error(&self) -> Option<Arc<io::Error>> {
        lock(&self.state.status).error.clone()
    }
}

/// The thread that writes the WAL.
struct WalThread {
    state: Arc<DiskState>,
    fsync: Fsync,
    /// The time at which the latest sync began.
    last_sync: Instant,
    /// True if a client waits for a sync.
    is_urgent: bool,
    /// True if the current segment was full before the latest write.
    was_full: bool,
    /// A sync in a thread of its own, so that the WAL can be written meanwhile.
    syncing: Option<JoinHandle<Synced>>,
}

impl WalThread {
    fn new(state: Arc<DiskState>, fsync: Fsync) -> Self {
        Self {
            state,
            fsync,
            last_sync: instant(),
            is_urgent: false,
            was_full: false,
            syncing: None,
        }
    }

    fn run(mut self, inbox: &Receiver<DiskJob>, on_idle: fn()) {
        loop {
            let first = match inbox.recv_timeout(self.next_poll()) {
                Ok(job) => Some(job),
                Err(RecvTimeoutError::Timeout) => {
                    on_idle();
                    None
                }
                Err(RecvTimeoutError::Disconnected) => break,
            };

            // Without work, the thread must not retry: the directory of a range that has moved away stays gone.
            if first.is_none()
                && self.unsynced() == 0
                && let Err(error) = self.check_file()
            {
                self.report(error);
                continue;
            }

            // All waiting records are written with one write and one sync.
            let mut waiting = Vec::new();
            let mut jobs = 0;
            for job in first.into_iter().chain(inbox.try_iter()) {
                jobs += 1;
                match job {
                    DiskJob::Append(records, is_urgent) => {
                        self.state.add_queued(records);
                        self.is_urgent |= is_urgent;
                    }
                    DiskJob::Sync(done) => {
                        // A swap, so that this loop sees the records of a request that has found the flag set.
                        self.state.has_sync_request.swap(false, Ordering::AcqRel);
                        waiting.push(done);
                    }
                }
            }

            self.write_and_sync(!waiting.is_empty());
            // The receiver is gone if the requester does not wait, or has timed out.
            for done in waiting {
                let _ = done.send(());
            }
            self.state.busy_count.fetch_sub(jobs, Ordering::Release);
            self.publish_progress();
            self.state.gauge.refresh(self.written());
        }
    }

    /// Decides whether the thread is dormant, and returns the time for which it waits for a job.
    fn next_poll(&self) -> Duration {
        // Under this lock, an inline write either is seen here, or sees the flag afterwards.
        let writer = lock(&self.state.writer);
        let is_dormant = writer.synced() == writer.end()
            && self.last_sync.elapsed() >= DORMANT_AFTER
            && !self.state.has_error.load(Ordering::Relaxed);
        self.state.is_dormant.store(is_dormant, Ordering::Relaxed);

        if is_dormant {
            DORMANT_POLL_INTERVAL
        } else {
            POLL_INTERVAL
        }
    }

    /// Writes the added records, and syncs them if that is due or `is_requested`.
    fn write_and_sync(&mut self, is_requested: bool) {
        let is_urgent = std::mem::take(&mut self.is_urgent) && self.fsync == Fsync::Always;

        self.end_sync(self.unsynced() >= MAX_UNSYNCED);
        self.prepare_next_file();
        self.retry(|worker| {
            // The sync of urgent records checks the file too, but a new file would hide the loss of the old one.
            if is_requested || !is_urgent || !lock(&worker.state.writer).is_quick() {
                worker.check_file()?;
            }
            worker.state.with_writer(WalWriter::write)
        });
        self.state.publish_segments();

        let unsynced = self.unsynced();
        let since = self.last_sync.elapsed();
        // The request is repeated until the host has seen the result of a sync.
        let is_overdue =
            self.state.is_sync_overdue.swap(false, Ordering::Relaxed) && since >= SYNC_INTERVAL;
        match self.fsync {
            _ if is_requested || is_urgent => self.retry(Self::sync),
            Fsync::Always if unsynced > 0 && since >= POLL_INTERVAL => {
                // Changes of other sites are confirmed to them before they are synced.
                self.publish_progress();
                self.retry(Self::sync);
            }
            Fsync::Everysec if unsynced > 0 && since >= SYNC_INTERVAL => self.sync_in_background(),
            _ if unsynced >= SYNC_AFTER || is_overdue => self.sync_in_background(),
            // The buffer still has the size of the last burst of writes.
            _ if unsynced == 0 && since >= IDLE_AFTER => {
                self.state.with_writer(WalWriter::release_memory);
            }
            _ => {}
        }
    }

    /// Fails if the data directory no longer has the file that is being written.
    fn check_file(&self) -> io::Result<()> {
        let writer = lock(&self.state.writer);
        let segment = writer.open_segment();
        segment.map_or(Ok(()), |(file, name)| file.check_in_place(&name))
    }

    /// Publishes an error, so that the server refuses writes.
    fn report(&self, error: io::Error) {
        lock(&self.state.status).errors += 1;
        self.state.set_error(Some(error));
        self.state.progress.send_modify(|_| {});
    }

    /// Starts one background sync when the current segment becomes full. The sync that ends the segment, which clients
    /// wait for, is then short.
    fn prepare_next_file(&mut self) {
        let is_full = self.state.with_writer(|writer| writer.is_file_full());
        if is_full && !self.was_full && self.fsync != Fsync::Always {
            self.sync_in_background();
        }
        self.was_full = is_full;
    }

    /// Returns the number of bytes that were written and not synced.
    fn unsynced(&self) -> u64 {
        self.written() - self.state.synced.load(Ordering::Relaxed)
    }

    fn written(&self) -> u64 {
        self.state.written.load(Ordering::Relaxed)
    }

    /// Wakes the main thread if the progress has changed.
    fn publish_progress(&self) {
        let synced = self.state.synced.load(Ordering::Relaxed);
        let new = DiskProgress {
            written: self.written(),
            synced,
        };
        self.state
            .progress
            .send_if_modified(|progress| std::mem::replace(progress, new) != new);
    }

    /// Syncs everything that was written. If that fails, it is written again to a new file.
    fn sync(&mut self) -> io::Result<()> {
        self.end_sync(true);
        self.last_sync = instant();
        if let Some(sync) = self.state.with_writer(WalWriter::begin_sync) {
            // The main thread may write meanwhile.
            let synced = sync.run();
            self.retry(|worker| worker.check_file());
            self.record_sync(synced);
        }
        self.state.with_writer(WalWriter::write)
    }

    /// Begins a sync in another thread, unless one is running or nothing is unsynced.
    fn sync_in_background(&mut self) {
        let Some(sync) = self.state.with_writer(WalWriter::begin_sync) else {
            return;
        };

        self.last_sync = instant();
        let state = Arc::clone(&self.state);
        state.busy_count.fetch_add(1, Ordering::Relaxed);
        self.syncing = Some(spawn(move || {
            let synced = sync.run();
            state.busy_count.fetch_sub(1, Ordering::Relaxed);
            synced
        }));
    }

    /// Records the result of the background sync if it has finished. With `is_needed`, waits for it to finish.
    fn end_sync(&mut self, is_needed: bool) {
        if let Some(syncing) = self
            .syncing
            .take_if(|syncing| is_needed || syncing.is_finished())
        {
            let synced = syncing.join().expect("a sync does not panic");
            self.record_sync(synced);
        }
    }

    /// Records the result of a sync. After an error, the next write begins a new file.
    fn record_sync(&self, synced: Synced) {
        lock(&self.state.status).syncs += 1;
        if let Err(error) = self.state.with_writer(|writer| writer.end_sync(synced)) {
            self.state.warn(format!(
                "fsync of the write-ahead log failed, so its tail is written to a new file: {error}"
            ));
        }
    }

    /// Retries an operation every [`RETRY_DELAY`] until it succeeds. Meanwhile the error is published, so the server
    /// refuses writes.
    #[expect(
        clippy::disallowed_methods,
        reason = "the disk's thread has nothing else to do"
    )]
    fn retry(&mut self, mut operation: impl FnMut(&mut Self) -> io::Result<()>) {
        while let Err(error) = operation(self) {
            self.report(error);
            self.state.gauge.refresh(self.written());
            std::thread::sleep(delay(RETRY_DELAY));
        }

        if self.state.has_error.load(Ordering::Relaxed) {
            self.state.set_error(None);
            self.state.progress.send_modify(|_| {});
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::recovery::recover;

    #[test]
    fn an_inline_write_wakes_a_dormant_thread() {
        let dir = quipu_testkit::temp_dir();
        // Without syncs, the thread cannot become dormant again.
        let config = Config {
            fsync: Fsync::No,
            ..Config::default()
        };
        let recovered = recover(&config, dir.path(), 1, &|_| {}).unwrap();
        let disk = recovered.wal.disk();
        let is_dormant = || disk.state.is_dormant.load(Ordering::Relaxed);

        disk.wait_for_sync(Duration::from_secs(60));
        quipu_testkit::wait_for("a dormant thread", || is_dormant().then_some(()));

        disk.append(&mut Rope::from(b"record".to_vec()), false);
        assert_eq!(disk.written(), disk.sent());
        assert!(!is_dormant());
    }
}
