//! The trade-off study: replication mechanisms compared under one load.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! Many users add to counters, read them and take from them, at nodes that are a round trip apart. A [`Mechanism`]
//! keeps the counters consistent: replicated data types, optimistic concurrency, locks, a leader, or a majority quorum.
//! Each mechanism is a built-in node of `quipu-node`. Users, network, faults and checker are those of `quipu-harness`.
//! An *add* changes a counter by 1 or -1. Node `n0` is the *home*: the store, the leader or the hub of the gossip.
//!
//! ```
//! use quipu_study::{Load, Mechanism, Pace, Plan, Setup};
//!
//! let every = std::time::Duration::from_millis(100);
//! let plan = |mechanism| Plan {
//!     mechanism,
//!     setup: Setup::default(),
//!     load: Load { clients: 8, keys: 1, operations: 500, pace: Pace::Open(every), ..Load::default() },
//!     seed: 1,
//!     count_bytes: false,
//! };
//! // Eight users change one counter. Reading and then writing loses updates; a leader loses none.
//! assert!(plan(Mechanism::Blind).run().counted.lost > 0);
//! assert_eq!(plan(Mechanism::Leader).run().counted.lost, 0);
//! ```
//!
//! # Code map
//! - `load.rs`, `setup.rs`, `mechanism.rs`: the definition of an experiment. `run.rs` turns it into a run of the harness,
//!   and `watch.rs` counts the messages.
//! - `sweep/`: the measurements of the report, one file per section. `law/`: the cost model, which predicts
//!   them.
//! - `report/`, `plot/`, `table.rs`: the report as HTML, Markdown, CSV and SVG. `advise/`: `quipu compare advise`.
//!
//! # Limits
//! Nodes use no CPU time, so the results show waiting for messages, disks and other users. The leader never changes.
//! `quipu-engines` measures real engines.

pub mod advise;
pub mod law;
mod load;
mod mechanism;
pub mod plot;
pub mod report;
mod run;
mod setup;
pub mod sweep;
pub mod table;
mod unknown_name;
mod watch;

pub use load::{Load, Pace};
pub use mechanism::Mechanism;
pub use run::{History, Plan, Speed};
pub use setup::Setup;
pub use unknown_name::UnknownName;
pub use watch::Tally;
