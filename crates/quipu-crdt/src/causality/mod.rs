//! Causality: which replica made a change, and which changes a replica has seen.
//!
//! - `node_name.rs`, `replica_id.rs`, `dot.rs`: the names of nodes, of replicas and of changes.
//! - `slots/`: one value per replica, the base of `version_vector.rs` and of the counters.
//! - `context.rs`: a set of seen dots, which may have gaps. It is made of `ranges.rs` and `runs.rs`.
//! - `causal/`: live values under a causal context, and the writer that numbers changes. All types with removal use it.
//! - `dot_fun/`, `dot_runs/`: the stores of live values.
//! - `version.rs`: synchronising by version. `retire.rs`: replicas that never write again.
//! - `hlc.rs`: the hybrid logical clock.

pub(crate) mod causal;
pub(crate) mod context;
pub(crate) mod dot;
pub(crate) mod dot_fun;
pub(crate) mod dot_runs;
pub(crate) mod hlc;
pub(crate) mod node_name;
pub(crate) mod ranges;
pub(crate) mod replica_id;
pub(crate) mod retire;
pub(crate) mod runs;
pub(crate) mod slots;
pub(crate) mod version;
pub(crate) mod version_vector;
