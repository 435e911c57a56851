//! `leader` and its variants: one node stores the counters, and the other nodes forward requests to it.
//!
//! The first node of the cluster is the leader. The variants differ in the protocol by which a node performs an add at
//! the leader. The leader serves its own clients with the same protocol, without the network.

mod messages;
mod records;
mod store;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub use messages::LeaderMessage;
pub(super) use records::{CounterRecord, Deduplicator};

use store::LeaderStore;

use super::counts::{Count, Outcome};
use crate::nodes::settings::Settings;
use crate::{Cx, Event, Node, NodeId, Record, ReplyTo, Request, Time, Timer};

/// The protocol by which a node performs an add at the leader.
#[doc(alias = "Protocol")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Conversation {
    /// Ask the leader to add. One round trip, and no contention.
    Add,
    /// Read, compute, compare-and-swap. After a rejection, back off and start again.
    Swap,
    /// Lock and read, compute, then *commit*: write and unlock in one message.
    Lock,
    /// Read, compute, write. Loses updates.
    Write,
}

/// The settings of [`Leader`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaderSettings {
    /// The protocol of an add. Default: [`Conversation::Add`].
    pub conversation: Conversation,
    /// The time between reading a value and writing the new one. Default: 1 ms.
    pub compute: Duration,
    /// The longest time for which a lock may be held. Default: 2 s.
    pub lease: Duration,
    /// True if the leader refuses the write of a holder whose lease has ended. Default: true.
    pub fencing: bool,
    /// The upper bound of the random back-off after the first rejection. It doubles with each further rejection.
    /// Default: 10 ms.
    pub backoff: Duration,
    /// The limit up to which `backoff` doubles. Default: 160 ms.
    pub backoff_at_most: Duration,
    /// The timeout of an operation. Default: 4 s.
    pub answer_within: Duration,
}

impl Default for LeaderSettings {
    fn default() -> Self {
        Self::new(Conversation::Add, &Settings::default())
    }
}

impl LeaderSettings {
    /// Creates the settings for a protocol. The lease, fencing and timeout come from `settings`.
    pub fn new(conversation: Conversation, settings: &Settings) -> Self {
        Self {
            conversation,
            compute: Duration::from_millis(1),
            lease: settings.lease,
            fencing: settings.fencing,
            backoff: Duration::from_millis(10),
            backoff_at_most: Duration::from_millis(160),
            answer_within: settings.answer_within,
        }
    }
}

/// A node of a cluster whose first node keeps the counters.
///
/// A node that cannot reach the leader cannot serve any request. If the answer to a change is lost, its outcome is
/// unknown.
///
/// *Restart.* The leader's values are durable. Each node also records every start, and numbers its operations and
/// tokens above those of its earlier incarnations. A late answer to an earlier incarnation therefore has no effect.
/// Without a disk, a killed leader loses everything.
///
/// *Duplicates.* Each attempt of an operation has its own number, and the leader decides each number once, also across
/// its restarts. It remembers each node's last 256 numbers, and treats older ones as duplicates.
#[derive(Debug)]
pub struct Leader {
    settings: LeaderSettings,
    store: LeaderStore,
    ops: BTreeMap<u64, Op>,
    /// The number of the most recent operation.
    last_op: u64,
    /// Messages between the leader and itself that are not processed yet.
    loopback: VecDeque<LeaderMessage>,
}

/// A pending operation.
#[derive(Debug)]
struct Op {
    from: ReplyTo,
    /// The key and the delta. A delta of 0 is a read.
    count: Count,
    /// True for an `add` without a key, whose reply carries no value.
    is_unkeyed_add: bool,
    /// The number of rejections so far. The back-off doubles with each.
    rejections: u32,
    give_up_at: Time,
    stage: Stage,
}

/// The state of a pending operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Waiting for the value or for the lock.
    AwaitingValue,
    /// Computing the new value from `value`. `token` is the lock's fencing token, or else the leader's epoch.
    Computing { value: i64, token: u64 },
    /// Waiting for the end of a back-off.
    BackingOff,
    /// Waiting for the answer to a request that may change the counter.
    AwaitingResult,
}

impl Leader {
    /// Creates a node without operations.
    pub fn new(settings: LeaderSettings) -> Self {
        let store = LeaderStore::new(settings.lease, settings.fencing);
        Self {
            settings,
            store,
            ops: BTreeMap::new(),
            last_op: 0,
            loopback: VecDeque::new(),
        }
    }

