//! `maelstrom-counter`: a counter node for Maelstrom's g-counter and pn-counter workloads.
//!
//! The counters are in `crates/quipu-node/src/nodes/counters/`. Start with `versioned.rs`, the short solution of challenge 4.
//! The default is its fast version, `chain/`.

use std::process::ExitCode;

use quipu::{CounterFlags, main_with};

fn main() -> ExitCode {
    main_with(CounterFlags::serve)
}
