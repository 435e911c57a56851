//! Tests of asymptotic cost. Each row of the table doubles the size of some work several times, and prints the factors
//! by which the cost grows.
//!
//! Costs are counted, not timed: allocated bytes, comparisons of keys, bytes on the wire. A row fails if the
//! cost at the largest size is more than its [`table::Growth`] allows. `cargo xtask growth` prints the table.
//!
//! `allocations.rs`, `comparisons.rs` and `memory.rs` check single documented costs.
//!
//! To add a row, add a test to the file of its subject that calls [`table::assert_growth`].

mod allocations;
mod closures;
mod comparisons;
mod counters;
mod gaps;
mod lists;
mod memory;
mod stock;
mod table;
mod text;
mod versions;
