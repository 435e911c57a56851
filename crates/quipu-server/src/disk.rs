//! The threads that write to the disk. Clients are served while they wait.
//!
//! One thread writes the log. A second one makes copies of the content and deletes old files, so that records of the log
//! never wait behind a copy. [`quipu_site::folder`] has the rules of what may be confirmed.
//!
//! A short write to a file is cheaper than waking a thread. Unless each write is followed by a sync, the main thread
//! therefore appends to the log itself while the threads have nothing to do.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use quipu_site::folder::{Synced, Writer};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::clock::instant;
use crate::config::Fsync;
use crate::files::Folder;
use crate::housekeeping::{Chore, Housekeeper};

/// Delay before a failed write is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// Time for which a server that stops waits for a disk that refuses writes.
const PATIENCE: Duration = Duration::from_secs(4);

/// Interval of syncs with `--fsync everysec`.
const SYNC_EVERY: Duration = Duration::from_secs(1);

/// Interval at which the thread looks whether a sync is due. With `--fsync always`, changes of other sites also wait this
/// long for a sync, because their authors have them on disk.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Most bytes that the main thread writes itself.
const SHORT: usize = 256 << 10;

/// Number of unsynced bytes at which a sync begins in any case. They are kept in memory.
const SYNC_AFTER: u64 = 8 << 20;

/// Number of unsynced bytes at which writing waits for the sync.
const MOST_UNSYNCED: u64 = 64 << 20;

/// Most parts of a copy that may wait for the disk.
const PARTS: u64 = 4;

/// A job for the thread that writes the log.
pub(crate) enum Job {
    /// Append these records. With `--fsync always`, the flag says that a client waits for the sync.
    Append(Vec<u8>, bool),
    /// Sync everything, regardless of the configuration, and confirm it.
    Sync(Sender<()>),
}

/// A handle to the threads.
#[derive(Clone)]
pub(crate) struct Disk {
    jobs: Sender<Job>,
    chores: Sender<Chore>,
    state: Arc<State>,
    progress: watch::Receiver<Progress>,
    fsync: Fsync,
}

/// The progress of the log, for clients that wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The log is as durable as configured up to this position.
    pub(crate) done: u64,
    /// The log is on disk up to this position.
    pub(crate) synced: u64,
    /// True while the log cannot be written.
    pub(crate) is_stuck: bool,
}

/// The state that all threads share.
pub(crate) struct State {
    writer: Mutex<Writer<Folder>>,
    /// Positions up to which the log was handed over, written, and synced.
    sent: AtomicU64,
    written: AtomicU64,
    synced: AtomicU64,
    /// The memory of the writer in bytes.
    memory: AtomicU64,
    /// The positions at which the files of the log begin, ascending.
    logs: Mutex<Vec<u64>>,
    /// One more than the position up to which the newest complete copy covers the log, or 0.
    pub(crate) copied: AtomicU64,
    /// The size of that copy in bytes, or 0 if none was made since the start.
    pub(crate) copy_size: AtomicU64,
    /// The same position for the newest copy that ended, complete or not.
    pub(crate) ended: AtomicU64,
    /// Number of parts of the copy that wait for the disk.
    pub(crate) parts: AtomicU64,
    problem: Mutex<Option<String>>,
    /// True while there is a problem.
    has_problem: AtomicBool,
    /// Number of jobs that are not done, and of syncs that are running.
    pub(crate) busy: AtomicU64,
    pub(crate) tell: watch::Sender<Progress>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl State {
    /// Calls a function with the writer, and notes the writer's progress.
    pub(crate) fn write<T>(&self, work: impl FnOnce(&mut Writer<Folder>) -> T) -> T {
        let mut writer = lock(&self.writer);
        let result = work(&mut writer);
        self.written.store(writer.written(), Ordering::Relaxed);
        self.synced.store(writer.synced(), Ordering::Relaxed);
        self.memory.store(writer.memory() as u64, Ordering::Relaxed);
        result
    }

    /// Notes which files the log has.
    pub(crate) fn note_logs(&self) {
        let logs = lock(&self.writer).logs().to_vec();
        *lock(&self.logs) = logs;
    }
}

impl Disk {
    /// Starts the threads. The writer has begun its file, unless that was a `problem`.
    pub(crate) fn start(
        writer: Writer<Folder>,
        copy: Option<u64>,
        fsync: Fsync,
        problem: Option<&io::Error>,
    ) -> Self {
        let ((jobs, inbox), (chores, chore)) = (channel(), channel());
        let (end, folder) = (writer.end(), writer.files().clone());
        let (tell, progress) = watch::channel(Progress { done: end, ..Progress::default() });
        let state = Arc::new(State::new(writer, tell));
        let worker = Worker::new(Arc::clone(&state), fsync);
        if let Some(problem) = problem {
            worker.set_problem(Some(problem.to_string()));
        }
        spawn(move || worker.run(&inbox));
        let housekeeper = Housekeeper::new(folder, copy, Arc::clone(&state), jobs.clone());
        spawn(move || housekeeper.run(&chore));
        let disk = Self { jobs, chores, state, progress, fsync };
        if problem.is_some() {
            // The thread repeats what has failed.
            disk.send(Job::Append(Vec::new(), false));
        }
        disk
    }

