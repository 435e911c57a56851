//! Measurements: counters, statistics of commands, slow events, and the resources of the process.
//!
//! `status` presents them.

pub(crate) mod command_stats;
pub(crate) mod counters;
pub(crate) mod latency;
pub(crate) mod process;
pub(crate) mod slow_log;
