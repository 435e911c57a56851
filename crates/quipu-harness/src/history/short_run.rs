//! The plan of a short run with a placed fault, and the places at which a fault can strike.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_sim::{Endpoint, PlacedFault, PlacedKind, Recipient, TraceEvent, TraceKind};
use serde::{Deserialize, Serialize};

use super::{ExtraRun, Options, Run, first_client};

/// The plan of a run of a few fixed updates, after which all nodes must converge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortRun {
    /// True if only the first update is sent.
    pub is_minimal: bool,
    /// The time after the only update at which a second client sends another one to the same node. That client also
    /// takes part in the final reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_client: Option<Duration>,
    /// True if the nodes are read during the quiet time, so that the run ends as soon as they are correct.
    pub ends_early: bool,
    /// The fault. Messages are counted from the first update on.
    pub fault: Option<PlacedFault>,
}

/// A message that a node has sent, with the coordinates of a [`PlacedFault`].
pub(crate) struct Place<'a> {
    pub(crate) sent: &'a TraceEvent,
    pub(crate) from: u16,
    pub(crate) to: Recipient,
    skip: u32,
}

impl Place<'_> {
    /// The fault of this kind at this message.
    pub(crate) const fn fault(&self, kind: PlacedKind) -> PlacedFault {
        PlacedFault {
            kind,
            from: self.from,
            to: self.to,
            skip: self.skip,
        }
    }
}

/// The messages that nodes have sent since the first operation of a traced run.
pub(crate) fn places(run: &Run, node_count: u16) -> impl Iterator<Item = Place<'_>> {
    let first_worker = first_client(node_count);
    let is_operation = move |sent: &TraceEvent| matches!(sent.from, Endpoint::Client(client) if client >= first_worker);

    let mut counts = BTreeMap::new();
    run.trace
        .iter()
        .filter(|event| event.kind == TraceKind::Sent)
        .skip_while(move |sent| !is_operation(sent))
        .filter_map(move |sent| {
            let Endpoint::Node(from) = sent.from else {
                return None;
            };
            let to = Recipient::from(sent.to);
            let count = counts.entry((from, to)).or_insert(0);
            let skip = *count;
            *count += 1;
            Some(Place {
                sent,
                from,
                to,
                skip,
            })
        })
}

impl Options {
    /// The fault of a short run, if this is one and has one.
    pub const fn placed_fault(&self) -> Option<PlacedFault> {
        match self.extra_run {
            Some(ExtraRun::Short(short)) => short.fault,
            _ => None,
        }
    }
}

impl Run {
    /// The sending of the message at which the placed fault struck. `None` without a trace.
    pub fn struck_message(&self, options: &Options) -> Option<&TraceEvent> {
        let fault = options.placed_fault()?;
        places(self, options.node_count)
            .find(|place| place.fault(fault.kind) == fault)
            .map(|place| place.sent)
    }

    /// Describes the placed fault as a clause, with its message in backticks. `None` if the trace shows no such fault.
    pub fn describe_placed_fault(&self, options: &Options) -> Option<String> {
        let fault = options.placed_fault()?;
        let TraceEvent {
            from, to, label, ..
        } = self.struck_message(options)?;

        let sending = format!("sends `{label}` to {to}");
        let message = format!("{from}'s message `{label}` to {to}");
        let delay = fault.to.delay().as_millis();
        Some(match fault.kind {
            PlacedKind::Kill => format!("{from} is killed right after it {sending}"),
            PlacedKind::KillAll => format!("all nodes are killed right after {from} {sending}"),
            PlacedKind::Drop => format!("{message} is lost"),
            PlacedKind::Duplicate => format!("{message} arrives again after {delay} ms"),
            PlacedKind::Delay => format!("{message} arrives {delay} ms late"),
        })
    }
}
