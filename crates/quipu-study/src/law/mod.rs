//! The cost model: one formula, or *law*, per mechanism, which predicts the measurements.
//!
//! Times are in milliseconds, and rates are per second. Every law sums the steps on the critical path of an operation:
//! the network latency, a fixed overhead for each message (a *hop*), computing, the disk, and queueing behind other
//! operations. No parameter is fitted to a measurement.
//!
//! The *home* is node `n0`: the store, the leader or the hub of the gossip. The clients, or *users*, are at the others.
//!
//! | mechanism | an add costs | limit of one counter |
//! |---|---|---|
//! | CRDT, escrow | 2 hops + fsync | none |
//! | leader | the same + round trip + 2 hops | none |
//! | quorum | as leader + round trip + 2 hops, the fsync at a follower beside the leader's | none |
//! | lock | 2 hops + 2 (round trip + 2 hops) + compute + fsync + waiting | 1 / (round trip + 2 hops + compute + fsync) |
//! | optimistic | 2 hops + attempts x (2 (round trip + 2 hops) + compute) + back-off + fsync | 1 / (round trip + 2 hops + compute) |

mod gossip;
mod optimistic;
mod queue;

pub use gossip::spread_ms;

use std::time::Duration;

use quipu_harness::zipf::Zipf;

use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::setup::Setup;

/// The predicted cost of adds in a closed loop: each user sends the next add as soon as the last one is answered.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Prediction {
    /// The mean latency of an operation, in milliseconds.
    pub latency_ms: f64,
    /// Successful operations per second.
    pub goodput: f64,
    /// Attempts per successful operation.
    pub attempts: f64,
}

/// The inputs of the laws: the times of a [`Setup`] in milliseconds, and the shape of a [`Load`].
#[derive(Clone, Debug)]
struct Times {
    /// The one-way latency between two nodes; 0 with a single node.
    one_way: f64,
    hop: f64,
    compute: f64,
    fsync: f64,
    clients: f64,
    user_nodes: f64,
    /// Each counter's share of all operations.
    shares: Vec<f64>,
}

/// Predicts the cost of a load of adds for a mechanism.
pub fn predict(mechanism: Mechanism, setup: &Setup, load: &Load) -> Prediction {
    let times = Times::of(setup, load);
    match mechanism {
        Mechanism::CrdtFull | Mechanism::CrdtDelta | Mechanism::Escrow => {
            closed_loop(&times, |rate| {
                times.hop_to_node(rate) + times.hop + times.fsync
            })
        }
        Mechanism::Leader => closed_loop(&times, |rate| {
            times.request_path(rate) + times.hop_at_home(rate) + times.fsync
        }),
        Mechanism::Quorum => closed_loop(&times, |rate| {
            let followers = f64::from(setup.replicas) - 1.0;
            let at_leader = times.ordered_hop(rate * (1.0 + followers));
            let to_follower = times.ordered_hop(rate * (1.0 + 2.0 / times.user_nodes));
            let confirmed = 2.0 * times.one_way
                + (to_follower + at_leader) * times.remote_factor()
                + times.fsync;
            // Every message of a node waits for the records before it: the request, the entry, and both answers.
            let waits = 4.0 * times.sync_wait(rate) * times.remote_factor();
            times.request_path(rate) + at_leader * times.remote_factor() + confirmed + waits
        }),
        Mechanism::Optimistic => optimistic::predict(&times, setup),
        Mechanism::LockFenced | Mechanism::LockUnfenced => {
            let rpc = |rate| {
                2.0 * times.one_way + times.hop_at_home(2.0 * rate) + times.hop_of_answer(rate)
            };
            let hold_time = |rate| rpc(rate) + times.compute + times.fsync;
            let think_time = |rate| times.hop_to_node(rate) + times.hop + rpc(rate);
            queue::predict(&times, hold_time, think_time)
        }
        Mechanism::Blind => closed_loop(&times, |rate| {
            let rpc =
                2.0 * times.one_way + times.hop_at_home(2.0 * rate) + times.hop_of_answer(rate);
            times.hop_to_node(rate) + times.hop + 2.0 * rpc + times.compute + times.fsync
        }),
    }
}

