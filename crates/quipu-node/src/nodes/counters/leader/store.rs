//! The leader's store: a linearizable store of numbers with compare-and-swap, atomic add, and lease locks with a queue.
//!
//! A *commit* is the message with which a lock's holder writes its value and releases the lock.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::LeaderMessage as Message;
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
    /// The operations whose atomic add (`Apply`) has been carried out.
    applied: Deduplicator,
    /// Each node's last [`WINDOW`] operations whose swap or commit succeeded. A [`Deduplicator`] does not fit here:
    /// it treats all old numbers as duplicates, and an operation with many retries can succeed after many later ones.
    written: BTreeMap<NodeId, VecDeque<u64>>,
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
            applied: Deduplicator::default(),
            written: BTreeMap::new(),
        }
    }

    /// Recovers the values from the durable records, and grants tokens above `token_base`.
    pub(super) fn start(&mut self, recovered: &[Record], token_base: u64) {
        self.values.extend(recovered.iter().filter_map(decode));
        self.last_token = token_base;
    }

    /// Carries out a message and returns the answers, which the caller sends. A duplicate of an atomic add, or of a
    /// successful swap or fenced commit, gets no answer.
    pub(super) fn on_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: &NodeId,
        message: Message,
    ) -> Vec<Answer> {
        let mut answers = Vec::new();
        // A refusal would make the sender retry an add that has taken effect.
        if self.is_written(from, message) {
            return answers;
        }

        let mut answer = |message| answers.push((from.clone(), message));
        match message {
            Message::Read { op, key } => answer(Message::Value {
                op,
                value: self.value(key),
            }),
            Message::Swap {
                op,
                key,
                from: expected,
                to,
            } if self.value(key) == expected => {
                self.put(cx, key, to);
                self.record_write(from, op);
                answer(Message::Done { op, value: to });
            }
            Message::Swap { op, .. } => answer(Message::Refused { op }),
            Message::Write { op, key, value } => {
                self.put(cx, key, value);
                answer(Message::Done { op, value });
            }
            Message::Apply { op, key, delta } if self.applied.insert(from, op) => {
                match (Count { key, delta }).applied_to(self.value(key)) {
                    Some(value) => {
                        self.put(cx, key, value);
                        answer(Message::Done { op, value });
                    }
                    None => answer(Message::Empty { op }),
                }
            }
            Message::Lock { op, key } => {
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
        let lock = self.locks.entry(key).or_default();
        if lock.token == token && lock.holder.is_some() {
            lock.holder = None;
        } else if self.fencing {
            answers.push((from.clone(), Message::Refused { op }));
            return;
        }

        self.put(cx, key, value);
        self.record_write(from, op);
        answers.push((from.clone(), Message::Done { op, value }));
        self.grant(cx, key, answers);
    }

    /// True for a swap or a commit whose operation has already taken effect. Without fencing, every commit is applied.
    fn is_written(&self, from: &NodeId, message: Message) -> bool {
        let op = match message {
            Message::Swap { op, .. } => op,
            Message::Commit { op, .. } if self.fencing => op,
            _ => return false,
        };
        self.written.get(from).is_some_and(|ops| ops.contains(&op))
    }

    /// Remembers that the swap or the commit of an operation has succeeded.
    fn record_write(&mut self, from: &NodeId, op: u64) {
        let ops = self.written.entry(from.clone()).or_default();
        if ops.len() == WINDOW {
            ops.pop_front();
        }
        ops.push_back(op);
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

    /// Stores a value. Effects that follow are delayed until it is durable.
    fn put(&mut self, cx: &mut Cx<'_>, key: u64, value: i64) {
        self.values.insert(key, value);
        cx.persist(encode(key, value));
    }
}

/// Encodes a counter's key and a number as a record, 8 bytes each.
pub(in crate::nodes::counters) fn encode(key: u64, number: i64) -> Record {
    Record(
        key.to_le_bytes()
            .into_iter()
            .chain(number.to_le_bytes())
            .collect(),
    )
}

/// Decodes a record. `None` if [`encode`] did not create it.
pub(in crate::nodes::counters) fn decode(record: &Record) -> Option<(u64, i64)> {
    let (key, number) = record.0.split_first_chunk()?;
    Some((
        u64::from_le_bytes(*key),
        i64::from_le_bytes(number.try_into().ok()?),
    ))
}

/// Detects duplicate messages by remembering each node's most recent operation numbers.
#[derive(Debug, Default)]
pub(in crate::nodes::counters) struct Deduplicator(BTreeMap<NodeId, VecDeque<u64>>);

/// The number of operations that are remembered for each node.
const WINDOW: usize = 256;

impl Deduplicator {
    /// Records an operation, and returns true if it is new. Returns false for a duplicate, and for an operation that is
    /// older than the window.
    pub(in crate::nodes::counters) fn insert(&mut self, from: &NodeId, op: u64) -> bool {
        let seen = self.0.entry(from.clone()).or_default();
        if seen.len() == WINDOW && seen.front().is_some_and(|first| op < *first) {
            return false;
        }

        // The numbers are in ascending order.
        let Err(at) = seen.binary_search(&op) else {
            return false;
        };

        seen.insert(at, op);
        if seen.len() > WINDOW {
            seen.pop_front();
        }
        true
    }
}
