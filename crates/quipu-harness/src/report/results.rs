//! The results of a run as JSON: `results.json`.

use serde_json::{Map, Value as Json, json};

use super::outage::Outage;
use crate::check::{Checked, Validity};
use crate::history::{
    Import, MistakeKind, Operation, Options, Outcome, Run, fault_window, per_operation,
};
use crate::statistics::quantile;
use quipu_sim::MessageCounts;

/// All results of a run as JSON. In virtual time they are determined by options, node and seed, and contain no
/// wall-clock value.
///
/// Keys follow Maelstrom's result map where it has an equivalent (`valid?`, `stats`, `availability`, `net`,
/// `workload`). Message counts and options that a stored history does not reveal are absent.
pub fn to_json(options: &Options, node: &str, run: &Run, checked: &Checked) -> Json {
    let mut results = Map::new();

    // A node that exited by itself makes the run a crash, which is never valid, because later requests were not tested.
    let crashed = run
        .mistakes
        .iter()
        .any(|mistake| mistake.kind == MistakeKind::Exited);
    let verdict = if crashed {
        checked.verdict.max(Validity::Unknown)
    } else {
        checked.verdict
    };
    results.insert("valid?".into(), verdict.to_json());
    results.insert("crashed?".into(), json!(crashed));
    results.insert("interrupted?".into(), json!(run.interrupted));
    results.insert("maelstrom-valid?".into(), checked.maelstrom.to_json());
    if run.assumes_models {
        results.insert("consistency-models-assumed?".into(), json!(true));
    }

    results.insert("node".into(), json!(node));
    if run.knows_option("seed") {
        results.insert("seed".into(), json!(options.seed));
    }
    let mut known_options = json!(options);
    if let Some(known_options) = known_options.as_object_mut() {
        known_options.retain(|name, _| run.knows_option(name));
    }
    results.insert("options".into(), known_options);

    for finding in &checked.findings {
        results.insert(finding.name.to_string(), finding.to_json());
    }
    let reads: Map<_, _> = checked
        .reads
        .iter()
        .map(|check| (check.name.to_string(), check.to_json()))
        .collect();
    results.insert("reads".into(), Json::Object(reads));
    results.insert("failure-kinds".into(), json!(checked.kinds));
    results.insert(
        "causes".into(),
        checked
            .causes
            .iter()
            .map(|cause| cause.to_json(run))
            .collect(),
    );

    // Omit unknown message counts: a count of 0 would pass any limit that a script sets.
    if run.network.all.send_count > 0 {
        results.insert("net".into(), network(run));
    }
    if run.lacks_server_messages {
        results.insert("server-messages-unknown?".into(), json!(true));
    }
    let latencies = if run.lacks_times {
        Json::Null
    } else {
        latencies(&run.history)
    };
    results.insert("latency-ms".into(), latencies);

    results.insert(
        "faults".into(),
        json!(fault_window::with_imported(
            fault_window::windows(&run.faults, run.ended),
            run
        )),
    );
    let occurred = fault_window::occurred(run)
        .into_iter()
        .map(|faults| (faults.kind.into(), json!(faults.count)));
    results.insert("fault-counts".into(), Json::Object(occurred.collect()));
    results.extend(Outage::of(options, run).map(|outage| ("outage".into(), outage.to_json())));
    if run.import != Import::default() {
        results.insert("import".into(), json!(run.import));
    }
    results.insert("mistakes".into(), json!(run.mistakes));
    Json::Object(results)
}

fn network(run: &Run) -> Json {
    let operations = run.history.len();
    let counts = |counts: MessageCounts| {
        json!({
            "send-count": counts.send_count,
            "recv-count": counts.recv_count,
            "msg-count": counts.msg_count,
            "msgs-per-op": per_operation(counts.msg_count, operations),
        })
    };
    json!({
        "all": counts(run.network.all),
        "clients": counts(run.network.clients),
        "servers": counts(run.network.servers),
    })
}

/// Latency quantiles of successful operations in milliseconds, overall and by function.
fn latencies(history: &[Operation]) -> Json {
    let mut all = Map::new();
    all.insert("all".into(), quantiles(history.iter()));
    let mut names: Vec<_> = history.iter().map(|op| op.action.name()).collect();
    names.sort_unstable();
    names.dedup();
    for name in names {
        all.insert(
            name.into(),
            quantiles(history.iter().filter(|op| op.action.name() == name)),
        );
    }
    Json::Object(all)
}

fn quantiles<'a>(operations: impl Iterator<Item = &'a Operation>) -> Json {
    let sorted = sorted_latencies(operations);
    let at = |share: f64| quantile(&sorted, share);
    json!({ "0.5": at(0.5), "0.95": at(0.95), "0.99": at(0.99), "1": at(1.0) })
}

/// Latencies of the successful operations in milliseconds, ascending.
pub fn sorted_latencies<'a>(operations: impl Iterator<Item = &'a Operation>) -> Vec<f64> {
    let mut sorted: Vec<_> = operations
        .filter(|op| matches!(op.outcome, Outcome::Ok(_)))
        .map(|op| op.completed.since(op.invoked).as_secs_f64() * 1000.0)
        .collect();
    sorted.sort_by(f64::total_cmp);
    sorted
}
