//! The path of a client's command, in order:
//!
//! 1. `listen.rs` accepts the connection, and `connection.rs` reads it.
//! 2. `pipeline.rs` parses commands for `session.rs`, which has a `transaction.rs` and `subscriptions.rs`.
//! 3. `admission.rs` refuses it (`error.rs`) or delays it. `fan_out.rs` chooses its shards.
//! 4. `session/dispatch.rs` runs it: in the store, at the home, as a script, or as one of the `commands/`.
//! 5. `connection.rs` hands the reply over, after what `wait_for.rs` describes. `export.rs` makes RDB files.
//!
//! The commands of HTTP clients begin in `proxy/`, which finds their servers, and in `in_memory.rs`.

mod admission;
pub(crate) mod commands;
pub(crate) mod connection;
mod error;
mod export;
mod fan_out;
pub(crate) mod in_memory;
pub(crate) mod listen;
mod pipeline;
pub(crate) mod proxy;
pub(crate) mod session;
mod subscriptions;
mod transaction;
mod wait_for;
