//! Causal metadata: the author of a change, its time, and the changes that its author had seen.
//!
//! - `incarnations.rs`: the incarnations of all sites, the dots of their changes, and the changes that each had seen.
//! - `matrix.rs`: the compact storage of what they had seen. `version.rs`: version vectors.
//! - `times.rs`: the times at which changes were made, and the special values of an expiry. `intervals.rs`: their lists.

mod incarnations;
mod intervals;
mod matrix;
mod times;
mod version;

pub(crate) use incarnations::{Author, Dot, History, Incarnation, Known, Sides, Stable};
pub(crate) use intervals::{Interval, Intervals};
pub(crate) use matrix::Matrix;
pub(crate) use times::{HELD, INTERVAL, NEVER, Times, interval, real_expiry};
pub use version::Version;