impl Times {
    fn of(setup: &Setup, load: &Load) -> Self {
        let ms = |span: Duration| 1e3 * span.as_secs_f64();
        Self {
            one_way: if setup.replicas > 1 {
                ms(setup.round_trip) / 2.0
            } else {
                0.0
            },
            hop: ms(setup.hop),
            compute: ms(setup.compute),
            fsync: ms(setup.fsync),
            clients: f64::from(load.clients),
            user_nodes: setup.user_nodes().len() as f64,
            shares: Zipf::new(load.keys, load.zipf).probabilities(),
        }
    }

    /// The factor for costs that arise only between nodes: 0 if the latency between nodes is zero, otherwise 1.
    fn remote_factor(&self) -> f64 {
        f64::from(u8::from(self.one_way > 0.0))
    }

    /// The mean time of a hop to a node at which `rate` messages per second arrive.
    ///
    /// A hop is uniformly distributed between 0.5 and 1.5 times `self.hop`, but no message overtakes an earlier one. A
    /// message therefore arrives within a time x if its own hop is shorter than x, and no earlier message of the
    /// Poisson stream is still in flight. This function integrates that probability numerically.
    fn ordered_hop(&self, rate: f64) -> f64 {
        const STEPS: u32 = 200;

        let per_ms = rate / 1e3;
        let width = self.hop / f64::from(STEPS);
        let within = |step: u32| {
            let above = (f64::from(step) + 0.5) * width;
            let remaining = self.hop - above;
            above / self.hop * libm::exp(-per_ms * remaining * remaining / (2.0 * self.hop))
        };
        1.5 * self.hop - (0..STEPS).map(within).sum::<f64>() * width
    }

    /// The hop from a user to its node, if all nodes together serve `rate` operations per second.
    fn hop_to_node(&self, rate: f64) -> f64 {
        self.ordered_hop(rate / self.user_nodes)
    }

    /// The hop from a node to the home, at which `rate` messages per second arrive.
    fn hop_at_home(&self, rate: f64) -> f64 {
        self.ordered_hop(rate) * self.remote_factor()
    }

    /// The hop from the home back to the user's node.
    fn hop_of_answer(&self, rate: f64) -> f64 {
        self.hop_to_node(rate) * self.remote_factor()
    }

    /// The time for which a node's messages wait until earlier records are durable, if it writes `rate` records a
    /// second. The last record was written a random time ago.
    fn sync_wait(&self, rate: f64) -> f64 {
        let per_ms = rate / 1e3;
        if self.fsync <= 0.0 || per_ms <= 0.0 {
            return 0.0;
        }
        self.fsync - (1.0 - libm::exp(-per_ms * self.fsync)) / per_ms
    }

    /// The time from the user to the node, to the home, and back to the user, without the hop at the home.
    fn request_path(&self, rate: f64) -> f64 {
        self.hop_to_node(rate) + 2.0 * self.one_way + self.hop_of_answer(rate) + self.hop
    }
}

/// Predicts a closed loop by Little's law. `latency_ms` maps a rate of operations to their mean latency.
fn closed_loop(times: &Times, latency_ms: impl Fn(f64) -> f64) -> Prediction {
    let goodput = fixed_point(|goodput| 1e3 * times.clients / latency_ms(goodput));
    Prediction {
        latency_ms: latency_ms(goodput),
        goodput,
        attempts: 1.0,
    }
}

/// Solves `rate = next(rate)` by damped iteration. More traffic means longer hops, and longer hops mean less traffic.
fn fixed_point(next: impl Fn(f64) -> f64) -> f64 {
    let mut rate = next(0.0);
    for _ in 0..30 {
        rate = f64::midpoint(rate, next(rate));
    }
    rate
}

/// The error of a prediction, in percent of the measurement. It is 100 if the measurement is not positive.
pub fn error_percent(predicted: f64, measured: f64) -> f64 {
    if measured > 0.0 {
        100.0 * (predicted - measured) / measured
    } else {
        100.0
    }
}
