//! The simulator of the server. It runs the server's own [`Host`](quipu_site::Host) on simulated disks, clocks and
//! networks, injects faults, and checks what the clients have seen. A run depends only on its profile and its seed.
//!
//! ```sh
//! cargo test -p quipu-simulation                                         # a few seeds
//! cargo test-optimized -p quipu-simulation -- --ignored                  # all classes of faults
//! # More seeds, from QUIPU_FIRST_SEED on:
//! QUIPU_SEEDS=10000 cargo test-optimized -p quipu-simulation -- --ignored class::kills
//! # One seed, with its events:
//! QUIPU_SEED=7 cargo test -p quipu-simulation -- --ignored --nocapture --exact class::kills
//! ```
//!
//! - `class.rs`, `failover.rs`: the tests, for a fixed and for an elected home. Each is a list of profiles.
//! - `sharding.rs`: the tests with several ranges, which move between servers.
//! - `scenarios.rs`: scripted runs with an exact outcome. `ageing.rs`: the costs of an old cluster.
//! - `catch_up.rs`: snapshots over links that fail.
//! - `resources.rs`: the limits of memory and disk space.
//! - `departures.rs`: sites that leave, and lost stock.
//! - `absences.rs`: the counts of sites that return late, or never.
//! - `swarm.rs`: the law of counts, with features and faults that each seed combines anew.
//! - `profile.rs`: the sites, timing, faults and clients of a run. `run.rs`: its phases.
//! - `cluster/`: the event queue, and the processes, disks and networks that it drives.
//! - `faults/`: what happens to the cluster. `workloads/`: what its clients do, and their checks.
//! - `recovery/`: crash tests of one data directory, on the same simulated disk.
//!
//! A `usize` parameter named `at` or `site` is the index of a machine. Times are in milliseconds.

#![expect(
    clippy::print_stdout,
    reason = "a long search reports its coverage and its waits"
)]

mod absences;
mod ageing;
mod catch_up;
mod class;
mod cluster;
mod departures;
mod failover;
mod faults;
mod profile;
mod recovery;
mod resources;
mod run;
mod scenarios;
mod search;
mod sharding;
mod swarm;
mod workloads;
