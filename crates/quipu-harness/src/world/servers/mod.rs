//! The world of servers that speak the Redis protocol, in real time.
//!
//! Each client has its own connection and its own thread. `commands.rs` and `registers.rs` translate requests into
//! Redis commands, and `answers.rs` translates Redis replies into the harness's `Reply`. No other module knows a
//! command.
//!
//! Servers that already run can only be sent requests. Servers that this world starts ([`Start`]) can also be killed,
//! paused and partitioned: they reach their peers through proxies (`links.rs`), which also add latency.
//!
//! A [`Cluster`] has no clients of its own: a person starts and stops its sites, and cuts links one by one.
//!
//! The trace holds the messages of clients only, because this world does not see those between servers.

mod address;
mod answers;
mod client;
mod cluster;
mod commands;
mod links;
mod ports;
mod probe;
mod registers;
mod start;
mod world;

pub use address::{Address, AddressError};
pub use cluster::Cluster;
pub use commands::serves;
pub use start::Start;
pub use world::{NotReadyReason, ServerConfig, ServerError, ServerWorld};
