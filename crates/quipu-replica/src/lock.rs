//! Locks that survive a panic.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ignores poisoning: a closure that panics has had the draft, or has only read the state.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
