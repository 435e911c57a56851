//! Runs of workloads in worlds: one run, many seeds, a failing run made shorter, a saved run repeated.

mod confirm;
pub mod explore;
mod fault_nodes;
mod nemesis;
pub mod placement;
#[cfg(not(target_family = "wasm"))]
pub mod program;
pub mod reliance;
mod runner;
pub mod saved;
pub mod shrink;
mod simulate;

pub use confirm::confirm;
pub use runner::run;
pub use simulate::{simulate, simulate_watched, world_seed};
