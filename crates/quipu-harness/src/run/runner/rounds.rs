//! Rounds of adds and reads that examine a counter after the load, in an [`ExtraRun`] of challenge 4.
//!
//! A *reading* is one read of every node. A counter has the quiet time to show an add. Waiting that long in every round
//! would take minutes in real time, so the nodes are read earlier, and only a reading that is still wrong after the
//! whole quiet time counts. The last reading becomes the final reads of the run, which the workload checks.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quipu_node::Rng;
use quipu_sim::{Fault, Partition};

use super::Runner;
use crate::history::{Action, ExtraRun, Operation, Phase};
use crate::workload::acceptable_sums;

/// The number of times that all nodes are restarted.
const RESTARTS: u32 = 3;

/// The further quiet times in which a wrong sum may become right after a restart. An add that a slow poller shows late
/// was not lost, and other runs judge the speed.
const EXTRA_QUIET_TIMES: u32 = 2;

/// The time between the last acknowledgement and the kill. A node may release a lock after its reply.
const DELAY_BEFORE_KILL: Duration = Duration::from_millis(50);

/// The time for which the nodes stay down, so that no answer to the old process reaches the new one.
const DOWNTIME: Duration = Duration::from_millis(200);

/// The interval between readings while the nodes catch up.
const READ_EVERY: Duration = Duration::from_millis(250);

/// The waits between adds and reads, as shares of the quiet time, each with the number of correct readings in a row
/// that pass the test. A wrong reading moves on to the next longer wait.
///
/// On Maelstrom's store, the usual flaky counters are wrong in more than half of the readings, however long they wait.
pub(super) const WAITS: [(f64, u32); 4] = [(0.0, 30), (0.1, 15), (0.3, 15), (1.0, 12)];

/// The further rounds at each wait, in which the nodes are also read before the adds. A fence whose value comes from
/// the last read changes nothing after two equal reads.
const REREAD_ROUNDS: u32 = 5;

/// The adds of one round of stale reads: the number of changes by which the other nodes fall behind.
///
/// A node that polls the store halves its lag with each request. It is about 30 changes behind when the official load
/// ends, so these rounds are no harder for it.
const BURST: u32 = 4;

/// The rounds of [`ExtraRun::IdleReader`]: the worker that adds, the one that reads, and the obstacle between them.
///
/// The first pair repeats, because a fence with a constant value works once.
const IDLE_READER_ROUNDS: [(u32, u32, Obstacle); 10] = [
    (0, 1, Obstacle::None),
    (0, 1, Obstacle::None),
    (0, 1, Obstacle::None),
    (1, 2, Obstacle::None),
    (1, 0, Obstacle::None),
    (2, 0, Obstacle::None),
    (2, 1, Obstacle::None),
    (0, 2, Obstacle::Partition),
    (0, 1, Obstacle::Restart),
    (0, 1, Obstacle::Reread),
];

/// An event around an add that makes it harder for a reader to see the add.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Obstacle {
    None,
    /// The reader is cut off during the add.
    Partition,
    /// All nodes restart after the add.
    Restart,
    /// The reader is read once more before the add, as in [`REREAD_ROUNDS`].
    Reread,
}

/// The reads of all nodes at one time, as indices into the history.
pub(super) type Reading = Range<usize>;

