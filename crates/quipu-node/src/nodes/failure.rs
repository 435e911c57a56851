//! Failures of requests that a node serves from a key-value store, and reads with retries.
//!
//! A [`Failure`] distinguishes operations that did not happen from those that may have happened.

use std::sync::Arc;

use crate::{ErrorKind, Kv, KvError, Reply, Value};

/// The reason why a request that uses a store has no result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The operation did not happen and never will.
    NotDone(Arc<str>),
    /// The operation may have happened, or may still happen.
    Unknown(Arc<str>),
    /// The sum would exceed 64 bits. The operation did not happen and never will.
    Overflow,
}

impl Failure {
    /// Converts an error that occurred before anything was changed. The failure is definite.
    pub(super) fn before_change(error: KvError) -> Self {
        Self::new(error, false)
    }

    /// Converts the error of the only RPC that makes the change. The failure is definite if the error is.
    pub(super) fn of_change(error: KvError) -> Self {
        let indeterminate = !error.is_definite();
        Self::new(error, indeterminate)
    }

    /// Converts an error. The failure is indefinite if `indeterminate` is true, whatever the error.
    pub(super) fn new(error: KvError, indeterminate: bool) -> Self {
        let text = match error {
            KvError::Refused(text) | KvError::Unknown(text) | KvError::Malformed(text) => text,
            other => other.text().into(),
        };
        if indeterminate {
            Self::Unknown(text)
        } else {
            Self::NotDone(text)
        }
    }

    /// Converts the failure for a read. A read changes nothing, so an unknown outcome becomes a definite failure.
    pub(super) fn into_definite(self) -> Self {
        match self {
            Self::Unknown(text) => Self::NotDone(text),
            other => other,
        }
    }
}

impl From<Failure> for Reply {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::NotDone(text) => Self::error(ErrorKind::TemporarilyUnavailable, text),
            Failure::Unknown(text) => Self::error(ErrorKind::Crash, text),
            Failure::Overflow => Self::error(ErrorKind::Abort, "the sum would exceed 64 bits"),
        }
    }
}

/// Reads the value under `key`, if there is one. Retries while no answer comes, with at most `attempts` attempts.
pub(super) async fn read_with_retries<K: Kv>(
    kv: &K,
    key: &str,
    attempts: u32,
) -> Result<Option<Value>, KvError> {
    retry_read(|| kv.read(key), attempts).await
}

/// Like [`read_with_retries`], for any function that reads a key.
pub(super) async fn retry_read<F: Future<Output = Result<Value, KvError>>>(
    read: impl Fn() -> F,
    attempts: u32,
) -> Result<Option<Value>, KvError> {
    let mut last_error = KvError::Refused("no attempt was allowed".into());
    for _ in 0..attempts {
        match read().await {
            Ok(value) => return Ok(Some(value)),
            Err(KvError::KeyDoesNotExist) => return Ok(None),
            Err(error @ KvError::Unknown(_)) => last_error = error,
            Err(error) => return Err(error),
        }
    }
    Err(last_error)
}

/// Converts a stored value to an integer. A missing key counts as 0.
pub(super) fn int_of(key: &str, value: Option<&Value>) -> Result<i64, KvError> {
    let Some(value) = value else { return Ok(0) };
    let int = value.as_int().and_then(|int| i64::try_from(int).ok());
    int.ok_or_else(|| {
        KvError::Malformed(format!("`{key}` holds {value}, not a 64-bit integer").into())
    })
}

/// Reads the integer under `key`, or 0 if there is no such key. Retries like [`read_with_retries`].
pub(super) async fn read_int_with_retries<K: Kv>(
    kv: &K,
    key: &str,
    attempts: u32,
) -> Result<i64, KvError> {
    let value = read_with_retries(kv, key, attempts).await?;
    int_of(key, value.as_ref())
}
