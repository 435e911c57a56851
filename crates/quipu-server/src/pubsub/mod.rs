//! Push messages: Pub/Sub, keyspace notifications, invalidations of client-side caches, and `MONITOR`.
//!
//! A *topic* is a channel, a pattern or a shard channel. A *strong* channel has the mode `strong`, so its messages
//! pass through its home. A subscriber that may have missed a message is disconnected, so that it notices the loss.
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
