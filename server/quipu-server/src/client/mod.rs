//! The path of a client's command, in order:
//!
//! 1. `listen.rs` accepts the connection, and `connection/` reads it.
//! 2. `pipeline.rs` parses the command. `session/`, `transaction.rs` and `subscriptions.rs` have the client's state.
//! 3. `fan_out.rs` chooses its shards. `admission.rs` may refuse it (`error.rs`) or delay it.
//! 4. `session/dispatch.rs` runs it: in the store, at the home, as a script, or as one of the `commands/`.
//! 5. `connection/` waits if the command blocks (`wait_for.rs`), and sends the reply. `export.rs` makes RDB files.
//!
//! The commands of HTTP clients begin in `proxy/`, which finds their servers, and in `in_memory.rs`.
//! `loading.rs` answers clients while the server reads its data directory. `token.rs` has session tokens.
//! `servers.rs` accepts other servers.

mod admission;
pub(crate) mod commands;
pub(crate) mod connection;
mod error;
mod export;
mod fan_out;
pub(crate) mod in_memory;
pub(crate) mod listen;
pub(crate) mod loading;
mod pipeline;
pub(crate) mod proxy;
mod servers;
pub(crate) mod session;
mod subscriptions;
mod token;
mod transaction;
mod wait_for;
