//! The tasks that connect a shard to other sites and servers. The site decides what to send; they move bytes.
//!
//! - `handshake.rs`: the beginning and the end of a link. `traffic.rs`: its writer and its reader.
//! - `shared_log.rs`: frames, `tunnel.rs`: links, `read_replicas.rs`: published messages, all through NATS.
//! - `discovery.rs`, `relay.rs`, `relayed.rs`: the other servers of a sharded cluster, and their published messages.
//! - `witness.rs`: how the sites of a shared log find their witnesses.
//! - `dial.rs`: outgoing connections. `probe.rs`: their test.

pub(crate) mod dial;
pub(crate) mod discovery;
pub(crate) mod handshake;
pub(crate) mod probe;
mod read_replicas;
pub(crate) mod relay;
pub(crate) mod relayed;
pub(crate) mod shared_log;
mod traffic;
mod tunnel;
mod witness;
