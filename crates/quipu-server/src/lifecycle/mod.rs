//! The life cycle of the server and its shards.
//!
//! - `start.rs`: opening the shards. `background.rs`: their tasks. `stop.rs`: a clean stop.
//! - `range_moves.rs`: acquiring and releasing ranges while the server runs.
//! - `assignment.rs`: the ranges of a start, and their record in NATS.

pub(crate) mod assignment;
pub(crate) mod background;
pub(crate) mod range_moves;
pub(crate) mod start;
pub(crate) mod stop;
