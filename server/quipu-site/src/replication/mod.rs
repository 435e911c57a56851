//! Links to other sites: what each site has, and the frames or the snapshot that it is sent.
//!
//! `peers.rs` has the handshake and all sites, and `peer.rs` the link to one. `progress.rs` chooses the next frames.
//! `heartbeats.rs` encodes and schedules heartbeats. `sync_source.rs` chooses the peer to catch up from.
//! `syncs.rs` asks peers for an fsync. `audience.rs` has the numbers of subscribers.
//! `vote_links.rs` has the links of witnesses. `transfer.rs` sends a snapshot.
//! `intents.rs` announces departures and reclaims.

mod audience;
mod disk_reports;
mod heartbeats;
mod intents;
mod peer;
mod peers;
mod progress;
mod sync_source;
mod syncs;
mod transfer;
mod vote_links;

pub use audience::Audience;
pub(crate) use heartbeats::Heartbeat;
pub use peer::{Backlog, Peer};
pub use peers::Absences;
pub(crate) use peers::{JOIN_TIMEOUT, MAX_SILENCE, Peers, max_silence};
pub(crate) use progress::{FrameProgress, Sender};
pub(crate) use syncs::Syncs;
pub(crate) use vote_links::VoteLinks;
