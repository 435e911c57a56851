//! One site of a replicated store, as a state machine without I/O.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! The server and the simulator run the same [`Host`], so what ships is what was
//! simulated. The crate uses no sockets, threads or clocks, and reaches files only through a trait.
//!
//! ```
//! use quipu_crdt::fresh_replica_id;
//! use quipu_site::{Effect, Input, MemoryWal, Now, Settings, Site};
//! use quipu_store::{Database, Replies, Store};
//!
//! let site = |name: &str| {
//!     let store = Store::new(fresh_replica_id!(name), 7);
//!     Site::open(store.into(), Settings::new(name), 7)
//! };
//! let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
//! let hello = (paris.hello(1, Vec::new()), tokyo.hello(2, Vec::new()));
//! assert_eq!((paris.link(&hello.1), tokyo.link(&hello.0)), (Ok(true), Ok(true)));
//!
//! // A command runs at once.
//! paris.execute(Database::STORED, &[b"INCR", b"likes"], &mut Replies::default());
//!
//! // A link offers room, and the site says what to send.
//! fn send(from: &mut Site, to: &mut Site, [ours, theirs]: [&mut MemoryWal; 2]) {
//!     let mut effects = Vec::new();
//!     from.step(Input::Writable(to.name(), 1 << 20), ours, Now::default(), &mut effects);
//!     for effect in effects {
//!         if let Effect::Send(_, message) = effect {
//!             to.step(Input::Received(from.name(), &message), theirs, Now::default(), &mut Vec::new());
//!         }
//!     }
//! }
//!
//! // Tokyo's heartbeat shows what it lacks, and Paris sends that.
//! let (mut paris_wal, mut tokyo_wal) = (MemoryWal::default(), MemoryWal::default());
//! send(&mut tokyo, &mut paris, [&mut tokyo_wal, &mut paris_wal]);
//! send(&mut paris, &mut tokyo, [&mut paris_wal, &mut tokyo_wal]);
//! assert!(tokyo.has_key(b"likes"));
//! ```
//!
//! A **site** is a replica that accepts writes. An **incarnation** is one start of a site. A **change** is one
//! numbered effect on a key, and a **frame** holds the changes between two commits. The **WAL** (write-ahead log)
//! holds frames in the order in which the site learned them. A **heartbeat** reports a site's version vector. A
//! **snapshot** is a copy of the whole data set, which the code also calls the **content**. The **engine** is the
//! server that stores a shared log, such as NATS JetStream.
//!
//! The [`Host`] runs a [`Site`] on a WAL, and decides when writes are acknowledged. Its **runtime** is the program
//! that does the I/O: the server or the simulator. A **member** is a site in the cluster's replicated member list. A
//! **peer** is another site that is or was linked to this one. A **read replica** only reads a shared log, and is
//! neither. A **flush** is a `FLUSHALL` that replicates as one change.
//!
//! A **decision** is a command that runs at a home even if its key is not strong. Other sites send the home a [`Task`]
//! as a **request**, and it replicates the reply as the request's **result**.
//!
//! # Code map
//! Each layer imports only earlier ones, and its `mod.rs` lists its files.
//!
//! | layer | content |
//! |---|---|
//! | `address.rs` | `HOST:PORT` |
//! | `settings.rs`, `protocol/`, `wal.rs` | the interface to the runtime: inputs, effects, messages, the WAL |
//! | `bootstrap/` | the agreement of new sites on the one that creates their cluster |
//! | `consensus/` | Raft for an elected home: elections, commits, changes of voters |
//! | `clock/` | the site's time, also if a host's clock is wrong |
//! | `replica/` | commits, causal delivery, the list of members, and the context `Cx` of a step |
//! | `replication/` | links: what each peer has, and what it is sent |
//! | `snapshot/` | saved, received and merged snapshots |
//! | `shared_log/` | replication through a log that all sites share |
//! | `home/` | decisions: requests, blocked clients, escrow |
//! | `election/` | the elected home: its leader, and the routing of requests to it |
//! | `maintenance/` | expiry, garbage collection, dialling, missing values, lost stock |
//! | `site/` | [`Site`], which owns these parts and orders their work |
//! | `host/` | [`Host`]: commits, held replies, barriers, the limits of memory and disk, and the order of the periodic work |
//! | [`ownership`] | the state machine that decides which ranges a process holds |
//! | `departure/` | [`Departure`]: the hand-over of a site that stops, or leaves for good |
//! | [`forwarding`] | the state machine of one connection whose commands run at a home |
//! | [`data_dir`] | reading, writing and repairing the data directory |

mod address;
mod bootstrap;
mod clock;
mod consensus;
pub mod data_dir;
mod departure;
mod election;
pub mod forwarding;
mod home;
mod host;
mod maintenance;
pub mod ownership;
mod protocol;
mod replica;
mod replication;
mod settings;
mod shared_log;
mod site;
mod snapshot;
#[cfg(test)]
mod testing;
mod wal;

pub use address::{join_address, split_address};
pub use clock::ClockState;
pub use consensus::RaftLog;
pub use departure::{Departure, DepartureKind, DepartureStep, Obstacle};
pub use election::{ElectionStatus, Reachability};
pub use home::channels::{SWITCH_MASTER, TopicHomes};
pub use home::executor::{Guard, HIDDEN_COMMAND};
pub use home::readiness::HomeState;
pub use home::routing::{Placement, SEVERAL, WrongHome};
pub use home::script_reads::UndeclaredRead;
pub use host::{Action, Barrier, Dependency, Disk, Durability, Host, HostContext};
pub use host::{DiskSpace, Intake, SpaceLevel, SpacePlan, SpaceSettings, SpaceStatus};
pub use host::{Evictor, MemoryStatus, Process};
pub use maintenance::{JoinPending, LostStock, ReclaimError, ReclaimOptions, WalRetention};
pub use protocol::{Append, Ballot, RaftHeartbeat, RaftMessage};
pub use protocol::{
    CLOCKS_DIFFER, Class, DeltaHeartbeat, DiskReport, Divergence, Effect, EngineReply,
    EngineRequest, Envelope, Hello, IN_SYNC, Input, Inquiry, InquiryAnswer, MAX_CLOCK_SKEW,
    MERGING, Message, MonotonicTime, Now, Outcome, Publication, Reading, Reason, Role,
    SnapshotPart, SnapshotStep, StoredMessage, Task, TopicKind, TransferStatus, WalOffset,
    WallTime, begins_batch,
};
pub use replica::{CausalBuffer, DISK_FULL, RESTORED, Rejection};
pub use replication::{Absences, Audience, Backlog, Peer};
pub use settings::{ON_SHARED_LOG, Settings};
pub use shared_log::reader::LogReader;
pub use site::{
    CommandClient, DatabaseStats, EvictionResult, EvictionSettings, ExpelError, ForgetError,
    HomeUnreachable, KeyspaceStats, LfuSettings, MetadataVersion, Opened, ScriptHost, ScriptStats,
    Site, TrackingLimits, TrackingScope, WatchedKey,
};
pub use wal::{Entry, MemoryWal, Wal};
