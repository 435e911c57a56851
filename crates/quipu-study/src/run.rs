//! One run: the load as input for the harness, the nodes of one mechanism, and the resulting history.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::history::{
    self, Action, CLIENT_TIMEOUT, Operation, Options, Phase, Progress, Script, ScriptedOperation,
    TimedFault, Workload,
};
use quipu_harness::run::{run, world_seed};
use quipu_harness::statistics::quantile;
use quipu_harness::workload::Counted;
use quipu_harness::world::{MakeNode, VirtualWorld};
use quipu_harness::zipf::Zipf;
use quipu_node::{Rng, Time};

use crate::load::{Load, Pace};
use crate::mechanism::Mechanism;
use crate::setup::Setup;
use crate::watch::{Extras, SharedTally, Tally, WatchedNode};

/// The complete input of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The mechanism, which is the variable of the study.
    pub mechanism: Mechanism,
    /// The nodes and the network.
    pub setup: Setup,
    /// The users and the faults.
    pub load: Load,
    /// The seed.
    pub seed: u64,
    /// True if bytes are counted, which costs time.
    pub count_bytes: bool,
}

/// The result of a run. The load phase is the time from `began` to `stopped`.
#[derive(Clone, Debug, PartialEq)]
pub struct History {
    /// The users' operations in the order of their start, without the initial stocking, the final reads, and those
    /// that the end of the run interrupted.
    pub operations: Vec<Operation>,
    /// The start of the load phase, after the initial stocking.
    pub began: Time,
    /// The end of the load phase.
    pub stopped: Time,
    /// The outcomes and anomalies that the checker counted.
    pub counted: Counted,
    /// The messages, attempts and lock waits of the whole run.
    pub tally: Tally,
    /// The messages between nodes until the end of the load phase.
    pub messages: u64,
    /// The bytes of these messages that have arrived; 0 without [`Plan::count_bytes`].
    pub bytes: u64,
}

impl Plan {
    /// Executes the run.
    pub fn run(&self) -> History {
        let Self {
            mechanism,
            setup,
            load,
            seed,
            ..
        } = self;
        let shared = SharedTally::default();
        let users = Users::new(setup, load);
        let mut world = VirtualWorld::with_config(
            setup.sim_config(),
            world_seed(*seed),
            &self.node_factory(&shared),
        );

        // The counts are those at the end of the load phase, without the quiet time and the final reads.
        let mut load_time = Duration::ZERO;
        let mut messages = 0;
        let mut bytes = 0;
        let mut watch = |progress: Progress<'_>| {
            if progress.phase == Phase::Load {
                let tally = shared.tally();
                load_time = progress.elapsed;
                messages = tally.messages;
                bytes = tally.bytes;
            }
            let is_over =
                load.quiet.is_zero() && matches!(progress.phase, Phase::Quiet | Phase::FinalReads);
            if is_over {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let run = run(
            &users.options(*seed),
            &users.plan(*seed),
            &mut world,
            &mut watch,
        );
        let run =
            run.unwrap_or_else(|error| panic!("{mechanism} needs no set-up request: {error}"));

        let began = run.began + users.stocking_time();
        let mut operations = run.history;
        operations.retain(|op| op.invoked >= began && !op.is_interrupted());
        let counted = Counted::of(&operations, load.stock, |op| users.user_of(op.worker));
        operations.retain(|op| !op.is_final);

        let stopped = run.began + load_time;
        let tally = shared.tally().clone();
        History {
            operations,
            began,
            stopped,
            counted,
            tally,
            messages,
            bytes,
        }
    }

    /// Returns a constructor of the mechanism's nodes, which all count into `shared`.
    fn node_factory(&self, shared: &SharedTally) -> MakeNode {
        let mechanism = self.mechanism;
        let setup = self.setup.clone();
        let shared = shared.clone();
        let is_gossiped = matches!(mechanism, Mechanism::CrdtFull | Mechanism::CrdtDelta);
        let extras = Extras {
            bytes: self.count_bytes,
            observations: is_gossiped && self.load.keys == 1,
        };
        Arc::new(move || {
            Box::new(WatchedNode::new(
                mechanism.node(&setup),
                shared.clone(),
                extras,
            ))
        })
    }
}

/// The users as workers of the harness.
///
/// A worker has one request in flight at a time. In an open loop, users do not wait for answers, so each user has
/// several workers at each node.
struct Users<'a> {
    load: &'a Load,
    replicas: u16,
    /// The number of nodes with users.
    nodes: u32,
    /// The number of workers of each user at each node.
    workers_per_user: u32,
}

/// The time between the additions of two parts of the stock, enough for the first to reach all nodes.
const STOCKING_INTERVAL: Duration = Duration::from_secs(3);

impl<'a> Users<'a> {
    fn new(setup: &Setup, load: &'a Load) -> Self {
        let workers_per_user = match load.pace {
            Pace::Closed => 1,
            // A worker is free again after the timeout of its client at the latest.
            Pace::Open(every) => {
                let longest = CLIENT_TIMEOUT
                    .min(setup.timeout + setup.round_trip + Duration::from_millis(100));
                u32::try_from(longest.as_nanos() / every.as_nanos().max(1)).unwrap_or(u32::MAX) + 2
            }
        };
        let nodes = setup.user_nodes().len();
        Self {
            load,
            replicas: setup.replicas,
            nodes: u32::try_from(nodes).unwrap_or(1),
            workers_per_user,
        }
    }

