//! The commands of HTTP clients for the ranges of other servers. A page knows one address, and cannot follow
//! `MOVED`, so the server at that address acts as a proxy of each range's holder.
//!
//! - `input.rs`: the commands that travel together. `route.rs`: their routes, and retries after a move.
//! - `link.rs`: the proxy's end of a connection. `holder.rs`: the other end. `wire.rs`: their messages.

mod holder;
mod input;
mod link;
mod route;
mod wire;

pub(super) use holder::accept;
pub(crate) use route::{AnyRange, is_unavailable};
pub(super) use wire::GREETING;
