//! Waiting for the next change.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::delta_log::Position;
use crate::error::Error;
use crate::lock::lock;

/// Waits for the changes of a replica. [`Replica::watch`](crate::Replica::watch) creates it.
///
/// A watcher remembers the last change that it has reported, so it misses none between two calls. It does not keep the
/// replica open.
///
/// ```
/// use std::time::Duration;
///
/// # let directory = tempfile::tempdir()?;
/// let visits = quipu_replica::Replica::<quipu_crdt::GCounter>::open(&directory, "visits", "paris")?;
/// let mut changes = visits.watch();
///
/// visits.update(|visits, me| visits.increment(me, 1))?;
/// assert!(changes.wait(Duration::from_secs(1))?);
/// assert!(!changes.wait(Duration::ZERO)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct ChangeWatcher {
    notifier: Arc<Notifier>,
    reported: Position,
}

impl ChangeWatcher {
    /// Blocks until the replica has stored a change, local or received, that this watcher has not reported yet. Returns
    /// false if the timeout ends first. One call reports all changes so far.
    ///
    /// # Errors
    /// [`Error::Stopped`] if the replica has stopped or was dropped, and all its changes were reported.
    pub fn wait(&mut self, timeout: Duration) -> Result<bool, Error> {
        let Notifier { status, changed } = &*self.notifier;
        let is_quiet =
            |status: &mut Status| status.durable == self.reported && status.end.is_none();
        let (status, _) = changed
            .wait_timeout_while(lock(status), timeout, is_quiet)
            .unwrap_or_else(PoisonError::into_inner);

        if status.durable > self.reported {
            self.reported = status.durable;
            return Ok(true);
        }
        match &status.end {
            Some(reason) => Err(Error::Stopped(reason.clone())),
            None => Ok(false),
        }
    }
}

/// The replica's side of its watchers. It has its own lock, so that a long update does not delay a timeout.
#[derive(Debug, Default)]
pub(crate) struct Notifier {
    status: Mutex<Status>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Status {
    durable: Position,
    /// The reason why no change will follow.
    end: Option<String>,
}

impl Notifier {
    pub(crate) fn watch(self: &Arc<Self>) -> ChangeWatcher {
        ChangeWatcher {
            notifier: Arc::clone(self),
            reported: lock(&self.status).durable,
        }
    }

    pub(crate) fn advance(&self, durable: Position) {
        lock(&self.status).durable = durable;
        self.changed.notify_all();
    }

    /// Ends all waits. The first reason stays.
    pub(crate) fn end(&self, reason: &str) {
        lock(&self.status).end.get_or_insert_with(|| reason.into());
        self.changed.notify_all();
    }
}
