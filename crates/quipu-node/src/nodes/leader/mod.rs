//! `leader` and its variants: counters at one node, which the others ask.
//!
//! The first node of the cluster is the leader. The variants differ in the conversation between an add and the leader.
//! The leader has the same conversation with itself, without the network.

mod home;
mod messages;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub(super) use home::{Seen, decode, encode};
pub use messages::LeaderMessage;

use home::Home;

use super::counts::{Count, Outcome};
use super::settings::Settings;
use crate::{Cx, Event, Node, NodeId, Record, ReplyTo, Request, Timer};

/// The conversation of an add with the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Conversation {
    /// Ask the leader to add. One round trip, and no contention.
    Add,
    /// Read, compute, compare-and-swap. After a refusal, back off and start again.
    Swap,
    /// Lock and read, compute, write and unlock.
    Lock,
    /// Read, compute, write. Loses updates.
    Write,
}

/// The settings of [`Leader`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaderSettings {
    /// The conversation of an add. Default: [`Conversation::Add`].
    pub conversation: Conversation,
    /// The time between reading a value and writing the new one. Default: 1 ms.
    pub compute: Duration,
    /// The longest time for which a lock may be held. Default: 2 s.
    pub lease: Duration,
    /// True if the leader refuses the write of a holder whose lease has ended. Default: true.
    pub fencing: bool,
    /// The span from which the pause after the first refusal is drawn. It doubles with each further one. Default: 10 ms.
    pub backoff: Duration,
    /// The longest such span. Default: 160 ms.
    pub backoff_at_most: Duration,
    /// The time after which an operation is given up. Default: 4 s.
    pub answer_within: Duration,
}

impl Default for LeaderSettings {
    fn default() -> Self {
        Self::new(Conversation::Add, &Settings::default())
    }
}

impl LeaderSettings {
    /// The settings of a conversation, as far as they are among those of all nodes.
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
/// A node that cannot reach the leader serves nobody. If the answer to a change is lost, its outcome is unknown.
///
/// *Restart.* The leader's values are durable. Every start is a record too, and the numbers of operations and tokens go
/// on after it, so that an answer to an earlier life of a node has no effect. Without a disk, a killed leader loses
/// everything.
#[derive(Debug)]
pub struct Leader {
    settings: LeaderSettings,
    home: Home,
    ops: BTreeMap<u64, Op>,
    started: u64,
    /// Messages between the leader and itself that are not processed yet.
    own: VecDeque<LeaderMessage>,
}

/// A pending operation.
#[derive(Debug)]
struct Op {
    from: ReplyTo,
    count: Count,
    adds: bool,
    refusals: u32,
    stage: Stage,
}

/// The event that an operation waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The value, or the lock.
    Asked,
    /// Its own computation on this value, under this token if locked.
    Computing { value: i64, token: u64 },
    /// The end of a back-off.
    BackingOff,
    /// The answer to a request that may change something.
    Sent,
}

impl Leader {
    /// Creates a node without operations.
    pub fn new(settings: LeaderSettings) -> Self {
        let home = Home::new(settings.lease, settings.fencing);
        Self {
            settings,
            home,
            ops: BTreeMap::new(),
            started: 0,
            own: VecDeque::new(),
        }
    }

    fn start(&mut self, cx: &mut Cx<'_>, recovered: &[Record]) {
        self.started = first_number(cx, recovered);
        self.home.start(recovered, self.started);
    }

