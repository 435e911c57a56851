//! `quorum`: a leader stores the counters, and acknowledges a change once it is durable on a majority of the nodes.
//!
//! Writes follow the steady state of Multi-Paxos and Raft. The leader is always the first node. It applies each change
//! at once and answers reads from its own state, so a read may include changes that no majority has yet.
//!
//! Such reads are linearizable only because the leader never changes and keeps its disk. The runtime holds back every
//! answer until the leader's earlier records are durable, and a restarted leader recovers them all. With elections, a
//! read would have to wait until a majority has the changes that it includes.
//!
//! **Left out:** elections, so no change is acknowledged while the leader is in a minority; and catch-up of followers
//! that were cut off, because nothing is read from followers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::counts::{Count, Outcome};
use super::leader::{CounterRecord, Deduplicator, LeaderMessage as Message, record_start};
use crate::nodes::settings::Settings;
use crate::{Cx, Event, Node, NodeId, Record, ReplyTo, Request, Timer};

/// A node that leads or follows.
#[derive(Debug)]
pub struct Quorum {
    answer_within: Duration,
    values: BTreeMap<u64, i64>,
    /// At the leader: changes that a majority does not have yet, by position.
    pending: BTreeMap<u64, Entry>,
    /// At the leader: the position of the newest change.
    position: u64,
    /// At the leader: the operations that it has received, so that it ignores their duplicates, also after a restart.
    applied: Deduplicator,
    /// The number of records written since the start.
    records_written: u64,
    /// At the leader: the position of each change that is not durable here yet, by the number of its record.
    unsynced: BTreeMap<u64, u64>,
    /// The pending operations of this node's clients, by number.
    ops: BTreeMap<u64, ClientOp>,
    /// The number of the most recent operation.
    last_op: u64,
}

/// A client's request that waits for the leader's answer.
#[derive(Debug)]
struct ClientOp {
    from: ReplyTo,
    /// The key and the delta. A delta of 0 is a read.
    count: Count,
    /// True for an `add` without a key, whose reply carries no value.
    is_unkeyed_add: bool,
}

/// A change that waits for a majority.
#[derive(Debug)]
struct Entry {
    /// The node that sent the change, and its number for the operation.
    origin: NodeId,
    op: u64,
    /// The counter's value after the change.
    value: i64,
    /// The nodes on whose disks the change is durable.
    stored_by: Vec<NodeId>,
}

impl Quorum {
    /// Creates a node without operations.
    pub fn new(settings: &Settings) -> Self {
        Self {
            answer_within: settings.answer_within,
            values: BTreeMap::new(),
            pending: BTreeMap::new(),
            position: 0,
            applied: Deduplicator::default(),
            records_written: 0,
            unsynced: BTreeMap::new(),
            ops: BTreeMap::new(),
            last_op: 0,
        }
    }

    /// Recovers all changes on this node's disk, including changes that were never acknowledged. Persists a record of
    /// this start, so that operation numbers and log positions begin above those of all earlier starts.
    fn start(&mut self, cx: &mut Cx<'_>, recovered: &[Record]) {
        for record in recovered.iter().filter_map(CounterRecord::decode) {
            let value = self.values.entry(record.key).or_default();
            *value = value.saturating_add(record.number);
            if let Some((from, op)) = record.origin {
                self.applied.insert(&from, op);
            }
        }

        self.last_op = record_start(cx, recovered);
        self.position = self.last_op;
        // `record_start` has written one record.
        self.records_written = 1;
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        let count = match Count::of_any(request) {
            Ok(count) => count,
            Err(reply) => return cx.reply(from, reply),
        };

        self.last_op += 1;
        let op = self.last_op;
        let pending = ClientOp {
            from,
            count,
            is_unkeyed_add: matches!(request, Request::Add(_)),
        };
        self.ops.insert(op, pending);
        cx.set_timer(self.answer_within, Timer::Deadline(op));

        let Count { key, delta } = count;
        let leader = cx.nodes()[0].clone();
        let message = if delta == 0 {
            Message::Read { op, key }
        } else {
            Message::Apply { op, key, delta }
        };
        self.send(cx, &leader, message);
    }

