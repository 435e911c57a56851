//! The checkers for transactions, compared with all orders of small histories, and on hand-written ones.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod lists;
mod models;
mod oracle;
mod random;
mod registers;
mod speed;

use quipu_histories::transaction::{Action, Report, Transaction};

/// The names of the findings, sorted.
fn names(report: &Report) -> Vec<String> {
    assert!(report.is_complete);
    let mut names: Vec<_> = report
        .findings
        .iter()
        .map(|finding| finding.anomaly().to_string())
        .collect();
    names.sort();
    names
}

/// A successful transaction.
fn ok<R>(process: u32, span: (u64, u64), actions: Vec<Action<R>>) -> Transaction<R> {
    Transaction::ok(process, span.0, span.1, actions)
}

/// Appends or writes a value.
const fn w<R>(key: u64, value: i64) -> Action<R> {
    Action::Write { key, value }
}

/// Reads a list.
fn r(key: u64, elements: &[i64]) -> Action<Vec<i64>> {
    Action::Read {
        key,
        result: elements.to_vec(),
    }
}

/// Reads a register.
const fn get(key: u64, result: Option<i64>) -> Action<Option<i64>> {
    Action::Read { key, result }
}
