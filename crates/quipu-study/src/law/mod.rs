//! Cost laws: formulas that predict the measurements.
//!
//! Times are in milliseconds. Every law adds the steps on the critical path of an operation: deliveries (`hop`),
//! one-way trips (half a round trip), computing, the disk, and waiting for other operations. No parameter is fitted to
//! a measurement.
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

/// The prediction for adds by users who ask again as soon as they get an answer.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Prediction {
    /// Mean time of an operation.
    pub latency_ms: f64,
    /// Operations done per second.
    pub goodput: f64,
    /// Attempts per operation done.
    pub attempts: f64,
}

/// The times of a setup in milliseconds, and the sharing of counters.
#[derive(Clone, Debug)]
struct Times {
    /// The one-way latency between two nodes; 0 with a single node.
    trip: f64,
    hop: f64,
    compute: f64,
    fsync: f64,
    clients: f64,
    user_nodes: f64,
    shares: Vec<f64>,
}

/// Predicts the cost of a load of adds for a mechanism.
pub fn predict(mechanism: Mechanism, setup: &Setup, load: &Load) -> Prediction {
    let times = Times::of(setup, load);
    match mechanism {
        Mechanism::CrdtFull | Mechanism::CrdtDelta | Mechanism::Escrow => {
            closed_loop(&times, |rate| times.to_node(rate) + times.hop + times.fsync)
        }
        Mechanism::Leader => closed_loop(&times, |rate| {
            times.request_path(rate) + times.at_home(rate) + times.fsync
        }),
        Mechanism::Quorum => closed_loop(&times, |rate| {
            let followers = f64::from(setup.replicas) - 1.0;
            let at_leader = times.ordered_hop(rate * (1.0 + followers));
            let to_follower = times.ordered_hop(rate * (1.0 + 2.0 / times.user_nodes));
            let confirmed =
                2.0 * times.trip + (to_follower + at_leader) * times.remote() + times.fsync;
            // Every message of a node waits for the records before it: the request, the entry, and both answers.
            let waits = 4.0 * times.sync_wait(rate) * times.remote();
            times.request_path(rate) + at_leader * times.remote() + confirmed + waits
        }),
        Mechanism::Optimistic => optimistic::predict(&times, setup),
        Mechanism::LockFenced | Mechanism::LockUnfenced => {
            let conversation =
                |rate| 2.0 * times.trip + times.at_home(2.0 * rate) + times.answered(rate);
            let hold = |rate| conversation(rate) + times.compute + times.fsync;
            let rest = |rate| times.to_node(rate) + times.hop + conversation(rate);
            queue::predict(&times, hold, rest)
        }
        Mechanism::Blind => closed_loop(&times, |rate| {
            let conversation = 2.0 * times.trip + times.at_home(2.0 * rate) + times.answered(rate);
            times.to_node(rate) + times.hop + 2.0 * conversation + times.compute + times.fsync
        }),
    }
}

impl Times {
    fn of(setup: &Setup, load: &Load) -> Self {
        let ms = |span: Duration| 1e3 * span.as_secs_f64();
        Self {
            trip: if setup.replicas > 1 {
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

    /// 1 if the home is another node than the users', otherwise 0.
    fn remote(&self) -> f64 {
        f64::from(u8::from(self.trip > 0.0))
    }

    /// The mean time of a delivery to a node at which `rate` messages a second arrive.
    ///
    /// A delivery takes between half a hop and one and a half, uniformly distributed, but none arrives before one that
    /// was sent earlier. So it arrives within x if its own time is below x and no earlier message of the Poisson stream
    /// is late.
    fn ordered_hop(&self, rate: f64) -> f64 {
        const STEPS: u32 = 200;

        let per_ms = rate / 1e3;
        let width = self.hop / f64::from(STEPS);
        let within = |step: u32| {
            let above = (f64::from(step) + 0.5) * width;
            let left = self.hop - above;
            above / self.hop * libm::exp(-per_ms * left * left / (2.0 * self.hop))
        };
        1.5 * self.hop - (0..STEPS).map(within).sum::<f64>() * width
    }

    /// The time of a delivery from a user to the node, if all nodes together do `rate` operations a second.
    fn to_node(&self, rate: f64) -> f64 {
        self.ordered_hop(rate / self.user_nodes)
    }

    /// The time of a delivery at the home, where `rate` messages a second arrive.
    fn at_home(&self, rate: f64) -> f64 {
        self.ordered_hop(rate) * self.remote()
    }

    /// The time of a delivery of the home's answer.
    fn answered(&self, rate: f64) -> f64 {
        self.to_node(rate) * self.remote()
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

    /// The time from the user to the node, to the home, and back to the user, without the delivery at the home.
    fn request_path(&self, rate: f64) -> f64 {
        self.to_node(rate) + 2.0 * self.trip + self.answered(rate) + self.hop
    }
}

/// The prediction for users who start the next operation as soon as the last one ends.
fn closed_loop(times: &Times, latency_ms: impl Fn(f64) -> f64) -> Prediction {
    let goodput = fixed_point(|goodput| 1e3 * times.clients / latency_ms(goodput));
    Prediction {
        latency_ms: latency_ms(goodput),
        goodput,
        attempts: 1.0,
    }
}

/// The fixed point of a rate: more traffic means longer hops, and longer hops mean less traffic.
fn fixed_point(next: impl Fn(f64) -> f64) -> f64 {
    let mut rate = next(0.0);
    for _ in 0..30 {
        rate = f64::midpoint(rate, next(rate));
    }
    rate
}

/// The error of a prediction, in percent of the measurement.
pub fn error_percent(predicted: f64, measured: f64) -> f64 {
    // Without a measurement, the error counts as 100 %.
    if measured > 0.0 {
        100.0 * (predicted - measured) / measured
    } else {
        100.0
    }
}
