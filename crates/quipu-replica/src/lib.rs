//! A durable replica of any state of [`quipu_crdt`], which synchronizes over your own transport.
//!
//! ```
//! use quipu_crdt::PnCounterMap;
//! use quipu_replica::Replica;
//!
//! # let directory = tempfile::tempdir()?;
//! # std::env::set_current_dir(&directory)?;
//! let paris = Replica::<PnCounterMap<String>>::open("paris.data", "likes", "paris")?;
//! let tokyo = Replica::<PnCounterMap<String>>::open("tokyo.data", "likes", "tokyo")?;
//!
//! // An update is on disk when it returns.
//! paris.update(|likes, me| likes.add(me, "post7".into(), 1))?;
//! tokyo.update(|likes, me| likes.add(me, "post7".into(), 2))?;
//!
//! // A service posts the request to Tokyo, whose handler calls `answer`.
//! paris.sync_with("tokyo", |request| tokyo.answer(request))?;
//! assert_eq!(paris.read(|likes| likes.get("post7"))?, 3);
//! assert_eq!(tokyo.read(|likes| likes.get("post7"))?, 3);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A [`Replica`] owns its ID, its log, and the record of what each peer lacks. It opens no socket, starts no thread and
//! needs no async runtime. It runs on Unix. [`Replica::leave`] hands its ID on, and a [`ChangeWatcher`] waits for changes.
//! The example `service` serves likes and carts over HTTP.
//!
//! # Guarantees
//! - A change is durable before a reader or a peer receives it.
//! - A reader sees whole updates, and a catch-up all at once.
//! - A replica that refuses a peer's changes still delivers its own.
//! - Messages may be lost, late or repeated. A damaged one gets an error, and changes nothing.
//! - A directory may be wiped, copied or restored from a backup. Later changes still count exactly once, and the peers
//!   send back the earlier ones that they have.
//! - A replica on a full disk can be read, and accepts writes again when there is room.
//! - Replicas with different names for their data never merge. A value is never stored without one of its fields.
//! - The cost of an exchange depends on the changes since the last one. A new peer receives about one copy of the state.
//!
//! # Code map
//! Only `directory.rs`, `id_file.rs` and their `files.rs` do I/O. `simulation/` runs all other files with faults, on the
//! disk of `memory_disk.rs`.
//! - `replica.rs`, `options.rs`, `watcher.rs`: the public API. `state.rs`, `status.rs`, `error.rs`, `limits.rs`: its vocabulary.
//! - `commit.rs`: the locks, and the group commit. `draft.rs`: the copy of the state on which an update runs.
//! - `gossip/`: the protocol and its receipts. `message.rs`: its format. `delta_log.rs`: the recent deltas.
//! - `catch_up.rs`: a large state in pieces. `pieces.rs`: their receiver. `turn.rs`: the choice of the one peer that sends them.
//! - `refusal.rs`: the end of an exchange whose changes are refused. `handover.rs`: IDs that pass between replicas.
//! - `exchange.rs`: the calling and the answering side. `transfer.rs`: messages in packets of a limited size.
//! - `storage.rs`: the order of writes, and the choice of the ID. `log.rs`: the format of the file.
//! - `erasure.rs`: the compactions that remove deleted text.
//! - `dataset.rs`: the name of the data. `cache.rs`, `lock.rs`: bounded tables, and locks.
//! - `fuzz.rs`: the checks of the decoders. `recorded_exchanges.rs`: a test that the messages stay the same.

mod cache;
mod catch_up;
mod commit;
mod dataset;
mod delta_log;
mod directory;
mod draft;
mod erasure;
mod error;
mod exchange;
mod files;
#[doc(hidden)]
pub mod fuzz;
mod gossip;
mod handover;
mod id_file;
mod limits;
mod lock;
mod log;
mod memory_disk;
mod message;
mod options;
mod pieces;
#[cfg(test)]
mod recorded_exchanges;
mod refusal;
mod replica;
#[cfg(test)]
mod simulation;
mod state;
mod status;
mod storage;
mod transfer;
mod turn;
mod watcher;

pub use error::{CallError, Error};
pub use limits::MAX_PACKET_BYTES;
pub use options::ReplicaOptions;
pub use replica::Replica;
pub use state::State;
pub use status::{PeerStatus, Status};
pub use watcher::ChangeWatcher;
