//! The messages between a holder and a *proxy*: another server, which forwards the commands of its HTTP clients.
//!
//! After the [handshake](crate::net::auth), all messages are [queued](crate::net::frame_queue).

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::cluster::proxies::ProxyOutcome;

/// The user of a request with which the proxy measures a key. No ACL user has a space in its name.
pub(super) const MEASURING_USER: &str = "size check";

/// The maximum size of a message, in bytes: that of the longest command.
pub(super) const MAX_MESSAGE: usize = 1 << 30;

/// Commands of one client. The holder answers each request once, in any order.
#[derive(Serialize, Deserialize)]
pub(super) struct ProxyRequest {
    pub(super) number: u64,
    /// The ACL user, whom the proxy has authenticated.
    pub(super) user: String,
    pub(super) database: usize,
    /// True if reading commands run at the holder even if their keys have a home, as after `READONLY`.
    pub(super) reads_here: bool,
    /// The keys whose next change the holder reports.
    pub(super) tracked: Vec<ByteBuf>,
    /// The maximum size of the replies, in bytes.
    pub(super) max_replies: usize,
    pub(super) commands: ByteBuf,
}

/// A message to the proxy.
#[derive(Serialize, Deserialize)]
pub(super) enum HolderMessage {
    /// The outcome of the request with this number.
    Outcome(u64, ProxyOutcome),
    /// The invalidation of these tracked keys, or of all.
    Stale(Option<Vec<ByteBuf>>),
}
