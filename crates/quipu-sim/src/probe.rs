//! *Probes*: reads of a node that bypass the network, and leave no event in the trace.

use std::collections::BTreeMap;

use quipu_node::Reply;

/// A node's replies to a read right before and right after a delivery. A reply is missing unless it came at once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Probe {
    /// The reply before the delivery.
    pub before: Option<Reply>,
    /// The reply after the delivery.
    pub after: Option<Reply>,
}

/// The probes of a run, by the index of their delivery in its trace.
pub type Probes = BTreeMap<usize, Probe>;
