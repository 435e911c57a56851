//! A client's connections: as many as concurrent calls need, up to a limit.
//!
//! Invariant: a connection is reused only if its call ended normally. If the call failed, timed out or was dropped,
//! the connection is closed, because it may still have an answer in transit or a transaction open.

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

    /// Takes an idle, still usable connection, or opens a new one.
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

    /// Returns the connection to the pool if the result of its call shows that it is still usable.
    pub(crate) fn keep_after<T>(self, result: Result<T, KvError>) -> Result<T, KvError> {
        if !matches!(result, Err(KvError::Unknown(_))) {
            self.keep();
        }
        result
    }
}
