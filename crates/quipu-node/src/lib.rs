//! The contract of a node, clients of key-value services, and the built-in nodes.
//!
//! A node is a state machine: it takes one [`Event`] and returns ordered [`Effect`]s. It reads no clock, uses no
//! ambient randomness and does no I/O, so the same node runs in virtual time, over stdin and stdout, and in a short
//! test. [`Node`] documents the contract between a node and its runtime. This page shows how to write a node.
//!
//! # A node
//!
//! A node has one method. It changes the node's state and pushes effects to [`Cx`]: [`Cx::reply`] to a client,
//! [`Cx::send`] to a peer, [`Cx::ask`] a service, [`Cx::set_timer`], [`Cx::persist`]. Effects after a `persist` wait
//! until the record is durable. A runtime runs the node in a [`NodeHost`].
//!
//! ```
//! use quipu_node::{Cx, Effect, Event, Identity, Node, NodeHost, NodeId, Reply, ReplyTo, Request, Rng, Time};
//!
//! /// Counts its own adds, and forgets them when it crashes.
//! #[derive(Default)]
//! struct Tally(i64);
//!
//! impl Node for Tally {
//!     fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
//!         // This node ignores peers, timers and answers.
//!         let Event::Request { from, request } = event else { return };
//!         let reply = match request {
//!             Request::Add(delta) => {
//!                 self.0 = self.0.saturating_add(delta);
//!                 Reply::AddOk
//!             }
//!             Request::Read => Reply::Counter(self.0.into()),
//!             other => Reply::not_served(&other),
//!         };
//!         cx.reply(from, reply);
//!     }
//! }
//!
//! // A runtime for one node: it delivers events and carries out effects.
//! let me = NodeId::new("n0");
//! let identity = Identity { me: me.clone(), nodes: [me].into(), boot: 1 };
//! let mut host = NodeHost::new(Box::new(Tally::default()), identity, Rng::new(1));
//! let mut replies = Vec::new();
//! for (msg_id, request) in [(1, Request::Add(3)), (2, Request::Add(4)), (3, Request::Read)] {
//!     let from = ReplyTo { client: "c1".into(), msg_id, deadline: Time::from_millis(4500) };
//!     let mut effects = Vec::new();
//!     host.step(Time::ZERO, Event::Request { from, request }, &mut effects);
//!     for effect in effects {
//!         match effect {
//!             Effect::Reply { reply, .. } => replies.push(reply),
//!             other => panic!("this node does nothing else: {other:?}"),
//!         }
//!     }
//! }
//! assert_eq!(replies, [Reply::AddOk, Reply::AddOk, Reply::Counter(7)]);
//! ```
//!
//! # A node that uses a store
//!
//! A sequence of RPCs is easiest to read as one function. A *coroutine* is an `async fn` that sends them through a
//! [`Line`]. The node keeps it in [`Coroutines`], passes each answer to it, and polls it inside its own step. There is
//! no executor and no thread. [`nodes::PerRequest`] makes a node of one such function.
//!
//! Every RPC ends with an answer, or with [`KvError::Unknown`] after its timeout. **Errors say what the caller may
//! do**: after `Unknown` the operation may have happened or may still happen; after the other errors it did not happen.
//! Converted into a [`Reply`], an error tells the client the same.
//!
//! ```
//! use std::time::Duration;
//! use quipu_node::nodes::{Call, PerRequest};
//! use quipu_node::{
//!     Answer, Effect, Event, Identity, Kv, KvClient, KvError, KvRequest, NodeHost, NodeId, Reply, ReplyTo, Request,
//!     Rng, Time, Value,
//! };
//!
//! /// A counter that loses updates: two adds may read the same sum.
//! async fn serve(call: Call, request: Request) -> Reply {
//!     // Waits at most a second for each answer, and never beyond the client's deadline.
//!     let kv = KvClient::seq_kv(call.line.clone(), Duration::from_secs(1)).until(call.deadline);
//!     let served = match request {
//!         Request::Add(delta) => add(&kv, delta).await.map(|()| Reply::AddOk),
//!         Request::Read => kv.read_int_or("sum", 0).await.map(|sum| Reply::Counter(sum.into())),
//!         other => return Reply::not_served(&other),
//!     };
//!     served.unwrap_or_else(Reply::from)
//! }
//!
//! async fn add(kv: &impl Kv, delta: i64) -> Result<(), KvError> {
//!     let sum = kv.read_int_or("sum", 0).await?;
//!     kv.write("sum", sum.saturating_add(delta).into()).await
//! }
//!
//! let me = NodeId::new("n0");
//! let identity = Identity { me: me.clone(), nodes: [me].into(), boot: 1 };
//! let mut host = NodeHost::new(Box::new(PerRequest::new(serve)), identity, Rng::new(1));
//!
//! // A runtime with a store of one key that answers at once.
//! let mut sum: Option<Value> = None;
//! let mut replies = Vec::new();
//! for (msg_id, request) in [(1, Request::Add(3)), (2, Request::Add(4)), (3, Request::Read)] {
//!     let from = ReplyTo { client: "c1".into(), msg_id, deadline: Time::from_millis(4500) };
//!     let mut events = vec![Event::Request { from, request }];
//!     while let Some(event) = events.pop() {
//!         let mut effects = Vec::new();
//!         host.step(Time::ZERO, event, &mut effects);
//!         for effect in effects {
//!             match effect {
//!                 Effect::Reply { reply, .. } => replies.push(reply),
//!                 Effect::Ask { question, request: KvRequest::Read { .. }, .. } => {
//!                     let result = sum.clone().map(Answer::Value).ok_or(KvError::KeyDoesNotExist);
//!                     events.push(Event::Answer { question, result });
//!                 }
//!                 Effect::Ask { question, request: KvRequest::Write { value, .. }, .. } => {
//!                     sum = Some(value);
//!                     events.push(Event::Answer { question, result: Ok(Answer::Written) });
//!                 }
//!                 other => panic!("this node does nothing else: {other:?}"),
//!             }
//!         }
//!     }
//! }
//! assert_eq!(replies, [Reply::AddOk, Reply::AddOk, Reply::Counter(7)]);
//! ```
//!
//! # Rules
//!
//! - **Answer each request once and in time.** [`ReplyTo::deadline`] is 4.5 s after arrival; the runtime drops later
//!   answers. Limit every wait ([`KvClient::until`]) and every loop.
//! - **Report errors honestly.** [`ErrorKind::is_definite`] means that nothing happened and nothing will. After other
//!   errors the operation may have happened.
//! - **Expect loss, duplicates, delay and any order** of messages, to nodes and to services. After a restart, only
//!   persisted records remain. [`Cx::boot`] is a number that no other start of any node has had.
//! - **Never panic on input.** Data from a store or a peer may have any form.
//! - **Timers are never cancelled.** The node recognises a stale timer by its content.
//!
//! The built-in [`nodes`] are examples: `echo` has 20 lines, `lossy` is the counter above, and
//! [`nodes::versioned`](mod@nodes::versioned), [`nodes::slots`] and [`nodes::chain`] explain why they are correct.
//!
//! # Code map
//! - `node.rs`: the trait `Node`, events, effects, timers and `Cx`. `host.rs`: the data that a runtime keeps for each
//!   node. `rng.rs`, `time.rs`: randomness and time as arguments. `alarm.rs`: a timer that can be moved earlier.
//! - `message.rs`: requests, replies, messages between nodes, and error codes. `transaction.rs`: the operations of a
//!   transaction. `logs.rs`: requests to logs. `value/`: keys, values and payloads without a schema.
//!   `message_fields.rs` deserialises messages between nodes, and `message_display.rs` formats messages for traces.
//! - `kv.rs`: the key-value services and their client. `coroutine.rs`: sequences of RPCs as `async fn`.
//! - `gossip/`: spreads any lattice to all nodes.
//! - `nodes/`: the built-in nodes, one file or directory each. `built_in.rs` lists them, and `fault_model.rs` declares
//!   the faults that each tolerates. `replica.rs` holds the shared part of the nodes that gossip a durable state.
//! - `nodes/counters/`: the counters. Its `mod.rs` says which to read first and how they differ.

mod alarm;
mod coroutine;
mod gossip;
mod host;
mod kv;
mod logs;
mod message;
mod message_display;
mod message_fields;
mod node;
pub mod nodes;
mod rng;
mod time;
mod transaction;
mod value;

pub use coroutine::{Coroutines, Line};
pub use gossip::{
    Gossip, GossipSettings, GossipState, Overlay, Receipt, Replicated, UnknownOverlay,
};
pub use host::{NodeHost, PendingRpcs};
pub use kv::{Answer, Clock, Kv, KvClient, KvError, KvRequest, Oracle, Service, all};
pub use logs::{LogMessages, LogOffsets, LogReply, LogRequest};
pub use message::{Change, ChangeKind, ErrorKind, PeerMessage, Reply, Request};
pub use node::{
    Cx, Effect, Event, Identity, Node, NodeId, REPLY_WITHIN, Record, ReplyTo, RpcId, Timer,
};
pub use rng::Rng;
pub use time::Time;
pub use transaction::{MicroKind, MicroOperation, NotAnOperation};
pub use value::Value;
