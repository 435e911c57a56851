//! Workloads, faults, histories, checkers and reports, for nodes in the simulator and for child processes.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! A test consists of a workload (the requests of the clients), a cluster under faults (a [`world::World`]), and checks
//! of the recorded history. The same code tests built-in nodes in virtual time and programs in any language in real
//! time.
//!
//! ```
//! use std::sync::Arc;
//! use quipu_harness::check::Validity;
//! use quipu_harness::history::{Options, Plan};
//! use quipu_harness::run::{simulate, world_seed};
//! use quipu_harness::world::MakeNode;
//! use quipu_node::nodes::{BuiltIn, Settings};
//!
//! let options = Options { node_count: 3, concurrency: 3, rate: 100.0, time_limit: 5, seed: 42, ..Options::default() };
//! let make: MakeNode = Arc::new(|| BuiltIn::Chain.build(&Settings::default()));
//!
//! let (run, checked) = simulate(&options, &Plan::Random, world_seed(options.seed), &make, false)?;
//!
//! assert_eq!(checked.verdict, Validity::Valid);
//! assert!(run.history.len() > 300, "about 100 operations a second for 5 s");
//! # Ok::<(), quipu_harness::history::SetupError>(())
//! ```
//!
//! # Code map
//!
//! The directories are layers. Each imports only those above it in this table.
//!
//! | layer | content |
//! |---|---|
//! | [`history`] | options, operations, faults, mistakes, and the record of a run |
//! | [`world`] | where nodes run: the simulator, child processes, Redis-compatible servers |
//! | [`check`] | the parts of a verdict that several workloads share |
//! | [`workload`] | for each workload, the mix of operations, their requests, and its own check |
//! | [`cause`] | the verdict on a run, the causes of a failure, and its story |
//! | [`run`] | running one test or many seeds, placing faults, shrinking and replay |
//! | [`model_check`] | the short executions of an unchanged program, and a wrong one among them |
//! | [`recorded`] | histories from files, ours and Maelstrom's |
//! | [`report`] | summary, HTML report, results, and the directory with all of them |
//!
//! The other modules are helpers that import no layer. [`archive`] unpacks histories, and [`file_error`] names the file in an error.
//! [`statistics`] computes quantiles, [`zipf`] draws skewed keys, and [`text`] forms plurals.
//!
//! `tests/golden` has scripts of small runs with their expected stories. `tests/integration/verdicts` has small nodes
//! with a known verdict, and `tests/integration/exploring` runs the built-in nodes over many seeds.

#[cfg(not(target_family = "wasm"))]
pub mod archive;
pub mod cause;
pub mod check;
#[cfg(not(target_family = "wasm"))]
pub mod file_error;
pub mod history;
pub mod model_check;
#[cfg(not(target_family = "wasm"))]
pub mod recorded;
pub mod report;
pub mod run;
pub mod statistics;
pub mod text;
pub mod workload;
pub mod world;
pub mod zipf;
