//! Transactions over lists or registers: anomalies, and the consistency models that forbid them.
//!
//! The method is Elle's (Kingsbury and Alvaro, VLDB 2020), based on Adya's definitions (1999). Each value is written
//! once per key, so a read identifies the write that it saw. The reads give the order of the versions of each key, and
//! that order gives the dependencies between transactions. T2 depends on T1 in three cases:
//! - ww: T2 replaced T1's version, or appended after it.
//! - wr: T2 read T1's version.
//! - rw (an anti-dependency): T1 read a version that T2 replaced.
//!
//! A cycle of dependencies shows that the transactions have no serial order. The kind of the cycle determines which
//! models forbid it. Other anomalies need no cycle; see [`Anomaly`].
//!
//! ```
//! use quipu_histories::transaction::{Action, ConsistencyModel, Transaction, check_lists};
//!
//! // Each transaction reads the list that the other one appends to, and misses its element.
//! let read = |key| Action::Read { key, result: vec![] };
//! let history = [
//!     Transaction::ok(0, 0, 9, vec![read(1), Action::Write { key: 2, value: 5 }]),
//!     Transaction::ok(1, 0, 9, vec![read(2), Action::Write { key: 1, value: 3 }]),
//! ];
//!
//! let report = check_lists(&history, &"snapshot-isolation".parse()?)?;
//! assert!(report.findings.is_empty());
//!
//! let report = check_lists(&history, &ConsistencyModel::STRICT_SERIALIZABLE)?;
//! assert_eq!(report.findings[0].anomaly().to_string(), "G2-item");
//! assert_eq!(
//!     report.findings[0].to_string(),
//!     "T1 read key 1 before T2 wrote 3, T2 read key 2 before T1 wrote 5, so neither can come first"
//! );
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Lists
//! A read shows all elements in order, so it shows the order of the versions, too. A committed element that no read
//! shows comes after those that the longest read shows. With this, a history without findings under `serializable`,
//! `strong-session-serializable` or `strict-serializable` does have such an order, within the limits below.
//!
//! # Registers
//! A read shows one version. The order of two versions is known if the absent register is one of them, if a transaction
//! read one and wrote the other, or, for models with real-time order, if one write ended before the other began.
//! Anomalies can thus remain unseen; there are no false ones. [`find_write_cycles`] knows one more case.
//!
//! Cycles are searched in the first 32 strongly connected components of the dependency graph, and with a limit of
//! steps; see [`Report::is_complete`]. Only one cycle is reported for each component. Of the elements of one list that
//! no read shows, only 64 get dependencies. Adya's anomalies with predicates do not occur, because transactions name
//! their keys.

mod anomaly;
mod cycles;
#[cfg(test)]
mod cycles_tests;
mod graph;
mod lists;
mod model;
mod registers;
mod writes;

use std::collections::BTreeMap;
use std::fmt;

pub use anomaly::{Anomaly, Cause, Cycle, Dependency, Finding, Order};
pub use model::{ConsistencyModel, UnknownModel};

use crate::Operation;
use graph::{Edges, Span};
use writes::Writes;

/// A transaction on registers (`R` is `Option<i64>`, `None` if the register was absent) or on lists (`R` is
/// `Vec<i64>`).
pub type Transaction<R> = Operation<Vec<Action<R>>>;

/// An action of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action<R> {
    /// Read a key. The result counts only if the transaction succeeded.
    Read {
        /// The key.
        key: u64,
        /// The value or elements.
        result: R,
    },
    /// Write a value to a register, or append it to a list.
    Write {
        /// The key.
        key: u64,
        /// The value, which no other action writes to this key.
        value: i64,
    },
}

impl<R> Action<R> {
    /// The key.
    pub const fn key(&self) -> u64 {
        match self {
            Self::Read { key, .. } | Self::Write { key, .. } => *key,
        }
    }
}

/// The anomalies in a history that a consistency model forbids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// At most [`MAX_FINDINGS`] of each kind.
    pub findings: Vec<Finding>,
    /// The number of findings left out, by kind.
    pub left_out: BTreeMap<Anomaly, usize>,
    /// The number of dependencies between transactions. Memory and time grow with it.
    pub dependencies: usize,
    /// False if the search for cycles reached a limit. Then there may be others.
    pub is_complete: bool,
}

/// The maximum number of findings of one kind in a report.
pub const MAX_FINDINGS: usize = 16;

/// The same value written twice to one key. Such a history cannot be checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepeatedWrite {
    /// The key.
    pub key: u64,
    /// The value.
    pub value: i64,
    /// The transactions, as indices into the history.
    pub transactions: [usize; 2],
}

/// Checks transactions over lists (Maelstrom's `txn-list-append`).
pub fn check_lists(
    history: &[Transaction<Vec<i64>>],
    model: &ConsistencyModel,
) -> Result<Report, RepeatedWrite> {
    let mut writes = Writes::new(history)?;
    let evidence = lists::infer(history, &mut writes);
    Ok(check_evidence(evidence, &spans(history, &writes), model))
}

