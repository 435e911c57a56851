//! Checks that writes reach the other nodes.
//!
//! Weak consistency models hold trivially for nodes that never exchange a message. This check demands replication, but
//! not convergence: nodes that apply writes in order of arrival may end with different values.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::{MicroKind, MicroOperation, Value};

use super::{number, results};
use crate::check::reads::{MIN_ANSWERS, REPLICATION_LAG, Violation};
use crate::check::{Incarnations, ReadCheck, ReadCheckName};
use crate::history::{Action, NemesisKind, Operation, Options, SeqKv};
use crate::workload::probe_keys;

/// The number of times that a node is asked for its final write.
const MAX_ATTEMPTS: usize = 20;

/// The final transactions of `node`: a write to an unused key, and then reads of a sample of the written keys. `change`
/// is the workload's kind of write.
pub(super) fn probes(
    history: &[Operation],
    change: MicroKind,
    max_length: usize,
    node: u16,
) -> Vec<Action> {
    let writes = Writes::of(history);
    let Some(last_key) = writes.0.keys().next_back() else {
        return Vec::new();
    };

    // On a sequentially consistent store, a node that only reads may stay behind for good. A write brings it up to
    // date.
    let unused_key = last_key.saturating_add(1 + u64::from(node));
    let read = |key: &u64| MicroOperation {
        kind: MicroKind::Read,
        key: (*key).into(),
        value: Value::Null,
    };

    let keys = probe_keys(writes.0.keys().copied().collect());
    let reads = keys
        .chunks(max_length)
        .map(|keys| keys.iter().map(read).collect());
    [final_write(change, unused_key)]
        .into_iter()
        .chain(reads.map(Action::Transact))
        .collect()
}

/// The next attempt after a failed final write. It uses a new key, because the failed one may still take effect.
pub(super) fn retry(
    history: &[Operation],
    change: MicroKind,
    failed: &Operation,
) -> Option<Action> {
    final_write_key(failed)?;
    if final_writes(history, failed.node).count() >= MAX_ATTEMPTS {
        return None;
    }

    let last_key = history.iter().filter_map(final_write_key).max()?;
    Some(final_write(change, last_key.checked_add(1)?))
}

fn final_write(change: MicroKind, key: u64) -> Action {
    Action::Transact(vec![MicroOperation {
        kind: change,
        key: key.into(),
        value: 1_u64.into(),
    }])
}

/// The key of a final write, or `None` for any other operation.
fn final_write_key(op: &Operation) -> Option<u64> {
    match &op.action {
        Action::Transact(steps) if op.is_final => {
            let write = steps.iter().find(|step| step.kind != MicroKind::Read)?;
            number(&write.key)
        }
        _ => None,
    }
}

/// The attempts of a node at its final write.
fn final_writes(history: &[Operation], node: u16) -> impl Iterator<Item = &Operation> {
    let of_node = history.iter().filter(move |op| op.node == node);
    of_node.filter(|op| final_write_key(op).is_some())
}

/// Checks that some read shows another node's write, and that no final read lacks a write that another final read
/// shows. `None` if the history gives no evidence, as with a single node.
pub(super) fn check(incarnations: &Incarnations, history: &[Operation]) -> Option<ReadCheck> {
    let writes = Writes::of(history);
    let reads: Vec<_> = history
        .iter()
        .enumerate()
        .flat_map(|(index, op)| Read::all(index, op))
        .collect();

    let mut check = ReadCheck::new(ReadCheckName::Replication);
    let opportunities: Vec<_> = reads
        .iter()
        .filter(|read| writes.could_see_remote_write(incarnations, read))
        .collect();
    if let Some(first) = opportunities.first()
        && opportunities.len() >= MIN_ANSWERS as usize
    {
        let shows_remote_write = |read: &Read<'_>| {
            writes
                .shown(read)
                .any(|write| write.op.node != read.op.node)
        };
        let text = || {
            format!(
                "no node saw another's write, although {} reads followed one",
                opportunities.len()
            )
        };
        check.record(
            first.index,
            (!reads.iter().any(shows_remote_write)).then(text),
        );
    }

    let options = incarnations.options();
    let lagging: BTreeSet<u16> = (0..options.node_count)
        .filter(|node| may_lag(options, history, *node))
        .collect();
    let mut finals: BTreeMap<u64, Vec<&Read<'_>>> = BTreeMap::new();
    for read in reads.iter().filter(|read| read.op.is_final) {
        finals.entry(read.key).or_default().push(read);
    }
    for reads in finals.values().filter(|reads| reads.len() > 1) {
        for read in reads.iter().filter(|read| !lagging.contains(&read.op.node)) {
            check.count(reads.iter().find_map(|other| writes.missed(read, other)));
        }
    }
    (check.checked > 0).then_some(check)
}

