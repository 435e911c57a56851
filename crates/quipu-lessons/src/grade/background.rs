//! Removes background work, such as polls and heartbeats, from the trace of a counterexample.
//!
//! A message is in the *foreground* if a chain of immediate reactions leads to it from a client's request. Of the other
//! messages, a story needs the changes up to the marked step, and the last news on which a node has acted.

use std::collections::{BTreeMap, BTreeSet};

use quipu_harness::history::{Action, Operation, Run};
use quipu_node::{KvRequest, Time, Value};
use quipu_sim::{Endpoint, LossCause, Observation, TraceEvent, TraceKind, key_of};

use super::steps::{has_data, is_between_nodes};

/// A message between nodes, or a request to a store with its answer.
struct Exchange<'a> {
    sent: &'a TraceEvent,
    /// The last arrival or loss of the message.
    end: Option<&'a TraceEvent>,
    /// The id of the store's answer.
    answer: Option<u64>,
    seen: Option<&'a Observation>,
    is_foreground: bool,
    /// True if the search has lost or duplicated one of its messages.
    has_fault: bool,
}

/// The sender, the receiver and the key of an exchange. A later exchange with the same subject supersedes it.
type Subject<'a> = (Endpoint, Endpoint, Option<&'a Value>);

impl<'a> Exchange<'a> {
    fn at(&self) -> Time {
        self.end.unwrap_or(self.sent).at
    }

    fn key(&self) -> Option<&'a Value> {
        key_of(&self.seen?.request)
    }

    fn subject(&self) -> Subject<'a> {
        (self.sent.from, self.sent.to, self.key())
    }

    /// The node that learns something from it.
    const fn learner(&self) -> Endpoint {
        if is_between_nodes(self.sent) {
            self.sent.to
        } else {
            self.sent.from
        }
    }

    /// True if it was sent after another one on the same link, and has ended before it.
    fn overtakes(&self, other: &Self) -> bool {
        (self.sent.from, self.sent.to) == (other.sent.from, other.sent.to)
            && self.sent.id > other.sent.id
            && self.at() < other.at()
    }

    fn is_read(&self) -> bool {
        matches!(self.seen, Some(seen) if matches!(seen.request, KvRequest::Read { .. }))
    }

    fn is_write(&self) -> bool {
        matches!(self.seen, Some(seen) if matches!(seen.request, KvRequest::Write { .. }))
    }
}

/// Removes the exchanges that explain nothing, and returns their number. `marked` is the time of the marked step.
pub(crate) fn remove_background(run: &mut Run, marked: Option<Time>) -> usize {
    let mut exchanges = exchanges(&run.trace);
    let needed = needed(&exchanges, &run.history, marked.unwrap_or(run.ended));
    exchanges.retain(|it| !needed.contains(&it.sent.id));

    let count = exchanges.len();
    let removed: BTreeSet<_> = exchanges
        .iter()
        .flat_map(|it| it.answer.into_iter().chain([it.sent.id]))
        .collect();
    run.trace.retain(|event| !removed.contains(&event.id));
    count
}

/// The exchanges that have ended, in that order. All events of a step have the same time, which no other step has.
fn exchanges(trace: &[TraceEvent]) -> Vec<Exchange<'_>> {
    let mut all = Vec::new();
    let mut by_message = BTreeMap::new();
    let mut foreground_step = None;
    let mut last_arrival: Option<usize> = None;

    for event in trace.iter().filter(|event| !event.to.is_client()) {
        match (&event.kind, event.from) {
            (_, Endpoint::Client(_)) => foreground_step = Some(event.at),
            (TraceKind::Sent, Endpoint::Node(_)) => {
                by_message.insert(event.id, all.len());
                all.push(Exchange {
                    sent: event,
                    end: None,
                    answer: None,
                    seen: None,
                    is_foreground: foreground_step == Some(event.at),
                    has_fault: false,
                });
            }
            (TraceKind::Sent, Endpoint::Service(_)) => {
                if let Some(request) = last_arrival {
                    by_message.insert(event.id, request);
                    all[request].answer = Some(event.id);
                }
            }
            (kind, _) => {
                let Some(&index) = by_message.get(&event.id) else {
                    continue;
                };
                let exchange = &mut all[index];
                if let TraceKind::Observed(seen) = kind {
                    exchange.seen = Some(seen);
                } else if event.id == exchange.sent.id {
                    exchange.end = Some(event);
                }

                exchange.has_fault |= matches!(
                    kind,
                    TraceKind::Duplicated | TraceKind::Lost(LossCause::Loss)
                );
                if *kind == TraceKind::Received {
                    last_arrival = Some(index);
                    foreground_step = exchange.is_foreground.then_some(event.at);
                }
            }
        }
    }

    all.retain(|it| it.end.is_some());
    all.sort_by_key(Exchange::at);
    all
}

