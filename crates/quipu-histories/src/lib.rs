//! Checkers for histories of concurrent clients: do the answers of a store fit the consistency that it promises?
//!
//! A history is a list of [operations](Operation): the action and its result, the positions of invocation and answer,
//! and whether it succeeded, failed, or has an unknown outcome. Findings name the operations that prove them by their
//! index in the history, and give the reason in a sentence.
//!
//! ```
//! use quipu_histories::Operation;
//! use quipu_histories::register::{Access, Action, Verdict, check};
//!
//! let access = |action| Access { key: 7, action };
//! let history = [
//!     Operation::ok(0, 0, 1, access(Action::Write(3))),
//!     Operation::ok(1, 2, 3, access(Action::Write(4))),
//!     Operation::ok(0, 4, 5, access(Action::Read(Some(3)))),
//! ];
//!
//! let Verdict::Impossible(violation) = &check(&history)[&7] else { panic!("the read is stale") };
//! assert_eq!(violation.operations, [1, 2]);
//! assert_eq!(
//!     violation.reason.to_string(),
//!     "read 3 began after write 4 had ended, and nothing wrote 3 afterwards"
//! );
//! ```
//!
//! # Checkers
//! | module | histories | question |
//! |---|---|---|
//! | [`register`] | reads, writes and swaps of single keys (Maelstrom's `lin-kv`) | is each key linearizable? |
//! | [`transaction`] | transactions over lists or registers (`txn-list-append`, `txn-rw-register`) | which anomalies does a [consistency model](transaction::ConsistencyModel) forbid? |
//! | [`log`] | sends and polls of logs (`kafka`) | are messages lost, repeated or out of order? |
//!
//! Each module explains its method, its sources and its limits. The anomalies are explained at
//! [`transaction::Anomaly`], [`transaction::Cycle`] and [`log::Anomaly`].
//!
//! # Input
//! - Positions are event numbers, or times. With event numbers, more pairs of operations have an order.
//! - Written values identify their writes in transactions and logs, so each is written once per key. Registers may have
//!   the same value again.
//! - Results of operations that did not succeed are ignored.
//!
//! # Cost
//! Time and memory grow about linearly with the history; `examples/speed` measures it. 100,000 transactions or log
//! operations take less than half a second. Deciding linearizability is NP-complete, so the search has a limit, and
//! the verdict can be [`Unknown`](register::Verdict::Unknown). This happens if hundreds of operations on one key have
//! an unknown outcome, or with a hundred clients on one key.

pub mod log;
mod operation;
pub mod register;
pub mod transaction;

pub use operation::{Completion, Operation};
