//! An index of a run's trace, from which the other files of this directory work. It links each client operation to its
//! request and reply, each message to its arrivals, and each RPC to its answer.
//!
//! All times here are *moments*: indices into the trace. Unlike clock readings, they order any two events. Operations
//! are identified by their index in the history, and messages by their id.

use std::collections::BTreeMap;
use std::fmt::Display;

use quipu_node::{KvRequest, Service, Value};
use quipu_sim::{Endpoint, LossCause, Observation, TraceEvent, TraceKind};

use crate::check::Suspect;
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
    /// The RPCs that `seq-kv` and `lin-kv` served, in order. The trace has no observations of other services.
    pub(super) rpcs: Vec<ServedRpc<'a>>,
    /// Every message that was sent, by id.
    pub(super) transmissions: BTreeMap<u64, Transmission>,
    /// The moments of each node's crashes, in ascending order.
    crashes: BTreeMap<u16, Vec<usize>>,
}

/// The request and the reply of one client operation.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OperationMessages {
    /// The id of the request.
    pub(super) request: u64,
    /// The moment at which the request first reached its node.
    pub(super) received: Option<usize>,
    /// The id of the reply and the moment at which the node sent it. `None` unless it reached the client in time.
    pub(super) reply: Option<(u64, usize)>,
}

/// The path of one message through the network: its sending, and its arrivals or its loss.
#[derive(Clone, Debug)]
pub(super) struct Transmission {
    pub(super) from: Endpoint,
    pub(super) to: Endpoint,
    pub(super) sent: usize,
    /// The moments of its arrivals; several if the network duplicated it.
    pub(super) received: Vec<usize>,
    pub(super) lost: Option<LossCause>,
}

