//! The leader's store: a linearizable store of numbers with compare-and-swap, atomic add, and lease locks with a queue.
//!
//! A *commit* is the message with which a lock's holder writes its value and releases the lock.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::LeaderMessage as Message;
use super::records::{CounterRecord, Deduplicator};
use crate::nodes::counters::counts::Count;
use crate::{Cx, NodeId, Record, Timer};

/// An answer of the leader, and its receiver.
pub(super) type Answer = (NodeId, Message);

/// The store. It carries out one message at a time, which makes it linearizable.
#[derive(Debug)]
pub(super) struct LeaderStore {
    values: BTreeMap<u64, i64>,
    locks: BTreeMap<u64, Lock>,
    /// The last token granted. Tokens only grow, also after a restart.
    last_token: u64,
    lease: Duration,
    /// True if a commit is refused once its lease has ended.
    fencing: bool,
    /// The number of this start of the leader, counted from 0.
    epoch: u64,
    /// The operations whose add, swap or commit has been carried out or refused.
    decided: Deduplicator,
    /// The operations that have asked for a lock. A duplicate would block the lock for a whole lease.
    queued: Deduplicator,
}

/// One counter's lock.
#[derive(Debug, Default)]
struct Lock {
    holder: Option<Claim>,
    /// The holder's token.
    token: u64,
    waiting: VecDeque<Claim>,
}

/// A node that holds or waits for a lock, with the number of its operation.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Claim {
    node: NodeId,
    op: u64,
}

impl LeaderStore {
    pub(super) fn new(lease: Duration, fencing: bool) -> Self {
        Self {
            values: BTreeMap::new(),
            locks: BTreeMap::new(),
            last_token: 0,
            lease,
            fencing,
            epoch: 0,
            decided: Deduplicator::default(),
            queued: Deduplicator::default(),
        }
    }

    /// Recovers the values and the decided operations from the durable records, and grants tokens above `token_base`,
    /// the result of [`super::record_start`].
    pub(super) fn start(&mut self, recovered: &[Record], token_base: u64) {
        for record in recovered.iter().filter_map(CounterRecord::decode) {
            self.values.insert(record.key, record.number);
            if let Some((from, op)) = record.origin {
                self.decided.insert(&from, op);
            }
        }
        self.last_token = token_base;
        self.epoch = token_base >> 32;
    }

