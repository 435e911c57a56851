//! The trace of a run, for diagrams and reports.

use quipu_node::Time;

use crate::endpoint::Endpoint;
use crate::network::LossCause;
use crate::services::Observation;

/// One event of a run. Equal seeds give equal traces.
#[derive(Clone, Debug, PartialEq)]
pub struct TraceEvent {
    /// The time.
    pub at: Time,
    /// The number of the message it is about, or 0 if it is about none.
    pub id: u64,
    /// The sender, or the node that the event concerns. Meaningless for [`TraceKind::Fault`].
    pub from: Endpoint,
    /// The destination of a message, or the caller in `Observed`. For other events, it equals `from`.
    pub to: Endpoint,
    /// The kind of event.
    pub kind: TraceKind,
    /// The message, or the fault, as text.
    pub label: String,
}

/// The kinds of events.
#[derive(Clone, Debug, PartialEq)]
pub enum TraceKind {
    /// A message was sent.
    Sent,
    /// A message arrived.
    Received,
    /// A duplicate that the network made arrived.
    Duplicated,
    /// A message was lost.
    Lost(LossCause),
    /// A reply that was late, or that answered no open request, was dropped.
    Unwanted,
    /// `seq-kv` or `lin-kv` (`from`) served a request of a node (`to`) from one of its states.
    Observed(Box<Observation>),
    /// A node crashed.
    Crashed,
    /// A node started again.
    Restarted,
    /// A node was paused.
    Paused,
    /// A node was resumed.
    Resumed,
    /// A fault was injected. The events that it causes follow.
    Fault,
}
