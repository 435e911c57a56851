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
//!
//! # Design
//!
//! Messages travel over links, but not in frames. They are not logged, because a site that returns later has no use for
//! them.
//!
//! **A message waits for the disk if it can follow a write that is not durable.** Otherwise a subscriber could act on a
//! write that a crash then undoes. The subscriber's output is held like a reply, so `PUBLISH` still counts it at once.
//!
//! **A subscription to a strong channel takes effect at a barrier.** The subscriber's site asks the home to count its
//! subscribers. The home confirms that within its stream of messages, so the subscriber receives exactly the messages
//! whose `PUBLISH` counted it. With an ordinary round trip, a message in flight could reach a subscriber that the home
//! had not counted, or miss one that it had.
//!
//! **Keyspace events travel in frames,** if another site needs them. A receiver could not derive them from the changes,
//! because `LPOP` and `LREM` make the same change.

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
