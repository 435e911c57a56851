//! Causal metadata: the author of a change, its time, and the changes that its author had seen.
//!
//! - `incarnations.rs`: the starts of all sites, the ids of their changes, and what each had seen.
//! - `times.rs`: the times at which changes were made, and special times of expiries.

mod incarnations;
mod times;

pub(crate) use incarnations::{Author, Dot, History, Incarnation, Known, Sides, Stable};
pub(crate) use times::{HELD, INTERVAL, NEVER, interval, real_expiry};