/// The ids of the exchanges that a story needs.
fn needed(exchanges: &[Exchange<'_>], history: &[Operation], marked: Time) -> BTreeSet<u64> {
    let mut informative = informative(exchanges);
    // Gossip from before the first request has only the initial state.
    let began = history.first().map_or(Time::ZERO, |op| op.invoked);
    informative.retain(|it| !is_between_nodes(it.sent) || it.sent.at >= began);

    let foreground = exchanges.iter().filter(|it| it.is_foreground);
    let subjects: BTreeSet<_> = foreground.map(Exchange::subject).collect();

    let mut needed = BTreeSet::new();
    for exchange in exchanges {
        let is_open = |op: &Operation| {
            (op.invoked..=op.completed).contains(&exchange.at())
                && (exchange.is_foreground || exchange.sent.from == Endpoint::Node(op.node))
        };
        // A retry after a pause is not in the foreground, but has the same subject.
        let serves_client = subjects.contains(&exchange.subject()) && history.iter().any(is_open);
        let leads_to_mark = exchange.is_foreground && exchange.at() < marked;
        if serves_client || leads_to_mark || exchange.has_fault || exchange.at() == marked {
            needed.insert(exchange.sent.id);
        }
    }

    // An overtaken request, such as a fence that nobody waits for, may arrive only after its client's reply.
    let shown: Vec<_> = exchanges
        .iter()
        .filter(|it| it.is_foreground && it.seen.is_some() && needed.contains(&it.sent.id))
        .collect();
    let overtaken = exchanges.iter().filter(|earlier| {
        earlier.is_foreground && !earlier.is_read() && shown.iter().any(|it| it.overtakes(earlier))
    });
    needed.extend(overtaken.map(|it| it.sent.id));

    // Each action is a node with the time at which it answers a read or sends a change.
    let reads = history.iter().filter(|op| op.action == Action::Read);
    let mut actions: Vec<_> = reads
        .map(|op| (Endpoint::Node(op.node), op.completed))
        .collect();
    for change in informative
        .iter()
        .filter(|it| !it.is_read() && it.at() <= marked)
    {
        needed.insert(change.sent.id);
        actions.push((change.sent.from, change.sent.at));
    }

    for (node, at) in actions {
        let news = informative
            .iter()
            .filter(|it| it.learner() == node && it.at() <= at);
        let latest: BTreeMap<_, _> = news.map(|it| (it.subject(), it.sent.id)).collect();
        needed.extend(latest.into_values());
    }
    needed
}

/// The exchanges that can carry data: those about a key that is both written and read, and new messages from peers.
fn informative<'e, 'a>(exchanges: &'e [Exchange<'a>]) -> Vec<&'e Exchange<'a>> {
    let keys_except = |is_excluded: fn(&Exchange<'a>) -> bool| -> BTreeSet<_> {
        let others = exchanges.iter().filter(|it| !is_excluded(it));
        others.filter_map(Exchange::key).collect()
    };
    let keys = &keys_except(Exchange::is_read) & &keys_except(Exchange::is_write);

    let mut delivered = BTreeSet::new();
    let is_informative = |it: &&Exchange<'a>| match it.key() {
        Some(key) => keys.contains(key),
        None => {
            it.end.is_some_and(|end| end.kind == TraceKind::Received)
                && has_data(it.sent)
                && delivered.insert((it.subject(), &it.sent.label))
        }
    };
    exchanges.iter().filter(is_informative).collect()
}
