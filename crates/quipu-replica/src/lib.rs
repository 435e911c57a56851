//! A durable replica of any state of [`quipu_crdt`], which synchronizes over your own transport.
//!
//! ```
//! use quipu_crdt::PnCounterMap;
//! use quipu_replica::Replica;
//!
//! # let directory = tempfile::tempdir()?;
//! # std::env::set_current_dir(&directory)?;
//! let paris = Replica::<PnCounterMap<String>>::open("paris.data", "paris")?;
//! let tokyo = Replica::<PnCounterMap<String>>::open("tokyo.data", "tokyo")?;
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
//! needs no async runtime. It runs on Unix. The example `service` serves likes and carts over HTTP.
//!
//! # Guarantees
//! - A change is durable before a reader or a peer receives it.
//! - Messages may be lost, late or repeated. A damaged one gets an error, and changes nothing.
//! - A directory may be wiped, copied or restored from a backup. Later changes still count exactly once, and the peers
//!   send back the earlier ones that they have.
//! - The cost of an exchange depends on the changes since the last one. Only the first exchange after a restart or a
//!   long absence reads the whole state.
//!
//! # Code map
//! Only `directory.rs` does I/O. `simulation.rs` runs all other files with faults, on the disk of `memory_disk.rs`.
//! - `replica.rs`: the public handle, and its group commit. `state.rs`, `error.rs`, `limits.rs`: its vocabulary.
//! - `draft.rs`: the copy of the state on which an update runs.
//! - `gossip.rs`: the messages and their receipts. `delta_log.rs`: the recent deltas.
//! - `transfer.rs`: messages in packets of a limited size. `cache.rs`: the bounded tables.
//! - `storage.rs`: the order of writes, and the choice of the ID. `log.rs`: the format of the file.
//! - `fuzz.rs`: the checks of the decoders.

mod cache;
mod delta_log;
mod directory;
mod draft;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod gossip;
mod limits;
mod log;
mod memory_disk;
mod replica;
#[cfg(test)]
mod simulation;
mod state;
mod storage;
mod transfer;

pub use error::{CallError, Error};
pub use limits::MAX_PACKET_BYTES;
pub use replica::Replica;
pub use state::State;