impl Runner<'_> {
    /// Does the rounds, and makes their last reading the final reads. Returns false if the run has no rounds.
    pub(super) fn run_rounds(&mut self, rng: &mut Rng) -> bool {
        let last = match self.options.extra_run {
            Some(ExtraRun::Restarts) => self.restart_rounds(rng),
            Some(ExtraRun::StaleReads) => {
                let reading = self.stale_rounds(rng);
                self.fence_rounds(&reading, rng).unwrap_or(reading)
            }
            Some(ExtraRun::IdleReader) => self.idle_reader_rounds(rng),
            Some(ExtraRun::Short(plan)) => {
                self.run_short(plan);
                return true;
            }
            Some(ExtraRun::DirtyReads) | None => return false,
        };
        if !self.interrupted {
            self.history[last]
                .iter_mut()
                .for_each(|read| read.is_final = true);
        }
        true
    }

    /// Adds at every node and reads, and restarts all nodes after the adds of every second round. The adds after a
    /// restart expose a node that overwrites the store from memory.
    ///
    /// Stops at the first reading that does not become correct. Returns the last reading.
    fn restart_rounds(&mut self, rng: &mut Rng) -> Reading {
        if self.options.replaces_search && !self.answer_rounds() {
            return self.read_until_correct();
        }

        let readers = self.readers();
        let mut reading = 0..0;
        for round in 0..=2 * RESTARTS {
            for worker in &readers {
                self.add(*worker, rng);
            }
            if round % 2 == 1 {
                self.restart_all();
            }
            reading = self.read_until_correct();
            for _ in 0..EXTRA_QUIET_TIMES {
                if round > 0 && self.is_wrong(&reading) && !self.interrupted {
                    reading = self.read_until_correct();
                }
            }
            if !self.is_correct(&reading) {
                break;
            }
        }
        reading
    }

    /// Adds at one node while the others are idle, waits, and reads each node once. Repeats this as [`WAITS`]
    /// prescribes, and returns the last reading.
    fn stale_rounds(&mut self, rng: &mut Rng) -> Reading {
        let mut reading = self.read_until_correct();
        if !self.is_correct(&reading) {
            return reading;
        }
        if self.options.replaces_search
            && let Some(stale) = self.idle_rounds(rng)
        {
            return stale;
        }

        let mut writers = self.readers().into_iter().cycle();
        let mut rereads = false;
        'waits: for (share, rounds) in WAITS {
            for (round, writer) in (0..rounds + REREAD_ROUNDS).zip(&mut writers) {
                rereads |= round == rounds;
                if rereads {
                    self.read_all();
                }

                // A node that does not answer would take a client timeout for each add.
                let _ = (0..BURST).all(|_| self.add(writer, rng));
                self.wait(Phase::Quiet, self.options.quiet_span().mul_f64(share));
                reading = self.read_all();
                if self.is_wrong(&reading) {
                    continue 'waits;
                }
            }
            // The last reading may lack an answer.
            return if self.is_correct(&reading) {
                reading
            } else {
                self.read_until_correct()
            };
        }
        reading
    }

    /// Adds at one node and reads another, for each of [`IDLE_READER_ROUNDS`]. Stops at the first read that is not
    /// correct after the quiet time. Returns the last read.
    ///
    /// The other nodes are not read, because their requests to the store could bring the reader up to date.
    fn idle_reader_rounds(&mut self, rng: &mut Rng) -> Reading {
        let workers = self.options.workers();
        let quiet = self.options.quiet_span();
        let mut waits = WAITS.iter().skip(1).map(|(share, _)| quiet.mul_f64(*share));
        let mut wait = Duration::ZERO;

        let mut reading = 0..0;
        for (writer, reader, obstacle) in IDLE_READER_ROUNDS {
            let reader = reader % workers;
            self.add_behind(obstacle, writer % workers, reader, rng);
            self.wait(Phase::Quiet, wait);
            reading = self.read(&[reader]);

            if !self.is_correct(&reading) && wait < quiet {
                self.wait(Phase::Quiet, quiet.saturating_sub(wait));
                reading = self.read(&[reader]);
                wait = waits.next().unwrap_or(quiet);
            }
            if !self.is_correct(&reading) || self.interrupted {
                break;
            }
        }
        reading
    }

    /// Lets `writer` add, with an obstacle between its node and that of `reader`.
    fn add_behind(&mut self, obstacle: Obstacle, writer: u32, reader: u32, rng: &mut Rng) {
        if obstacle == Obstacle::Partition {
            let node = self.options.node_of(reader);
            let partition = Partition::isolating(&[node], self.options.node_count);
            self.inject(Fault::Partition(partition));
        } else if obstacle == Obstacle::Reread {
            self.read(&[reader]);
        }
        self.add(writer, rng);

        match obstacle {
            Obstacle::None | Obstacle::Reread => {}
            Obstacle::Partition => {
                self.wait(Phase::Load, DOWNTIME);
                self.inject(Fault::Heal);
                self.healed = self.world.now();
            }
            Obstacle::Restart => self.restart_all(),
        }
    }

    /// Kills all nodes, erases their disks, and starts them again.
    fn restart_all(&mut self) {
        self.wait(Phase::Load, DELAY_BEFORE_KILL);
        if self.interrupted {
            return;
        }

        let nodes: Vec<_> = (0..self.options.node_count).collect();
        self.inject(Fault::Kill(nodes.clone()));
        self.restart_empty(nodes);
    }

    /// Starts killed nodes again after [`DOWNTIME`], with empty disks, and waits until they are initialized.
    pub(super) fn restart_empty(&mut self, nodes: Vec<u16>) {
        self.wait(Phase::Recovery, DOWNTIME);
        for node in &nodes {
            self.world.erase_disk(*node);
        }

        self.inject(Fault::Restart(nodes));
        while self.world.is_starting() && !self.interrupted {
            self.wait(Phase::Recovery, Duration::from_millis(10));
        }

        self.active_faults.clear();
        self.healed = self.world.now();
    }

    /// Adds a positive number, and waits for the outcome. Returns true if the add was acknowledged.
    pub(super) fn add(&mut self, worker: u32, rng: &mut Rng) -> bool {
        if self.interrupted {
            return false;
        }
        self.phase = Phase::Load;
        let delta = 1 + rng.below(self.options.max_delta.saturating_sub(1).max(1));
        self.invoke(worker, Action::Add(delta.cast_signed()), false);
        self.drain();
        self.healed = self.world.now();
        self.history.last().is_some_and(Operation::is_ok)
    }

    /// Reads all nodes until the reading is correct, or until the quiet time is over. A read that is only temporarily
    /// stale is therefore not a failure.
    pub(super) fn read_until_correct(&mut self) -> Reading {
        let deadline = self.world.now() + self.options.quiet_span();
        loop {
            let is_last = self.world.now() >= deadline;
            let reading = self.read_all();
            if is_last || self.interrupted || self.is_correct(&reading) {
                return reading;
            }
            self.wait(Phase::Quiet, READ_EVERY);
        }
    }

    pub(super) fn read_all(&mut self) -> Reading {
        self.read(&self.readers())
    }

    fn read(&mut self, workers: &[u32]) -> Reading {
        let reading = self.start_reads(workers);
        self.drain();
        reading
    }

    pub(super) fn start_reads(&mut self, workers: &[u32]) -> Reading {
        let first = self.history.len();
        if !self.interrupted {
            self.phase = Phase::FinalReads;
            for worker in workers {
                self.invoke(*worker, Action::Read, false);
            }
        }
        first..self.history.len()
    }

    /// One worker of each node.
    pub(super) fn readers(&self) -> Vec<u32> {
        let mut nodes = BTreeSet::new();
        (0..self.options.workers())
            .filter(|worker| nodes.insert(self.options.node_of(*worker)))
            .collect()
    }

    /// True if every node answered with an acceptable sum.
    pub(super) fn is_correct(&self, reading: &Reading) -> bool {
        self.history[reading.clone()]
            .iter()
            .all(|read| read.counter().is_some())
            && !self.is_wrong(reading)
    }

    /// True if a node answered with a sum that is not acceptable.
    pub(super) fn is_wrong(&self, reading: &Reading) -> bool {
        let acceptable = acceptable_sums(&self.history);
        let mut sums = self.history[reading.clone()]
            .iter()
            .filter_map(Operation::counter);
        sums.any(|sum| !acceptable.contains(sum))
    }
}
