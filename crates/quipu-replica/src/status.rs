//! The progress of a replica's exchanges.

use std::collections::BTreeMap;

/// The result of [`Replica::status`](crate::Replica::status).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// True once this replica has received all that some peer had, since it was opened.
    pub is_caught_up: bool,
    /// The peers that [`sync_with`](crate::Replica::sync_with) has called, by name.
    pub peers: BTreeMap<String, PeerStatus>,
    /// The number of IDs that wait here for new replicas.
    pub spare_ids: usize,
}

/// The state of one peer, as of its last message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerStatus {
    /// The number of updates and received changes that the peer has not confirmed, or `None` before its first confirmation.
    pub lacks: Option<u64>,
    /// True if the peer has changes that this replica has refused, or has yet to receive.
    pub is_ahead: bool,
}