    fn start(&mut self, cx: &mut Cx<'_>, recovered: &[Record]) {
        self.last_op = record_start(cx, recovered);
        self.store.start(recovered, self.last_op);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        let count = match Count::of_any(request) {
            Ok(count) => count,
            Err(reply) => return cx.reply(from, reply),
        };

        self.last_op += 1;
        let is_unkeyed_add = matches!(request, Request::Add(_));
        self.ops.insert(
            self.last_op,
            Op {
                from,
                count,
                is_unkeyed_add,
                rejections: 0,
                give_up_at: cx.now() + self.settings.answer_within,
                stage: Stage::AwaitingValue,
            },
        );

        cx.set_timer(self.settings.answer_within, Timer::Deadline(self.last_op));
        self.start_attempt(cx, self.last_op);
    }

    /// Starts an operation, or restarts it after a rejection, by sending its first message.
    fn start_attempt(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(operation) = self.ops.get_mut(&op) else {
            return;
        };
        operation.stage = Stage::AwaitingValue;

        let Count { key, delta } = operation.count;
        let message = match self.settings.conversation {
            _ if delta == 0 => LeaderMessage::Read { op, key },
            Conversation::Write | Conversation::Swap => LeaderMessage::Read { op, key },
            Conversation::Lock => LeaderMessage::Lock { op, key },
            Conversation::Add => {
                operation.stage = Stage::AwaitingResult;
                LeaderMessage::Apply { op, key, delta }
            }
        };
        self.send_to_leader(cx, message);
    }

    fn send_to_leader(&mut self, cx: &mut Cx<'_>, message: LeaderMessage) {
        let leader = cx.nodes()[0].clone();
        self.send(cx, &leader, message);
    }

    /// Sends a message. A message to this node itself is queued until the end of the step.
    fn send(&mut self, cx: &mut Cx<'_>, to: &NodeId, message: LeaderMessage) {
        if to == cx.me() {
            self.loopback.push_back(message);
        } else {
            cx.send(to, message.to_message());
        }
    }

    /// Handles an answer from the leader or, if this node is the leader, a request to it.
    fn on_message(&mut self, cx: &mut Cx<'_>, from: &NodeId, message: LeaderMessage) {
        match message {
            LeaderMessage::Value { op, value } => self.on_value(cx, op, value, 0),
            LeaderMessage::ValueInEpoch { op, epoch, value } => self.on_value(cx, op, value, epoch),
            // If the operation has timed out, its `Leave` is already on the way and will release the lock.
            LeaderMessage::Granted { op, token, value } => self.on_value(cx, op, value, token),
            LeaderMessage::Done { op, value } => self.finish(cx, op, Outcome::Done(value)),
            LeaderMessage::Empty { op } => self.finish(cx, op, Outcome::OutOfRange),
            LeaderMessage::Refused { op } => self.on_rejection(cx, op),
            to_leader if cx.nodes()[0] == *cx.me() => {
                for (to, answer) in self.store.on_message(cx, from, to_leader) {
                    self.send(cx, &to, answer);
                }
            }
            _ => {}
        }
    }

    /// Handles the value that an operation has read. `token` is the lock's fencing token, or else the leader's epoch.
    fn on_value(&mut self, cx: &mut Cx<'_>, op: u64, value: i64, token: u64) {
        let Some(operation) = self.ops.get_mut(&op) else {
            return;
        };
        if operation.stage != Stage::AwaitingValue {
            return;
        }

        if operation.count.delta == 0 {
            return self.finish(cx, op, Outcome::Done(value));
        }

        operation.stage = Stage::Computing { value, token };
        cx.set_timer(self.settings.compute, Timer::Retry(op));
    }

