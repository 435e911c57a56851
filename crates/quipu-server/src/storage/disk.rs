//! The threads that write to the disk. Clients are served while they wait.
//!
//! One thread writes the WAL. A second one makes snapshots of the content and deletes old files, so that records of the WAL
//! never wait behind a snapshot. [`quipu_site::data_dir`] has the rules of what may be confirmed.
//!
//! A short write to a file is cheaper than waking a thread. Unless each write is followed by a sync, the main thread
//! therefore appends to the WAL itself while the threads have nothing to do.

mod worker;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quipu_site::data_dir::WalWriter;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use self::worker::Worker;
use crate::config::Fsync;
use crate::storage::compaction::{Chore, Housekeeper};
use crate::storage::files::Directory;
use crate::tasks::spawn_thread;

/// Time for which a server that stops waits for a disk that refuses writes.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Interval at which the thread looks whether a sync is due. With `--fsync always`, changes of other sites also wait this
/// long for a sync, because their authors have them on disk.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Maximum number of bytes that the main thread writes itself.
const SHORT: usize = 256 << 10;

/// Maximum number of parts of a snapshot that may wait for the disk.
const PARTS: u64 = 4;

/// A job for the thread that writes the WAL.
pub(crate) enum DiskJob {
    /// Append these records. With `--fsync always`, the flag says that a client waits for the sync.
    Append(Vec<u8>, bool),
    /// Sync everything, regardless of the configuration, and confirm it.
    Sync(Sender<()>),
}

/// A handle to the threads.
#[derive(Clone)]
pub(crate) struct Disk {
    jobs: Sender<DiskJob>,
    chores: Sender<Chore>,
    state: Arc<DiskState>,
    progress: watch::Receiver<DiskProgress>,
    fsync: Fsync,
}

/// The progress of the WAL, for clients that wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskProgress {
    /// The WAL is as durable as configured up to this position.
    pub(crate) done: u64,
    /// The WAL is on disk up to this position.
    pub(crate) synced: u64,
    /// True while the WAL cannot be written.
    pub(crate) is_stuck: bool,
}

/// The state that all threads share.
pub(crate) struct DiskState {
    writer: Mutex<WalWriter<Directory>>,
    /// Positions up to which the WAL was handed over, written, and synced.
    sent: AtomicU64,
    written: AtomicU64,
    synced: AtomicU64,
    /// The memory of the writer in bytes.
    memory: AtomicU64,
    /// The positions at which the files of the WAL begin, ascending.
    segments: Mutex<Vec<u64>>,
    /// One more than the position up to which the newest complete snapshot covers the WAL, or 0.
    pub(crate) last_snapshot: AtomicU64,
    /// The size of that copy in bytes, or 0 if none was made since the start.
    pub(crate) snapshot_size: AtomicU64,
    /// The same position for the newest snapshot that ended, complete or not.
    pub(crate) ended: AtomicU64,
    /// Number of parts of the snapshot that wait for the disk.
    pub(crate) parts: AtomicU64,
    problem: Mutex<Option<String>>,
    /// Errors that the operator was not told about yet, and the number of all errors.
    warnings: Mutex<Vec<String>>,
    errors: AtomicU64,
    /// True from [`Disk::sync_once`] until the thread begins that sync.
    has_sync_request: AtomicBool,
    /// True while there is a problem.
    has_problem: AtomicBool,
    /// Number of jobs that are not done, and of syncs that are running.
    pub(crate) busy: AtomicU64,
    pub(crate) tell: watch::Sender<DiskProgress>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DiskState {
    /// Calls a function with the writer, and notes the writer's progress.
    pub(crate) fn write<T>(&self, work: impl FnOnce(&mut WalWriter<Directory>) -> T) -> T {
        let mut writer = lock(&self.writer);
        let result = work(&mut writer);
        self.written.store(writer.written(), Ordering::Relaxed);
        self.synced.store(writer.synced(), Ordering::Relaxed);
        self.memory.store(writer.memory() as u64, Ordering::Relaxed);
        result
    }

    /// Counts an error, and queues a message for the operator unless it is queued already.
    pub(crate) fn warn(&self, text: String) {
        self.errors.fetch_add(1, Ordering::Relaxed);
        let mut warnings = lock(&self.warnings);
        if !warnings.contains(&text) {
            warnings.push(text);
        }
    }

    /// Notes which files the WAL has.
    pub(crate) fn publish_segments(&self) {
        let segments = lock(&self.writer).segments().to_vec();
        *lock(&self.segments) = segments;
    }
}

impl Disk {
    /// Starts the threads. The writer has begun its file, unless that was a `problem`.
    pub(crate) fn start(
        writer: WalWriter<Directory>,
        snapshot: Option<u64>,
        fsync: Fsync,
        problem: Option<&io::Error>,
    ) -> Self {
        let ((jobs, inbox), (chores, chore)) = (channel(), channel());
        let (end, directory) = (writer.end(), writer.files().clone());
        let (tell, progress) = watch::channel(DiskProgress { done: end, ..DiskProgress::default() });
        let state = Arc::new(DiskState::new(writer, tell));
        let worker = Worker::new(Arc::clone(&state), fsync);
        if let Some(problem) = problem {
            worker.set_problem(Some(problem.to_string()));
        }
        spawn_thread(move || worker.run(&inbox));
        let housekeeper = Housekeeper::new(directory, snapshot, Arc::clone(&state), jobs.clone());
        spawn_thread(move || housekeeper.run(&chore));
        let disk = Self { jobs, chores, state, progress, fsync };
        if problem.is_some() {
            // The thread repeats what has failed.
            disk.send(DiskJob::Append(Vec::new(), false));
        }
        disk
    }

