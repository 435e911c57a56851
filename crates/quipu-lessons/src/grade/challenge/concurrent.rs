//! The official run on a thread of its own, while the grader simulates.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;

use quipu_harness::history::NemesisKind;
use quipu_sim::TraceKind;

use super::doubt::is_overloaded;
use super::{Executed, Job, Runner};

/// The duration of a request from which on it counts as delayed. It is half of the shortest usual timeout of a node.
const DELAY: Duration = Duration::from_millis(50);

/// The grader's signals to a run on another thread.
#[derive(Debug, Default)]
pub struct RunSignals {
    is_awaited: AtomicBool,
    is_cancelled: AtomicBool,
}

impl RunSignals {
    /// True once the grader does nothing else, so that the run may show its progress.
    pub fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::Relaxed)
    }

    /// True once the run must stop, because the verdict no longer needs it.
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }
}

/// The result of a run.
type RunResult<R> = Result<Executed<R>, <R as Runner>::Error>;

/// A run on another thread. It is cancelled when this value is dropped.
pub(super) struct ConcurrentRun<'scope, R: Runner> {
    pub(super) seed: u64,
    signals: CancelOnDrop,
    thread: ScopedJoinHandle<'scope, RunResult<R>>,
}

struct CancelOnDrop(Arc<RunSignals>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl<'scope, R: Runner> ConcurrentRun<'scope, R> {
    pub(super) fn start(scope: &'scope Scope<'scope, '_>, runner: &'scope R, mut job: Job) -> Self {
        let signals = Arc::clone(job.signals.insert(Arc::default()));
        Self {
            seed: job.options.seed,
            signals: CancelOnDrop(signals),
            thread: scope.spawn(move || Executed::by(runner, job)),
        }
    }

    /// Waits for the end of the run.
    pub(super) fn finish(self) -> RunResult<R> {
        self.signals.0.is_awaited.store(true, Ordering::Relaxed);
        self.thread
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Stops the run and its nodes, and returns its record so far.
    pub(super) fn cancel(self) -> Option<Executed<R>> {
        self.signals.0.is_cancelled.store(true, Ordering::Relaxed);
        self.thread
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))
            .ok()
    }
}

/// True if a run has timeouts or delays that other work on the machine may have caused.
///
/// Without them, a failure stands: a second run could miss a data race that the first one has found.
pub(super) fn has_delays<R: Runner>(executed: &Executed<R>) -> bool {
    let Executed {
        job, run, checked, ..
    } = executed;

    // Requests time out after a node has exited, which explains nothing.
    let has_kills = job.options.nemesis.contains(&NemesisKind::Kill);
    let exit = run
        .trace
        .iter()
        .find(|event| event.kind == TraceKind::Crashed && !has_kills);
    let end = exit.map_or(run.ended, |exit| exit.at);

    let mut durations = run
        .history
        .iter()
        .map(|op| op.completed.min(end).since(op.invoked));
    durations.any(|duration| duration >= DELAY) || is_overloaded(checked)
}
