//! Counters. The increments of all sites add up.
//!
//! A counter with a written value is a [string](super::string). Most need only sums by writer.
//!
//! - `partial_sum.rs`: their compact encoding. `ids.rs`: the ids of increments that count once.
//! - `source.rs`: the mark that keeps the position of a source from eviction.
//! - `commands.rs`: `INCR` and its relatives. `commands/`: exactly-once counting, and windows.

pub(crate) mod commands;
pub(crate) mod ids;
pub(crate) mod partial_sum;
pub(crate) mod source;
