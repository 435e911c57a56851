//! Counters. The increments of all sites add up.
//!
//! A counter is a [scalar](super::string) with increments. Most counters have no written value, and need only one sum
//! for each incarnation.
//!
//! - `merge.rs`: the merge rule, which says how increments are added, removed and folded.
//! - `partial_sum.rs`: the compact encoding of a sum. `ids.rs`: the ids that deduplicate increments.
//! - `few_ids.rs`: the compact encoding of a counter with ids. `retention.rs`: when ids are forgotten.
//! - `source.rs`: the flag that protects a key from eviction if it records how far `QUIPU.FROM` has counted a source.

pub(crate) mod few_ids;
pub(crate) mod ids;
pub(crate) mod merge;
pub(crate) mod partial_sum;
pub(crate) mod retention;
pub(crate) mod source;
