//! The trace of a run, grouped into operations with their messages and service requests with their answers.
//!
//! Times are positions in the trace, which also order events with equal clock readings.

use std::collections::BTreeMap;
use std::fmt::Display;

use quipu_node::{KvRequest, Service, Value};
use quipu_sim::{Endpoint, LossCause, Observation, TraceEvent, TraceKind};

use crate::history::{Operation, Run, first_client};
use crate::text::printable;

/// Maximum length of a message or a value in a sentence, in characters.
const QUOTED_CHARS: usize = 80;

/// The trace of one run, indexed. Building it costs time linear in the trace.
#[derive(Debug)]
pub(super) struct Timeline<'a> {
    pub(super) run: &'a Run,
    /// The messages of each operation in the history.
    pub(super) operations: Vec<OperationMessages>,
    /// The requests that services carried out, in order.
    pub(super) exchanges: Vec<Exchange<'a>>,
    pub(super) passages: BTreeMap<u64, Passage>,
    /// The crashes of each node.
    crashes: BTreeMap<u16, Vec<usize>>,
}

/// The request and the reply of one client operation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OperationMessages {
    pub(super) request: u64,
    /// The time at which the request reached its node.
    pub(super) received: Option<usize>,
    /// The reply that reached the client, and the time at which the node sent it.
    pub(super) reply: Option<(u64, usize)>,
}

/// The passage of a message through the network.
#[derive(Clone, Debug)]
pub(super) struct Passage {
    pub(super) from: Endpoint,
    pub(super) to: Endpoint,
    pub(super) sent: usize,
    pub(super) received: Vec<usize>,
    pub(super) lost: Option<LossCause>,
}

/// A request that a service carried out.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exchange<'a> {
    pub(super) node: u16,
    pub(super) service: Service,
    pub(super) seen: &'a Observation,
    /// The time at which it was carried out.
    pub(super) served: usize,
    pub(super) request_id: u64,
    pub(super) answer: Option<u64>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(run: &'a Run, node_count: u16) -> Self {
        let mut timeline = Self {
            run,
            operations: vec![OperationMessages::default(); run.history.len()],
            exchanges: Vec::new(),
            passages: BTreeMap::new(),
            crashes: BTreeMap::new(),
        };

        let mut clients = Clients {
            first: first_client(node_count),
            next: 0,
            asking: BTreeMap::new(),
        };
        for (at, event) in run.trace.iter().enumerate() {
            timeline.take(at, event, &mut clients);
        }
        timeline
    }

    fn take(&mut self, at: usize, event: &'a TraceEvent, clients: &mut Clients) {
        match &event.kind {
            TraceKind::Sent => {
                let passage = Passage {
                    from: event.from,
                    to: event.to,
                    sent: at,
                    received: Vec::new(),
                    lost: None,
                };
                self.passages.insert(event.id, passage);
                if let Some(operation) = clients.record_request(event, &self.run.history) {
                    self.operations[operation].request = event.id;
                }
                self.record_answer(event);
            }
            TraceKind::Received | TraceKind::Duplicated => {
                if let Some(passage) = self.passages.get_mut(&event.id) {
                    passage.received.push(at);
                    let sent = passage.sent;
                    self.record_arrival(at, event, sent, clients);
                }
            }
            TraceKind::Lost(cause) => {
                if let Some(passage) = self.passages.get_mut(&event.id) {
                    passage.lost = Some(*cause);
                }
            }
            TraceKind::Observed(seen) => {
                if let (Endpoint::Service(service), Endpoint::Node(node)) = (event.from, event.to) {
                    let request_id = event.id;
                    self.exchanges.push(Exchange {
                        node,
                        service,
                        seen,
                        served: at,
                        request_id,
                        answer: None,
                    });
                }
            }
            TraceKind::Crashed => {
                if let Endpoint::Node(node) = event.from {
                    self.crashes.entry(node).or_default().push(at);
                }
            }
            _ => {}
        }
    }

    /// Attaches an answer to the last exchange. A service answers right after carrying out a request.
    fn record_answer(&mut self, event: &TraceEvent) {
        let Some(last) = self
            .exchanges
            .last_mut()
            .filter(|last| last.answer.is_none())
        else {
            return;
        };
        if (event.from, event.to) == (Endpoint::Service(last.service), Endpoint::Node(last.node)) {
            last.answer = Some(event.id);
        }
    }

    /// Records the arrival of a request at its node, or of the reply that the client was waiting for.
    fn record_arrival(&mut self, at: usize, event: &TraceEvent, sent: usize, clients: &Clients) {
        match (event.from, event.to) {
            (Endpoint::Client(client), Endpoint::Node(_)) => {
                let asked = clients
                    .asking
                    .get(&client)
                    .map(|operation| &mut self.operations[*operation]);
                if let Some(asked) = asked.filter(|asked| asked.request == event.id) {
                    asked.received.get_or_insert(at);
                }
            }
            (Endpoint::Node(_), Endpoint::Client(client)) => {
                let Some(operation) = clients.asking.get(&client) else {
                    return;
                };
                if event.at <= self.run.history[*operation].completed {
                    self.operations[*operation].reply = Some((event.id, sent));
                }
            }
            _ => {}
        }
    }

    /// Number of crashes of a node before a position. Two positions in the same incarnation have the same number.
    pub(super) fn incarnation(&self, node: u16, at: usize) -> usize {
        self.crashes
            .get(&node)
            .map_or(0, |crashes| crashes.partition_point(|crash| *crash < at))
    }

    /// The first crash of a node after a position.
    pub(super) fn crash_after(&self, node: u16, at: usize) -> Option<usize> {
        self.crashes
            .get(&node)?
            .iter()
            .copied()
            .find(|crash| *crash > at)
    }

    /// The time at which the answer of a service reached the node that had asked.
    pub(super) fn answer_received_at(&self, exchange: &Exchange<'_>) -> Option<usize> {
        self.passages
            .get(&exchange.answer?)?
            .received
            .first()
            .copied()
    }

    /// The answers of services that an operation's node received between the request and its reply, in order. Some
    /// may belong to other operations in progress.
    pub(super) fn answers_during(&self, operation: usize) -> Vec<Exchange<'a>> {
        let node = self.run.history[operation].node;
        let asked = self.operations[operation];
        let Some((received, (_, replied))) = asked.received.zip(asked.reply) else {
            return Vec::new();
        };

        let since = self
            .exchanges
            .partition_point(|exchange| exchange.served < received);
        let during = self.exchanges[since..]
            .iter()
            .take_while(|exchange| exchange.served < replied);
        let is_known = |exchange: &&Exchange<'a>| {
            self.answer_received_at(exchange)
                .is_some_and(|known| known < replied)
        };
        during
            .filter(|exchange| exchange.node == node)
            .filter(is_known)
            .copied()
            .collect()
    }

    /// The time at which the node asked.
    pub(super) fn request_sent_at(&self, exchange: &Exchange<'_>) -> usize {
        self.passages
            .get(&exchange.request_id)
            .map_or(exchange.served, |request| request.sent)
    }

    /// The messages that a node sent, in order.
    pub(super) fn sent_by(&self, node: u16) -> impl DoubleEndedIterator<Item = (u64, &Passage)> {
        let own = self
            .passages
            .iter()
            .filter(move |(_, passage)| passage.from == Endpoint::Node(node));
        own.map(|(id, passage)| (*id, passage))
    }

    /// The description of a message, quoted for a sentence.
    pub(super) fn label(&self, message: Option<u64>) -> String {
        let passage = message.and_then(|message| self.passages.get(&message));
        passage.map_or_else(
            || "nothing".into(),
            |passage| quoted(&self.run.trace[passage.sent].label),
        )
    }

    /// Seconds between two positions.
    pub(super) fn seconds(&self, from: usize, to: usize) -> f64 {
        self.run.trace[to]
            .at
            .since(self.run.trace[from].at)
            .as_secs_f64()
    }
}

