//! Plays a [`RepeatedRun`].

use quipu_sim::Staleness;

use super::Runner;
use crate::history::{Answer, Phase, RepeatedRun};

impl Runner<'_> {
    /// Sends the requests in their order, until one has no answer or a node exits. Each keeps its index in the history.
    pub(super) fn repeat(&mut self, repetition: &RepeatedRun) {
        self.client_timeout = repetition.timeout;
        for node in 0..self.options.node_count {
            let is_lagging = repetition.lagging.contains(&node);
            self.set_staleness(
                node,
                if is_lagging {
                    Staleness::Oldest
                } else {
                    Staleness::Newest
                },
            );
        }

        for request in &repetition.requests {
            if !self.await_answers(&request.after) {
                break;
            }
            self.wait(Phase::Load, request.pause);

            let mut workers = (0..).zip(&self.workers);
            let free =
                workers.find(|(_, worker)| worker.node == request.node && worker.open.is_none());
            let (worker, _) = free.expect("the options of a repetition have enough workers");
            self.invoke(worker, request.action.clone(), false);
        }
        self.drain();
        self.healed = self.world.now();

        // A reply with a wrong `in_reply_to` counts as a mistake once its client has left.
        for worker in &self.workers {
            self.world.close_client(worker.client);
        }
    }

    /// Waits for the operations with these indices. Returns false unless all have an answer.
    fn await_answers(&mut self, indices: &[usize]) -> bool {
        let is_open = |runner: &Self| {
            let mut open = runner.workers.iter().filter_map(|worker| worker.open);
            open.any(|(index, _)| indices.contains(&index))
        };
        while is_open(self) && !self.interrupted {
            self.advance([None, None, None]);
            self.time_out_due(self.world.now());
        }

        let is_answered = |index: &usize| self.history[*index].answer != Answer::Missing;
        !self.interrupted && indices.iter().all(is_answered)
    }
}
