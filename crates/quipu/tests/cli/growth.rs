//! The size of a run grows no faster than its history.

use std::fs;

use quipu_harness::history::{Named, Workload};

use crate::TempDir;

/// The bytes of a run's messages and logs for each byte of its history. They mirror the trace, which takes most of a
/// run's memory. The page and the results are left out, because their fixed parts would hide growth.
fn bytes_per_history_byte(workload: &str, seconds: u64) -> f64 {
    let dir = TempDir::new();
    let load = format!("--node-count 2 --rate 50 --time-limit {seconds} --quiet-time 1");
    let outcome = dir.quipu(&format!("test -w {workload} {load} --seed 1 --out run"));
    assert_eq!(outcome.code, Some(0), "{outcome:?}");

    let size = |name| fs::metadata(dir.path("run").join(name)).unwrap().len() as f64;
    let traced = size("messages.jsonl") + size("node-logs/n0.log") + size("node-logs/n1.log");
    traced / size("history.jsonl")
}

#[test]
#[ignore = "slow: long simulation"]
fn at_ten_times_the_operations_no_workload_grows_faster_than_its_history() {
    let names = Workload::NAMES
        .iter()
        .filter(|(_, workload)| !workload.needs_servers())
        .map(|(name, _)| *name);
    for name in names.chain(["kafka --key-count 1 --max-writes-per-key 1000"]) {
        let short = bytes_per_history_byte(name, 2);
        let long = bytes_per_history_byte(name, 20);
        assert!(
            long < 1.5 * short,
            "{name}, seed 1: from {short:.1} to {long:.1} bytes per byte of the history"
        );
    }
}
