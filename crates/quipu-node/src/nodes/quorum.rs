//! `quorum`: counters at a leader, which acknowledges a change once a majority of the nodes has it durably.
//!
//! This is the steady state of Multi-Paxos and Raft. The leader is always the first node and answers reads from its own
//! state. This is linearizable, because there is no other leader.
//!
//! **Left out:** elections, so that a leader in the minority stops all service; and updating followers that were cut
//! off, because nothing is read from followers.

use std::collections::BTreeMap;
use std::time::Duration;

use super::counts::{Count, Outcome};
use super::leader::{LeaderMessage as Message, Seen, decode, encode, first_number};
use super::settings::Settings;
use crate::{Cx, Event, Node, NodeId, Record, ReplyTo, Request, Timer};

/// A node that leads or follows.
#[derive(Debug)]
pub struct Quorum {
    answer_within: Duration,
    values: BTreeMap<u64, i64>,
    /// At the leader: changes that a majority does not have yet, by position.
    pending: BTreeMap<u64, Entry>,
    position: u64,
    applied: Seen,
    /// The number of records written and durable since the start.
    written: u64,
    /// At the leader: the position of each change that is not durable here yet, by the number of its record.
    unsynced: BTreeMap<u64, u64>,
    /// At any node: the operations of its own clients. True for an `add` without a key.
    ops: BTreeMap<u64, (ReplyTo, Count, bool)>,
    started: u64,
}

/// A change that waits for a majority.
#[derive(Debug)]
struct Entry {
    origin: NodeId,
    op: u64,
    value: i64,
    kept_by: Vec<NodeId>,
}

impl Quorum {
    /// Creates a node without operations.
    pub fn new(settings: &Settings) -> Self {
        Self {
            answer_within: settings.answer_within,
            values: BTreeMap::new(),
            pending: BTreeMap::new(),
            position: 0,
            applied: Seen::default(),
            written: 0,
            unsynced: BTreeMap::new(),
            ops: BTreeMap::new(),
            started: 0,
        }
    }

    /// Recovers the changes that the leader has written, also those that it has not acknowledged.
    fn start(&mut self, cx: &mut Cx<'_>, recovered: &[Record]) {
        for (key, delta) in recovered.iter().filter_map(decode) {
            let value = self.values.entry(key).or_default();
            *value = value.saturating_add(delta);
        }
        self.started = first_number(cx, recovered);
        self.position = self.started;
        self.written = 1;
    }

    fn request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        let count = match Count::of_any(request) {
            Ok(count) => count,
            Err(reply) => return cx.reply(from, reply),
        };
        self.started += 1;
        let op = self.started;
        self.ops
            .insert(op, (from, count, matches!(request, Request::Add(_))));
        cx.set_timer(self.answer_within, Timer::Deadline(op));
        let Count { key, delta } = count;
        let leader = cx.nodes()[0].clone();
        let message = if delta == 0 {
            Message::Read { op, key }
        } else {
            Message::Apply { op, key, delta }
        };
        self.tell(cx, &leader, message);
    }

    fn tell(&mut self, cx: &mut Cx<'_>, to: &NodeId, message: Message) {
        if to == cx.me() {
            let me = to.clone();
            self.hear(cx, &me, message);
        } else {
            cx.send(to, message.to_message());
        }
    }

    fn hear(&mut self, cx: &mut Cx<'_>, from: &NodeId, message: Message) {
        let leads = cx.nodes()[0] == *cx.me();
        match message {
            Message::Read { op, key } if leads => {
                let value = self.values.get(&key).copied().unwrap_or(0);
                self.tell(cx, from, Message::Value { op, value });
            }
            Message::Apply { op, key, delta } if leads && self.applied.is_new(from, op) => {
                self.order(cx, from, op, Count { key, delta });
            }
            Message::Keep { op, key, delta } if !leads => {
                cx.persist(encode(key, delta));
                self.tell(cx, from, Message::Kept { op });
            }
            Message::Kept { op } => self.kept(cx, op, from.clone()),
            Message::Value { op, value } | Message::Done { op, value } => {
                self.end(cx, op, Outcome::Done(value));
            }
            Message::Empty { op } => self.end(cx, op, Outcome::Empty),
            _ => {}
        }
    }

    /// Gives a change its position and sends it to all followers, without waiting for the local disk.
    fn order(&mut self, cx: &mut Cx<'_>, origin: &NodeId, op: u64, count: Count) {
        let Count { key, delta } = count;
        let before = self.values.get(&key).copied().unwrap_or(0);
        let Some(value) = count.applied_to(before) else {
            return self.tell(cx, origin, Message::Empty { op });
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
                kept_by: Vec::new(),
            },
        );
        for peer in cx.peers().cloned().collect::<Vec<_>>() {
            cx.send(
                &peer,
                Message::Keep {
                    op: position,
                    key,
                    delta,
                }
                .to_message(),
            );
        }
        cx.persist(encode(key, delta));
        self.written += 1;
        self.unsynced.insert(self.written, position);
    }

    fn kept(&mut self, cx: &mut Cx<'_>, position: u64, by: NodeId) {
        let Some(entry) = self.pending.get_mut(&position) else {
            return;
        };
        if !entry.kept_by.contains(&by) {
            entry.kept_by.push(by);
        }
        if entry.kept_by.len() > cx.nodes().len() / 2
            && let Some(Entry {
                origin, op, value, ..
            }) = self.pending.remove(&position)
        {
            self.tell(cx, &origin, Message::Done { op, value });
        }
    }

    /// Counts the leader among the nodes that have its durable changes.
    fn synced(&mut self, cx: &mut Cx<'_>, records: u64) {
        while let Some(first) = self
            .unsynced
            .first_entry()
            .filter(|first| *first.key() <= records)
        {
            let (position, me) = (first.remove(), cx.me().clone());
            self.kept(cx, position, me);
        }
    }

    fn end(&mut self, cx: &mut Cx<'_>, op: u64, outcome: Outcome) {
        if let Some((from, _, adds)) = self.ops.remove(&op) {
            cx.reply(from, outcome.to_reply(adds));
        }
    }
}

impl Node for Quorum {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => self.start(cx, &recovered),
            Event::Request { from, request } => self.request(cx, from, &request),
            Event::Peer { from, message } => {
                if let Some(message) =
                    Message::of_message(&message).filter(|_| cx.nodes().contains(&from))
                {
                    self.hear(cx, &from, message);
                }
            }
            Event::Timer(Timer::Deadline(op)) => {
                let reads = self
                    .ops
                    .get(&op)
                    .is_some_and(|(_, count, _)| count.delta == 0);
                self.end(
                    cx,
                    op,
                    if reads {
                        Outcome::Failed
                    } else {
                        Outcome::Unknown
                    },
                );
            }
            Event::Durable { records } => self.synced(cx, records),
            Event::Timer(_) | Event::Answer { .. } => {}
        }
    }
}
