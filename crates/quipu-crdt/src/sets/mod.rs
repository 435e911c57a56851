//! Sets. They differ in the result of a concurrent add and remove.
//!
//! - `g_set.rs`: a set without removal, joined by union. Read it first.
//! - `or_set/`: the add wins, because a remove affects only the adds that it has seen.
//! - `rw_set.rs`: the remove wins.

pub(crate) mod g_set;
pub(crate) mod or_set;
pub(crate) mod rw_set;
