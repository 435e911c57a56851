//! Dependencies and anomalies of transactions over registers.

use std::collections::BTreeMap;

use super::anomaly::{Cause, Finding, Order};
use super::graph::{Span, direct_followers};
use super::writes::Writes;
use super::{Action, Evidence, Transaction};

/// The maximum number of successors of a version that get dependencies, not counting those that real-time order adds. A
/// version has several successors if updates were lost, or if it is the absent register, which precedes all blind
/// writes.
const MAX_FOLLOWERS: usize = 64;

/// The versions of one register. A version is a value, or `None` for the absent register.
#[derive(Default)]
struct Register {
    versions: BTreeMap<Option<i64>, Uses>,
    /// The transactions that wrote the register without reading it first, each with its first value.
    blind_writes: Vec<(usize, i64)>,
    /// All committed writers, by invocation.
    writers: Vec<usize>,
    /// Each writer with its last value, in the order of the history.
    values: Vec<(usize, i64)>,
}

/// The transactions that used one version.
#[derive(Default)]
struct Uses {
    /// The transactions that read it.
    readers: Vec<usize>,
    /// The transactions that read it and replaced it, with the new value.
    updates: Vec<(usize, i64)>,
}

/// Marks all values that successful transactions read as seen, so that their indeterminate writers count as committed.
pub(super) fn mark_seen_writes(history: &[Transaction<Option<i64>>], write_index: &mut Writes) {
    for operation in history.iter().filter(|operation| operation.is_ok()) {
        for action in &operation.action {
            if let Action::Read {
                key,
                result: Some(value),
            } = action
            {
                write_index.mark_seen(*key, *value);
            }
        }
    }
}

/// Infers the dependencies and anomalies of all committed transactions.
pub(super) fn infer(
    history: &[Transaction<Option<i64>>],
    write_index: &Writes,
    spans: &[Span],
    order: Order,
) -> Evidence {
    let mut evidence = Evidence::default();
    let mut registers: BTreeMap<u64, Register> = BTreeMap::new();
    for (transaction, operation) in history.iter().enumerate() {
        if write_index.is_committed[transaction] {
            infer_transaction(
                transaction,
                operation,
                write_index,
                &mut registers,
                &mut evidence,
            );
        }
    }

    for (key, mut register) in registers {
        register
            .writers
            .sort_by_key(|writer| spans[*writer].invoked);
        register.link(key, write_index, spans, order, &mut evidence);
    }
    evidence
}

/// Finds successful transactions that, after their last write to a register, read another committed transaction's value
/// there. Returns a ww dependency for each: the transaction, the one that overwrote it, and the cause.
///
/// Returns nothing if a transaction finds a register absent after writing it, because reads then ignore the writes of
/// their own transaction.
pub(super) fn overwritten(
    history: &[Transaction<Option<i64>>],
    write_index: &Writes,
) -> Vec<(usize, usize, Cause)> {
    let mut found = Vec::new();
    for (transaction, operation) in history
        .iter()
        .enumerate()
        .filter(|(_, operation)| operation.is_ok())
    {
        let mut own = BTreeMap::new();
        for action in &operation.action {
            match (action, own.get(&action.key()).copied()) {
                (&Action::Write { key, value }, _) => {
                    own.insert(key, value);
                }
                (Action::Read { .. }, None) => {}
                (Action::Read { result: None, .. }, Some(_)) => return Vec::new(),
                (
                    &Action::Read {
                        key,
                        result: Some(after),
                    },
                    Some(before),
                ) => {
                    let is_last = write_index
                        .get(key, before)
                        .is_some_and(|write| !write.is_replaced);
                    if is_last
                        && let Some(other) = write_index.committed_writer(key, after)
                        && other != transaction
                    {
                        found.push((transaction, other, Cause::Overwrite { key, before, after }));
                    }
                }
            }
        }
    }
    found
}

