//! The way of a client's command, in order:
//!
//! 1. `listen.rs` accepts the connection, and `connection.rs` reads it.
//! 2. `pipeline.rs` parses the input, and passes each command to the client's `session.rs`.
//! 3. `admission.rs` refuses or delays it. `fan_out.rs` chooses its shards.
//! 4. `dispatch.rs` runs it: in the store, at the home (`forward.rs`), as a `script.rs`, `blocking.rs`, or as one of the server's
//!    `commands/`.
//! 5. `connection.rs` hands the reply over, after what `wait_for.rs` describes.
//!
//! Imports: `acl`, `clock`, `cluster`, `config`, `error`, `logging`, `metrics`, `migration`, `net`, `pubsub`, `registry`,
//! `replication`, `server`, `shard`, `slots`, `status`, `tasks`.

pub(crate) mod admission;
pub(crate) mod blocking;
pub(crate) mod commands;
pub(crate) mod connection;
pub(crate) mod dispatch;
pub(crate) mod fan_out;
pub(crate) mod forward;
pub(crate) mod listen;
pub(crate) mod pipeline;
pub(crate) mod script;
pub(crate) mod session;
pub(crate) mod wait_for;