    /// Appends records to the log. The buffer becomes empty. `is_urgent` is true if a client waits for these records or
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
            self.send(Job::Append(std::mem::take(records), is_urgent));
        }
    }

    /// Syncs everything soon, regardless of the configuration.
    pub(crate) fn sync(&self) {
        // Nobody waits for the confirmation.
        self.send(Job::Sync(channel().0));
    }

    fn send(&self, job: Job) {
        self.state.busy.fetch_add(1, Ordering::Relaxed);
        // The thread ends only with the process.
        let _ = self.jobs.send(job);
    }

    /// Hands work to the thread that keeps the folder complete and small.
    pub(crate) fn keep(&self, chore: Chore) {
        if matches!(chore, Chore::CopyPart(_)) {
            self.state.parts.fetch_add(1, Ordering::Relaxed);
        }
        let _ = self.chores.send(chore);
    }

    /// True if the next part of a copy may be made.
    pub(crate) fn has_room(&self) -> bool {
        self.state.parts.load(Ordering::Relaxed) < PARTS
    }

    /// Returns the position up to which the log was handed over.
    pub(crate) fn sent(&self) -> u64 {
        self.state.sent.load(Ordering::Relaxed)
    }

    /// Returns the position up to which the operating system has the log.
    pub(crate) fn written(&self) -> u64 {
        self.state.written.load(Ordering::Relaxed)
    }

    /// Returns the position up to which the log can be read from its files.
    pub(crate) fn synced(&self) -> u64 {
        self.state.synced.load(Ordering::Relaxed)
    }

    /// Returns the memory in bytes of what is not synced yet, with what is kept for the next records.
    pub(crate) fn memory(&self) -> u64 {
        self.state.memory.load(Ordering::Relaxed)
    }

    /// Returns the positions at which the files of the log begin, ascending.
    pub(crate) fn logs(&self) -> Vec<u64> {
        lock(&self.state.logs).clone()
    }

    /// Returns the position up to which the newest copy on disk covers the log, if one was made since the start.
    pub(crate) fn copied(&self) -> Option<u64> {
        self.state.copied.load(Ordering::Relaxed).checked_sub(1)
    }

    /// Returns the size of that copy in bytes.
    pub(crate) fn copy_size(&self) -> u64 {
        self.state.copy_size.load(Ordering::Relaxed)
    }

    /// Returns the same position for the newest copy that was completed or given up.
    pub(crate) fn ended(&self) -> Option<u64> {
        self.state.ended.load(Ordering::Relaxed).checked_sub(1)
    }

    /// Returns the part of the log that is as durable as configured.
    pub(crate) fn durable(&self) -> Progress {
        let progress = *self.progress.borrow();
        let done = if self.fsync == Fsync::Always { progress.done } else { self.written() };
        Progress { done, ..progress }
    }

    /// Returns a receiver that changes when the threads have made progress.
    pub(crate) fn progress(&self) -> watch::Receiver<Progress> {
        self.progress.clone()
    }

    /// Waits until everything that was handed over is on disk. Returns false if the disk refuses writes for some seconds.
    pub(crate) async fn finish(&self) -> bool {
        let (done, mut wait) = mpsc::unbounded_channel();
        self.keep(Chore::Finish(done));
        let mut refused = Duration::ZERO;
        while refused < PATIENCE {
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

impl State {
    fn new(writer: Writer<Folder>, tell: watch::Sender<Progress>) -> Self {
        let (end, logs) = (writer.end(), writer.logs().to_vec());
        Self {
            sent: end.into(),
            written: writer.written().into(),
            synced: writer.synced().into(),
            memory: AtomicU64::default(),
            writer: Mutex::new(writer),
            logs: Mutex::new(logs),
            copied: AtomicU64::default(),
            copy_size: AtomicU64::default(),
            ended: AtomicU64::default(),
            parts: AtomicU64::default(),
            problem: Mutex::default(),
            has_problem: AtomicBool::default(),
            busy: AtomicU64::default(),
            tell,
        }
    }
}

/// The thread that writes the log.
struct Worker {
    state: Arc<State>,
    fsync: Fsync,
    /// The time at which the latest sync began.
    synced: Instant,
    /// True if a client waits for a sync.
    is_urgent: bool,
    /// True if the file was full before the latest write.
    was_full: bool,
    /// A sync in a thread of its own, so that the log can be written meanwhile.
    syncing: Option<JoinHandle<Synced>>,
}

impl Worker {
    fn new(state: Arc<State>, fsync: Fsync) -> Self {
        Self { state, fsync, synced: instant(), is_urgent: false, was_full: false, syncing: None }
    }

    fn run(mut self, inbox: &Receiver<Job>) {
        loop {
            let first = match inbox.recv_timeout(LOOK_EVERY) {
                Ok(job) => Some(job),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => break,
            };
            // All waiting records are written with one write and one sync.
            let (mut waiting, mut jobs) = (Vec::new(), 0);
            for job in first.into_iter().chain(inbox.try_iter()) {
                jobs += 1;
                match job {
                    Job::Append(records, is_urgent) => {
                        self.state.write(|writer| writer.add(&records));
                        self.is_urgent |= is_urgent;
                    }
                    Job::Sync(done) => waiting.push(done),
                }
            }
            self.work(!waiting.is_empty());
            // The receiver is gone if the server was stopped a second time.
            for done in waiting {
                let _ = done.send(());
            }
            self.state.busy.fetch_sub(jobs, Ordering::Release);
        }
    }

    /// Writes what was added, and syncs it if that is due or `is_asked`.
    fn work(&mut self, is_asked: bool) {
        self.end_sync(self.unsynced() >= MOST_UNSYNCED);
        self.prepare_next_file();
        self.insist(|worker| worker.state.write(Writer::write));
        self.state.note_logs();
        let unsynced = self.unsynced();
        let since = self.synced.elapsed();
        if self.fsync == Fsync::Always && unsynced > 0 && !self.is_urgent {
            // Changes of other sites are confirmed to them before they are synced.
            self.state.tell.send_modify(|_| {});
        }
        match self.fsync {
            _ if is_asked => self.insist(Self::sync),
            Fsync::Always if unsynced > 0 && (self.is_urgent || since >= LOOK_EVERY) => {
                self.insist(Self::sync);
            }
            Fsync::Everysec if unsynced > 0 && since >= SYNC_EVERY => self.sync_beside(),
            _ if unsynced >= SYNC_AFTER => self.sync_beside(),
            _ => {}
        }
        if self.fsync != Fsync::Always || self.unsynced() == 0 {
            self.confirm();
        }
    }

    /// Syncs a full file beside further writes, once. Clients wait for the sync that ends the file, which is then short.
    fn prepare_next_file(&mut self) {
        let is_full = self.state.write(|writer| writer.is_file_full());
        if is_full && !self.was_full && self.fsync != Fsync::Always {
            self.sync_beside();
        }
        self.was_full = is_full;
    }

    /// Returns the number of bytes that were written and not synced.
    fn unsynced(&self) -> u64 {
        self.end() - self.state.synced.load(Ordering::Relaxed)
    }

    fn end(&self) -> u64 {
        self.state.written.load(Ordering::Relaxed)
    }

    /// Tells the clients that wait how much is as durable as configured.
    fn confirm(&mut self) {
        self.is_urgent = false;
        let new =
            Progress { done: self.end(), synced: self.state.synced.load(Ordering::Relaxed), is_stuck: false };
        self.state.tell.send_if_modified(|progress| std::mem::replace(progress, new) != new);
    }

    /// Syncs everything that was written. If that fails, it is written again to a new file.
    fn sync(&mut self) -> io::Result<()> {
        self.end_sync(true);
        self.synced = instant();
        if let Some(sync) = self.state.write(Writer::begin_sync) {
            // The main thread may write meanwhile.
            let synced = sync.run();
            self.note(synced);
        }
        self.state.write(Writer::write)
    }

    /// Begins a sync, unless one is running.
    fn sync_beside(&mut self) {
        let Some(sync) = self.state.write(Writer::begin_sync) else { return };
        self.synced = instant();
        let state = Arc::clone(&self.state);
        state.busy.fetch_add(1, Ordering::Relaxed);
        self.syncing = Some(spawn(move || {
            let synced = sync.run();
            state.busy.fetch_sub(1, Ordering::Relaxed);
            synced
        }));
    }

    /// Notes the result of the running sync, if it has ended or `is_needed`.
    fn end_sync(&mut self, is_needed: bool) {
        if let Some(syncing) = self.syncing.take_if(|syncing| is_needed || syncing.is_finished()) {
            let synced = syncing.join().expect("a sync does not panic");
            self.note(synced);
        }
    }

    /// Notes the result of a sync. After an error, the next write begins a new file.
    fn note(&self, synced: Synced) {
        self.state.write(|writer| _ = writer.end_sync(synced));
    }

    /// Retries until the work succeeds, and reports the error meanwhile.
    #[expect(clippy::disallowed_methods, reason = "the disk's thread has nothing else to do")]
    fn insist(&mut self, mut work: impl FnMut(&mut Self) -> io::Result<()>) {
        while let Err(error) = work(self) {
            self.set_problem(Some(error.to_string()));
            self.state.tell.send_modify(|progress| progress.is_stuck = true);
            std::thread::sleep(RETRY);
        }
        if self.state.has_problem.load(Ordering::Relaxed) {
            self.set_problem(None);
            self.state.tell.send_modify(|progress| progress.is_stuck = false);
        }
    }

    fn set_problem(&self, problem: Option<String>) {
        self.state.has_problem.store(problem.is_some(), Ordering::Relaxed);
        *lock(&self.state.problem) = problem;
    }
}