/// Checks one transaction, and adds it to the registers that it uses.
fn infer_transaction(
    transaction: usize,
    operation: &Transaction<Option<i64>>,
    write_index: &Writes,
    registers: &mut BTreeMap<u64, Register>,
    evidence: &mut Evidence,
) {
    // The last value of each key in this transaction, and whether it wrote it.
    let mut last_values: BTreeMap<u64, (Option<i64>, bool)> = BTreeMap::new();
    for (number, action) in operation.action.iter().enumerate() {
        let key = action.key();
        let before = last_values.get(&key).copied();
        match *action {
            Action::Read { .. } if !operation.is_ok() => {}
            Action::Read { result, .. } => {
                if before.is_some_and(|(value, _)| value != result) {
                    evidence.findings.push(Finding::Internal {
                        transaction,
                        action: number,
                        key,
                    });
                }

                if let Some(value) = result
                    && write_index
                        .later_action(key, value, transaction, number)
                        .is_some()
                {
                    evidence.findings.push(Finding::FutureRead {
                        transaction,
                        key,
                        value,
                    });
                } else if before.is_none_or(|(value, _)| value != result) {
                    infer_read(transaction, key, result, write_index, registers, evidence);
                }
                last_values.insert(key, (result, before.is_some_and(|(_, is_own)| is_own)));
            }
            Action::Write { value, .. } => {
                let register = registers.entry(key).or_default();
                match before {
                    Some((_, true)) => {}
                    Some((version, false)) => {
                        register
                            .versions
                            .entry(version)
                            .or_default()
                            .updates
                            .push((transaction, value));
                        evidence.updates.push((key, version, transaction));
                    }
                    None => register.blind_writes.push((transaction, value)),
                }

                if register
                    .values
                    .pop_if(|(writer, _)| *writer == transaction)
                    .is_none()
                {
                    register.writers.push(transaction);
                }
                register.values.push((transaction, value));
                last_values.insert(key, (Some(value), true));
            }
        }
    }
}

/// Checks the version that a transaction read. Unless that is unwritten or aborted, adds the wr dependency and records
/// the reader.
fn infer_read(
    transaction: usize,
    key: u64,
    version: Option<i64>,
    write_index: &Writes,
    registers: &mut BTreeMap<u64, Register>,
    evidence: &mut Evidence,
) {
    let mut add_reader = || {
        registers
            .entry(key)
            .or_default()
            .versions
            .entry(version)
            .or_default()
            .readers
            .push(transaction);
    };

    let Some(value) = version else {
        return add_reader();
    };
    let Some(write) = write_index.get(key, value) else {
        evidence.findings.push(Finding::UnwrittenRead {
            transaction,
            key,
            value,
        });
        return;
    };

    let transactions = [transaction, write.transaction];
    if write_index.is_committed[write.transaction] {
        // Within one transaction, this is an internal anomaly.
        if write.is_replaced && write.transaction != transaction {
            evidence.findings.push(Finding::IntermediateRead {
                transactions,
                key,
                value,
            });
        }
        evidence
            .edges
            .add(write.transaction, transaction, Cause::Read { key, value });
        add_reader();
    } else {
        evidence.findings.push(Finding::AbortedRead {
            transactions,
            key,
            value,
        });
    }
}

impl Register {
    /// Adds the ww and rw dependencies from the writer and the readers of each version to the transactions that
    /// replaced it.
    fn link(
        &self,
        key: u64,
        write_index: &Writes,
        spans: &[Span],
        order: Order,
        evidence: &mut Evidence,
    ) {
        for (version, Uses { updates, .. }) in self
            .versions
            .iter()
            .filter(|(_, uses)| !uses.updates.is_empty())
        {
            let Some(before) = *version else { continue };
            let Some(writer) = write_index.committed_writer(key, before) else {
                continue;
            };
            for (transaction, after) in updates.iter().take(MAX_FOLLOWERS) {
                evidence.edges.add(
                    writer,
                    *transaction,
                    Cause::Overwrite {
                        key,
                        before,
                        after: *after,
                    },
                );
            }
        }

        for (version, Uses { readers, updates }) in &self.versions {
            if readers.is_empty() {
                continue;
            }

            let writer = version.and_then(|value| write_index.committed_writer(key, value));
            let blind_writes = if version.is_none() {
                self.blind_writes.as_slice()
            } else {
                &[]
            };
            let mut followers: Vec<(usize, i64)> = updates
                .iter()
                .chain(blind_writes)
                .copied()
                .take(MAX_FOLLOWERS)
                .collect();
            if order == Order::RealTime {
                // `end` is `None` for the absent register, which precedes all writers. It is `Some(None)` for an
                // indeterminate writer, which precedes none.
                let end = writer.map(|writer| spans[writer].completed);
                if end != Some(None) {
                    let later = direct_followers(&self.writers, spans, end.flatten());
                    let position_of =
                        |writer| self.values.partition_point(|(other, _)| *other < writer);
                    followers.extend(later.map(|writer| self.values[position_of(writer)]));
                }
            }

            for (follower, value) in followers
                .into_iter()
                .filter(|(follower, _)| Some(*follower) != writer)
            {
                for reader in readers {
                    evidence
                        .edges
                        .add(*reader, follower, Cause::Miss { key, value });
                }
            }
        }
    }
}
