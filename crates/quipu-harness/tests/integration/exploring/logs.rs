//! The built-in nodes for the `kafka` workload under faults, and the shrinking of a lost message.

use quipu_harness::history::{Action, LatencyDistribution, NemesisKind, Options, Workload};
use quipu_node::nodes::BuiltIn;

use crate::exploring::{assert_right, challenge_options, lossy_links, node, shortest};

#[test]
#[ignore = "slow: many seeds"]
fn logs_survive_partitions_crashes_and_lost_messages() {
    let rough = Options {
        workload: Workload::Kafka,
        latency: 10,
        latency_dist: LatencyDistribution::Exponential,
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        nemesis_interval: 2.0,
        ..lossy_links()
    };
    for kind in [BuiltIn::Kafka, BuiltIn::OwnedKafka] {
        assert_right(&rough, kind, 4);
    }

    let long_logs = Options {
        key_count: 1,
        max_writes_per_key: 1000,
        ..rough
    };
    assert_right(&long_logs, BuiltIn::Kafka, 4);
}

#[test]
#[ignore = "slow: many seeds"]
fn the_shortest_run_that_loses_a_message_is_two_sends_and_a_final_poll() {
    let options = Options {
        workload: Workload::Kafka,
        time_limit: 5,
        ..challenge_options()
    };

    let shortest = shortest(&options, &node(BuiltIn::LossyKafka), "lost");
    let keys: Vec<_> = shortest
        .script
        .operations
        .iter()
        .map(|op| &op.action)
        .collect();

    let [
        Action::Send { key: first, .. },
        Action::Send { key: second, .. },
    ] = keys[..]
    else {
        panic!("{:?}", shortest.script);
    };
    assert_eq!(first, second);
    assert_eq!(shortest.script.final_reads.len(), 1);
}
