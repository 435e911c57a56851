//! Forwards the commands of HTTP clients to the servers that hold their ranges. A web page knows one address and cannot
//! follow `MOVED`, so the server at that address acts as a proxy for each range's holder.
//!
//! - `input.rs`: splits the input into *units*, which are single commands or whole transactions.
//! - `route.rs`: routes the units, and retries them after a range has moved.
//! - `link.rs`: the proxy's end of a connection. `holder.rs`: the other end. `wire.rs`: their messages.
//!
//! # Rules
//!
//! - The proxy forwards commands and not HTTP requests, because one request can have keys of many ranges.
//! - The proxy does not have the user's password. It authenticates with the cluster's secret, and names the user. Both
//!   servers check each command. The proxy cannot see the commands inside a script, so it does not forward a restricted
//!   user's script.
//! - When a connection fails, the proxy invalidates the keys that were read over it. An event stream then reads them
//!   again, as after any change.
//! - The proxy retries only commands that have not run. If a reply is lost, the client gets a 504 and decides whether
//!   to retry.
//! - All keys of a watched prefix must be at one server. Otherwise each write under that prefix would have to be sent
//!   to other processes.

mod holder;
mod input;
mod link;
mod route;
mod wire;

pub(super) use holder::serve;
pub(super) use link::call;
pub(crate) use route::{AnyRange, is_unavailable};
