//! Forwards the commands of HTTP clients to the servers that hold their ranges. A web page knows one address and cannot
//! follow `MOVED`, so the server at that address acts as a proxy for each range's holder.
//!
//! - `input.rs`: splits the input into *units*, which are single commands or whole transactions.
//! - `route.rs`: routes the units, and retries them after a range has moved.
//! - `link.rs`: the proxy's end of a connection. `holder.rs`: the other end. `wire.rs`: their messages.

mod holder;
mod input;
mod link;
mod route;
mod wire;

pub(super) use holder::serve;
pub(super) use link::call;
pub(crate) use route::{AnyRange, is_unavailable};
