//! Messages that clients receive without asking for each one.
//!
//! - `broker.rs`: the routing of published messages.
//! - `channels.rs`: subscribers. `confirmations.rs`: subscriptions that wait for a home.
//! - `held.rs`: messages that wait for their writes.
//! - `keyspace_events.rs`, `tracking.rs`, `monitor.rs`: notifications.
//! - `feed.rs`: queues without a link. `missed.rs`: losses. `congestion.rs`: backpressure.
//! - `unreported.rs`: losses that outlast a restart.

pub(crate) mod broker;
pub(crate) mod channels;
pub(crate) mod confirmations;
pub(crate) mod congestion;
pub(crate) mod feed;
pub(crate) mod held;
pub(crate) mod keyspace_events;
pub(crate) mod missed;
pub(crate) mod monitor;
pub(crate) mod tracking;
pub(crate) mod unreported;
