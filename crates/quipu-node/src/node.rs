//! The contract between a node and its runtime: events, effects and guarantees.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::kv::{Answer, KvError, KvRequest, Service};
use crate::message::{PeerMessage, Reply, Request};
use crate::rng::Rng;
use crate::time::Time;

/// A state machine that takes an event and returns ordered effects.
///
/// # Guarantees of the runtime
/// - [`Event::Start`] comes first and once. A crash drops the node. The restarted node is a new value that gets its own
///   `Start`, with the durable records and a new [`Cx::boot`] number. A runtime without storage treats each record as
///   durable at once, and recovers none.
/// - Events come one at a time: nothing else happens while `step` runs.
/// - [`Cx::now`] never goes back.
/// - Every [`Cx::ask`] gets exactly one [`Event::Answer`]: the service's answer, or [`KvError::Unknown`] after the
///   timeout. The runtime drops later answers.
/// - Messages to peers and services, and their answers, may be lost, duplicated, delayed and reordered.
/// - A timer fires once, never early, and carries the value that it was set with.
///
/// # Obligations of the node
/// - It reads no clock, uses no ambient randomness, never blocks and does no I/O. It only changes its own state and
///   pushes effects.
/// - **The order of effects matters.** Effects after a [`Cx::persist`] happen only once the record is durable, so
///   "persist, then acknowledge" is two lines in that order.
/// - It answers each request at most once, before the request's [`ReplyTo::deadline`]. It does not panic on any input.
/// - Timers are never cancelled. The node recognises a stale timer by its content and ignores it.
pub trait Node: Send {
    /// Handles one event and pushes the resulting effects to `cx`.
    fn step(&mut self, cx: &mut Cx<'_>, event: Event);

    /// Receives the service's own text for the [`KvError::PreconditionFailed`] of the next event, such as
    /// `current value 8 is not 0`. Simulators call it for nodes that pass errors on to code in another language.
    fn note_error_text(&mut self, _text: &dyn fmt::Display) {}
}

/// An input of a node.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// The node starts, for the first time or after a crash.
    Start {
        /// Every durable record, in the order in which they were persisted. Empty at the first start.
        recovered: Vec<Record>,
    },
    /// A client sent a request. Answer with [`Cx::reply`] before `from.deadline`.
    Request {
        /// The address for the reply.
        from: ReplyTo,
        /// The request.
        request: Request,
    },
    /// A peer sent a message.
    Peer {
        /// The sender.
        from: NodeId,
        /// The message.
        message: PeerMessage,
    },
    /// The outcome of an earlier [`Cx::ask`]. Each RPC has exactly one.
    Answer {
        /// The number that [`Cx::ask`] returned.
        question: RpcId,
        /// The service's answer, or the reason why there is none.
        result: Result<Answer, KvError>,
    },
    /// A timer has fired.
    Timer(Timer),
    /// The first `records` records since the start are durable. Nodes that only order effects after a persist can
    /// ignore this event.
    Durable {
        /// The number of durable records since this start.
        records: u64,
    },
}

/// An output of a node. The runtime carries out effects in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Effect {
    /// Makes a record durable before any later effect happens.
    Persist(Record),
    /// Sends a message to a peer. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: PeerMessage,
    },
    /// Answers a client.
    Reply {
        /// The address that came with the request.
        to: ReplyTo,
        /// The reply.
        reply: Reply,
    },
    /// Sends an RPC to a service.
    Ask {
        /// The number that the answer carries.
        question: RpcId,
        /// The service.
        service: Service,
        /// The RPC.
        request: KvRequest,
        /// The longest wait for an answer. After it, the answer is [`KvError::Unknown`].
        timeout: Duration,
    },
    /// Wakes the node with [`Event::Timer`].
    SetTimer {
        /// The delay from now.
        after: Duration,
        /// The value that the event carries.
        timer: Timer,
    },
}

