//! A breakdown of the messages of a run: their types, and for a broadcast, how they spread its values.
//!
//! Quipu does not know a program's messages. It assumes that one carries a value if its body has that number, and its
//! sender has the value. If that does not explain how the values reached the nodes, it reports only the types.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_node::Time;
use quipu_sim::{Endpoint, TraceEvent, TraceKind};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::history::{Action, Options, Run};
use crate::text::{counted, printable};

/// The maximum number of types of one run, and of hops, that are listed.
const MAX_TYPES: usize = 4;
const MAX_HOPS: usize = 8;

/// The share of all arrivals of values at nodes that the bodies must explain.
const MIN_EXPLAINED: f64 = 0.9;

/// The messages of one run among its nodes and services.
#[derive(Debug)]
pub struct MessagesSpent {
    /// The messages of each type per operation, the most frequent first.
    by_type: Vec<(String, f64)>,
    spread: Option<Spread>,
}

/// The way of a broadcast's values through the nodes.
#[derive(Debug)]
struct Spread {
    /// The share of messages between nodes that had no value that was new to their receiver.
    redundant: f64,
    slowest_value: u64,
    /// The way of that value to the last node that got it.
    hops: Vec<Hop>,
}

#[derive(Debug)]
struct Hop {
    from: Endpoint,
    to: Endpoint,
    /// The time for which the sender had the value before it sent this message.
    waited: Duration,
    in_transit: Duration,
}

/// The first arrival of a value at a node.
#[derive(Clone, Copy)]
struct Arrival {
    at: Time,
    /// The peer that has sent it, and when. `None` if a client has.
    origin: Option<(Endpoint, Time)>,
}

/// The arrivals of each value at each node.
type Arrivals = BTreeMap<u64, BTreeMap<Endpoint, Arrival>>;

impl MessagesSpent {
    /// Analyzes the trace of a run. `None` if it has no message between nodes or to a service.
    pub fn of(options: &Options, run: &Run) -> Option<Self> {
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        for event in run.trace.iter().filter(|it| it.kind == TraceKind::Sent) {
            if !event.from.is_client() && !event.to.is_client() {
                *counts.entry(type_of(run, event)).or_default() += 1;
            }
        }

        let mut counts = Vec::from_iter(counts);
        counts.sort_by_key(|(_, count)| Reverse(*count));
        let operations = run.history.len().max(1) as f64;
        let rate = |(name, count)| (name, count as f64 / operations);
        (!counts.is_empty()).then(|| Self {
            by_type: counts.into_iter().map(rate).collect(),
            spread: Spread::of(options, run),
        })
    }

    /// One table and one path. `solution` is the same run with Quipu's own solution.
    pub fn lines(&self, solution: Option<&Self>) -> Vec<String> {
        let runs: Vec<_> = std::iter::once(self).chain(solution).collect();
        let row = |label: &str, cell: &dyn Fn(&Self) -> Option<String>| {
            let cells = runs
                .iter()
                .map(|it| format!("{:>18}", cell(it).unwrap_or_default()));
            let line = format!("{label:<38}{}", cells.collect::<Vec<_>>().concat());
            line.trim_end().to_owned()
        };

        let mut heading = format!("{:<38}{:>18}", "Messages per operation", "this run");
        heading.extend(solution.map(|_| format!("{:>18}", "Quipu's solution")));
        let mut lines = vec![heading];

        let mut listed = BTreeSet::new();
        let frequent = runs.iter().flat_map(|it| it.by_type.iter().take(MAX_TYPES));
        for (name, _) in frequent.filter(|(name, _)| listed.insert(name)) {
            lines.push(row(&format!("  {name}"), &|it| {
                let (_, rate) = it.by_type.iter().find(|(own, _)| own == name)?;
                Some(format!("{rate:.2}"))
            }));
        }
        lines.push(row("  all types", &|it| {
            let sum: f64 = it.by_type.iter().map(|(_, rate)| rate).sum();
            Some(format!("{sum:.2}"))
        }));

        let Some(spread) = &self.spread else {
            return lines;
        };
        lines.push(row("  share with no new value", &|it| {
            Some(format!("{:.0} %", 100.0 * it.spread.as_ref()?.redundant))
        }));
        lines.push(row("The slowest value", &|it| {
            let hops = &it.spread.as_ref()?.hops;
            let time: Duration = hops.iter().map(|hop| hop.waited + hop.in_transit).sum();
            Some(format!(
                "{} ms, {}",
                time.as_millis(),
                counted(hops.len(), "hop")
            ))
        }));
        lines.extend(spread.path());
        lines
    }
}

