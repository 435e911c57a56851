//! Laws and specifications of replicated data types, checked on executions.
//!
//! A type that converges on a wrong value obeys every algebraic law, and laws checked only on independently built
//! replicas miss most faults. This crate therefore runs **executions**: replicas apply operations, join one another's
//! states, receive deltas late, twice, out of order or never, are partitioned, encoded and decoded, and restarted.
//! After every step each replica must show the value that a **specification** computes from the operations it knows,
//! and all states must obey the [`Law`]s.
//!
//! A type becomes a [`Subject`] in a few lines. It need not belong to this project. This example is a set that only
//! grows:
//!
//! ```
//! use quipu_laws::{Bounds, Past, Replica, Settings, Subject, check, exhaust};
//! use std::collections::BTreeSet;
//!
//! #[derive(Clone)]
//! struct Set(BTreeSet<u8>);
//!
//! impl Subject for Set {
//!     type Operation = u8;
//!     type Delta = u8;
//!     type View = BTreeSet<u8>;
//!     fn new(_: Replica) -> Self { Set(BTreeSet::new()) }
//!     fn alphabet() -> Vec<u8> { vec![1, 2] }
//!     fn edit(&mut self, element: &u8) -> Option<u8> { self.0.insert(*element).then_some(*element) }
//!     fn receive(&mut self, delta: &u8) { self.0.insert(*delta); }
//!     fn pull(&mut self, other: &Self) { self.0.extend(&other.0); }
//!     fn view(&self) -> BTreeSet<u8> { self.0.clone() }
//!     fn specification(past: Past<'_, u8>) -> BTreeSet<u8> {
//!         past.iter().map(|(_, record)| record.operation).collect()
//!     }
//! }
//!
//! // A thousand random executions, and all executions of three operations and two deliveries.
//! let report = check::<Set>(&Settings::default())?;
//! let census = exhaust::<Set>(Bounds::new(3, 2))?;
//! assert!(report.states > 10_000 && census.states > 100);
//! # Ok::<(), quipu_laws::Failure>(())
//! ```
//!
//! A [`Failure`] shows the steps that remain after shrinking, the state after each step, the broken law, and the
//! command that repeats it.
//!
//! # Code map
//! - `subject.rs`: the interface of a type under test. `history.rs`: the input of a specification. `law.rs`, `laws.rs`:
//!   the laws.
//! - `erased.rs`: states of any type, so that the rest is compiled once.
//! - `step.rs`, `execution.rs`: scripts of steps, run and checked. `check.rs`: random executions. `bounds.rs`,
//!   `search.rs`: all executions up to a bound.
//! - `shrink.rs`, `failure.rs`: shrinks a failing script, and describes it.
//! - `tests/broken`: types with one mistake each, which must be found.
//!
//! # Limits
//! Time, size and Byzantine replicas are not checked. For types whose joins can fail, the adapter decides what a
//! failure means.

#![allow(clippy::missing_errors_doc, reason = "the one error is a `Failure`")]

mod bounds;
mod check;
mod erased;
mod execution;
mod failure;
mod history;
mod law;
mod laws;
mod random;
mod search;
mod shrink;
mod step;
mod subject;

use std::io::Write;

pub use bounds::{Bounds, Census};
pub use check::{Report, Settings, check};
pub use failure::Failure;
pub use history::{History, OperationId, Operations, Past, Record};
pub use law::Law;
pub use random::Random;
pub use search::exhaust;
pub use step::Weights;
pub use subject::{Delivery, Replica, Subject};

/// Runs [`check()`], and prints its report to stderr after `name`.
///
/// # Panics
/// If a law is broken. The message lists the steps that lead to the failure.
pub fn assert_checked<S: Subject>(name: &str, settings: &Settings) {
    match check::<S>(settings) {
        Ok(report) => print_uncaptured(&format!("{name}: {report}")),
        Err(failure) => panic!("{name}: {failure}"),
    }
}

/// Runs [`exhaust`], and prints its statistics to stderr after `name`.
///
/// # Panics
/// If a law is broken. The message lists the steps that lead to the failure.
pub fn assert_exhausted<S: Subject>(name: &str, bounds: Bounds) -> Census {
    match exhaust::<S>(bounds) {
        Ok(census) => {
            print_uncaptured(&format!("{name}: {census}"));
            census
        }
        Err(failure) => panic!("{name}: {failure}"),
    }
}

/// Writes past the output capture of the test runner, so that passing tests show their statistics too.
fn print_uncaptured(line: &str) {
    // A failed write to stderr does not matter.
    let _ = writeln!(std::io::stderr(), "{line}");
}
