//! The key-value interface [`Kv`] over PostgreSQL, Redis, etcd, NATS JetStream and memory.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! A counter that works on Maelstrom's store or in the simulator is a loop over [`Kv`]. This crate provides the
//! same interface over real databases (*engines*), with one file and one cargo feature each. **The error tells the
//! caller whether it may retry**: a *refused* operation did not happen, an *unknown* one may have happened or may
//! still happen, and a *failed precondition* means that another client came first. The crate never retries a change
//! whose outcome is unknown.
//!
//! # Invariants
//! - Every call of an engine's client ends within its deadline, [`Settings::deadline`]. A `Counter` makes several
//!   such calls, and retries conflicts until its own timeout.
//! - A connection that has lost a reply is closed, so a later call cannot receive the reply to an earlier one.
//! - A value is stored as JSON text. Equal values have equal text, and an integer is plain digits, so an engine's own
//!   addition works on it. Values that would not come back unchanged are rejected.
//!
//! Besides [`Kv`], an [`EngineClient`] offers its engine's [own mechanisms](Own): atomic addition, an optimistic
//! transaction, a row lock, or a lease with a fencing token. [`Counter`] adds by any mechanism and counts its
//! retries.
//!
//! ```
//! use quipu_engines::{Counter, Engine, Kv, Mechanism, Memory, Own, Settings, block_on};
//!
//! # block_on(async {
//! let engine = Engine::from(Memory::new(&Settings::default()));
//! engine.write("views", 40_i64.into()).await?;
//! let mut counter = Counter::new("views", Mechanism::Own(Own::AtomicAdd), 0, 7);
//! counter.add(&engine, 2).await?;
//! assert_eq!(engine.read_int("views").await?, 42);
//! # Ok::<(), quipu_engines::KvError>(())
//! # }).unwrap().unwrap();
//! ```
//!
//! # Code map
//! - `engine.rs`: selects an engine by URL. `memory.rs`, `postgres.rs`, `redis.rs`, `etcd/`, `nats.rs`: the engines.
//! - `deadline.rs`: timeouts. `failure.rs`: the messages of client errors. `sessions.rs`: the connection pool.
//!   `codec.rs`: values as JSON text.
//! - `mechanism.rs`, `counter.rs`, `lease.rs`, `backoff.rs`: one counter, by every mechanism.
//! - `conformance/`: a test suite that any engine can run. `wire.rs`: faults that lose replies.
//! - `launch/`: starts Debian's engines as processes on loopback. `measure.rs`: puts a load on a counter and checks the
//!   count.
//!
//! # Limits
//! No TLS, no clusters (a URL names one endpoint), no deleting or watching of keys. Counters need none of these.

mod backoff;
mod codec;
#[cfg(feature = "conformance")]
pub mod conformance;
mod counter;
mod deadline;
mod engine;
#[cfg(feature = "etcd")]
mod etcd;
#[cfg(any(feature = "etcd", feature = "nats"))]
mod failure;
#[cfg(feature = "launch")]
pub mod launch;
mod lease;
#[cfg(feature = "measure")]
pub mod measure;
mod mechanism;
mod memory;
#[cfg(feature = "nats")]
mod nats;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "redis")]
mod redis;
mod runtime;
#[cfg(any(
    feature = "etcd",
    feature = "nats",
    feature = "postgres",
    feature = "redis"
))]
mod sessions;
mod settings;
mod wire;

#[cfg(feature = "etcd")]
pub use self::etcd::Etcd;
#[cfg(feature = "nats")]
pub use self::nats::Nats;
#[cfg(feature = "postgres")]
pub use self::postgres::Postgres;
#[cfg(feature = "redis")]
pub use self::redis::Redis;
pub use counter::{Added, Counter};
pub use engine::{Engine, EngineKind, UnknownEngine};
pub use lease::Token;
pub use mechanism::{EngineClient, Mechanism, Own};
pub use memory::Memory;
pub use quipu_node::{Kv, KvError, Value};
pub use runtime::block_on;
pub use settings::Settings;
pub use wire::{Fate, Wire};
