//! Tests of the consensus alone. `cluster.rs` checks Raft's safety properties at every step of all of them.

mod clock;
mod cluster;
mod elections;
mod machine;
mod replication;
mod simulation;
mod voters;
mod witness;

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const D: usize = 3;
const E: usize = 4;
