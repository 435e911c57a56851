//! Differences between Maelstrom's histories and ours, and what its other files reveal about a run.
//!
//! A new workload needs a line in [`normalized_value`] if its values differ.

use std::collections::BTreeSet;
use std::path::Path;

use quipu_node::Value;

use super::edn;
use super::event::{Event, EventKind};
use super::parse_options;
use super::source::Source;
use crate::history::{Named, Options, Workload};

/// Finds the workload by the directory of a run, which is `store/WORKLOAD/TIME`.
pub(super) fn guess_workload_from_path(run: &Path) -> Option<Workload> {
    run.ancestors()
        .take(2)
        .find_map(|directory| Workload::from_name(directory.file_name()?.to_str()?).ok())
}

/// Converts the value of an event to the format of our own histories.
pub(super) fn normalized_value(workload: Workload, event: &Event) -> Value {
    let is_answer = event.kind == EventKind::Ok;
    match (workload, &event.value) {
        // Maelstrom records the whole body of the reply; keep only the echoed text.
        (Workload::Echo, Value::Map(body)) if is_answer => {
            body.get("echo").cloned().unwrap_or(Value::Null)
        }
        // The invocation of a read may already show its result.
        (Workload::GSet | Workload::Broadcast | Workload::GCounter | Workload::PnCounter, _)
            if event.function == "read" && !is_answer =>
        {
            Value::Null
        }
        // Jepsen puts the key before the value.
        (Workload::LinKv, Value::List(pair)) => match (&*event.function, &**pair) {
            ("read", [_, value]) if is_answer => value.clone(),
            ("read", [key, _]) => key.clone(),
            ("write", [key, value]) => Value::map([("key", key.clone()), ("value", value.clone())]),
            ("cas", [key, Value::List(swap)]) if swap.len() == 2 => Value::map([
                ("key", key.clone()),
                ("from", swap[0].clone()),
                ("to", swap[1].clone()),
            ]),
            _ => event.value.clone(),
        },
        _ => event.value.clone(),
    }
}

/// Infers the number of workers. After an indeterminate operation, Jepsen replaces process `p` by `p + workers`, so the
/// result is the smallest number that explains all process ids.
pub(super) fn guess_worker_count(events: &[Event]) -> u32 {
    let processes: BTreeSet<u32> = events.iter().filter_map(|event| event.process).collect();
    let gave_up = events.iter().filter(|event| event.kind == EventKind::Info);
    let gave_up: BTreeSet<u32> = gave_up.filter_map(|event| event.process).collect();
    let Some(last) = processes.last().copied() else {
        return 1;
    };

    let explains = |workers: &u32| {
        processes
            .range(workers..)
            .all(|process| gave_up.contains(&(process - workers)))
    };
    // The highest process id replaced an indeterminate process, so their difference is a candidate. If no candidate
    // fits, each process is a worker.
    let differences = gave_up.range(..last).rev().map(|process| last - process);
    differences
        .into_iter()
        .find(explains)
        .unwrap_or(last.saturating_add(1))
}

/// The settings that Jepsen writes at the beginning of its log: keywords with their values.
pub(super) struct Settings(String);

/// The length of the log's prefix that is searched for the settings.
const LOG_BYTES: usize = 64 * 1024;

impl Settings {
    /// Reads the settings from `test.edn` next to the history, or else from `jepsen.log`. Without either, there are
    /// no settings.
    pub(super) fn new(source: &mut Source) -> Self {
        let text = source
            .read_sibling("test.edn")
            .or_else(|| source.read_sibling("jepsen.log"))
            .unwrap_or_default();
        Self(
            quipu_text_file::decode(&text[..text.len().min(LOG_BYTES)])
                .text
                .into_owned(),
        )
    }

    /// Returns the options with these settings, and the names of those that were found. Invalid settings are skipped.
    pub(super) fn apply_to(&self, mut options: Options) -> (Options, Vec<&'static str>) {
        let mut found = Vec::new();
        for (name, value) in self.options() {
            let Some(value) = value.and_then(|value| serde_json::to_value(value).ok()) else {
                continue;
            };
            let mut changed = serde_json::json!(options);
            changed[name] = value;
            if let Some(changed) =
                parse_options(&changed).filter(|changed| changed.validate().is_ok())
            {
                options = changed;
                found.push(name);
            }
        }
        (options, found)
    }

    /// The options that are taken from the settings, each under its name and in its form in a saved run.
    fn options(&self) -> [(&'static str, Option<Value>); 13] {
        let latency = |part: &str| self.get(":latency")?.get(part).cloned();
        let availability = self
            .get(":availability")
            .map(|share| match share.as_text() {
                Some("total") => Value::Float(1.0),
                _ => share,
            });
        [
            (
                "node_count",
                self.names(":nodes")
                    .map(|nodes| (nodes.len() as u64).into()),
            ),
            ("concurrency", self.get(":concurrency")),
            ("rate", self.get(":rate")),
            ("time_limit", self.get(":time-limit")),
            ("latency", latency("mean")),
            ("latency_dist", latency("dist")),
            ("nemesis_interval", self.get(":nemesis-interval")),
            ("topology", self.get(":topology")),
            ("availability", availability),
            (
                "consistency_models",
                self.names(":consistency-models")
                    .map(|names| Value::text(names.join(","))),
            ),
            ("key_count", self.get(":key-count")),
            ("max_txn_length", self.get(":max-txn-length")),
            ("max_writes_per_key", self.get(":max-writes-per-key")),
        ]
    }

    /// The names of the nodes; none if they are unknown.
    pub(super) fn nodes(&self) -> Vec<String> {
        self.names(":nodes").unwrap_or_default()
    }

    /// The name of the program under test.
    pub(super) fn program(&self) -> Option<String> {
        let path = self.get(":bin")?;
        Some(
            Path::new(path.as_text()?)
                .file_name()?
                .to_string_lossy()
                .into_owned(),
        )
    }

    /// The value after a keyword.
    fn get(&self, keyword: &str) -> Option<Value> {
        let mut after = self
            .0
            .match_indices(keyword)
            .map(|(at, _)| &self.0[at + keyword.len()..]);
        after
            .find(|rest| rest.starts_with(char::is_whitespace))
            .and_then(edn::read_first)
    }

    /// The names after a keyword.
    fn names(&self, keyword: &str) -> Option<Vec<String>> {
        let names = self.get(keyword)?;
        names
            .as_list()?
            .iter()
            .map(|name| name.as_text().map(str::to_owned))
            .collect()
    }
}
