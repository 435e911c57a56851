//! The life cycle of the server and its shards.
//!
//! - `start.rs`: opening the shards. `background.rs`: their tasks. `stop.rs`: a clean stop.
//! - `departure.rs`: the hand-over of a shard that stops or leaves.
//! - `ownership/`: the ranges of a start, and acquiring and releasing ranges while the server runs.

pub(crate) mod background;
mod departure;
pub(crate) mod ownership;
pub(crate) mod start;
pub(crate) mod stop;
