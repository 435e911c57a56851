//! Differences between Maelstrom's histories and ours, and what its other files reveal about a run.
//!
//! A new workload needs a line in [`BY_FUNCTION`], and one in [`normalized_value`] if its values differ.

use std::collections::BTreeSet;
use std::path::Path;

use quipu_node::{MicroKind, MicroOperation, Time, Value};
use quipu_sim::{Fault, Partition, PartitionKind};

use super::edn;
use super::event::{Event, EventKind};
use super::parse_options;
use super::source::Source;
use crate::history::{Named, Options, Workload};

/// Functions that only one workload has.
const BY_FUNCTION: [(&str, Workload); 9] = [
    ("echo", Workload::Echo),
    ("count", Workload::Counters),
    ("generate", Workload::UniqueIds),
    ("broadcast", Workload::Broadcast),
    ("cas", Workload::LinKv),
    ("send", Workload::Kafka),
    ("poll", Workload::Kafka),
    ("enqueue", Workload::Queue),
    ("lock", Workload::Lock),
];

/// Guesses the workload from the functions and values of a history. `None` if they do not identify one.
pub(super) fn guess_workload(events: &[Event]) -> Option<Workload> {
    let named = |event: &Event| BY_FUNCTION.iter().find(|(name, _)| *name == event.function);
    if let Some((_, workload)) = events.iter().find_map(named) {
        return Some(*workload);
    }

    let mut operations = events
        .iter()
        .filter_map(|event| MicroOperation::from_value(&event.value));
    if events.iter().any(|event| event.function == "txn") {
        let change = operations.find_map(|txn| {
            txn.iter()
                .map(|one| one.kind)
                .find(|kind| *kind != MicroKind::Read)
        });
        return change.map(|kind| match kind {
            MicroKind::Append => Workload::TxnListAppend,
            _ => Workload::TxnRwRegister,
        });
    }

    let all = |name: &'static str| events.iter().filter(move |event| event.function == name);
    if all("write").next().is_some() {
        let is_keyed = all("write").all(|event| event.value.as_list().is_some());
        return (is_keyed || is_single_key(events)).then_some(Workload::LinKv);
    }

    let shown = all("read")
        .filter(|event| event.kind == EventKind::Ok)
        .map(|event| &event.value)
        .next()?;
    all("add").next()?;
    match shown {
        Value::List(_) => Some(Workload::GSet),
        Value::Int(_) if all("add").any(|event| event.value.as_int() < Some(0)) => {
            Some(Workload::PnCounter)
        }
        Value::Int(_) => Some(Workload::GCounter),
        _ => None,
    }
}

/// Finds the workload by the directory of a run, which is `store/WORKLOAD/TIME`.
pub(super) fn guess_workload_from_path(run: &Path) -> Option<Workload> {
    run.ancestors()
        .take(2)
        .find_map(|directory| Workload::from_name(directory.file_name()?.to_str()?).ok())
}

/// True if the operations on registers name no key. Jepsen writes such a history for each key, besides that of the run.
pub(super) fn is_single_key(events: &[Event]) -> bool {
    let is_number = |value: &Value| matches!(value, Value::Null | Value::Int(_));
    let fits = |event: &&Event| match (&*event.function, &event.value) {
        ("cas", Value::List(swap)) => swap.iter().all(is_number),
        ("read" | "write", value) => is_number(value),
        _ => false,
    };
    let mut of_clients = events
        .iter()
        .filter(|event| event.process.is_some())
        .peekable();
    of_clients.peek().is_some() && of_clients.all(|event| fits(&event))
}

/// Prefixes each value with `key`, which is the format of the history of the whole run.
pub(super) fn add_key(events: &mut [Event], key: &Value) {
    for event in events.iter_mut().filter(|event| event.process.is_some()) {
        event.value = Value::List([key.clone(), event.value.clone()].into());
    }
}

/// Converts the value of an event to the format of our own histories.
pub(super) fn normalized_value(workload: Workload, event: &Event) -> Value {
    let is_answer = event.kind == EventKind::Ok;
    match (workload, &event.value) {
        // Maelstrom records the whole body of the reply; keep only the echoed text.
        (Workload::Echo, Value::Map(body)) if is_answer => {
            body.get("echo").cloned().unwrap_or(Value::Null)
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

/// The starts and ends of a run's partitions. Each gets the kind `Majority`, whichever links it cuts. `nodes` are the
/// names of the nodes; without any, they are n0, n1, and so on.
pub(super) fn partitions(events: &[Event], nodes: &[String]) -> Vec<(Time, Fault)> {
    let number = |name: &str| match nodes.iter().position(|node| node == name) {
        Some(position) => u16::try_from(position).ok(),
        None => name.strip_prefix('n')?.parse().ok(),
    };
    let of_nemesis = events
        .iter()
        .filter(|event| event.process.is_none() && event.kind == EventKind::Info);

    let fault = |event: &Event| match (&*event.function, event.value.as_list()) {
        // For each receiver, the nodes whose messages it no longer gets.
        ("start-partition", Some([_, Value::Map(cut)])) => {
            let senders = |names: &Value| -> Option<BTreeSet<u16>> {
                let numbers = names.as_list()?.iter().map(|name| number(name.as_text()?));
                numbers.collect()
            };
            let blocked = cut
                .iter()
                .map(|(receiver, names)| Some((number(receiver)?, senders(names)?)));
            Some(Fault::Partition(Partition {
                kind: PartitionKind::Majority,
                blocked: blocked.collect::<Option<_>>()?,
            }))
        }
        ("stop-partition", _) => Some(Fault::Heal),
        _ => None,
    };

    of_nemesis
        .filter_map(|event| Some((event.at, fault(event)?)))
        .collect()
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
        Self(String::from_utf8_lossy(&text[..text.len().min(LOG_BYTES)]).into_owned())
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