    /// Sends the change once the computing time is over, or starts a new attempt after a back-off.
    fn resume(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(operation) = self.ops.get_mut(&op) else {
            return;
        };
        let (from, token) = match operation.stage {
            Stage::Computing { value, token } => (value, token),
            Stage::BackingOff => return self.start_attempt(cx, op),
            Stage::AwaitingValue | Stage::AwaitingResult => return,
        };

        let key = operation.count.key;
        let Some(to) = operation.count.applied_to(from) else {
            if self.settings.conversation == Conversation::Lock {
                self.send_to_leader(cx, LeaderMessage::Leave { op, key });
            }
            return self.finish(cx, op, Outcome::OutOfRange);
        };

        operation.stage = Stage::AwaitingResult;
        let message = match self.settings.conversation {
            Conversation::Swap if token == 0 => LeaderMessage::Swap { op, key, from, to },
            Conversation::Swap => LeaderMessage::SwapInEpoch {
                op,
                epoch: token,
                key,
                from,
                to,
            },
            Conversation::Lock => LeaderMessage::Commit {
                op,
                key,
                token,
                value: to,
            },
            Conversation::Write | Conversation::Add => LeaderMessage::Write { op, key, value: to },
        };
        self.send_to_leader(cx, message);
    }

    /// Backs off after the leader has refused a change.
    fn on_rejection(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(operation) = self.ops.get_mut(&op) else {
            return;
        };
        if operation.stage != Stage::AwaitingResult {
            return;
        }

        operation.stage = Stage::BackingOff;
        let max_backoff = self
            .settings
            .backoff
            .saturating_mul(1 << operation.rejections.min(16));
        operation.rejections += 1;

        // Full jitter: uniform between zero and the capped maximum. `uniform` takes the mean.
        let pause = cx
            .rng()
            .uniform(max_backoff.min(self.settings.backoff_at_most) / 2);

        // The next attempt has a new number, so late messages about this one do not affect it.
        self.last_op += 1;
        cx.set_timer(
            operation.give_up_at.since(cx.now()),
            Timer::Deadline(self.last_op),
        );
        cx.set_timer(pause, Timer::Retry(self.last_op));
        if let Some(operation) = self.ops.remove(&op) {
            self.ops.insert(self.last_op, operation);
        }
    }

    /// Answers the client and removes the operation, so that later messages for it are ignored.
    fn finish(&mut self, cx: &mut Cx<'_>, op: u64, outcome: Outcome) {
        if let Some(Op {
            from,
            is_unkeyed_add,
            ..
        }) = self.ops.remove(&op)
        {
            cx.reply(from, outcome.to_reply(is_unkeyed_add));
        }
    }

    /// Times out an operation. If its change was already sent, the outcome is unknown.
    fn give_up(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(operation) = self.ops.get(&op) else {
            return;
        };
        let Count { key, delta } = operation.count;
        let stage = operation.stage;

        // Release the lock, or leave its queue.
        if self.settings.conversation == Conversation::Lock
            && delta != 0
            && stage != Stage::AwaitingResult
        {
            self.send_to_leader(cx, LeaderMessage::Leave { op, key });
        }

        let outcome = if stage == Stage::AwaitingResult {
            Outcome::Unknown
        } else {
            Outcome::Failed
        };
        self.finish(cx, op, outcome);
    }
}

impl Node for Leader {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => self.start(cx, &recovered),
            Event::Request { from, request } => self.on_request(cx, from, &request),
            Event::Peer { from, message } => {
                if cx.nodes().contains(&from)
                    && let Some(message) = LeaderMessage::of_message(&message)
                {
                    self.on_message(cx, &from, message);
                }
            }
            Event::Timer(Timer::Retry(op)) => self.resume(cx, op),
            Event::Timer(Timer::Deadline(op)) => self.give_up(cx, op),
            // The store sets this timer for the lease of each lock that it grants.
            Event::Timer(Timer::Round(token)) => {
                for (to, answer) in self.store.on_lease_end(cx, token) {
                    self.send(cx, &to, answer);
                }
            }
            Event::Timer(_) | Event::Answer { .. } | Event::Durable { .. } => {}
        }

        let me = cx.me().clone();
        while let Some(message) = self.loopback.pop_front() {
            self.on_message(cx, &me, message);
        }
    }
}

/// Persists an empty record to mark this start, and returns the base of this incarnation's operation numbers. The upper
/// 32 bits count the earlier starts, so each incarnation has its own range.
pub(super) fn record_start(cx: &mut Cx<'_>, recovered: &[Record]) -> u64 {
    cx.persist(Record(Vec::new()));

    let earlier_starts = recovered
        .iter()
        .filter(|record| record.0.is_empty())
        .count();
    (earlier_starts as u64) << 32
}
