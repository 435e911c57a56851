//! Messages that clients receive without asking for each one.
//!
//! - `broker.rs`: the way of a published message.
//! - `channels.rs`: subscriptions. `keyspace_events.rs`, `tracking.rs`, `monitor.rs`: notifications.
//! - `feed.rs`: queues without a link. `missed.rs`: losses. `congestion.rs`: backpressure.
//!
//! Imports: `clock`, `net`, `registry`, `small_map`.

pub(crate) mod broker;
pub(crate) mod channels;
pub(crate) mod congestion;
pub(crate) mod feed;
pub(crate) mod keyspace_events;
pub(crate) mod missed;
pub(crate) mod monitor;
pub(crate) mod tracking;
