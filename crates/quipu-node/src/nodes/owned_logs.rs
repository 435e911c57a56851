//! `owned-kafka`: logs with one owner each. Only the owner appends, so offsets need no agreement between nodes.
//!
//! A node forwards a client's message to the owner of its log. The owner appends it, and the log spreads to all nodes
//! by gossip. The forwarding node replies to the client when the message appears in its own copy of the log, so the
//! owner sends no answer. Polls are answered from the node's own copy, without any message.
//!
//! *Partitions.* A node that cannot reach an owner cannot send to its logs, but can still poll them.
//!
//! *Crashes.* While an owner is down, nobody can send to its logs, and clients wait for their timeout. An owner writes
//! each message to its disk before anyone else sees it. Committed offsets stay in the memory of the node that a client
//! asked. The protocol lets a node forget them; clients then read messages again.
//!
//! `replicated-kafka` also writes committed offsets to the disk and gossips them. The highest offset of a log wins.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use quipu_crdt::GSet;

use super::replica::{Records, Replica};
use super::settings::Settings;
use crate::{
    Cx, ErrorKind, Event, LogMessages, LogOffsets, LogReply, LogRequest, Node, NodeId, PeerMessage,
    Reply, ReplyTo, Request, Timer, Value,
};

/// The time after which a message is sent to the owner again.
const RESEND_AFTER: Duration = Duration::from_secs(1);

/// The node with one owner per log.
#[derive(Debug)]
pub struct OwnedLogs {
    settings: Settings,
    /// All messages that this node knows; see [`Entry`].
    entries: Replica<GSet<Value>>,
    /// The same messages by log and offset.
    logs: BTreeMap<Arc<str>, BTreeMap<u64, Value>>,
    /// The offsets of the messages by [`Entry::id`], to detect duplicates.
    offsets_by_id: BTreeMap<(u64, u64), u64>,
    committed: LogOffsets,
    /// True if commits are entries too, each a pair of log and offset.
    shares_commits: bool,
    /// The client, log and message of each send that is not in its log yet, by sequence number.
    waiting: BTreeMap<u64, (ReplyTo, Arc<str>, Value)>,
    /// The number of messages that clients have sent to this incarnation. It is the sequence number of the latest one.
    count: u64,
}

/// A message in a log.
struct Entry {
    key: Arc<str>,
    offset: u64,
    message: Value,
    /// The boot number of the node that the client asked, and the sequence number of the message there.
    id: (u64, u64),
}

