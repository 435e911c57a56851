//! Links to other sites: what each site has, and the frames or the snapshot that it is sent.
//!
//! - `peer.rs`: the state of one site, and what its link carries. `progress.rs`: the choice of its next frames.
//! - `peers.rs`: all of them, the handshake, and what they have in common.
//!
//! Imports: `protocol`, `replica`, `settings`, `wal`.

mod peer;
mod peers;
mod progress;

pub(crate) use peer::Heartbeat;
pub use peer::{Backlog, Peer};
pub(crate) use peers::{MAX_SILENCE, Peers};
pub(crate) use progress::Progress;
