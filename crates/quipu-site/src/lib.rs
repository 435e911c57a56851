//! One site of a replicated store, as a state machine without I/O.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! The server, the fault search and the node `store` drive the same machine, so what ships is what was simulated. The
//! crate uses no sockets, threads or clocks, and reaches files only through a trait.
//!
//! ```
//! use quipu_crdt::{NodeName, ReplicaId};
//! use quipu_site::{Effect, Input, MemoryWal, Now, Opened, Settings, Site, CausalBuffer};
//! use quipu_store::{FORMAT, Replies, Store};
//!
//! let site = |name: &str| {
//!     let store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
//!     let settings = Settings {
//!         address: name.to_owned(),
//!         peers: Vec::new(),
//!         cluster: 1.try_into().ok(),
//!         snapshot_after: 64 << 20,
//!         snapshot_every: 10_000,
//!         chunk: 256 << 10,
//!         format: FORMAT,
//!     };
//!     Site::open(Opened { store, waiting: CausalBuffer::default(), last_snapshot: 0 }, settings, 7)
//! };
//! let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
//! let hello = (paris.hello(1, Vec::new()), tokyo.hello(2, Vec::new()));
//! assert_eq!((paris.link(&hello.1), tokyo.link(&hello.0)), (Ok(true), Ok(true)));
//!
//! // Commands go straight to the store. The link then offers room, and the site says what to send.
//! paris.store.execute(&[b"INCR", b"likes"], &mut Replies::default());
//! let (mut wals, mut effects) = ([MemoryWal::default(), MemoryWal::default()], Vec::new());
//! paris.step(Input::Room("tokyo".into(), 1 << 20), &mut wals[0], Now::default(), &mut effects);
//! for effect in effects {
//!     if let Effect::Send(_, message) = effect {
//!         let input = Input::Received("paris".into(), &message);
//!         tokyo.step(input, &mut wals[1], Now::default(), &mut Vec::new());
//!     }
//! }
//! assert!(tokyo.store.has(b"likes"));
//! ```
//!
//! A **site** is a member of a cluster, with a name. A **incarnation** is one start of a site. A **change** is one numbered effect
//! on a key, and a **frame** holds the changes between two commits. The **WAL** holds frames in the order in which the
//! site learned them. A **heartbeat** says what a site has. A **snapshot** is the whole content.
//!
//! # Code map
//! - `site.rs`: inputs, effects, and what connects the parts. `log.rs`: the WAL, as the machine sees it.
//! - `peer.rs`, `progress.rs`: links, what each site has, and what it is sent. `waiting.rs`: frames that came too early.
//!   `values.rs`: values that only other sites have. `confirmed.rs`: what heartbeats confirm.
//! - `shared_log.rs`: frames through a log that all sites share, and sites that only read it.
//! - `absence.rs`: members that are away. `clock.rs`: the site's time, if a host's clock is wrong.
//! - `snapshots.rs`: saved, sent and received snapshots. `duties.rs`: periodic work. `members.rs`: names and addresses.
//! - `homes.rs`: the place at which a command runs. `tasks.rs`: commands that a home runs for a client.
//!   `requests.rs`: the way of a task to its home, and of the reply back. `queue.rs`: clients that wait for an element.
//! - `trade.rs`: stocks, whose chunks move to the site that has buyers.
//! - `message.rs`: messages between sites.
//! - `data_dir/`: reading, writing and repairing the data directory of a site.

mod clock;
pub mod data_dir;
mod home;
mod maintenance;
mod protocol;
mod replica;
mod replication;
mod shared_log;
mod site;
mod snapshot;
mod wal;

pub use clock::{ClockState, Reading};
pub use home::executor::{Guard, Task, begins_batch};
pub use home::requests::Outcome;
pub use home::routing::{HomeState, Place, SEVERAL};
pub use protocol::message::{Class, Divergence, Hello, Message};
pub use replica::causal_buffer::CausalBuffer;
pub use replication::peer::{Backlog, Peer};
pub use shared_log::{EngineReply, EngineRequest, ON_SHARED_LOG, READERS, StoredMessage};
pub use site::{
    CLOCKS_DIFFER, Effect, IN_SYNC, Input, Now, Opened, Reason, Refusal, Settings, Site, SnapshotStep,
};
pub use wal::{Entry, MemoryWal, Wal};
