//! The connection pool of a client. It opens as many connections (*sessions*) as concurrent calls need, up to a
//! limit.
//!
//! A connection is reused only if its caller returns it. After a timeout, an unknown outcome or a dropped future it
//! is closed instead, because it may still have a reply in transit or a transaction open.

use std::future::Future;
use std::sync::{Mutex, PoisonError};

use quipu_node::KvError;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The idle connections, and the number that may be in use.
#[derive(Debug)]
pub(crate) struct Sessions<S> {
    idle: Mutex<Vec<S>>,
    permits: Semaphore,
}

/// A connection in use. Dropping it closes it; [`Borrowed::keep`] returns it to the pool.
pub(crate) struct Borrowed<'a, S> {
    pub(crate) session: S,
    sessions: &'a Sessions<S>,
    _permit: SemaphorePermit<'a>,
}

impl<S> Sessions<S> {
    pub(crate) const fn new(limit: usize) -> Self {
        let permits = if limit == 0 { 1 } else { limit };
        Self {
            idle: Mutex::new(Vec::new()),
            permits: Semaphore::const_new(permits),
        }
    }

    /// Takes an idle connection that is still usable, or awaits `open` for a new one. Waits while the limit is in
    /// use.
    pub(crate) async fn take(
        &self,
        is_usable: impl Fn(&S) -> bool,
        open: impl Future<Output = Result<S, KvError>>,
    ) -> Result<Borrowed<'_, S>, KvError> {
        let permit = self
            .permits
            .acquire()
            .await
            .map_err(|_| KvError::Refused("closed".into()))?;
        let session = match self.pop(is_usable) {
            Some(session) => session,
            None => open.await?,
        };
        Ok(Borrowed {
            session,
            sessions: self,
            _permit: permit,
        })
    }

    /// Takes a usable idle connection, and closes the unusable ones that it passes.
    fn pop(&self, is_usable: impl Fn(&S) -> bool) -> Option<S> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        while let Some(session) = idle.pop() {
            if is_usable(&session) {
                return Some(session);
            }
        }
        None
    }
}

impl<S> Borrowed<'_, S> {
    /// Returns the connection to the pool after a call that ended normally.
    pub(crate) fn keep(self) {
        self.sessions
            .idle
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(self.session);
    }

    /// Returns the connection to the pool, unless the outcome of its call is unknown. Passes `result` through.
    pub(crate) fn keep_after<T>(self, result: Result<T, KvError>) -> Result<T, KvError> {
        if !matches!(result, Err(KvError::Unknown(_))) {
            self.keep();
        }
        result
    }
}
