//! Links to other sites: what each site has, and the frames or the snapshot that it is sent.
//!
//! `peers.rs` has the handshake, the state of each site and what its link carries. `progress.rs` chooses a site's next frames.
//!
//! Imports: `protocol`, `replica`, `settings`, `wal`.

mod peers;
mod progress;

pub use peers::{Backlog, Peer};
pub(crate) use peers::{Heartbeat, MAX_SILENCE, Peers};
pub(crate) use progress::FrameProgress;
