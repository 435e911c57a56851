//! The *steps* of a run: each delivery to a node, with the node's value and causal past before and after it.
//!
//! The *causal past* of a node or message is the set of operations that a chain of messages can have carried to it. It
//! is an upper bound on what the node knows, because a message need not contain all that its sender knows.

use std::collections::{BTreeMap, BTreeSet};

use quipu_harness::history::{Action, Operation, Run};
use quipu_harness::workload::value_text;
use quipu_node::Reply;
use quipu_sim::{Endpoint, Probes, TraceEvent, TraceKind};

/// The maximum number of operations in a run that is analyzed. The cost is quadratic.
const MAX_OPERATIONS: usize = 400;
/// The maximum number of events in its trace.
const MAX_EVENTS: usize = 40_000;

/// A set of operations, by their indices in the history.
pub(crate) type Past = BTreeSet<usize>;

/// The state of a node at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct State {
    pub(crate) past: Past,
    /// The reply to a read, if the node was probed and has served it at once.
    pub(crate) value: Option<Reply>,
}

/// The delivery of a message to a node.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) event: TraceEvent,
    pub(crate) node: u16,
    pub(crate) before: State,
    pub(crate) after: State,
    /// The index of the node's previous step.
    pub(crate) previous: Option<usize>,
    /// The index of the sender's last step before it sent the message, if the sender is a node.
    pub(crate) source: Option<usize>,
}

/// A lost message that could have told a node of changes.
#[derive(Debug)]
pub(crate) struct Loss {
    pub(crate) message: u64,
    pub(crate) receiver: u16,
    /// The changes in the message's causal past that were not in the receiver's.
    pub(crate) changes: Past,
}

/// The steps of a traced run.
#[derive(Debug, Default)]
pub(crate) struct Steps {
    pub(crate) all: Vec<Step>,
    pub(crate) losses: Vec<Loss>,
    /// The id of the request of each operation.
    pub(crate) requests: Vec<u64>,
    /// The operations that are not reads.
    pub(crate) changes: Past,
    /// The index of each node's last step.
    pub(crate) last: BTreeMap<u16, usize>,
}

impl Steps {
    /// True if a run is short enough to be analyzed.
    pub(crate) const fn can_analyze(run: &Run) -> bool {
        run.history.len() <= MAX_OPERATIONS && run.trace.len() <= MAX_EVENTS
    }

    /// Walks through the trace of a run. A run that is too long has no steps.
    pub(crate) fn of(run: &Run, mut probes: Probes) -> Self {
        let mut steps = Self::default();
        if !Self::can_analyze(run) {
            return steps;
        }
        let is_change = |index: &usize| run.history[*index].action != Action::Read;
        steps.changes = (0..run.history.len()).filter(is_change).collect();

        // Beside messages with data, those without any are heartbeats or acknowledgements, and carry no operation.
        let sends_data = run
            .trace
            .iter()
            .any(|event| is_between_nodes(event) && has_data(event));
        let is_signal = |event| sends_data && is_between_nodes(event) && !has_data(event);

        let mut sent = BTreeMap::new();
        for (index, event) in run.trace.iter().enumerate() {
            let Endpoint::Node(node) = event.to else {
                continue;
            };
            if event.kind == TraceKind::Sent && is_signal(event) {
                sent.insert(event.id, (Past::new(), None));
            } else if event.kind == TraceKind::Sent {
                sent.insert(event.id, steps.on_send(run, event));
            }
            let Some((carried, source)) = sent.get(&event.id) else {
                continue;
            };

            match event.kind {
                TraceKind::Received | TraceKind::Duplicated => {
                    let probe = probes.remove(&index).unwrap_or_default();
                    let past = steps.past_of(node);
                    let step = Step {
                        event: event.clone(),
                        node,
                        after: State::new(&past | carried, probe.after),
                        before: State::new(past, probe.before),
                        previous: steps.last.insert(node, steps.all.len()),
                        source: *source,
                    };
                    steps.all.push(step);
                }
                TraceKind::Lost(_) => steps.on_loss(event.id, node, carried),
                _ => {}
            }
        }
        steps
    }

    /// Returns the causal past of a new message, and the last step of its sender.
    fn on_send(&mut self, run: &Run, event: &TraceEvent) -> (Past, Option<usize>) {
        // Requests are sent in the order of the history.
        let next = self.requests.len();
        let begins = |op: &Operation| op.invoked == event.at && event.to == Endpoint::Node(op.node);
        match event.from {
            Endpoint::Node(node) => (self.past_of(node), self.last.get(&node).copied()),
            Endpoint::Client(_) if run.history.get(next).is_some_and(begins) => {
                self.requests.push(event.id);
                (Past::from([next]), None)
            }
            Endpoint::Client(_) => (Past::new(), None),
            // A store may pass on any operation that has begun.
            Endpoint::Service(_) => ((0..next).collect(), None),
        }
    }

    fn on_loss(&mut self, message: u64, receiver: u16, carried: &Past) {
        let changes = &(carried & &self.changes) - &self.past_of(receiver);
        if !changes.is_empty() {
            self.losses.push(Loss {
                message,
                receiver,
                changes,
            });
        }
    }

    /// The causal past of a node after its last step.
    pub(crate) fn past_of(&self, node: u16) -> Past {
        let last = self.last.get(&node);
        last.map(|step| self.all[*step].after.past.clone())
            .unwrap_or_default()
    }

    /// The changes that a step adds to the causal past of its node.
    pub(crate) fn new_changes(&self, step: &Step) -> Past {
        &(&step.after.past - &step.before.past) & &self.changes
    }

    /// True if the nodes were probed.
    pub(crate) fn has_values(&self) -> bool {
        self.all.iter().any(|step| step.after.value.is_some())
    }
}

impl State {
    fn new(past: Past, reply: Option<Reply>) -> Self {
        let value = reply.filter(|reply| !matches!(reply, Reply::Error { .. }));
        Self { past, value }
    }

    /// The value as [text](value_text).
    pub(crate) fn text(&self) -> Option<String> {
        self.value.as_ref().map(value_text)
    }
}

/// True if a node of a traced run calls a key-value store.
pub(crate) fn uses_store(run: &Run) -> bool {
    run.trace
        .iter()
        .any(|event| matches!(event.to, Endpoint::Service(_)))
}

/// True for messages between nodes, and for events of a node itself.
pub(super) const fn is_between_nodes(event: &TraceEvent) -> bool {
    matches!(
        (event.from, event.to),
        (Endpoint::Node(_), Endpoint::Node(_))
    )
}

/// True if a message has a field besides its type and its ids.
pub(super) fn has_data(event: &TraceEvent) -> bool {
    event.label.contains(' ')
}
