//! A conformance suite for implementations of the key-value interface, in this crate or elsewhere.
//!
//! An [`EngineUnderTest`] opens clients, may lose replies, and may be restarted. [`run`] runs each [`Case`] on its
//! own keys, and returns for each either success or its first violation.
//!
//! All calls have deadlines, so a very slow engine can fail any case. Effects that need several servers of one engine,
//! such as reads from a delayed replica, are not tested.
//!
//! ```
//! use std::time::Duration;
//! use quipu_engines::conformance::{self, Case, InMemory};
//!
//! let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
//! let subject = InMemory::new();
//! let outcome = runtime.block_on(conformance::try_case(&subject, Case::Swaps, "example"));
//! assert_eq!(outcome, Ok(()));
//! ```

mod counts;
mod in_memory;
#[cfg(feature = "launch")]
mod launched;
mod leases;
mod lost_replies;
mod proxy;
mod restart;
mod semantics;
mod swaps;

use std::error::Error;
use std::future::Future;
use std::time::Duration;

use quipu_node::KvError;

use crate::mechanism::EngineClient;
use crate::wire::Wire;

pub use self::in_memory::InMemory;
#[cfg(feature = "launch")]
pub use self::launched::LaunchedEngine;
pub use self::proxy::Proxy;

/// An engine under test.
pub trait EngineUnderTest {
    /// The type of its clients.
    type Engine: EngineClient;

    /// Opens a client with connections of its own. Each of its calls must end within `deadline`.
    fn connect(&self, deadline: Duration) -> impl Future<Output = Result<Self::Engine, KvError>>;

    /// Opens a client whose replies pass through `wire`, a fault injector. An engine with a network address uses a
    /// [`Proxy`] for that.
    fn connect_over(
        &self,
        wire: &Wire,
        deadline: Duration,
    ) -> impl Future<Output = Result<Self::Engine, KvError>>;

    /// Kills the engine and starts it again at the same address. It may not be ready yet when this returns.
    fn restart(&self) -> impl Future<Output = Result<(), Box<dyn Error + Send + Sync>>>;

    /// True if acknowledged changes survive a restart.
    fn survives_restart(&self) -> bool;
}

/// A test case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// Reads, writes, swaps, keys and values of every kind, errors by class.
    Semantics,
    /// Exactly one of many swaps from the same value succeeds.
    Swaps,
    /// Counts are correct for every mechanism that guarantees it.
    Counts,
    /// Leases exclude, expire, and fence.
    Leases,
    /// An operation whose reply is lost is reported as unknown; a later read shows whether it happened.
    LostReplies,
    /// The engine is restarted in the middle of the run.
    Restart,
}

impl Case {
    /// All cases.
    pub const ALL: [Self; 6] = [
        Self::Semantics,
        Self::Swaps,
        Self::Counts,
        Self::Leases,
        Self::LostReplies,
        Self::Restart,
    ];

    /// The name of the case.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Semantics => "semantics",
            Self::Swaps => "swaps",
            Self::Counts => "counts",
            Self::Leases => "leases",
            Self::LostReplies => "lost-replies",
            Self::Restart => "restart",
        }
    }
}

/// The reason why an engine has failed a case.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// An operation returned another result than the required one.
    #[error("{step}: expected {expected}, got {actual}")]
    WrongResult {
        /// The step of the case.
        step: String,
        /// The required result, in its `Debug` format.
        expected: String,
        /// The returned result, in its `Debug` format.
        actual: String,
    },
    /// An operation that must succeed has failed.
    #[error("{step}: {error}")]
    Failed {
        /// The step of the case.
        step: String,
        /// The engine's error.
        error: KvError,
    },
    /// A property of several operations does not hold.
    #[error("{description}")]
    Property {
        /// The observed behaviour.
        description: String,
    },
    /// The case could not continue, because a restart failed or a client task panicked.
    #[error("{reason}")]
    Aborted {
        /// The message of the failure.
        reason: String,
    },
    /// A violation while replies were lost.
    #[error("{fault}: {violation}")]
    UnderFault {
        /// The operation and the reply that was lost.
        fault: String,
        /// The violation that followed.
        violation: Box<Self>,
    },
}

impl Violation {
    const fn property(description: String) -> Self {
        Self::Property { description }
    }

    fn aborted(reason: impl std::fmt::Display) -> Self {
        Self::Aborted {
            reason: reason.to_string(),
        }
    }

    /// Wraps the violation with a description of the injected fault.
    fn under_fault(self, fault: &str) -> Self {
        Self::UnderFault {
            fault: fault.to_owned(),
            violation: Box::new(self),
        }
    }
}

/// Tries every case. `run` is part of every key, so runs with different names share no keys. The last case restarts
/// the engine, which disturbs its other clients.
pub async fn run<S: EngineUnderTest>(subject: &S, run: &str) -> Vec<(Case, Result<(), Violation>)> {
    let mut outcomes = Vec::new();
    for case in Case::ALL {
        outcomes.push((case, try_case(subject, case, run).await));
    }
    outcomes
}

/// Tries one case. The error describes the first violation.
pub async fn try_case<S: EngineUnderTest>(
    subject: &S,
    case: Case,
    run: &str,
) -> Result<(), Violation> {
    let keys = Keys {
        prefix: format!("{run}-{}", case.name()),
    };
    match case {
        Case::Semantics => semantics::check(subject, &keys).await,
        Case::Swaps => swaps::check(subject, &keys).await,
        Case::Counts => counts::check(subject, &keys).await,
        Case::Leases => leases::check(subject, &keys).await,
        Case::LostReplies => lost_replies::check(subject, &keys).await,
        Case::Restart => restart::check(subject, &keys).await,
    }
}

/// The deadline of calls that should succeed.
const GENEROUS_DEADLINE: Duration = Duration::from_secs(5);

/// The keys of one case.
struct Keys {
    prefix: String,
}

impl Keys {
    fn key(&self, name: impl std::fmt::Display) -> String {
        format!("{}-{name}", self.prefix)
    }
}

/// Fails unless `holds` is true. `describe` returns the description of the violation.
fn ensure(holds: bool, describe: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds {
        Ok(())
    } else {
        Err(Violation::property(describe()))
    }
}

/// Fails unless an operation had the expected result.
fn expect<T: PartialEq + std::fmt::Debug>(
    step: &str,
    expected: &T,
    actual: &T,
) -> Result<(), Violation> {
    if expected == actual {
        return Ok(());
    }
    Err(Violation::WrongResult {
        step: step.to_owned(),
        expected: format!("{expected:?}"),
        actual: format!("{actual:?}"),
    })
}

/// Returns a function for `map_err` that turns an error at `step` into a violation.
fn unexpected(step: &str) -> impl FnOnce(KvError) -> Violation {
    move |error| Violation::Failed {
        step: step.to_owned(),
        error,
    }
}
