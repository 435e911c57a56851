//! Tests with other software: Redis client packages, job queues, Sentinel, and the databases of `quipu-engines`.

#![expect(clippy::disallowed_methods, reason = "they wait for real processes")]

pub(crate) mod clients;
pub(crate) mod engines;
pub(crate) mod failover;
pub(crate) mod jobs;
pub(crate) mod sentinel;