    /// Sends a message. A message to this node itself is handled at once.
    fn send(&mut self, cx: &mut Cx<'_>, to: &NodeId, message: Message) {
        if to == cx.me() {
            let me = to.clone();
            self.on_message(cx, &me, message);
        } else {
            cx.send(to, message.to_message());
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: &NodeId, message: Message) {
        let is_leader = cx.nodes()[0] == *cx.me();
        match message {
            Message::Read { op, key } if is_leader => {
                let value = self.values.get(&key).copied().unwrap_or(0);
                self.send(cx, from, Message::Value { op, value });
            }
            Message::Apply { op, key, delta } if is_leader && self.applied.insert(from, op) => {
                self.replicate(cx, from, op, Count { key, delta });
            }
            Message::Keep { op, key, delta } if !is_leader => {
                self.persist(cx, key, delta, None);
                self.send(cx, from, Message::Kept { op });
            }
            Message::Kept { op } => self.on_stored(cx, op, from.clone()),
            Message::Value { op, value } | Message::Done { op, value } => {
                self.finish(cx, op, Outcome::Done(value));
            }
            Message::Empty { op } => self.finish(cx, op, Outcome::OutOfRange),
            _ => {}
        }
    }

    /// Applies a change at the leader, assigns its log position, and sends it to all followers without waiting for the
    /// local disk. A change that would leave the range of the counter is rejected instead.
    fn replicate(&mut self, cx: &mut Cx<'_>, origin: &NodeId, op: u64, count: Count) {
        let Count { key, delta } = count;
        let before = self.values.get(&key).copied().unwrap_or(0);
        let Some(value) = count.applied_to(before) else {
            // A rejection is recorded too. Otherwise a duplicate could succeed after a restart.
            self.persist(cx, key, 0, Some((origin.clone(), op)));
            return self.send(cx, origin, Message::Empty { op });
        };

        self.values.insert(key, value);
        self.position += 1;
        let position = self.position;
        self.pending.insert(
            position,
            Entry {
                origin: origin.clone(),
                op,
                value,
                stored_by: Vec::new(),
            },
        );

        // Send before persisting: effects after a record wait until it is durable.
        let peers: Vec<NodeId> = cx.peers().cloned().collect();
        for peer in &peers {
            let keep = Message::Keep {
                op: position,
                key,
                delta,
            };
            cx.send(peer, keep.to_message());
        }

        self.persist(cx, key, delta, Some((origin.clone(), op)));
        self.unsynced.insert(self.records_written, position);
    }

    fn persist(&mut self, cx: &mut Cx<'_>, key: u64, delta: i64, origin: Option<(NodeId, u64)>) {
        let record = CounterRecord {
            key,
            number: delta,
            origin,
        };
        cx.persist(record.encode());
        self.records_written += 1;
    }

    /// Records that a node has a change durably, and acknowledges the change once a majority has it.
    fn on_stored(&mut self, cx: &mut Cx<'_>, position: u64, by: NodeId) {
        let Some(entry) = self.pending.get_mut(&position) else {
            return;
        };
        if !entry.stored_by.contains(&by) {
            entry.stored_by.push(by);
        }

        let has_majority = entry.stored_by.len() > cx.nodes().len() / 2;
        if has_majority && let Some(entry) = self.pending.remove(&position) {
            let done = Message::Done {
                op: entry.op,
                value: entry.value,
            };
            self.send(cx, &entry.origin, done);
        }
    }

    /// Counts the leader towards the majority of each change that has become durable on its own disk.
    fn on_durable(&mut self, cx: &mut Cx<'_>, records: u64) {
        while let Some(first) = self.unsynced.first_entry()
            && *first.key() <= records
        {
            let position = first.remove();
            let me = cx.me().clone();
            self.on_stored(cx, position, me);
        }
    }

    /// Answers the client and removes the operation, so that later messages for it are ignored.
    fn finish(&mut self, cx: &mut Cx<'_>, op: u64, outcome: Outcome) {
        if let Some(pending) = self.ops.remove(&op) {
            cx.reply(pending.from, outcome.to_reply(pending.is_unkeyed_add));
        }
    }
}

impl Node for Quorum {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => self.start(cx, &recovered),
            Event::Request { from, request } => self.on_request(cx, from, &request),
            Event::Peer { from, message } => {
                if cx.nodes().contains(&from)
                    && let Some(message) = Message::of_message(&message)
                {
                    self.on_message(cx, &from, message);
                }
            }
            Event::Timer(Timer::Deadline(op)) => {
                // A read changes nothing, so its failure is definite.
                let is_read = self
                    .ops
                    .get(&op)
                    .is_some_and(|pending| pending.count.delta == 0);
                let outcome = if is_read {
                    Outcome::Failed
                } else {
                    Outcome::Unknown
                };
                self.finish(cx, op, outcome);
            }
            Event::Durable { records } => self.on_durable(cx, records),
            Event::Timer(_) | Event::Answer { .. } => {}
        }
    }
}