    fn request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        let count = match Count::of_any(request) {
            Ok(count) => count,
            Err(reply) => return cx.reply(from, reply),
        };
        self.started += 1;
        let adds = matches!(request, Request::Add(_));
        self.ops.insert(
            self.started,
            Op {
                from,
                count,
                adds,
                refusals: 0,
                stage: Stage::Asked,
            },
        );
        cx.set_timer(self.settings.answer_within, Timer::Deadline(self.started));
        self.begin(cx, self.started);
    }

    /// Sends the first message of an operation, or the first message again after a refusal.
    fn begin(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(open) = self.ops.get_mut(&op) else {
            return;
        };
        open.stage = Stage::Asked;
        let Count { key, delta } = open.count;
        let message = match self.settings.conversation {
            _ if delta == 0 => LeaderMessage::Read { op, key },
            Conversation::Write | Conversation::Swap => LeaderMessage::Read { op, key },
            Conversation::Lock => LeaderMessage::Lock { op, key },
            Conversation::Add => {
                open.stage = Stage::Sent;
                LeaderMessage::Apply { op, key, delta }
            }
        };
        self.tell_leader(cx, message);
    }

    fn tell_leader(&mut self, cx: &mut Cx<'_>, message: LeaderMessage) {
        let leader = cx.nodes()[0].clone();
        self.tell(cx, &leader, message);
    }

    fn tell(&mut self, cx: &mut Cx<'_>, to: &NodeId, message: LeaderMessage) {
        if to == cx.me() {
            self.own.push_back(message);
        } else {
            cx.send(to, message.to_message());
        }
    }

    /// Processes a message to the leader if this is the leader, or an answer from it.
    fn hear(&mut self, cx: &mut Cx<'_>, from: &NodeId, message: LeaderMessage) {
        match message {
            LeaderMessage::Value { op, value } => self.on_value(cx, op, value, 0),
            // If the operation was given up, the leader learns this from a message that crossed this one.
            LeaderMessage::Granted { op, token, value } => self.on_value(cx, op, value, token),
            LeaderMessage::Done { op, value } => self.end(cx, op, Outcome::Done(value)),
            LeaderMessage::Empty { op } => self.end(cx, op, Outcome::Empty),
            LeaderMessage::Refused { op } => self.on_refusal(cx, op),
            to_leader if cx.nodes()[0] == *cx.me() => {
                for (to, answer) in self.home.hear(cx, from, to_leader) {
                    self.tell(cx, &to, answer);
                }
            }
            _ => {}
        }
    }

    fn on_value(&mut self, cx: &mut Cx<'_>, op: u64, value: i64, token: u64) {
        let Some(open) = self
            .ops
            .get_mut(&op)
            .filter(|open| open.stage == Stage::Asked)
        else {
            return;
        };
        if open.count.delta == 0 {
            return self.end(cx, op, Outcome::Done(value));
        }
        open.stage = Stage::Computing { value, token };
        cx.set_timer(self.settings.compute, Timer::Retry(op));
    }

    /// Continues after the computation or the back-off.
    fn go_on(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(open) = self.ops.get_mut(&op) else {
            return;
        };
        let Stage::Computing { value: from, token } = open.stage else {
            if open.stage == Stage::BackingOff {
                self.begin(cx, op);
            }
            return;
        };
        let key = open.count.key;
        let Some(to) = open.count.applied_to(from) else {
            if self.settings.conversation == Conversation::Lock {
                self.tell_leader(cx, LeaderMessage::Leave { op, key });
            }
            return self.end(cx, op, Outcome::Empty);
        };
        open.stage = Stage::Sent;
        let message = match self.settings.conversation {
            Conversation::Swap => LeaderMessage::Swap { op, key, from, to },
            Conversation::Lock => LeaderMessage::Commit {
                op,
                key,
                token,
                value: to,
            },
            Conversation::Write | Conversation::Add => LeaderMessage::Write { op, key, value: to },
        };
        self.tell_leader(cx, message);
    }

    fn on_refusal(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(open) = self
            .ops
            .get_mut(&op)
            .filter(|open| open.stage == Stage::Sent)
        else {
            return;
        };
        open.stage = Stage::BackingOff;
        let span = self
            .settings
            .backoff
            .saturating_mul(1 << open.refusals.min(16));
        open.refusals += 1;
        // Drawn evenly between zero and the whole span: full jitter.
        let pause = cx
            .rng()
            .uniform(span.min(self.settings.backoff_at_most) / 2);
        cx.set_timer(pause, Timer::Retry(op));
    }

    /// Answers the client. Later messages for this operation find no operation.
    fn end(&mut self, cx: &mut Cx<'_>, op: u64, outcome: Outcome) {
        if let Some(Op { from, adds, .. }) = self.ops.remove(&op) {
            cx.reply(from, outcome.to_reply(adds));
        }
    }

    /// Gives up an operation. A change without an answer may still be carried out.
    fn give_up(&mut self, cx: &mut Cx<'_>, op: u64) {
        let Some(open) = self.ops.get(&op) else {
            return;
        };
        let (Count { key, delta }, stage) = (open.count, open.stage);
        if self.settings.conversation == Conversation::Lock && delta != 0 && stage != Stage::Sent {
            self.tell_leader(cx, LeaderMessage::Leave { op, key });
        }
        self.end(
            cx,
            op,
            if stage == Stage::Sent {
                Outcome::Unknown
            } else {
                Outcome::Failed
            },
        );
    }
}

impl Node for Leader {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => self.start(cx, &recovered),
            Event::Request { from, request } => self.request(cx, from, &request),
            Event::Peer { from, message } => {
                if let Some(message) =
                    LeaderMessage::of_message(&message).filter(|_| cx.nodes().contains(&from))
                {
                    self.hear(cx, &from, message);
                }
            }
            Event::Timer(Timer::Retry(op)) => self.go_on(cx, op),
            Event::Timer(Timer::Deadline(op)) => self.give_up(cx, op),
            Event::Timer(Timer::Round(token)) => {
                for (to, answer) in self.home.lease_ended(cx, token) {
                    self.tell(cx, &to, answer);
                }
            }
            Event::Timer(_) | Event::Answer { .. } | Event::Durable { .. } => {}
        }
        let me = cx.me().clone();
        while let Some(message) = self.own.pop_front() {
            self.hear(cx, &me, message);
        }
    }
}

/// The number after which a node numbers its operations. Each life has its own range, because each start is a record.
pub(super) fn first_number(cx: &mut Cx<'_>, recovered: &[Record]) -> u64 {
    cx.persist(Record(Vec::new()));
    let lives = recovered
        .iter()
        .filter(|record| record.0.is_empty())
        .count();
    (lives as u64) << 32
}
