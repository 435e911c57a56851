//! Rounds that find a fence which fails only sometimes, such as the write of a small random number.
//!
//! The search cannot choose a program's random numbers. These rounds draw many of them, and let each failure show: a node
//! gets its oldest state of the store unless its fence has changed something.

use std::time::Duration;

use quipu_node::Rng;

use super::Runner;
use super::rounds::Reading;
use crate::history::Phase;

/// A fence that draws one of 50 numbers repeats at one of two idle readers in about one round of 25.
const ROUNDS: usize = 150;

/// The rounds at each wait end after this many messages. The usual counter with a fence sends fewer.
const MAX_MESSAGES: u64 = 5000;

impl Runner<'_> {
    /// Adds at one node and reads all, without a wait. After a wrong reading, it goes on with the whole quiet time between
    /// the two, and the next wrong reading counts. Returns the last reading.
    ///
    /// Returns `None` if the rounds are not needed: `last` is wrong already, time is real, or a node polls the store.
    pub(super) fn fence_rounds(&mut self, last: &Reading, rng: &mut Rng) -> Option<Reading> {
        let quiet = self.options.quiet_span();
        if !self.is_correct(last) || !self.world.is_virtual() || self.options.replaces_search {
            return None;
        }
        let idle = self.wait_while_idle(quiet);
        if idle.len() < self.options.node_count.into() {
            return None;
        }

        let mut reading = last.clone();
        'waits: for wait in [Duration::ZERO, quiet] {
            let limit = self.messages_sent() + MAX_MESSAGES;
            for writer in self.readers().into_iter().cycle().take(ROUNDS) {
                if self.messages_sent() > limit || !self.add(writer, rng) {
                    break;
                }

                let until = self.world.now() + wait;
                let idle = self.wait_while_idle(wait);
                self.wait(Phase::Quiet, until.since(self.world.now()));
                reading = self.read_lagging(&idle);
                if self.is_wrong(&reading) {
                    continue 'waits;
                }
            }
            return Some(self.read_until_correct());
        }
        Some(reading)
    }

    fn messages_sent(&self) -> u64 {
        self.world.network_stats().all.send_count
    }
}
