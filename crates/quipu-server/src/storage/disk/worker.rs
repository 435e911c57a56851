//! The thread that writes and syncs the WAL.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use quipu_site::data_dir::{Synced, WalWriter};

use super::{DiskJob, DiskProgress, DiskState, LOOK_EVERY, lock};
use crate::clock::instant;
use crate::config::Fsync;

/// Delay before a failed write is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// Interval of syncs with `--fsync everysec`.
const SYNC_EVERY: Duration = Duration::from_secs(1);

/// Number of unsynced bytes at which a sync begins in any case. They are kept in memory.
const SYNC_AFTER: u64 = 8 << 20;

/// Number of unsynced bytes at which writing waits for the sync.
const MAX_UNSYNCED: u64 = 64 << 20;

/// The thread that writes the WAL.
pub(super) struct Worker {
    state: Arc<DiskState>,
    fsync: Fsync,
    /// The time at which the latest sync began.
    synced: Instant,
    /// True if a client waits for a sync.
    is_urgent: bool,
    /// True if the file was full before the latest write.
    was_full: bool,
    /// A sync in a thread of its own, so that the WAL can be written meanwhile.
    syncing: Option<JoinHandle<Synced>>,
}

impl Worker {
    pub(super) fn new(state: Arc<DiskState>, fsync: Fsync) -> Self {
        Self { state, fsync, synced: instant(), is_urgent: false, was_full: false, syncing: None }
    }

    pub(super) fn run(mut self, inbox: &Receiver<DiskJob>) {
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
                    DiskJob::Append(records, is_urgent) => {
                        self.state.write(|writer| writer.add(&records));
                        self.is_urgent |= is_urgent;
                    }
                    DiskJob::Sync(done) => {
                        self.state.has_sync_request.store(false, Ordering::Relaxed);
                        waiting.push(done);
                    }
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
        self.end_sync(self.unsynced() >= MAX_UNSYNCED);
        self.prepare_next_file();
        self.insist(|worker| worker.state.write(WalWriter::write));
        self.state.publish_segments();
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
        let new = DiskProgress {
            done: self.end(),
            synced: self.state.synced.load(Ordering::Relaxed),
            is_stuck: false,
        };
        self.state.tell.send_if_modified(|progress| std::mem::replace(progress, new) != new);
    }

    /// Syncs everything that was written. If that fails, it is written again to a new file.
    fn sync(&mut self) -> io::Result<()> {
        self.end_sync(true);
        self.synced = instant();
        if let Some(sync) = self.state.write(WalWriter::begin_sync) {
            // The main thread may write meanwhile.
            let synced = sync.run();
            self.note(synced);
        }
        self.state.write(WalWriter::write)
    }

    /// Begins a sync, unless one is running.
    fn sync_beside(&mut self) {
        let Some(sync) = self.state.write(WalWriter::begin_sync) else { return };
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
        if let Err(error) = self.state.write(|writer| writer.end_sync(synced)) {
            self.state.warn(format!(
                "fsync of the write-ahead log failed, so its tail is written to a new file: {error}"
            ));
        }
    }

    /// Retries until the work succeeds, and reports the error meanwhile.
    #[expect(clippy::disallowed_methods, reason = "the disk's thread has nothing else to do")]
    fn insist(&mut self, mut work: impl FnMut(&mut Self) -> io::Result<()>) {
        while let Err(error) = work(self) {
            self.state.errors.fetch_add(1, Ordering::Relaxed);
            self.set_problem(Some(error.to_string()));
            self.state.tell.send_modify(|progress| progress.is_stuck = true);
            std::thread::sleep(RETRY);
        }
        if self.state.has_problem.load(Ordering::Relaxed) {
            self.set_problem(None);
            self.state.tell.send_modify(|progress| progress.is_stuck = false);
        }
    }

    pub(super) fn set_problem(&self, problem: Option<String>) {
        self.state.has_problem.store(problem.is_some(), Ordering::Relaxed);
        *lock(&self.state.problem) = problem;
    }
}
