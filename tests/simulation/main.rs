//! The simulator of the server. It runs the server's own [`Host`](quipu_site::Host) on simulated disks, clocks and
//! networks, injects faults, and checks what the clients have seen. A run depends only on its profile and its seed.
//!
//! ```sh
//! cargo test -p quipu-simulation                                         # a few seeds
//! cargo test-optimized -p quipu-simulation -- --ignored                  # all classes of faults
//! cargo xtask seeds --minutes 15                                         # all searches, on new seeds
//! # More seeds, from QUIPU_FIRST_SEED on:
//! QUIPU_SEEDS=10000 cargo test-optimized -p quipu-simulation -- --ignored class::kills
//! # One seed, with its events:
//! QUIPU_SEED=7 cargo test -p quipu-simulation -- --ignored --nocapture --exact class::kills
//! ```
//!
//! - `defaults.rs`: the tests with the server's default settings. Each is a list of profiles.
//! - `class.rs`, `failover.rs`: those with keys that merge, for a fixed and for an elected home.
//! - `sharding.rs`: the tests with several ranges, which move between servers.
//! - `scenarios.rs`: scripted runs with an exact outcome. `ageing/`: the costs of an old cluster.
//! - `durability.rs`: scripted runs about the syncs that replies, frames and new sites wait for.
//! - `catch_up.rs`: snapshots over links that fail.
//! - `resources.rs`: the limits of memory and disk space.
//! - `departures.rs`: sites that leave, and lost stock.
//! - `absences.rs`: the counts of sites that return late, or never.
//! - `stability.rs`: removals by sites that have lost changes.
//! - `known_defects.rs`: runs that are expected to fail.
//! - `swarm.rs`: the law of counts, with features and faults that each seed combines anew.
//! - `profile.rs`: the sites, timing, faults and clients of a run. `run.rs`: its phases.
//! - `cluster/`: the event queue, and the processes, disks and networks that it drives.
//! - `faults/`: what happens to the cluster. `workloads/`: what its clients do, and their checks.
//! - `recovery/`: crash tests of one data directory, on the same simulated disk.
//!
//! A `usize` parameter named `at` or `site` is the index of a machine. Times are in milliseconds.
//!
//! # Traces
//!
//! Each line begins with the virtual time in milliseconds, and the sites are `s0`, `s1` and so on. A **batch** is what
//! one client sends at once, like a pipeline. Batches are numbered across the cluster.
//!
//! ```text
//! 1218 s1: SREM s0 1 -> Integer(0)                          s1 runs a command on the set s0, and holds the reply
//! 1218 batch 4 has passed Synced { here: true, sites: 0 }   the client's WAITAOF 1 0 is satisfied
//! 1220 s1 acknowledges batch 4                              the host releases the reply
//! 1247 s1 shows the batches before 5                        a client reads the writes of s1, so they must survive too
//! 1450 FAULT Kill at s1
//! 1463 s1 starts as s1@55e0a07eda2a8cf4                     a new incarnation recovers from the disk
//! ```
//!
//! # Limits
//!
//! The simulator has its own versions of the disk's threads, the links' queues and the handshake. It never pauses a
//! script or moves a home on a full disk, and its values are too small for backpressure. Its clients use the server's
//! forwarding state machine, but not its round trip before `WATCH`, deferred replies, size limits or fan-out to ranges.
//! Unit tests and end-to-end tests cover these.

mod absences;
mod ageing;
mod catch_up;
mod class;
mod cluster;
mod defaults;
mod departures;
mod durability;
mod failover;
mod faults;
mod joins;
mod known_defects;
mod profile;
mod recovery;
mod resources;
mod run;
mod scenarios;
mod search;
mod sharding;
mod stability;
mod swarm;
mod workloads;
