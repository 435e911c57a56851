//! The trace of an execution on fresh nodes. A search itself records nothing.

use quipu_node::Time;
use quipu_sim::{Endpoint, LossCause, Probes, TraceEvent, TraceKind};

use super::cluster::{Cluster, Transit};
use super::nodes::Reaction;
use crate::history::{Bodies, StepStderr};
use crate::text::escaped;
use crate::world::label;

/// The maximum number of deliveries that are kept. Those of a search come first, and the quiet time may add thousands.
const MAX_DELIVERIES: usize = 32;

/// The record of an execution.
#[derive(Clone, Default)]
pub(super) struct Recording {
    pub(super) trace: Vec<TraceEvent>,
    pub(super) bodies: Bodies,
    pub(super) stderr: Vec<StepStderr>,
    /// The values of nodes around each delivery. `None` unless the nodes answer reads from memory.
    pub(super) probes: Option<Probes>,
    /// The cluster after each step that can decide the result: a change of a store, an acknowledgement or a fault.
    pub(super) checkpoints: Vec<Cluster>,
    /// The messages between nodes since the first call, each with the cluster just before its arrival.
    pub(super) deliveries: Vec<(Cluster, Transit)>,
    /// The faults, each as a clause such as `n0 is killed`.
    pub(super) faults: Vec<String>,
    /// The node and the time of each stale answer to a read that overtook its node's write.
    pub(super) overtaken: Vec<(u16, Time)>,
    messages: u64,
}

impl Recording {
    /// A recording that reads a node before and after each delivery to it.
    pub(super) fn with_probes() -> Self {
        Self {
            probes: Some(Probes::new()),
            ..Self::default()
        }
    }

    /// Records the sending of a message, and returns its id in the trace.
    pub(super) fn record_sent(&mut self, at: Time, transit: &Transit) -> u64 {
        self.messages += 1;
        let id = self.messages;
        let body = &transit.packet.message.body;
        self.bodies.keep(id, body, transit.is_between_nodes());

        let numbered = Transit {
            id,
            ..transit.clone()
        };
        self.record(at, &numbered, TraceKind::Sent);
        id
    }

    /// Records an event of a message.
    pub(super) fn record(&mut self, at: Time, transit: &Transit, kind: TraceKind) {
        let (from, to) = (transit.from, transit.to());
        self.trace.push(TraceEvent {
            at,
            id: transit.id,
            from,
            to,
            kind,
            label: label(from, to, &transit.packet.message.body),
        });
    }

    /// Records an event of a node, such as a crash.
    pub(super) fn record_node(&mut self, at: Time, node: u16, kind: TraceKind, label: &str) {
        self.trace.push(TraceEvent {
            at,
            id: 0,
            from: Endpoint::Node(node),
            to: Endpoint::Node(node),
            kind,
            label: label.to_owned(),
        });
    }

    /// Records what a node has written on stderr in a step.
    pub(super) fn record_stderr(&mut self, at: Time, node: u16, reaction: &Reaction) {
        let lines = reaction.stderr.iter().filter(|it| !it.trim().is_empty());
        let lines: Vec<_> = lines.map(|line| escaped(line)).collect();
        if !lines.is_empty() {
            self.stderr.push(StepStderr {
                at,
                node,
                is_error: reaction.crash.is_some() || StepStderr::reports_error(&lines),
                lines,
            });
        }
    }

    /// Removes the losses of messages between nodes from the trace.
    pub(super) fn remove_losses(&mut self) {
        let mut probes = self.probes.take().unwrap_or_default();
        let kept = self.probes.insert(Probes::new());
        for (index, event) in std::mem::take(&mut self.trace).into_iter().enumerate() {
            if event.kind != TraceKind::Lost(LossCause::Loss) {
                kept.extend(probes.remove(&index).map(|probe| (self.trace.len(), probe)));
                self.trace.push(event);
            }
        }
    }

    /// Forgets all but the first `length` events.
    pub(super) fn truncate(&mut self, length: usize) {
        if let Some(forgotten) = self.trace.get(length) {
            self.stderr.retain(|it| it.at < forgotten.at);
        }
        self.trace.truncate(length);
        if let Some(probes) = &mut self.probes {
            probes.split_off(&length);
        }
    }
}

impl Cluster {
    /// Keeps a copy of this state in the recording, if a message between nodes is about to arrive.
    pub(super) fn checkpoint_delivery(&mut self, transit: &Transit) {
        let is_wanted = transit.is_between_nodes() && !self.calls.is_empty();
        let recording = self
            .recording
            .take_if(|it| is_wanted && it.deliveries.len() < MAX_DELIVERIES);
        if let Some(mut recording) = recording {
            recording.deliveries.push((self.clone(), transit.clone()));
            self.recording = Some(recording);
        }
    }
}
