//! The counters: twelve ways to add numbers on several nodes, from broken to proven.
//!
//! **Read `versioned.rs` first.** It is a short, complete solution of Gossip Glomers challenge 4, and explains why its
//! reads are fresh and its adds count exactly once. To see which problems it solves, read `lossy.rs` and `cas.rs`.
//!
//! # Counters in the store `seq-kv`
//!
//! | node | data | result |
//! |---|---|---|
//! | `lossy` | one key: read, then write | loses concurrent adds |
//! | `cas` | one key: read, then compare-and-swap (CAS) | keeps all adds, but reads may be stale |
//! | `keys` | one key per node, written unconditionally | reads may be stale, and a late write undoes adds |
//! | `locked` | one key behind a lock with a lease | needs fencing tokens, because a paused holder outlives its lease |
//! | `slots` | one key per node, changed by CAS | correct on Maelstrom's store, but not on every sequentially consistent one |
//! | `versioned` | one key; every add and every read is a CAS | linearizable on every sequentially consistent store |
//! | `chain` | like `versioned`, but one node batches the requests of all nodes | linearizable too, and fast; `proofs/` has the proof |
//!
//! # Counters without a store
//!
//! | node | method | result |
//! |---|---|---|
//! | `full-state` | a PN-Counter; nodes send their whole state to random peers | available in a partition; converges afterwards |
//! | `gossip` | a PN-Counter; nodes send only what a peer lacks | like `full-state`, with less traffic |
//! | `bounded-counter` | gossip with escrow | never goes below zero |
//! | `leader` | all nodes forward to the first one | unavailable to nodes that cannot reach the leader |
//! | `quorum` | a leader that waits for a majority | linearizable while the leader keeps its disk; acknowledged adds are durable on a majority |
//!
//! # Shared parts
//! `fence.rs` has the usual attempts to avoid stale reads, `batch.rs` combines waiting requests, and `counts.rs`
//! decodes requests to many counters by key. `read_floor.rs` keeps reads monotonic across restarts.

mod batch;
mod bounded_counter;
mod cas;
pub mod chain;
mod counts;
mod fence;
mod full_state;
mod gossip_counter;
mod keys;
mod leader;
pub mod locked;
mod lossy;
mod quorum;
mod read_floor;
pub mod slots;
pub mod versioned;

pub use bounded_counter::BoundedCounterNode;
pub(super) use bounded_counter::Unguarded;
pub use cas::cas;
pub use chain::Chain;
pub use counts::Count;
pub use fence::Fence;
pub use full_state::FullState;
pub use gossip_counter::{GossipCounter, GossipCounterSettings};
pub use keys::Keys;
pub use leader::{Conversation, Leader, LeaderMessage, LeaderSettings};
pub use locked::Locked;
pub use lossy::lossy;
pub use quorum::Quorum;
pub use slots::Slots;
pub use versioned::versioned;
