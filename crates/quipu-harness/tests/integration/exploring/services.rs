//! Registers and transactions in a service: exactly-once changes under contention, and the growth of traffic.

use quipu_harness::history::{LatencyDistribution, Options, Plan, Workload};
use quipu_harness::run::simulate;
use quipu_node::nodes::BuiltIn;

use crate::exploring::{assert_right, challenge_options, node};

#[test]
#[ignore = "slow: many seeds"]
fn contended_changes_happen_once_although_swaps_are_duplicated_and_answers_lost() {
    for (workload, kind) in [
        (Workload::LinKv, BuiltIn::LinKv),
        (Workload::TxnListAppend, BuiltIn::LinTxn),
    ] {
        let options = Options {
            workload,
            concurrency: 12,
            time_limit: 5,
            latency: 3,
            latency_dist: LatencyDistribution::Exponential,
            duplicate: 0.5,
            loss: 0.02,
            ..challenge_options()
        };
        assert_right(&options, kind, 5);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_traffic_of_an_operation_does_not_grow_with_the_history() {
    for (workload, kind) in [
        (Workload::LinKv, BuiltIn::LinKv),
        (Workload::TxnListAppend, BuiltIn::LinTxn),
        (Workload::TxnRwRegister, BuiltIn::StaleTxn),
    ] {
        let bytes_per_operation = |time_limit| {
            let options = Options {
                workload,
                time_limit,
                ..challenge_options()
            };
            let (run, _) =
                simulate(&options, &Plan::Random, 1, &node(kind), true).expect("it runs");
            let bytes: usize = run.trace.iter().map(|event| event.label.len()).sum();
            bytes / run.history.len()
        };

        let short = bytes_per_operation(2);
        let long = bytes_per_operation(20);
        assert!(2 * long < 3 * short, "{kind}: {short} bytes, then {long}");
    }
}