/// The value that a timer carries. Runtimes treat all variants alike. The node chooses the number, and uses it to
/// recognise stale timers or to find the operation that the timer belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The end of a pause in a coroutine. Pass it to [`crate::Coroutines::timer`].
    Talk(RpcId),
    /// The next round of anti-entropy.
    Round(u64),
    /// The time to send messages that were collected into one.
    Flush(u64),
    /// The time to retry or resume an operation.
    Retry(u64),
    /// The deadline of an operation.
    Deadline(u64),
}

/// The name of a node on the network. Cloning is cheap: clones share the text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(Arc<str>);

impl NodeId {
    /// Creates the name of a node.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    /// The name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name as shared text.
    pub fn to_text(&self) -> Arc<str> {
        Arc::clone(&self.0)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The address for a reply: the client, its request, and the deadline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyTo {
    /// The client's name on the network.
    pub client: Arc<str>,
    /// The number that the client gave its request.
    pub msg_id: i64,
    /// The latest time for the reply. The runtime drops later replies, because Maelstrom silences a node whose reply
    /// comes more than 5 s after the request.
    pub deadline: Time,
}

/// The time between a request's arrival and its deadline. Maelstrom's clients wait 5 s.
pub const REPLY_WITHIN: Duration = Duration::from_millis(4500);

/// The number of an RPC, counted from the node's start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RpcId(pub u64);

/// Bytes that survive a crash once they are durable. Only the node interprets them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record(pub Vec<u8>);

/// The identity of a node, fixed from start to crash.
#[derive(Clone, Debug)]
pub struct Identity {
    /// This node.
    pub me: NodeId,
    /// All nodes, including this one, in the same order everywhere.
    pub nodes: Arc<[NodeId]>,
    /// A random 63-bit number that no other start of any node has had. Tags, incarnations and identifiers that contain
    /// it stay unique across restarts.
    pub boot: u64,
}

/// The context of one step: the node's view of its runtime, and the list of its effects.
#[derive(Debug)]
pub struct Cx<'a> {
    pub(crate) now: Time,
    pub(crate) identity: &'a Identity,
    pub(crate) rng: &'a mut Rng,
    pub(crate) rpc_count: &'a mut u64,
    pub(crate) effects: &'a mut Vec<Effect>,
}

impl Cx<'_> {
    /// Makes a record durable before any later effect happens.
    pub fn persist(&mut self, record: Record) {
        self.effects.push(Effect::Persist(record));
    }

    /// Sends a message to a peer. It may be lost.
    pub fn send(&mut self, to: &NodeId, message: PeerMessage) {
        self.effects.push(Effect::Send {
            to: to.clone(),
            message,
        });
    }

    /// Answers a client.
    pub fn reply(&mut self, to: ReplyTo, reply: Reply) {
        self.effects.push(Effect::Reply { to, reply });
    }

    /// Sends an RPC to a service. The answer comes as [`Event::Answer`] with the returned number.
    pub fn ask(&mut self, service: Service, request: KvRequest, timeout: Duration) -> RpcId {
        let question = self.next_rpc_id();
        self.effects.push(Effect::Ask {
            question,
            service,
            request,
            timeout,
        });
        question
    }

    /// Wakes the node with [`Event::Timer`] after a delay.
    pub fn set_timer(&mut self, after: Duration, timer: Timer) {
        self.effects.push(Effect::SetTimer { after, timer });
    }

    /// This node's random number generator. Drawing from it does not affect other nodes.
    pub fn rng(&mut self) -> &mut Rng {
        self.rng
    }

    /// The current time.
    pub const fn now(&self) -> Time {
        self.now
    }

    /// This node.
    pub const fn me(&self) -> &NodeId {
        &self.identity.me
    }

    /// All nodes, including this one, in the same order everywhere.
    pub fn nodes(&self) -> &Arc<[NodeId]> {
        &self.identity.nodes
    }

    /// All nodes except this one.
    pub fn peers(&self) -> impl Iterator<Item = &NodeId> {
        self.identity
            .nodes
            .iter()
            .filter(|node| **node != self.identity.me)
    }

    /// A number that no other start of any node has had.
    pub const fn boot(&self) -> u64 {
        self.identity.boot
    }

    pub(crate) fn next_rpc_id(&mut self) -> RpcId {
        *self.rpc_count += 1;
        RpcId(*self.rpc_count)
    }
}
