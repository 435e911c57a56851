//! Counters. Each replica changes only its own share, so concurrent changes add up.
//!
//! - `g_counter.rs`: one count per replica, joined by maximum. Read it first.
//! - `pn_counter.rs`: two such counts, for increments and for decrements. `pn_counter_map.rs`: counts by key.
//! - `amount_counter.rs`: a sum of the decimals of `amount/`.
//! - `bounded_counter/`: a stock that never goes below zero.
//! - `resettable_counter.rs`: a reset removes only the changes that it has seen.
//! - `windowed_counter.rs`: one count for each interval of time.
//! - `hyper_log_log/`: an estimate of the number of distinct elements.

pub(crate) mod amount;
pub(crate) mod amount_counter;
pub(crate) mod bounded_counter;
pub(crate) mod g_counter;
pub(crate) mod hyper_log_log;
pub(crate) mod pn_counter;
pub(crate) mod pn_counter_map;
pub(crate) mod resettable_counter;
pub(crate) mod windowed_counter;