/// Checks transactions over registers (Maelstrom's `txn-rw-register`).
pub fn check_registers(
    history: &[Transaction<Option<i64>>],
    model: &ConsistencyModel,
) -> Result<Report, RepeatedWrite> {
    let mut writes = Writes::new(history)?;
    registers::mark_seen_writes(history, &mut writes);
    let spans = spans(history, &writes);
    let evidence = registers::infer(history, &writes, &spans, model.order());
    Ok(check_evidence(evidence, &spans, model))
}

/// Finds write cycles (G0) among transactions over registers that [`check_registers`], like Elle, cannot see.
///
/// It makes one more inference. A transaction that writes a register, and then reads the value of another transaction
/// there, was overwritten by that one. This assumes that a read never returns an older version than its transaction's
/// own write. If the history disproves that, by a register that is absent after such a write, nothing is reported.
///
/// ```
/// use quipu_histories::transaction::{Action, Transaction, find_write_cycles};
///
/// let write = |key, value| Action::Write { key, value };
/// let read = |key, value| Action::Read { key, result: Some(value) };
/// let history = [
///     Transaction::ok(0, 0, 9, vec![write(1, 1), read(1, 2), write(2, 1)]),
///     Transaction::ok(1, 0, 9, vec![write(2, 2), write(1, 2), read(2, 1)]),
/// ];
/// assert_eq!(find_write_cycles(&history)?[0].anomaly().to_string(), "G0");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn find_write_cycles(
    history: &[Transaction<Option<i64>>],
) -> Result<Vec<Finding>, RepeatedWrite> {
    let mut writes = Writes::new(history)?;
    registers::mark_seen_writes(history, &mut writes);
    let overwritten = registers::overwritten(history, &writes);
    if overwritten.is_empty() {
        return Ok(Vec::new());
    }

    let spans = spans(history, &writes);
    let mut edges = registers::infer(history, &writes, &spans, Order::Data).edges;
    for (earlier, later, cause) in overwritten {
        edges.add(earlier, later, cause);
    }
    let evidence = Evidence {
        edges,
        ..Evidence::default()
    };
    Ok(check_evidence(evidence, &spans, &ConsistencyModel::READ_UNCOMMITTED).findings)
}

/// The result of an inference from reads and writes.
#[derive(Default)]
struct Evidence {
    edges: Edges,
    findings: Vec<Finding>,
    /// The transactions that read a version of a key and replaced it: key, version, transaction.
    updates: Vec<(u64, Option<i64>, usize)>,
}

/// The [`Span`] of each transaction.
fn spans<R>(history: &[Transaction<R>], writes: &Writes) -> Vec<Span> {
    let span = |(operation, is_committed): (&Transaction<R>, &bool)| Span {
        process: operation.process,
        invoked: operation.invoked,
        completed: operation.completed(),
        is_committed: *is_committed,
    };
    history.iter().zip(&writes.is_committed).map(span).collect()
}

/// Adds lost updates and cycles to the findings, and reports those that the model forbids, at most [`MAX_FINDINGS`] of
/// each kind.
fn check_evidence(evidence: Evidence, spans: &[Span], model: &ConsistencyModel) -> Report {
    let Evidence {
        mut edges,
        mut findings,
        updates,
    } = evidence;
    findings.extend(lost_updates(updates));
    findings.retain(|finding| model.forbids(finding.anomaly()));

    edges.add_order(spans, model.order());
    let graph = edges.into_graph(spans.len());
    let (cycles, is_complete) = cycles::find(&graph, model);

    // A lost update also forms a cycle. Reporting that cycle would only repeat the finding.
    let is_explained = |cycle: &Finding| {
        let transactions = cycle.transactions();
        findings.iter().any(|finding| match finding {
            Finding::LostUpdate {
                transactions: lost, ..
            } => transactions
                .iter()
                .all(|transaction| lost.binary_search(transaction).is_ok()),
            _ => false,
        })
    };
    let cycles: Vec<_> = cycles
        .into_iter()
        .filter(|cycle| !is_explained(cycle))
        .collect();

    let mut report = Report {
        dependencies: graph.edge_count(),
        is_complete,
        ..Report::default()
    };
    let mut counts = BTreeMap::new();
    for finding in findings.into_iter().chain(cycles) {
        let count = counts.entry(finding.anomaly()).or_insert(0);
        *count += 1;
        if *count <= MAX_FINDINGS {
            report.findings.push(finding);
        } else {
            *report.left_out.entry(finding.anomaly()).or_insert(0) += 1;
        }
    }
    report
}

/// Reports each version that several transactions read and replaced. The input is [`Evidence::updates`].
fn lost_updates(mut updates: Vec<(u64, Option<i64>, usize)>) -> Vec<Finding> {
    updates.sort_unstable();
    let same_version =
        |a: &(u64, Option<i64>, usize), b: &(u64, Option<i64>, usize)| (a.0, a.1) == (b.0, b.1);
    let lost = updates
        .chunk_by(same_version)
        .filter(|group| group.len() > 1);
    lost.map(|group| Finding::LostUpdate {
        transactions: group
            .iter()
            .map(|(_, _, transaction)| *transaction)
            .collect(),
        key: group[0].0,
    })
    .collect()
}

impl fmt::Display for RepeatedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} was written to key {} twice, so the history cannot be judged",
            self.value, self.key
        )
    }
}

impl std::error::Error for RepeatedWrite {}
