//! Links to other sites: what each site has, and the frames or the snapshot that it is sent.
//!
//! `peers.rs` has the handshake, and each site's state and link. `progress.rs` chooses the next frames.
//! `syncs.rs` asks peers for an fsync. `audience.rs` has the numbers of subscribers.
//!
//! Imports: `protocol`, `replica`, `settings`, `wal`.

mod audience;
mod peers;
mod progress;
mod syncs;

pub use audience::Audience;
pub use peers::{Backlog, Peer};
pub(crate) use peers::{Heartbeat, MAX_SILENCE, Peers};
pub(crate) use progress::FrameProgress;
pub use syncs::Syncs;
