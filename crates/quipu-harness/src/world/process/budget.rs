//! A limit on the messages that each node sends to nodes and services.
//!
//! The harness queues and records every message. Without a limit, a node that sends without end would exhaust its
//! memory. The budget grows with time and load, and leaves room for a node that forwards every request to all peers.

use std::time::Duration;

/// The initial budget, which is divided equally among the nodes.
const SHARED_MESSAGES: u64 = 1_000_000;

/// The further messages that each node may send per second.
const MESSAGES_PER_SECOND: u64 = 1000;

/// The further messages that each node may send per client request. A large cluster gets two for each of its nodes
/// instead.
const MIN_MESSAGES_PER_REQUEST: u64 = 50;

/// A long message counts as one more message for each block of this size.
const BYTES_PER_MESSAGE: usize = 1024;

/// The budgets of all nodes.
#[derive(Debug)]
pub(super) struct Budget {
    /// The messages that each node has sent. `None` once it has exceeded its budget.
    spent: Vec<Option<u64>>,
    requests: u64,
}

impl Budget {
    pub(super) fn new(node_count: u16) -> Self {
        Self {
            spent: vec![Some(0); usize::from(node_count)],
            requests: 0,
        }
    }

    /// Raises the budgets for a client's request.
    pub(super) const fn add_request(&mut self) {
        self.requests += 1;
    }

    /// Charges a message to its sender. Returns false for the one that exceeds the budget, and for all later ones.
    pub(super) fn spend(&mut self, node: u16, bytes: usize, elapsed: Duration) -> bool {
        let nodes = self.spent.len() as u64;
        let limit = SHARED_MESSAGES / nodes
            + MESSAGES_PER_SECOND * elapsed.as_secs()
            + MIN_MESSAGES_PER_REQUEST.max(2 * nodes) * self.requests;
        let cost = 1 + (bytes / BYTES_PER_MESSAGE) as u64;

        let spent = &mut self.spent[usize::from(node)];
        *spent = spent
            .map(|spent| spent + cost)
            .filter(|spent| *spent <= limit);
        spent.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_that_exceeds_its_budget_is_cut_off_and_stays_so() {
        let mut budget = Budget::new(4);
        assert_eq!(
            (0..300_000)
                .filter(|_| budget.spend(1, 40, Duration::ZERO))
                .count(),
            250_000
        );
        assert!(!budget.spend(1, 40, Duration::from_secs(1000)));
        assert!(budget.spend(0, 40, Duration::ZERO));
    }

    #[test]
    fn long_messages_cost_more() {
        let mut budget = Budget::new(1);
        assert_eq!(
            (0..2000)
                .filter(|_| budget.spend(0, 1 << 20, Duration::ZERO))
                .count(),
            975
        );
    }

    #[test]
    fn every_node_may_forward_every_request_to_all_peers_with_acknowledgements() {
        let mut budget = Budget::new(25);
        for _ in 0..10_000 {
            budget.add_request();
            assert!((0..48).all(|_| budget.spend(7, 100, Duration::ZERO)));
        }
    }
}
