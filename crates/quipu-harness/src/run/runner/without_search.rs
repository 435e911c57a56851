//! Rounds that stand in for the search, in the extra runs of a counter with [`Options::replaces_search`].
//!
//! The search makes two demands that random runs hardly check. These rounds make them too, so that the verdict does not
//! depend on the clock. They demand no more than the search does.
//!
//! [`Options::replaces_search`]: crate::history::Options::replaces_search

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::Rng;
use quipu_sim::{Endpoint, Staleness};

use super::Runner;
use super::rounds::{Reading, WAITS};
use crate::history::{Action, Phase};

/// The number of times that two nodes add at once. On a busy machine, their swaps may miss each other.
const PAIRS: usize = 6;

/// The time for which an idle node gets its oldest states during a read. It then gets the newest one, because a node
/// that waits to catch up is right. Even one that doubles its pauses answers before its client gives up.
const LAG: Duration = Duration::from_secs(1);

/// The interval at which the runner looks whether nodes are still idle.
const IDLE_POLL: Duration = Duration::from_millis(50);

impl Runner<'_> {
    /// Reads the empty store, and then adds at two nodes at once. Returns false at the first request without an answer.
    pub(super) fn answer_rounds(&mut self) -> bool {
        let is_answered = |runner: &Self| runner.history.iter().all(|op| op.answer.is_understood());
        let workers = self.readers();
        self.read_all();

        self.phase = Phase::Load;
        for round in 0..PAIRS {
            if self.interrupted || !is_answered(self) {
                return false;
            }
            let pair = workers
                .iter()
                .cycle()
                .skip(round)
                .take(workers.len().min(2));
            for (worker, amount) in pair.zip(1..) {
                self.invoke(*worker, Action::Add(amount), false);
            }
            self.drain();
        }
        is_answered(self)
    }

    /// Adds at each node in turn, and reads the idle nodes from their oldest states. A node is *idle* if it has not asked
    /// `seq-kv` since the last reading. Returns a reading in which a node is wrong after a whole idle quiet time.
    pub(super) fn idle_rounds(&mut self, rng: &mut Rng) -> Option<Reading> {
        'writers: for writer in self.readers() {
            self.add(writer, rng);

            let mut reading = 0..0;
            for (share, _) in WAITS {
                let idle = self.wait_while_idle(self.options.quiet_span().mul_f64(share));
                reading = self.read_lagging(&idle);

                // Other nodes catch up by luck, which the usual rounds judge.
                let mut of_idle = reading
                    .clone()
                    .filter(|read| idle.contains(&self.history[*read].node));
                if !of_idle.any(|read| self.is_wrong(&(read..read + 1))) {
                    continue 'writers;
                }
            }
            return Some(reading);
        }
        None
    }

    /// Waits for `span`, or until all nodes have asked `seq-kv`. Returns those that have not.
    pub(super) fn wait_while_idle(&mut self, span: Duration) -> Vec<u16> {
        let until = self.world.now() + span;
        let mut idle: BTreeMap<_, _> = (0..self.options.node_count)
            .map(|node| (node, self.seq_kv_requests(node)))
            .collect();

        while !idle.is_empty() && self.world.now() < until && !self.interrupted {
            self.wait(Phase::Quiet, IDLE_POLL.min(until.since(self.world.now())));
            idle.retain(|node, requests| self.seq_kv_requests(*node) == *requests);
        }
        idle.into_keys().collect()
    }

    /// Reads all nodes, while those in `lagging` get their oldest states for up to [`LAG`].
    pub(super) fn read_lagging(&mut self, lagging: &[u16]) -> Reading {
        let set_all = |runner: &mut Self, staleness| {
            for node in lagging {
                runner.set_staleness(*node, staleness);
            }
        };

        set_all(self, Staleness::Oldest);
        let reading = self.start_reads(&self.readers());
        let until = self.world.now() + LAG;
        while !self.deadlines.is_empty() && self.world.now() < until && !self.interrupted {
            self.advance([Some(until), None, None]);
        }

        set_all(self, Staleness::Newest);
        self.drain();
        set_all(self, Staleness::Usual);
        reading
    }

    fn seq_kv_requests(&mut self, node: u16) -> Option<u64> {
        Some(self.world.services()?.seq_kv_requests(Endpoint::Node(node)))
    }
}