    /// Carries out a message and returns the answers, which the caller sends. A duplicate of an atomic add, a swap, a
    /// request for a lock or a fenced commit gets no answer.
    pub(super) fn on_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: &NodeId,
        message: Message,
    ) -> Vec<Answer> {
        let mut answers = Vec::new();
        let mut answer = |message| answers.push((from.clone(), message));
        match message {
            Message::Read { op, key } => {
                let value = self.value(key);
                answer(match self.epoch {
                    0 => Message::Value { op, value },
                    epoch => Message::ValueInEpoch { op, epoch, value },
                });
            }
            Message::Swap {
                op,
                key,
                from: expected,
                to,
            } if self.decided.insert(from, op) => {
                answer(self.swap(cx, (from, op), key, (0, expected), to));
            }
            Message::SwapInEpoch {
                op,
                epoch,
                key,
                from: expected,
                to,
            } if self.decided.insert(from, op) => {
                answer(self.swap(cx, (from, op), key, (epoch, expected), to));
            }
            Message::Write { op, key, value } => {
                self.put(cx, (from, op), key, value);
                answer(Message::Done { op, value });
            }
            Message::Apply { op, key, delta } if self.decided.insert(from, op) => {
                let before = self.value(key);
                let after = Count { key, delta }.applied_to(before);
                // A rejection is recorded too. Otherwise a duplicate could succeed after a restart.
                self.put(cx, (from, op), key, after.unwrap_or(before));
                answer(after.map_or(Message::Empty { op }, |value| Message::Done { op, value }));
            }
            Message::Lock { op, key } if self.queued.insert(from, op) => {
                self.locks.entry(key).or_default().waiting.push_back(Claim {
                    node: from.clone(),
                    op,
                });
                self.grant(cx, key, &mut answers);
            }
            Message::Commit {
                op,
                key,
                token,
                value,
            } => {
                self.commit(cx, from, (op, key, token, value), &mut answers);
            }
            Message::Leave { op, key } => {
                let lock = self.locks.entry(key).or_default();
                let same = |claim: &Claim| claim.op == op && claim.node == *from;
                lock.waiting.retain(|claim| !same(claim));
                lock.holder.take_if(|holder| same(holder));
                self.grant(cx, key, &mut answers);
            }
            _ => {}
        }
        answers
    }

    /// Releases the lock that was granted with `token`, if it is still held, and grants it to the next waiter. Returns
    /// the messages to send.
    pub(super) fn on_lease_end(&mut self, cx: &mut Cx<'_>, token: u64) -> Vec<Answer> {
        let mut answers = Vec::new();
        let held = self
            .locks
            .iter_mut()
            .find(|(_, lock)| lock.token == token && lock.holder.is_some());
        if let Some((&key, lock)) = held {
            lock.holder = None;
            self.grant(cx, key, &mut answers);
        }
        answers
    }

    /// Writes the value of a lock's holder and releases the lock. A write with an expired token is refused with
    /// fencing, and applied without it.
    fn commit(
        &mut self,
        cx: &mut Cx<'_>,
        from: &NodeId,
        (op, key, token, value): (u64, u64, u64, i64),
        answers: &mut Vec<Answer>,
    ) {
        let is_new = self.decided.insert(from, op);
        let lock = self.locks.entry(key).or_default();
        if lock.token == token && lock.holder.is_some() {
            lock.holder = None;
        } else if self.fencing {
            // Refusing a duplicate would make the sender repeat an add that has taken effect.
            if is_new {
                answers.push((from.clone(), Message::Refused { op }));
            }
            return;
        }

        self.put(cx, (from, op), key, value);
        answers.push((from.clone(), Message::Done { op, value }));
        self.grant(cx, key, answers);
    }

    /// Carries out a swap if the epoch and the value are the `expected` ones, and returns the answer. A refusal needs no
    /// record: after a restart, a duplicate is refused because of its epoch.
    fn swap(
        &mut self,
        cx: &mut Cx<'_>,
        (from, op): (&NodeId, u64),
        key: u64,
        expected: (u64, i64),
        value: i64,
    ) -> Message {
        if expected != (self.epoch, self.value(key)) {
            return Message::Refused { op };
        }
        self.put(cx, (from, op), key, value);
        Message::Done { op, value }
    }

    /// Grants the lock to the node that has waited longest, if it is free, and starts the timer of its lease.
    fn grant(&mut self, cx: &mut Cx<'_>, key: u64, answers: &mut Vec<Answer>) {
        let value = self.value(key);
        let lock = self.locks.entry(key).or_default();
        if lock.holder.is_some() {
            return;
        }
        let Some(claim) = lock.waiting.pop_front() else {
            return;
        };

        self.last_token += 1;
        lock.token = self.last_token;
        cx.set_timer(self.lease, Timer::Round(lock.token));

        let granted = Message::Granted {
            op: claim.op,
            token: lock.token,
            value,
        };
        answers.push((claim.node.clone(), granted));
        lock.holder = Some(claim);
    }

    fn value(&self, key: u64) -> i64 {
        self.values.get(&key).copied().unwrap_or(0)
    }

    /// Stores the value after an operation. Effects that follow are delayed until both are durable.
    fn put(&mut self, cx: &mut Cx<'_>, (from, op): (&NodeId, u64), key: u64, value: i64) {
        self.values.insert(key, value);
        let record = CounterRecord {
            key,
            number: value,
            origin: Some((from.clone(), op)),
        };
        cx.persist(record.encode());
    }
}