    /// Appends records to the WAL. The buffer becomes empty. `is_urgent` is true if a client waits for these records or
    /// earlier ones.
    pub(crate) fn append(&self, records: &mut Vec<u8>, is_urgent: bool) {
        let state = &self.state;
        state.sent.fetch_add(records.len() as u64, Ordering::Relaxed);
        // A write would wait for a sync that is running. The thread also repeats what fails.
        let is_idle = self.fsync != Fsync::Always && state.busy.load(Ordering::Acquire) == 0;
        let is_written = is_idle
            && records.len() <= SHORT
            && state.write(|writer| {
                let is_quick = writer.is_quick();
                if is_quick {
                    writer.add(records);
                    records.clear();
                }
                is_quick && writer.write().is_ok()
            });
        if !is_written {
            self.send(DiskJob::Append(std::mem::take(records), is_urgent));
        }
    }

    /// Syncs everything soon, regardless of the configuration.
    pub(crate) fn sync(&self) {
        // Nobody waits for the confirmation.
        self.send(DiskJob::Sync(channel().0));
    }

    /// Does the same, unless such a request is waiting.
    pub(crate) fn sync_once(&self) {
        if !self.state.has_sync_request.swap(true, Ordering::Relaxed) {
            self.sync();
        }
    }

    /// Syncs everything, and blocks the thread until that is done or the time is over.
    pub(crate) fn wait_for_sync(&self, timeout: Duration) {
        let (done, wait) = channel();
        self.send(DiskJob::Sync(done));
        // The sync continues after a timeout, and the replies still wait for it.
        let _ = wait.recv_timeout(timeout);
    }

