//! Two counters that let a client read its own writes at any node: one delays reads, the other delays writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_node::{
    Cx, ErrorKind, Event, Node, NodeId, PeerMessage, Reply, ReplyTo, Request, Time, Timer, Value,
};

use super::counters::PerNode;
use super::{ROUND, Replica};

/// The longest time that a request is delayed.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);

/// The type of the read that carries a token.
pub(crate) const READ_AFTER: &str = "read_after";

/// Answers an add with a token, which is the node's state. A read with a token waits until this node has at least that
/// state.
#[derive(Default)]
pub(crate) struct TokenCounter {
    counts: PerNode,
    /// The client, the token and the deadline of each delayed read.
    waiting_reads: Vec<(ReplyTo, Value, Time)>,
}

impl TokenCounter {
    fn broadcast(&self, cx: &mut Cx<'_>) {
        let content = self.counts.state();
        for peer in cx.peers().cloned().collect::<Vec<_>>() {
            cx.send(
                &peer,
                PeerMessage::Custom {
                    content: content.clone(),
                },
            );
        }
    }

    fn request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: Request) {
        match request {
            Request::Add(delta) => {
                self.counts.request(Request::Add(delta));
                let token = self.counts.state();
                cx.reply(
                    from,
                    Reply::Custom {
                        kind: "add_ok".into(),
                        fields: token,
                    },
                );
                self.broadcast(cx);
            }
            Request::Custom { kind, fields } if &*kind == READ_AFTER => {
                self.waiting_reads.push((from, fields, cx.now() + TIMEOUT));
                cx.set_timer(TIMEOUT, Timer::Deadline(0));
            }
            other => {
                let reply = self.counts.request(other);
                cx.reply(from, reply);
            }
        }
    }

    /// Answers the reads whose writes are known here, and refuses those that have waited too long.
    fn serve_waiting_reads(&mut self, cx: &mut Cx<'_>) {
        for (from, token, deadline) in std::mem::take(&mut self.waiting_reads) {
            if self.counts.includes(&token) {
                let reply = self.counts.request(Request::Read);
                cx.reply(from, reply);
            } else if cx.now() >= deadline {
                let text = "this node has not received your last write yet";
                cx.reply(from, Reply::error(ErrorKind::TemporarilyUnavailable, text));
            } else {
                self.waiting_reads.push((from, token, deadline));
            }
        }
    }
}

impl Node for TokenCounter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => {
                self.counts.start(cx.me().as_str());
                cx.set_timer(ROUND, Timer::Round(0));
            }
            Event::Timer(timer @ Timer::Round(_)) => {
                self.broadcast(cx);
                cx.set_timer(ROUND, timer);
            }
            Event::Request { from, request } => self.request(cx, from, request),
            Event::Peer {
                message: PeerMessage::Custom { content },
                ..
            } => self.counts.merge(&content),
            _ => {}
        }
        self.serve_waiting_reads(cx);
    }
}

/// Acknowledges an add once every peer has confirmed it, or replies with an indefinite error after [`TIMEOUT`]. Peers
/// are asked only once. Answers a read at once.
#[derive(Default)]
pub(crate) struct Synchronous {
    counts: PerNode,
    /// The number of the latest add, counted from 1.
    number: u64,
    /// Open adds by number: the client, and the nodes that have not acknowledged.
    pending: BTreeMap<u64, (ReplyTo, BTreeSet<NodeId>)>,
}

impl Synchronous {
    /// Sends the state to all peers, which acknowledge the add `number`. A periodic round passes 0 and gets no answer.
    fn broadcast(&self, cx: &mut Cx<'_>, number: u64) {
        let content = Value::map([
            ("counts", self.counts.state()),
            ("number", Value::from(number)),
        ]);
        for peer in cx.peers().cloned().collect::<Vec<_>>() {
            cx.send(
                &peer,
                PeerMessage::Custom {
                    content: content.clone(),
                },
            );
        }
    }

    fn add(&mut self, cx: &mut Cx<'_>, from: ReplyTo, delta: i64) {
        self.counts.request(Request::Add(delta));
        self.number += 1;
        self.pending
            .insert(self.number, (from, cx.peers().cloned().collect()));
        self.broadcast(cx, self.number);
        cx.set_timer(TIMEOUT, Timer::Deadline(self.number));
    }

    /// Handles a peer's state (`counts` and `number`) or its acknowledgement of an add (`has`).
    fn on_message(&mut self, cx: &mut Cx<'_>, from: &NodeId, content: &Value) {
        if let Some(counts) = content.get("counts") {
            self.counts.merge(counts);
            if let Some(number) = content
                .get("number")
                .filter(|number| number.as_int() > Some(0))
            {
                let content = Value::map([("has", number.clone())]);
                cx.send(from, PeerMessage::Custom { content });
            }
        }

        let number = content
            .get("has")
            .and_then(Value::as_int)
            .and_then(|number| u64::try_from(number).ok());
        if let Some(number) = number
            && let Some((_, missing)) = self.pending.get_mut(&number)
        {
            missing.remove(from);
            if missing.is_empty()
                && let Some((client, _)) = self.pending.remove(&number)
            {
                cx.reply(client, Reply::AddOk);
            }
        }
    }
}

impl Node for Synchronous {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { .. } => {
                self.counts.start(cx.me().as_str());
                cx.set_timer(ROUND, Timer::Round(0));
            }
            Event::Timer(timer @ Timer::Round(_)) => {
                self.broadcast(cx, 0);
                cx.set_timer(ROUND, timer);
            }
            Event::Timer(Timer::Deadline(number)) => {
                if let Some((client, _)) = self.pending.remove(&number) {
                    cx.reply(
                        client,
                        Reply::error(ErrorKind::Timeout, "not every node has the add yet"),
                    );
                }
            }
            Event::Request {
                from,
                request: Request::Add(delta),
            } => self.add(cx, from, delta),
            Event::Request { from, request } => {
                let reply = self.counts.request(request);
                cx.reply(from, reply);
            }
            Event::Peer {
                from,
                message: PeerMessage::Custom { content },
            } => self.on_message(cx, &from, &content),
            _ => {}
        }
    }
}
