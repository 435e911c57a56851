//! TODO

pub(crate) mod command_stats;
pub(crate) mod counters;
pub(crate) mod latency;