    /// Takes the messages about errors for the operator.
    pub(crate) fn take_warnings(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.state.warnings))
    }

    /// Returns the number of errors since the start.
    pub(crate) fn errors(&self) -> u64 {
        self.state.errors.load(Ordering::Relaxed)
    }

    fn send(&self, job: DiskJob) {
        self.state.busy.fetch_add(1, Ordering::Relaxed);
        // The thread ends only with the process.
        let _ = self.jobs.send(job);
    }

    /// Hands work to the thread that keeps the directory complete and small.
    pub(crate) fn keep(&self, chore: Chore) {
        if matches!(chore, Chore::SnapshotPart(_)) {
            self.state.parts.fetch_add(1, Ordering::Relaxed);
        }
        let _ = self.chores.send(chore);
    }

    /// True if the next part of a snapshot may be made.
    pub(crate) fn has_room(&self) -> bool {
        self.state.parts.load(Ordering::Relaxed) < PARTS
    }

    /// Returns the position up to which the WAL was handed over.
    pub(crate) fn sent(&self) -> u64 {
        self.state.sent.load(Ordering::Relaxed)
    }

    /// Returns the position up to which the operating system has the WAL.
    pub(crate) fn written(&self) -> u64 {
        self.state.written.load(Ordering::Relaxed)
    }

    /// Returns the position up to which the WAL can be read from its files.
    pub(crate) fn synced(&self) -> u64 {
        self.state.synced.load(Ordering::Relaxed)
    }

    /// Returns the memory in bytes of what is not synced yet, with what is kept for the next records.
    pub(crate) fn memory(&self) -> u64 {
        self.state.memory.load(Ordering::Relaxed)
    }

    /// Returns the positions at which the files of the WAL begin, ascending.
    pub(crate) fn segments(&self) -> Vec<u64> {
        lock(&self.state.segments).clone()
    }

    /// Returns the position up to which the newest snapshot on disk covers the WAL, if one was made since the start.
    pub(crate) fn last_snapshot(&self) -> Option<u64> {
        self.state.last_snapshot.load(Ordering::Relaxed).checked_sub(1)
    }

    /// Returns the size of that copy in bytes.
    pub(crate) fn snapshot_size(&self) -> u64 {
        self.state.snapshot_size.load(Ordering::Relaxed)
    }

    /// Returns the same position for the newest snapshot that was completed or given up.
    pub(crate) fn ended(&self) -> Option<u64> {
        self.state.ended.load(Ordering::Relaxed).checked_sub(1)
    }

    /// Returns the part of the WAL that is as durable as configured.
    pub(crate) fn durable(&self) -> DiskProgress {
        let progress = *self.progress.borrow();
        let done = if self.fsync == Fsync::Always { progress.done } else { self.written() };
        DiskProgress { done, ..progress }
    }

    /// Returns a receiver that changes when the threads have made progress.
    pub(crate) fn progress(&self) -> watch::Receiver<DiskProgress> {
        self.progress.clone()
    }

    /// Waits until everything that was handed over is on disk. Returns false if the disk refuses writes for some seconds.
    pub(crate) async fn finish(&self) -> bool {
        let (done, mut wait) = mpsc::unbounded_channel();
        self.keep(Chore::Finish(done));
        let mut refused = Duration::ZERO;
        while refused < TIMEOUT {
            if timeout(LOOK_EVERY, wait.recv()).await.is_ok() {
                return true;
            }
            refused = if self.has_problem() { refused + LOOK_EVERY } else { Duration::ZERO };
        }
        false
    }

    /// Returns true if an error currently prevents writes.
    #[inline]
    pub(crate) fn has_problem(&self) -> bool {
        self.state.has_problem.load(Ordering::Relaxed)
    }

    /// Returns the error that currently prevents writes.
    pub(crate) fn problem(&self) -> Option<String> {
        lock(&self.state.problem).clone()
    }
}

impl DiskState {
    fn new(writer: WalWriter<Directory>, tell: watch::Sender<DiskProgress>) -> Self {
        let (end, segments) = (writer.end(), writer.segments().to_vec());
        Self {
            sent: end.into(),
            written: writer.written().into(),
            synced: writer.synced().into(),
            memory: AtomicU64::default(),
            writer: Mutex::new(writer),
            segments: Mutex::new(segments),
            last_snapshot: AtomicU64::default(),
            snapshot_size: AtomicU64::default(),
            ended: AtomicU64::default(),
            parts: AtomicU64::default(),
            problem: Mutex::default(),
            warnings: Mutex::default(),
            errors: AtomicU64::default(),
            has_sync_request: AtomicBool::default(),
            has_problem: AtomicBool::default(),
            busy: AtomicU64::default(),
            tell,
        }
    }
}