impl Spread {
    fn of(options: &Options, run: &Run) -> Option<Self> {
        let (arrivals, redundant) = trace_values(run)?;
        let explained: usize = arrivals.values().map(BTreeMap::len).sum();
        let expected = arrivals.len() * usize::from(options.node_count);
        if (explained as f64) < MIN_EXPLAINED * expected as f64 {
            return None;
        }

        let duration = |nodes: &BTreeMap<Endpoint, Arrival>| {
            let times = nodes.values().map(|it| it.at);
            Some(times.clone().max()?.since(times.min()?))
        };
        let (value, nodes) = arrivals.iter().max_by_key(|(_, nodes)| duration(nodes))?;
        let (mut to, mut arrival) = nodes.iter().max_by_key(|(_, it)| it.at)?;

        let mut hops = Vec::new();
        while let Some((from, sent)) = arrival.origin {
            let (sender, earlier) = nodes.get_key_value(&from)?;
            hops.push(Hop {
                from,
                to: *to,
                waited: sent.since(earlier.at),
                in_transit: arrival.at.since(sent),
            });
            (to, arrival) = (sender, earlier);
        }
        hops.reverse();
        Some(Self {
            redundant,
            slowest_value: *value,
            hops,
        })
    }

    /// One line for each hop of the slowest value.
    fn path(&self) -> Vec<String> {
        let line = |hop: &Hop| {
            format!(
                "  {:>3} holds {} for {:>4} ms, and {:>3} has it {} ms later",
                hop.from.to_string(),
                self.slowest_value,
                hop.waited.as_millis(),
                hop.to.to_string(),
                hop.in_transit.as_millis()
            )
        };
        let mut lines: Vec<_> = self.hops.iter().take(MAX_HOPS).map(line).collect();
        if self.hops.len() > MAX_HOPS {
            lines.push(format!(
                "  ({})",
                counted(self.hops.len() - MAX_HOPS, "more hop")
            ));
        }
        lines
    }
}

/// Follows the values of a broadcast through the trace. Returns their arrivals, and the share of messages between nodes
/// that caused none. `None` for another workload, or if a body was not kept.
fn trace_values(run: &Run) -> Option<(Arrivals, f64)> {
    let mut arrivals = Arrivals::new();
    for op in &run.history {
        if let Action::Broadcast(value) = op.action {
            let first = Arrival {
                at: op.invoked,
                origin: None,
            };
            arrivals.insert(value, [(Endpoint::Node(op.node), first)].into());
        }
    }

    let mut sent_at = BTreeMap::new();
    let (mut delivered, mut redundant) = (0_u64, 0_u64);
    for event in &run.trace {
        // A request can queue behind other messages, and its node holds the value only from its arrival.
        if event.from.is_client() && event.kind == TraceKind::Received {
            for number in numbers_in(run.bodies.get(event.id)?) {
                if let Some(first) = arrivals
                    .get_mut(&number)
                    .and_then(|it| it.get_mut(&event.to))
                {
                    first.at = event.at;
                }
            }
        }

        let (Endpoint::Node(_), Endpoint::Node(_)) = (event.from, event.to) else {
            continue;
        };
        if event.kind == TraceKind::Sent {
            sent_at.insert(event.id, event.at);
        } else if event.kind == TraceKind::Received {
            let sent = *sent_at.get(&event.id)?;
            let arrival = Arrival {
                at: event.at,
                origin: Some((event.from, sent)),
            };

            let mut has_news = false;
            for number in numbers_in(run.bodies.get(event.id)?) {
                if let Some(nodes) = arrivals.get_mut(&number)
                    && !nodes.contains_key(&event.to)
                    && nodes.get(&event.from).is_some_and(|it| it.at <= sent)
                {
                    nodes.insert(event.to, arrival);
                    has_news = true;
                }
            }
            delivered += 1;
            redundant += u64::from(!has_news);
        }
    }
    let is_broadcast = !arrivals.is_empty() && delivered > 0;
    is_broadcast.then(|| (arrivals, redundant as f64 / delivered as f64))
}

/// The numbers in a body, also in texts and keys, but not its message ids.
fn numbers_in(body: &str) -> Vec<u64> {
    fn collect(value: &Json, numbers: &mut Vec<u64>) {
        match value {
            Json::Number(number) => numbers.extend(number.as_u64()),
            Json::String(text) => numbers.extend(text.parse::<u64>()),
            Json::Array(items) => items.iter().for_each(|it| collect(it, numbers)),
            Json::Object(fields) => {
                let is_id = |key: &str| matches!(key, "msg_id" | "in_reply_to");
                for (key, value) in fields.iter().filter(|(key, _)| !is_id(key)) {
                    numbers.extend(key.parse::<u64>());
                    collect(value, numbers);
                }
            }
            Json::Null | Json::Bool(_) => {}
        }
    }

    let mut numbers = Vec::new();
    collect(
        &serde_json::from_str(body).unwrap_or_default(),
        &mut numbers,
    );
    numbers
}

/// The type of a message, with its service if it has one: `gossip`, `lin-kv cas`.
fn type_of(run: &Run, event: &TraceEvent) -> String {
    #[derive(Deserialize)]
    struct Typed {
        #[serde(rename = "type")]
        name: String,
    }

    let body = run.bodies.get(event.id);
    let typed = body.and_then(|body| serde_json::from_str::<Typed>(body).ok());
    let of_label = || event.label.split(' ').next().unwrap_or_default().to_owned();
    let name = printable(&typed.map_or_else(of_label, |it| it.name), 24);
    match (event.from, event.to) {
        (service @ Endpoint::Service(_), _) | (_, service @ Endpoint::Service(_)) => {
            format!("{service} {name}")
        }
        _ => name,
    }
}