/// True if the final reads of a node may be stale, because its final write failed through no fault of its own.
///
/// A node that fails all attempts in a healthy cluster has no such excuse. Otherwise it could escape the check by
/// refusing that write.
fn may_lag(options: &Options, history: &[Operation], node: u16) -> bool {
    let attempts: Vec<_> = final_writes(history, node).collect();
    if attempts.is_empty() || attempts.iter().any(|op| op.is_ok()) {
        return false;
    }

    // These faults last until the end of the run, and can defeat any number of attempts.
    let is_unhealthy = options.loss > 0.0
        || options.nemesis.contains(&NemesisKind::NoStore)
        || matches!(options.seq_kv, SeqKv::Adversary | SeqKv::Lazy);
    is_unhealthy || attempts.len() < MAX_ATTEMPTS
}

/// A read in a successful transaction.
struct Read<'a> {
    /// The index of the transaction in the history.
    index: usize,
    op: &'a Operation,
    key: u64,
    value: &'a Value,
}

impl<'a> Read<'a> {
    fn all(index: usize, op: &'a Operation) -> impl Iterator<Item = Self> {
        let answered = if op.is_ok() {
            results(op).unwrap_or_default()
        } else {
            &[]
        };
        let reads = answered
            .iter()
            .filter(|operation| operation.kind == MicroKind::Read);
        reads.filter_map(move |read| {
            Some(Self {
                index,
                op,
                key: number(&read.key)?,
                value: &read.value,
            })
        })
    }

    /// The elements of a list, or the value of a register.
    fn values(&self) -> &'a [Value] {
        self.value
            .as_list()
            .unwrap_or(std::slice::from_ref(self.value))
    }
}

/// A write in a transaction of the load.
#[derive(Clone, Copy)]
struct Write<'a> {
    /// The index of the transaction in the history.
    index: usize,
    op: &'a Operation,
    value: &'a Value,
}

/// The writes to each key.
struct Writes<'a>(BTreeMap<u64, Vec<Write<'a>>>);

impl<'a> Writes<'a> {
    fn of(history: &'a [Operation]) -> Self {
        let mut writes: BTreeMap<u64, Vec<_>> = BTreeMap::new();
        for (index, op) in history.iter().enumerate().filter(|(_, op)| !op.is_final) {
            let Action::Transact(asked) = &op.action else {
                continue;
            };
            for write in asked
                .iter()
                .filter(|operation| operation.kind != MicroKind::Read)
            {
                if let Some(key) = number(&write.key) {
                    writes.entry(key).or_default().push(Write {
                        index,
                        op,
                        value: &write.value,
                    });
                }
            }
        }
        Self(writes)
    }

    fn to(&self, key: u64) -> impl Iterator<Item = Write<'a>> {
        self.0.get(&key).into_iter().flatten().copied()
    }

    /// The writes that a read shows.
    fn shown(&self, read: &Read<'_>) -> impl Iterator<Item = Write<'a>> {
        self.to(read.key)
            .filter(|write| read.values().contains(write.value))
    }

    /// True if the last write before a read was at another node, and the network has been intact for a while.
    fn could_see_remote_write(&self, incarnations: &Incarnations, read: &Read<'_>) -> bool {
        let at = read.op.invoked;
        let writes = self.0.get(&read.key).map_or(&[][..], Vec::as_slice);
        let invoked = &writes[..writes.partition_point(|write| write.op.invoked < at)];
        let last = invoked
            .iter()
            .rfind(|write| write.op.is_ok() && write.op.completed < at);
        last.is_some_and(|write| write.op.node != read.op.node)
            && incarnations.connected_since(at) + REPLICATION_LAG < at
    }

    /// Finds a write that the final read `other` shows, and that provably has not reached the node of the final `read`.
    fn missed(&self, read: &Read<'_>, other: &Read<'_>) -> Option<Violation> {
        let node = read.op.node;
        // In a register, a later write can hide the missing one. The write is provably missing only if the read shows a
        // value that its own node wrote earlier.
        let may_hide = |writer: &Operation| {
            read.value.as_list().is_none()
                && self
                    .shown(read)
                    .any(|shown| shown.op.node != node || shown.op.completed >= writer.invoked)
        };

        let write = self.shown(other).find(|Write { op, value, .. }| {
            op.is_ok() && op.node != node && !read.values().contains(value) && !may_hide(op)
        })?;
        let text = format!(
            "after the quiet time, n{node} still reads {} from key {}: n{}'s write of {} has not reached it",
            read.value, read.key, write.op.node, write.value
        );
        Some(Violation {
            operation: read.index,
            missed: Some(write.index),
            text,
        })
    }
}