    /// The user to whom a worker belongs. This inverts the numbering of workers in [`Self::script`].
    fn user_of(&self, worker: u32) -> u32 {
        if self.load.pace == Pace::Closed {
            worker
        } else {
            worker / self.nodes / self.workers_per_user
        }
    }

    fn options(&self, seed: u64) -> Options {
        let Load {
            clients,
            keys,
            zipf,
            reads,
            pace,
            duration,
            operations,
            quiet,
            ..
        } = self.load;
        let is_closed = *pace == Pace::Closed;
        Options {
            workload: Workload::Counters,
            node_count: self.replicas,
            idle_nodes: u16::from(self.replicas > 1),
            concurrency: if is_closed {
                *clients
            } else {
                clients * self.workers_per_user * self.nodes
            },
            // Every free worker gets the next operation at once.
            rate: 1e6,
            time_limit: duration.as_secs(),
            key_count: *keys,
            skew: *zipf,
            read_share: *reads,
            max_operations: Some(*operations as u64),
            quiet_time: quiet.as_secs_f64(),
            seed,
            ..Options::default()
        }
    }

    fn plan(&self, seed: u64) -> history::Plan {
        match self.load.pace {
            Pace::Closed => history::Plan::Faults(self.load.faults.clone()),
            Pace::Open(every) => history::Plan::Script(self.script(every, &mut Rng::new(seed))),
        }
    }

    /// The time until the stock is in place.
    fn stocking_time(&self) -> Duration {
        if self.load.stock == 0 {
            Duration::ZERO
        } else {
            STOCKING_INTERVAL * (self.nodes + 1)
        }
    }

    /// The script of an open-loop load: the initial stocking, then one operation per user at each interval `every`.
    fn script(&self, every: Duration, rng: &mut Rng) -> Script {
        let load = self.load;
        let start = self.stocking_time();
        let mut operations = Vec::new();

        let share = load.stock / i64::from(self.nodes);
        let stocked_nodes = if load.stock > 0 { self.nodes } else { 0 };
        for worker in 0..stocked_nodes {
            let remainder = if worker == 0 {
                load.stock % i64::from(self.nodes)
            } else {
                0
            };
            let action = Action::Count {
                key: 0,
                delta: share + remainder,
            };
            operations.push(ScriptedOperation {
                at: STOCKING_INTERVAL * worker,
                worker,
                action,
            });
        }

        // Each user has a fixed random offset within a round, so that users do not all send at the same moment.
        let zipf = Zipf::new(load.keys, load.zipf);
        let offsets: Vec<_> = (0..load.clients).map(|_| rng.uniform(every / 2)).collect();
        let mut order: Vec<u32> = (0..load.clients).collect();
        order.sort_by_key(|user| offsets[*user as usize]);
        let rounds = (0_u32..).take_while(|round| every * *round < load.duration);
        let all = rounds.flat_map(|round| order.iter().map(move |user| (round, *user)));

        for (round, user) in all.take(load.operations) {
            let node = if load.roaming {
                rng.below(self.nodes.into())
            } else {
                (user % self.nodes).into()
            };
            let key = zipf.draw(rng);
            // An amount of zero stands for a read.
            let delta = if rng.chance(load.reads) {
                0
            } else {
                load.change
            };

            let worker = (user * self.workers_per_user + round % self.workers_per_user)
                * self.nodes
                + u32::try_from(node).unwrap_or(0);
            let at = start + offsets[user as usize] + every * round;
            operations.push(ScriptedOperation {
                at,
                worker,
                action: Action::Count { key, delta },
            });
        }

        let after_stocking = |timed: &TimedFault| TimedFault {
            at: start + timed.at,
            fault: timed.fault.clone(),
        };
        let faults = load.faults.iter().map(after_stocking).collect();
        Script {
            operations,
            faults,
            final_reads: (0..self.nodes).collect(),
        }
    }
}

/// The goodput and the latencies of a run. The first tenth of the load phase is left out as a warm-up.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Speed {
    /// Successful operations per second.
    pub goodput: f64,
    /// The latency of each successful operation, sorted.
    pub latencies: Vec<Duration>,
}

impl Speed {
    /// Measures the operations that succeeded during the load phase.
    pub fn of(history: &History) -> Self {
        let load_time = history.stopped.since(history.began);
        let from = history.began + load_time / 10;
        let is_measured =
            |op: &&Operation| op.is_ok() && op.completed >= from && op.completed <= history.stopped;
        let done = history.operations.iter().filter(is_measured);
        let mut latencies: Vec<Duration> = done.map(|op| op.completed.since(op.invoked)).collect();
        latencies.sort_unstable();

        let seconds = history.stopped.since(from).as_secs_f64();
        let goodput = if seconds > 0.0 {
            latencies.len() as f64 / seconds
        } else {
            0.0
        };
        Self { goodput, latencies }
    }

    /// A quantile of the latency in milliseconds, such as the median for a `share` of 0.5.
    pub fn latency_ms(&self, share: f64) -> f64 {
        quantile_ms(&self.latencies, share)
    }

    /// The mean latency in milliseconds.
    pub fn mean_ms(&self) -> f64 {
        1e3 * self.latencies.iter().sum::<Duration>().as_secs_f64()
            / self.latencies.len().max(1) as f64
    }
}

/// A quantile of sorted durations, in milliseconds; zero if there are none.
pub(crate) fn quantile_ms(sorted: &[Duration], share: f64) -> f64 {
    1e3 * quantile(sorted, share).unwrap_or_default().as_secs_f64()
}