impl Passage {
    pub(super) const fn is_between_nodes(&self) -> bool {
        matches!((self.from, self.to), (Endpoint::Node(_), Endpoint::Node(_)))
    }
}

impl<'a> Exchange<'a> {
    pub(super) const fn is_read(&self) -> bool {
        matches!(self.seen.request, KvRequest::Read { .. })
    }

    /// True for a compare-and-swap that the service refused.
    pub(super) fn is_rejected(&self) -> bool {
        let KvRequest::CompareAndSwap {
            from,
            create_if_not_exists,
            ..
        } = &self.seen.request
        else {
            return false;
        };
        self.seen
            .held
            .as_ref()
            .map_or(!create_if_not_exists, |held| held != from)
    }

    /// The value that the request put under its key, if it changed anything.
    pub(super) fn put(&self) -> Option<&'a Value> {
        match &self.seen.request {
            KvRequest::Write { value, .. } if self.seen.changed => Some(value),
            KvRequest::CompareAndSwap { to, .. } if self.seen.changed => Some(to),
            _ => None,
        }
    }

    /// The ids of the request and the answer.
    pub(super) fn messages(&self) -> impl Iterator<Item = u64> + use<> {
        [Some(self.request_id), self.answer].into_iter().flatten()
    }
}

/// A message or a value in backticks, shortened for a sentence.
pub(super) fn quoted(text: &impl Display) -> String {
    format!("`{}`", printable(&text.to_string(), QUOTED_CHARS))
}

/// The operation that each client has in progress. Requests are in the trace in the order of the history.
struct Clients {
    /// Clients below this number only set up nodes.
    first: u32,
    next: usize,
    asking: BTreeMap<u32, usize>,
}

impl Clients {
    /// If the message is a client's request, records it and returns the index of its operation in the history.
    fn record_request(&mut self, event: &TraceEvent, history: &[Operation]) -> Option<usize> {
        let (Endpoint::Client(client), Endpoint::Node(node)) = (event.from, event.to) else {
            return None;
        };

        let operation = self.next;
        let sets_up = client < self.first || event.label.starts_with("topology");
        if sets_up || history.get(operation)?.node != node {
            return None;
        }
        self.next += 1;
        self.asking.insert(client, operation);
        Some(operation)
    }
}
