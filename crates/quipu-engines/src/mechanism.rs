//! The mechanisms for updating a counter: portable ones that need only [`Kv`], and engine-specific ones.

use std::fmt;
use std::future::{Future, ready};

use quipu_node::{Kv, KvError, Value};

use crate::lease::Token;

/// A way to increment a shared counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mechanism {
    /// Read the sum, then write the increased one. **Loses updates**: if two clients read the same sum, one addition
    /// is lost.
    ReadModifyWrite,
    /// Read the sum, then compare-and-swap it with the increased one. Retries at once after a conflict.
    Swap,
    /// Like [`Self::Swap`], with exponential backoff and jitter before each retry.
    SwapWithBackoff,
    /// One key for each writer; the count is their sum.
    KeyPerWriter,
    /// A mechanism of the engine itself.
    Own(Own),
}

/// The engine-specific mechanisms, which an engine may offer in addition to [`Kv`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Own {
    /// The engine adds: PostgreSQL's `UPDATE v = v + 1`, Redis' `INCRBY`.
    AtomicAdd,
    /// Read, then write on condition that no other write came between: a serializable transaction, `WATCH`, a
    /// revision.
    Optimistic,
    /// The row is locked from the read to the commit: `SELECT ... FOR UPDATE`.
    RowLock,
    /// A lock that expires by itself. A fencing token rejects late holders.
    Lease,
}

impl Mechanism {
    /// The mechanisms that need only [`Kv`].
    pub const PORTABLE: [Self; 4] = [
        Self::ReadModifyWrite,
        Self::Swap,
        Self::SwapWithBackoff,
        Self::KeyPerWriter,
    ];

    /// Returns the portable mechanisms, followed by those in `own`.
    pub fn all(own: &[Own]) -> Vec<Self> {
        Self::PORTABLE
            .into_iter()
            .chain(own.iter().map(|own| Self::Own(*own)))
            .collect()
    }

    /// Its name in tables and files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadModifyWrite => "read-modify-write",
            Self::Swap => "swap",
            Self::SwapWithBackoff => "swap-backoff",
            Self::KeyPerWriter => "key-per-writer",
            Self::Own(Own::AtomicAdd) => "atomic-add",
            Self::Own(Own::Optimistic) => "optimistic",
            Self::Own(Own::RowLock) => "row-lock",
            Self::Own(Own::Lease) => "lease",
        }
    }

    /// True if an acknowledged addition is never lost.
    pub const fn keeps_count(self) -> bool {
        !matches!(self, Self::ReadModifyWrite)
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A client of an engine: [`Kv`], plus the engine-specific operations.
pub trait EngineClient: Kv + Send + 'static {
    /// Returns the engine-specific mechanisms that [`Self::try_add`] accepts.
    fn own_mechanisms(&self) -> &'static [Own];

    /// Tries once to add to the integer under `key` (0 if missing) by one of the engine's own mechanisms.
    /// [`KvError::PreconditionFailed`] means that another client came between: nothing happened, and the caller may
    /// retry.
    fn try_add(
        &self,
        own: Own,
        key: &str,
        delta: i64,
    ) -> impl Future<Output = Result<(), KvError>> + Send;

    /// Takes the lease of `key`, and returns a token that is greater than every earlier one. Returns `None` if the
    /// lease is held. The default refuses, for an engine without leases.
    fn acquire(&self, key: &str) -> impl Future<Output = Result<Option<Token>, KvError>> + Send {
        let _ = key;
        ready(Err(not_offered(Own::Lease)))
    }

    /// Writes on condition that no other client has taken the lease since. A late holder gets
    /// [`KvError::PreconditionFailed`].
    fn write_fenced(
        &self,
        key: &str,
        token: Token,
        value: Value,
    ) -> impl Future<Output = Result<(), KvError>> + Send {
        let _ = (key, token, value);
        ready(Err(not_offered(Own::Lease)))
    }

    /// Releases the lease. Changes nothing if this holder has already lost it.
    fn release(&self, key: &str, token: Token) -> impl Future<Output = Result<(), KvError>> + Send {
        let _ = (key, token);
        ready(Err(not_offered(Own::Lease)))
    }
}

/// The error for a mechanism that an engine does not have.
pub(crate) fn not_offered(own: Own) -> KvError {
    KvError::Refused(format!("this engine does not offer `{}`", Mechanism::Own(own)).into())
}
