//! The key-value port over PostgreSQL, Redis, etcd, NATS JetStream and memory.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! A counter that works on Maelstrom's store or in the simulator is a loop over [`Kv`]. This crate provides the same
//! port over real engines, one file and one cargo feature each. **Errors say what the caller may do**: a *refused*
//! operation did not happen, an *unknown* one may have happened or may still happen, and a *failed precondition* means
//! that another client succeeded. The crate never retries a change by itself.
//!
//! # Invariants
//! - Every call ends within its deadline, [`Settings::deadline`].
//! - A connection that has lost an answer is closed, so a later call cannot receive the answer of an earlier one.
//! - A value is stored as JSON text. Equal values have equal text, and an integer is plain digits, so an engine's own
//!   addition works on it. Values that would not come back unchanged are rejected.
//!
//! Beyond the port, an [`EngineClient`] has its own mechanisms: atomic addition, an optimistic transaction, a row lock,
//! a lease with a fencing token. [`Counter`] adds by any of them and counts its attempts.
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
//! - `engine.rs`: selects an engine by URL. `memory.rs`, `postgres.rs`, `redis.rs`, `etcd.rs`, `nats.rs`: the engines.
//! - `deadline.rs`, `failure.rs`: timeouts, and the meaning of client errors. `sessions.rs`: connections. `codec.rs`:
//!   values as JSON text.
//! - `mechanism.rs`, `counter.rs`, `lease.rs`, `backoff.rs`: one counter, by every mechanism.
//! - `conformance/`: a test suite for all engines, also yours. `wire.rs`: faults that lose replies.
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
