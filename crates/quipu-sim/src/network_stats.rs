//! Message counts.

use crate::endpoint::Endpoint;

/// Message counts by kind, as Maelstrom reports them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkStats {
    /// All messages.
    pub all: MessageCounts,
    /// Messages with a client at either end.
    pub clients: MessageCounts,
    /// Messages between nodes, and between nodes and services.
    pub servers: MessageCounts,
}

/// The counts of one kind of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageCounts {
    /// Messages sent, including lost ones.
    pub send_count: u64,
    /// Messages received, including duplicates.
    pub recv_count: u64,
    /// Distinct messages.
    pub msg_count: u64,
}

impl NetworkStats {
    pub(crate) const fn count_sent(&mut self, from: Endpoint, to: Endpoint) {
        // The network creates duplicates, so they do not count as sent. Each sent message is a distinct one.
        self.all.send_count += 1;
        self.all.msg_count += 1;
        let category = self.category(from, to);
        category.send_count += 1;
        category.msg_count += 1;
    }

    pub(crate) const fn count_received(&mut self, from: Endpoint, to: Endpoint) {
        self.all.recv_count += 1;
        self.category(from, to).recv_count += 1;
    }

    const fn category(&mut self, from: Endpoint, to: Endpoint) -> &mut MessageCounts {
        if from.is_client() || to.is_client() {
            &mut self.clients
        } else {
            &mut self.servers
        }
    }
}
