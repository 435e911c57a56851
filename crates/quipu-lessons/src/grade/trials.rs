//! Trials: loads on a node's named counters, each with the goals of one use case, such as a low latency or unique
//! numbers.

use std::collections::BTreeSet;

use quipu_harness::text::counted;
use serde::Deserialize;
use serde_json::json;

use super::SubjectError;
use super::session::Session;
use super::stage::{Stage, calls};
use crate::stats::{Table, median};

/// The milliseconds between the last add and the reads.
const QUIET: f64 = 8000.0;

/// The time of the first read in milliseconds. It reaches a store before the first add can.
const FIRST_READ: f64 = 10.0;

/// The key whose writes stand for a side effect that cannot be undone, such as printing.
const PRINTER: &str = "printer";

/// The load on one counter, and its goals. Every add must be answered and counted in any case.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Trial {
    /// The name of the counter.
    name: String,
    /// The latency of the network in milliseconds.
    latency: f64,
    /// The times of the adds, which go to each node in turn.
    times: Vec<f64>,
    /// True if no node can reach a store.
    #[serde(default)]
    without_stores: bool,
    /// True if the adds must return the numbers from 1 on, each once.
    #[serde(default)]
    numbered: bool,
    /// The limit on the median latency of an add.
    median_ms: Option<f64>,
    /// True if there must be exactly as many writes to [`PRINTER`] as adds.
    #[serde(default)]
    prints_once: bool,
}

/// The outcome of a trial.
struct TrialResult {
    /// The latency of each add that was answered.
    latencies: Vec<f64>,
    /// The different numbers that adds have returned.
    numbers: BTreeSet<u64>,
    /// The number of requests to stores.
    calls: usize,
    /// The number of writes to [`PRINTER`].
    prints: usize,
    /// The result of a read before the first add.
    initial: Option<u64>,
    /// The result of the last read on each node.
    reads: Vec<Option<u64>>,
}

/// Runs the trials. Returns the goals that they miss, and their measurements.
pub(super) fn run(
    stage: &Stage<'_>,
    trials: &[Trial],
) -> Result<(Vec<String>, Option<Table>), SubjectError> {
    let mut table = Table::new([
        "counter",
        "answered",
        "median add",
        "distinct numbers",
        "store calls",
        "prints",
    ]);
    let mut unmet = Vec::new();
    for trial in trials {
        let measured = trial.measure(stage)?;
        unmet.extend(
            trial
                .missed_goals(&measured)
                .iter()
                .map(|goal| format!("`{}`: {goal}.", trial.name)),
        );

        let TrialResult {
            latencies,
            numbers,
            calls,
            prints,
            ..
        } = measured;
        table.row([
            trial.name.clone(),
            format!("{} of {}", latencies.len(), trial.times.len()),
            if latencies.is_empty() {
                "none".into()
            } else {
                format!("{:.0} ms", median(latencies))
            },
            numbers.len().to_string(),
            calls.to_string(),
            prints.to_string(),
        ]);
    }

    if unmet.is_empty() {
        unmet.extend(
            trials
                .iter()
                .find_map(|trial| trial.find_shared_count(stage, trials)),
        );
    }

    let table = if trials.is_empty() { None } else { Some(table) };
    Ok((unmet, table))
}

impl Trial {
    /// Adds to this counter, and describes another one that shows the add: that of another trial, or the one with this
    /// name in capitals. A node may refuse, or fail on, a name that the task does not list.
    fn find_shared_count(&self, stage: &Stage<'_>, trials: &[Self]) -> Option<String> {
        let name = &self.name;
        let listed = trials.iter().map(|trial| trial.name.clone());
        let mut others = listed
            .chain([name.to_uppercase()])
            .filter(|other| other != name);

        let (shared, _) = stage
            .play(stage.cluster(1.0), |player| {
                let mut session = Session::new(player);
                session.ask(0, json!({ "type": "add", "counter": name, "delta": 1 }));
                others.find(|other| {
                    session.ask(0, json!({ "type": "read", "counter": other }))["value"] == 1
                })
            })
            .ok()?;
        shared.map(|other| format!("`{name}`: its add also shows in the counter `{other}`. Each name is a counter of its own."))
    }

    fn measure(&self, stage: &Stage<'_>) -> Result<TrialResult, SubjectError> {
        let read_at = self.times.iter().copied().fold(0.0, f64::max) + QUIET;
        let ((initial, adds, reads), recording) =
            stage.play(stage.cluster(self.latency), |player| {
                if self.without_stores {
                    stage.cut_stores(player);
                }
                let add = json!({ "type": "add", "counter": self.name, "delta": 1 });
                let read = json!({ "type": "read", "counter": self.name });
                let initial = player.request(FIRST_READ, 0, read.clone());
                let adds = self.times.iter().zip(stage.nodes().cycle());
                let adds: Vec<_> = adds
                    .map(|(at, node)| player.request(*at, node, add.clone()))
                    .collect();
                let reads: Vec<_> = stage
                    .nodes()
                    .map(|node| player.request(read_at, node, read.clone()))
                    .collect();
                player.await_replies(&reads, read_at + 1000.0);
                (initial, adds, reads)
            })?;

        let answered: Vec<_> = adds
            .into_iter()
            .filter(|client| recording.reply_body(*client)["type"] == "add_ok")
            .collect();
        let latency = |client: &u32| {
            Some(recording.reply(*client)?.arrived? - recording.request(*client)?.sent)
        };
        let value = |client: &u32| recording.reply_body(*client)["value"].as_u64();
        let calls = calls(&recording);
        Ok(TrialResult {
            latencies: answered.iter().filter_map(latency).collect(),
            numbers: answered.iter().filter_map(value).collect(),
            calls: calls.len(),
            prints: calls
                .iter()
                .filter(|call| call.body["type"] == "write" && call.body["key"] == PRINTER)
                .count(),
            initial: value(&initial),
            reads: reads.iter().map(value).collect(),
        })
    }

    /// Describes each goal that was missed. If an add was not answered, that is the only one reported.
    fn missed_goals(&self, measured: &TrialResult) -> Vec<String> {
        let adds = self.times.len();
        let answered = measured.latencies.len();
        if answered < adds {
            let circumstance = if self.without_stores {
                " while no node could reach a store"
            } else {
                ""
            };
            return vec![format!(
                "{answered} of {adds} adds were answered{circumstance}, and all must be"
            )];
        }

        let mut missed = Vec::new();
        if measured.initial != Some(0) {
            missed.push("a read before the first add did not return 0".to_owned());
        }

        if let Some((node, read)) = measured
            .reads
            .iter()
            .enumerate()
            .find(|(_, read)| **read != Some(adds as u64))
        {
            let read = read.map_or_else(|| "no number".into(), |read| read.to_string());
            missed.push(format!(
                "after {adds} adds, a read on n{node} returned {read}"
            ));
        }

        if self.numbered && !measured.numbers.iter().copied().eq(1..=adds as u64) {
            let numbers = counted(measured.numbers.len(), "distinct number");
            missed.push(format!(
                "{adds} adds returned {numbers}, but each of 1 to {adds} must be returned once"
            ));
        }

        let latency = median(measured.latencies.clone());
        if let Some(limit) = self.median_ms.filter(|limit| latency > *limit) {
            missed.push(format!(
                "the median add took {latency:.0} ms, and the limit is {limit} ms"
            ));
        }

        if self.prints_once && measured.prints != adds {
            let times = counted(measured.prints, "time");
            missed.push(format!(
                "{adds} adds printed {times}, but each must print exactly once"
            ));
        }
        missed
    }
}