/// A node's request to a key-value service, which the service carried out.
#[derive(Clone, Copy, Debug)]
pub(super) struct ServedRpc<'a> {
    pub(super) node: u16,
    pub(super) service: Service,
    /// The request, and the state of the store from which it was served.
    pub(super) observation: &'a Observation,
    /// The moment at which it was carried out.
    pub(super) served_at: usize,
    pub(super) request_id: u64,
    /// The id of the service's answer.
    pub(super) answer: Option<u64>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(run: &'a Run, node_count: u16) -> Self {
        let mut timeline = Self {
            run,
            operations: vec![OperationMessages::default(); run.history.len()],
            rpcs: Vec::new(),
            transmissions: BTreeMap::new(),
            crashes: BTreeMap::new(),
        };

        let mut clients = Clients {
            first: first_client(node_count),
            next: 0,
            current_operation: BTreeMap::new(),
        };
        for (at, event) in run.trace.iter().enumerate() {
            timeline.record_event(at, event, &mut clients);
        }
        timeline
    }

    /// Adds the event at moment `at` to the index.
    fn record_event(&mut self, at: usize, event: &'a TraceEvent, clients: &mut Clients) {
        match &event.kind {
            TraceKind::Sent => {
                let transmission = Transmission {
                    from: event.from,
                    to: event.to,
                    sent: at,
                    received: Vec::new(),
                    lost: None,
                };
                self.transmissions.insert(event.id, transmission);
                if let Some(operation) = clients.record_request(event, &self.run.history) {
                    self.operations[operation].request = event.id;
                }
                self.record_answer(event);
            }
            TraceKind::Received | TraceKind::Duplicated => {
                if let Some(transmission) = self.transmissions.get_mut(&event.id) {
                    transmission.received.push(at);
                    let sent = transmission.sent;
                    self.record_arrival(at, event, sent, clients);
                }
            }
            TraceKind::Lost(cause) => {
                if let Some(transmission) = self.transmissions.get_mut(&event.id) {
                    transmission.lost = Some(*cause);
                }
            }
            TraceKind::Observed(observation) => {
                if let (Endpoint::Service(service), Endpoint::Node(node)) = (event.from, event.to) {
                    let request_id = event.id;
                    self.rpcs.push(ServedRpc {
                        node,
                        service,
                        observation,
                        served_at: at,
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

    /// Attaches an answer to the last served RPC. A service answers right after carrying out a request.
    fn record_answer(&mut self, event: &TraceEvent) {
        let Some(last) = self.rpcs.last_mut().filter(|last| last.answer.is_none()) else {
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
                let op_messages = clients
                    .current_operation
                    .get(&client)
                    .map(|operation| &mut self.operations[*operation]);
                if let Some(op_messages) =
                    op_messages.filter(|op_messages| op_messages.request == event.id)
                {
                    op_messages.received.get_or_insert(at);
                }
            }
            (Endpoint::Node(_), Endpoint::Client(client)) => {
                let Some(operation) = clients.current_operation.get(&client) else {
                    return;
                };
                if event.at <= self.run.history[*operation].completed {
                    self.operations[*operation].reply = Some((event.id, sent));
                }
            }
            _ => {}
        }
    }

    /// Number of crashes of a node before a moment. Two moments in the same incarnation have the same number.
    pub(super) fn incarnation(&self, node: u16, at: usize) -> usize {
        self.crashes
            .get(&node)
            .map_or(0, |crashes| crashes.partition_point(|crash| *crash < at))
    }

    /// The first crash of a node after a moment.
    pub(super) fn crash_after(&self, node: u16, at: usize) -> Option<usize> {
        let crashes = self.crashes.get(&node)?;
        crashes
            .get(crashes.partition_point(|crash| *crash <= at))
            .copied()
    }

    /// The moment at which the service's answer first reached the node. `None` if it never did.
    pub(super) fn answer_received_at(&self, rpc: &ServedRpc<'_>) -> Option<usize> {
        self.transmissions
            .get(&rpc.answer?)?
            .received
            .first()
            .copied()
    }

    /// The RPCs of an operation's node that were both served and answered between the arrival of the request and the
    /// reply, in order. Some may belong to other operations in progress.
    pub(super) fn answers_during(&self, operation: usize) -> Vec<ServedRpc<'a>> {
        let node = self.run.history[operation].node;
        let op_messages = self.operations[operation];
        let Some((received, (_, replied))) = op_messages.received.zip(op_messages.reply) else {
            return Vec::new();
        };

        let since = self.rpcs.partition_point(|rpc| rpc.served_at < received);
        let during = self.rpcs[since..]
            .iter()
            .take_while(|rpc| rpc.served_at < replied);
        let has_arrived = |rpc: &&ServedRpc<'a>| {
            self.answer_received_at(rpc)
                .is_some_and(|arrived_at| arrived_at < replied)
        };
        during
            .filter(|rpc| rpc.node == node)
            .filter(has_arrived)
            .copied()
            .collect()
    }

    /// The moment at which the node sent the RPC.
    pub(super) fn request_sent_at(&self, rpc: &ServedRpc<'_>) -> usize {
        self.transmissions
            .get(&rpc.request_id)
            .map_or(rpc.served_at, |request| request.sent)
    }

    /// The messages that a node sent, with their ids, in order.
    pub(super) fn sent_by(
        &self,
        node: u16,
    ) -> impl DoubleEndedIterator<Item = (u64, &Transmission)> {
        let own = self
            .transmissions
            .iter()
            .filter(move |(_, transmission)| transmission.from == Endpoint::Node(node));
        own.map(|(id, transmission)| (*id, transmission))
    }

    /// True if no client subtracts from the counter.
    pub(super) fn only_adds(&self) -> bool {
        self.run
            .history
            .iter()
            .filter_map(Operation::delta)
            .all(|delta| delta >= 0)
    }

    /// True if a node has sent a request to a service.
    pub(super) fn uses_service(&self, node: u16) -> bool {
        self.sent_by(node)
            .any(|(_, it)| matches!(it.to, Endpoint::Service(_)))
    }

    /// True if a message from another node reached `node` between two moments.
    pub(super) fn hears_from_peer(&self, node: u16, from: usize, to: usize) -> bool {
        self.run.trace.iter().take(to).skip(from).any(|event| {
            event.kind == TraceKind::Received
                && matches!(event.from, Endpoint::Node(_))
                && event.to == Endpoint::Node(node)
        })
    }

    /// The description of a message, quoted for a sentence; "nothing" if there is no such message.
    pub(super) fn label(&self, message: Option<u64>) -> String {
        let transmission = message.and_then(|message| self.transmissions.get(&message));
        transmission.map_or_else(
            || "nothing".into(),
            |transmission| quoted(&self.run.trace[transmission.sent].label),
        )
    }

    /// Seconds between two moments.
    pub(super) fn seconds(&self, from: usize, to: usize) -> f64 {
        self.run.trace[to]
            .at
            .since(self.run.trace[from].at)
            .as_secs_f64()
    }
}

impl Transmission {
    /// The kind of fault to blame for the loss of this message.
    pub(super) const fn suspect(&self) -> Suspect {
        match self.lost {
            Some(LossCause::Down) => Suspect::Kills,
            _ if self.is_between_nodes() => Suspect::PeerLoss,
            _ => Suspect::StoreLoss,
        }
    }

    pub(super) const fn is_between_nodes(&self) -> bool {
        matches!((self.from, self.to), (Endpoint::Node(_), Endpoint::Node(_)))
    }
}

impl<'a> ServedRpc<'a> {
    pub(super) const fn is_read(&self) -> bool {
        matches!(self.observation.request, KvRequest::Read { .. })
    }

    /// True for a compare-and-swap that the service refused.
    pub(super) fn is_rejected(&self) -> bool {
        let KvRequest::CompareAndSwap {
            from,
            create_if_not_exists,
            ..
        } = &self.observation.request
        else {
            return false;
        };
        self.observation
            .held
            .as_ref()
            .map_or(!create_if_not_exists, |held| held != from)
    }

    /// The value that the request put under its key, if it changed anything.
    pub(super) fn written_value(&self) -> Option<&'a Value> {
        match &self.observation.request {
            KvRequest::Write { value, .. } if self.observation.changed => Some(value),
            KvRequest::CompareAndSwap { to, .. } if self.observation.changed => Some(to),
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
    /// The index of the operation to which the next request belongs.
    next: usize,
    /// The latest operation of each client.
    current_operation: BTreeMap<u32, usize>,
}

impl Clients {
    /// If the message is the request of the next operation, records it and returns the index of that operation.
    fn record_request(&mut self, event: &TraceEvent, history: &[Operation]) -> Option<usize> {
        let (Endpoint::Client(client), Endpoint::Node(node)) = (event.from, event.to) else {
            return None;
        };

        let operation = self.next;
        let is_setup = client < self.first || event.label.starts_with("topology");
        if is_setup || history.get(operation)?.node != node {
            return None;
        }
        self.next += 1;
        self.current_operation.insert(client, operation);
        Some(operation)
    }
}
