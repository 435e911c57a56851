//! Maelstrom's wire protocol, and the runtime that runs any node over stdin and stdout.
//!
//! Write a node as a state machine ([`Node`]) or as one async function per request ([`PerRequest`]). [`serve`] makes it
//! a program that Maelstrom or `quipu test --bin` can run. This example is the usual first attempt at a counter on
//! `seq-kv`. It loses updates, because another node may write between its read and its write:
//!
//! ```no_run
//! use std::process::ExitCode;
//! use std::time::Duration;
//!
//! use quipu_maelstrom::{Call, Kv, KvClient, KvError, PerRequest, Reply, Request, serve};
//!
//! async fn answer(call: Call, request: Request) -> Reply {
//!     let store = KvClient::seq_kv(call.line, Duration::from_secs(1));
//!     let outcome = match request {
//!         Request::Add(delta) => add(&store, delta).await.map(|()| Reply::AddOk),
//!         Request::Read => sum(&store).await.map(|sum| Reply::Counter(sum.into())),
//!         other => return Reply::not_served(&other),
//!     };
//!     outcome.unwrap_or_else(Reply::from)
//! }
//!
//! async fn add(store: &KvClient, delta: i64) -> Result<(), KvError> {
//!     let before = sum(store).await?;
//!     store.write("sum", (before + delta).into()).await
//! }
//!
//! async fn sum(store: &KvClient) -> Result<i64, KvError> {
//!     match store.read_int("sum").await {
//!         Err(KvError::KeyDoesNotExist) => Ok(0),
//!         other => other,
//!     }
//! }
//!
//! fn main() -> ExitCode {
//!     serve(|_| Box::new(PerRequest::new(answer)))
//! }
//! ```
//!
//! # Content
//! - For nodes: [`serve`], [`serve_with`] for nodes with durable records, and a [`Session`] that needs neither clock nor
//!   streams. [`KvClient`] is the typed client of `seq-kv`, `lin-kv`, `lww-kv` and `lin-tso`. Every call ends by its
//!   deadline, and errors ([`KvError`]) say what the caller may do.
//! - For harnesses: [`parse_line`], [`encode_request`], [`check_reply`], [`decode_kv_request`], [`encode_answer`]. They
//!   are as strict as Maelstrom. `parse_line` and `check_reply` give the reason for a rejection.
//! - For both: the table of error codes, [`ERROR_CODES`].
//!
//! # Requests
//! `docs/reference/messages.md` in Quipu's repository shows the JSON of every workload and service, and what the checkers
//! require of each reply. [`Request`] and [`Reply`] are their decoded forms.
//!
//! # How one `add` travels
//!
//! This is the path of an `add` through the process `quipu node cas`:
//!
//! 1. The runtime reads `{"id":7,"src":"c5","dest":"n1","body":{"type":"add","delta":3,"msg_id":2}}` from stdin.
//! 2. It decodes the line into `Event::Request` with `Request::Add(3)` and a `ReplyTo`: client, message number, and
//!    deadline. A malformed body is answered with error 12 and never reaches the node.
//! 3. It passes the event to the node's `NodeHost`, which calls `Node::step` with the time, the node's randomness and
//!    an empty list of effects.
//! 4. The node starts a coroutine, which asks `seq-kv` for the sum. The RPC becomes `Effect::Ask`. The runtime writes
//!    it to stdout as a `read` message and remembers it.
//! 5. The answer arrives as a line and becomes `Event::Answer`. The coroutine asks for a compare-and-swap to the
//!    increased sum. After a rejection it reads the sum again.
//! 6. When `cas_ok` arrives, the coroutine ends and the node pushes `Effect::Reply`. The runtime checks the deadline
//!    and prints `add_ok`.
//!
//! In the simulator, steps 3 to 6 are the same. A queue of events in virtual time replaces the lines.
//!
//! # Code map
//! - `message.rs`: a line as a harness sees it. `fields.rs`: a line as a node sees it. `request.rs`, `reply_shape.rs`,
//!   `service.rs` and `logs.rs` have the fields of each message, `reply.rs` the strict check of replies. `value.rs`:
//!   data as JSON. `codes.rs`: error codes.
//! - `stdio/`: the runtime behind stdin and stdout. `session.rs` runs the node, without I/O or a clock. `mod.rs` drives
//!   it in real time, `lock_step.rs` in virtual time. `records.rs`: the file of durable records.

mod codes;
mod fields;
mod logs;
mod message;
mod reply;
mod reply_shape;
mod request;
mod service;
mod stdio;
mod value;

pub use codes::{ERROR_CODES, code_of, kind_of_code, name_of};
pub use message::{
    Body, BodyError, LineError, Message, RawMessage, body_text, decode_body, parse_line,
    parse_raw_line, write_raw_line,
};
pub use quipu_node::nodes::{Call, PerRequest};
pub use quipu_node::{
    Answer, Change, ChangeKind, Coroutines, Cx, ErrorKind, Event, Identity, Kv, KvClient, KvError,
    KvRequest, Line, LogMessages, LogOffsets, LogReply, LogRequest, MicroKind, MicroOperation,
    Node, NodeId, PeerMessage, REPLY_WITHIN, Record, Reply, ReplyTo, Request, Rng, Service, Time,
    Timer, Value,
};
pub use reply::{MalformedReply, check_reply, encode_reply, in_reply_to};
pub use reply_shape::{ReplyShape, reply_fields};
pub use request::{
    Incoming, Init, MalformedRequest, decode_init, decode_request, encode_init, encode_request,
};
pub use service::{decode_answer, decode_kv_request, encode_answer, encode_kv_request};
pub use stdio::{ServeOptions, Session, run, run_with, serve, serve_with};
pub use value::{from_json, to_json};