impl OwnedLogs {
    /// Creates a node without messages.
    pub fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.clone(),
            entries: Replica::new(settings, Records::Own),
            logs: BTreeMap::new(),
            offsets_by_id: BTreeMap::new(),
            committed: LogOffsets::new(),
            shares_commits: false,
            waiting: BTreeMap::new(),
            count: 0,
        }
    }

    /// Creates a node without messages that replicates committed offsets too.
    pub fn sharing_commits(settings: &Settings) -> Self {
        Self {
            shares_commits: true,
            ..Self::new(settings)
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: LogRequest) {
        let reply = match request {
            LogRequest::Send { key, message } => {
                self.count += 1;
                self.waiting.insert(self.count, (from, key, message));
                return self.forward(cx, self.count);
            }
            LogRequest::Poll(offsets) => LogReply::Polled(self.poll(offsets)),
            LogRequest::CommitOffsets(offsets) => {
                for (key, offset) in offsets {
                    if self.raise_committed(Arc::clone(&key), offset) && self.shares_commits {
                        let entry = Value::List([Value::Text(key), offset.into()].into());
                        let Ok(_) = self
                            .entries
                            .change(cx, |entries, _| Ok::<_, Infallible>(entries.add(entry)));
                    }
                }
                LogReply::OffsetsCommitted
            }
            LogRequest::ListCommittedOffsets(keys) => {
                let offset = |key: &Arc<str>| Some((Arc::clone(key), *self.committed.get(key)?));
                LogReply::CommittedOffsets(keys.iter().filter_map(offset).collect())
            }
        };
        cx.reply(from, Reply::Log(reply));
    }

    /// Raises the committed offset of a log. Returns false if it was at least as high already.
    fn raise_committed(&mut self, key: Arc<str>, offset: u64) -> bool {
        let is_higher = self
            .committed
            .get(&key)
            .is_none_or(|committed| *committed < offset);
        if is_higher {
            self.committed.insert(key, offset);
        }
        is_higher
    }

    /// Returns the consecutive messages from each offset on. It stops at a gap, because gossip may deliver later
    /// messages first.
    fn poll(&self, offsets: LogOffsets) -> LogMessages {
        let mut polled = LogMessages::new();
        for (key, from) in offsets {
            let Some(log) = self.logs.get(&key) else {
                continue;
            };

            let mut messages = Vec::new();
            for (offset, message) in log.range(from..) {
                let is_next = *offset - from == messages.len() as u64;
                if !is_next {
                    break;
                }
                messages.push((*offset, message.clone()));
            }

            if !messages.is_empty() {
                polled.insert(key, messages);
            }
        }
        polled
    }

    /// Sends the waiting message number `count` to the owner of its log and schedules a resend, or appends it if this
    /// node is the owner. Answers with a timeout instead if the request has no time left.
    fn forward(&mut self, cx: &mut Cx<'_>, count: u64) {
        let Some((from, key, content)) = self.waiting.get(&count) else {
            return;
        };
        if cx.now() >= self.settings.give_up_at(from.deadline) {
            if let Some((from, ..)) = self.waiting.remove(&count) {
                cx.reply(
                    from,
                    Reply::error(ErrorKind::Timeout, "the owner of the log did not answer"),
                );
            }
            return;
        }

        let key = Arc::clone(key);
        let content = content.clone();
        let boot = cx.boot();
        let owner = owner(cx.nodes(), &key).clone();
        if owner == *cx.me() {
            self.append(cx, key, content, (boot, count));
        } else {
            cx.send(
                &owner,
                PeerMessage::LogMessage {
                    boot,
                    count,
                    key,
                    content,
                },
            );
        }

        // A local append has answered the client already.
        if self.waiting.contains_key(&count) {
            cx.set_timer(RESEND_AFTER, Timer::Deadline(count));
        }
    }

    /// Appends a message to a log, persists it, and answers its client if that waits here. Does nothing if the message
    /// is a duplicate or this node is not the owner.
    fn append(&mut self, cx: &mut Cx<'_>, key: Arc<str>, message: Value, id: (u64, u64)) {
        if self.offsets_by_id.contains_key(&id) || owner(cx.nodes(), &key) != cx.me() {
            return;
        }

        let last = self.logs.get(&key).and_then(|log| log.last_key_value());
        let offset = last.map_or(0, |(last, _)| last.saturating_add(1));

        let entry = Entry {
            key,
            offset,
            message,
            id,
        }
        .into_value();
        let Ok(delta) = self
            .entries
            .change(cx, |entries, _| Ok::<_, Infallible>(entries.add(entry)));
        self.apply_delta(cx, &delta);
    }

    /// Applies new commits, sorts new messages into their logs, and answers the clients that have sent them.
    fn apply_delta(&mut self, cx: &mut Cx<'_>, delta: &GSet<Value>) {
        for entry in delta {
            if let Some([Value::Text(key), offset]) = entry.as_list()
                && let Some(offset) = offset
                    .as_int()
                    .and_then(|offset| u64::try_from(offset).ok())
            {
                self.raise_committed(Arc::clone(key), offset);
            }
        }

        for entry in delta.iter().filter_map(Entry::from_value) {
            let Entry {
                key,
                offset,
                message,
                id,
            } = entry;
            self.logs.entry(key).or_default().insert(offset, message);
            self.offsets_by_id.insert(id, offset);

            let (boot, count) = id;
            if boot == cx.boot()
                && let Some((from, ..)) = self.waiting.remove(&count)
            {
                cx.reply(from, Reply::Log(LogReply::Sent(offset)));
            }
        }
    }
}

impl Node for OwnedLogs {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request {
                from,
                request: Request::Log(request),
            } => self.on_request(cx, from, request),
            Event::Request { from, request } => cx.reply(from, Reply::not_served(&request)),
            Event::Peer {
                message:
                    PeerMessage::LogMessage {
                        boot,
                        count,
                        key,
                        content,
                    },
                ..
            } => {
                self.append(cx, key, content, (boot, count));
            }
            Event::Peer { from, message } => {
                if let Some(delta) = self.entries.on_peer_message(cx, &from, message) {
                    self.apply_delta(cx, &delta);
                }
            }
            Event::Timer(Timer::Deadline(count)) => self.forward(cx, count),
            Event::Start { .. } => {
                self.entries.step(cx, event);
                let recovered = self.entries.state().clone();
                self.apply_delta(cx, &recovered);
            }
            other => self.entries.step(cx, other),
        }
        self.entries.end_step(cx);
    }
}

/// Returns the owner of a log, chosen by a hash of its key.
fn owner<'a>(nodes: &'a [NodeId], key: &str) -> &'a NodeId {
    // With `usize`, WebAssembly would choose other owners than a 64-bit machine.
    let hash = key.bytes().fold(0_u64, |hash, byte| {
        hash.wrapping_mul(31).wrapping_add(byte.into())
    });
    let index = hash % nodes.len() as u64;
    &nodes[usize::try_from(index).expect("an index is below the length")]
}

impl Entry {
    fn into_value(self) -> Value {
        let Self {
            key,
            offset,
            message,
            id,
        } = self;
        Value::List(
            [
                Value::Text(key),
                offset.into(),
                message,
                id.0.into(),
                id.1.into(),
            ]
            .into(),
        )
    }

    /// Reads an entry. Returns `None` if [`Entry::into_value`] did not create it.
    fn from_value(value: &Value) -> Option<Self> {
        let Value::List(parts) = value else {
            return None;
        };
        let [Value::Text(key), offset, message, boot, count] = &**parts else {
            return None;
        };

        let number = |value: &Value| u64::try_from(value.as_int()?).ok();
        let id = (number(boot)?, number(count)?);
        Some(Self {
            key: Arc::clone(key),
            offset: number(offset)?,
            message: message.clone(),
            id,
        })
    }
}
