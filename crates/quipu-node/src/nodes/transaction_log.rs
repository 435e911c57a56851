//! `txn` and `dirty-txn`: registers in a gossiped log of transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_crdt::{CounterFull, GSet, HybridClock};

use super::replica::{Records, Replica};
use super::settings::Settings;
use crate::{Cx, ErrorKind, Event, MicroKind, MicroOperation, Node, Reply, Request, Time, Value};

/// Registers that every node reads and writes in its own copy, even in a partition. The last write wins.
///
/// The state is a grow-only set of the transactions that wrote something, spread by [`crate::Gossip`]. The set is
/// ordered by hybrid logical clock timestamps, and each new timestamp is later than every timestamp that its node has
/// seen. A read returns the last write to its key. So nobody sees a part of a transaction, and all nodes agree on the
/// order: transactions are *read committed*, and *read atomic*. Concurrent transactions do not see each other, so
/// updates can be lost.
///
/// The log grows with each transaction and is never shortened.
///
/// *With late checks*, the node refuses a transaction that writes a key which another node has just written, but only
/// after it has added the transaction to the log. Others then read the writes of a transaction that failed: *G1a*.
#[derive(Debug)]
pub struct TransactionLog {
    log: Replica<GSet<Value>>,
    /// For each key, the last transaction in the log that writes it, and the value.
    last_writes: BTreeMap<Value, (Value, Value)>,
    checks_late: bool,
}

/// The age below which another node's write counts as a conflict.
const RECENT: Duration = Duration::from_millis(100);

impl TransactionLog {
    /// Creates registers without values. With `checks_late`, the node is `dirty-txn`, which has late checks.
    pub fn new(settings: &Settings, checks_late: bool) -> Self {
        Self {
            log: Replica::new(settings, Records::Own),
            last_writes: BTreeMap::new(),
            checks_late,
        }
    }

    fn transact(&mut self, cx: &mut Cx<'_>, operations: &[MicroOperation]) -> Reply {
        let of_kind = |kind| {
            operations
                .iter()
                .filter(move |operation| operation.kind == kind)
        };
        if of_kind(MicroKind::Append).next().is_some() {
            return Reply::error(
                ErrorKind::NotSupported,
                "this node has registers, not lists",
            );
        }

        let results = (0..operations.len())
            .map(|index| self.with_result(operations, index))
            .collect();
        let writes: Vec<MicroOperation> = of_kind(MicroKind::Write).cloned().collect();
        let has_conflict =
            self.checks_late && writes.iter().any(|write| self.is_contested(cx, &write.key));

        // The bug of `dirty-txn`: the writes are appended even if the transaction is refused below.
        if !writes.is_empty()
            && let Err(full) = self.append(cx, &writes)
        {
            return Reply::error(ErrorKind::Abort, full.to_string());
        }

        if has_conflict {
            return Reply::error(
                ErrorKind::TransactionConflict,
                "another node has just written the same key",
            );
        }
        Reply::Transacted(results)
    }

    /// Returns the operation at `index` with its result filled in. A read sees earlier writes of its own transaction.
    fn with_result(&self, operations: &[MicroOperation], index: usize) -> MicroOperation {
        let operation = &operations[index];
        if operation.kind != MicroKind::Read {
            return operation.clone();
        }

        let own = operations[..index]
            .iter()
            .rev()
            .find(|earlier| earlier.kind == MicroKind::Write && earlier.key == operation.key);
        let value = match own {
            Some(write) => Some(&write.value),
            None => self.last_write(&operation.key).map(|(_, value)| value),
        };
        MicroOperation {
            value: value.cloned().unwrap_or(Value::Null),
            ..operation.clone()
        }
    }

    /// Adds a transaction to the log: `[milliseconds, counter, replica, writes]`.
    fn append(&mut self, cx: &mut Cx<'_>, writes: &[MicroOperation]) -> Result<(), CounterFull> {
        let now = millis(cx.now());
        let delta = self.log.change(cx, |log, me| {
            // The new timestamp must be later than every timestamp in the log.
            let newest = log.iter().next_back().and_then(timestamp_of);
            let time = HybridClock::resume(newest.unwrap_or_default().into(), 0).tick(now)?;

            let transaction = [
                time.millis.into(),
                u64::from(time.counter).into(),
                Value::text(me.to_string()),
                MicroOperation::to_value(writes),
            ];
            Ok(log.add(Value::List(transaction.into())))
        })?;
        self.index(&delta);
        Ok(())
    }

    /// Updates `last_writes` with transactions that are new in the log.
    fn index(&mut self, transactions: &GSet<Value>) {
        for transaction in transactions {
            let writes = transaction
                .as_list()
                .and_then(|parts| parts.last()?.as_list());
            for write in writes.unwrap_or_default() {
                if let Some([_, key, value]) = write.as_list()
                    && self
                        .last_writes
                        .get(key)
                        .is_none_or(|(last, _)| last <= transaction)
                {
                    self.last_writes
                        .insert(key.clone(), (transaction.clone(), value.clone()));
                }
            }
        }
    }

    /// The last write of a key: its transaction, and the value.
    fn last_write(&self, key: &Value) -> Option<(&[Value], &Value)> {
        let (transaction, value) = self.last_writes.get(key)?;
        Some((transaction.as_list()?, value))
    }

    /// Returns true if the last write of the key is by another replica and younger than [`RECENT`].
    fn is_contested(&self, cx: &Cx<'_>, key: &Value) -> bool {
        let Some(([at, _, replica, _], _)) = self.last_write(key) else {
            return false;
        };
        let recent = i128::from(millis(cx.now() - RECENT));
        at.as_int() > Some(recent) && replica.as_text() != Some(&self.log.id().to_string())
    }
}

/// The timestamp of a transaction in the log: milliseconds and counter.
fn timestamp_of(transaction: &Value) -> Option<(u64, u32)> {
    let [millis, counter, ..] = transaction.as_list()? else {
        return None;
    };
    let millis = millis.as_int()?.try_into().ok()?;
    let counter = counter.as_int()?.try_into().ok()?;
    Some((millis, counter))
}

const fn millis(time: Time) -> u64 {
    time.as_nanos() / 1_000_000
}

impl Node for TransactionLog {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = match request {
                    Request::Transact(operations) => self.transact(cx, &operations),
                    other => Reply::not_served(&other),
                };
                cx.reply(from, reply);
            }
            Event::Peer { from, message } => {
                if let Some(delta) = self.log.on_peer_message(cx, &from, message) {
                    self.index(&delta);
                }
            }
            Event::Start { .. } => {
                self.log.step(cx, event);
                let recovered = self.log.state().clone();
                self.index(&recovered);
            }
            other => self.log.step(cx, other),
        }
        self.log.end_step(cx);
    }
}
