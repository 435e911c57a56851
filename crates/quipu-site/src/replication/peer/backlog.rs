//! The messages that a link has not sent yet.

use quipu_crdt::NodeName;

use crate::Site;

/// The [classes](crate::Class) whose earlier messages still wait in a link. The machine adds no more to them, but goes on sending
/// heartbeats.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backlog {
    /// True if frames or parts of a snapshot wait.
    pub has_data: bool,
    /// True if requests wait.
    pub has_requests: bool,
}

impl Site {
    /// Sets the backlog of a link for the next [`Room`](crate::Input::Room). A world that sends all messages in order has none.
    pub fn note_backlog(&mut self, name: NodeName, backlog: Backlog) {
        if let Some(peer) = self.peers.get_mut(&name) {
            peer.backlog = backlog;
        }
    }
}
