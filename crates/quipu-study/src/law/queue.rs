//! The cost law of the lock: each counter is a queue with one server, and the service time is the time for which the
//! lock is held.
//!
//! The closed network of queues is solved by mean value analysis (Reiser and Lavenberg, 1980): an arriving user finds
//! the queue as it would be with one user less. The service time is constant instead of exponential, so on average
//! only half of the current one remains. This is the only correction.

use super::{Prediction, Times};

/// The prediction. `hold` and `rest` are in milliseconds, at a rate of operations a second.
pub(super) fn predict(
    times: &Times,
    hold: impl Fn(f64) -> f64,
    rest: impl Fn(f64) -> f64,
) -> Prediction {
    let goodput = super::fixed_point(|rate| 1e3 * throughput(times, hold(rate), rest(rate)));
    let latency_ms = 1e3 * times.clients / goodput;
    Prediction {
        latency_ms,
        goodput,
        attempts: 1.0,
    }
}

/// Operations a millisecond. Users wait in the queue of their counter, hold the lock, and then spend `rest`
/// elsewhere.
fn throughput(times: &Times, hold: f64, rest: f64) -> f64 {
    let shares = &times.shares;
    let mut lengths = vec![0.0; shares.len()];
    let mut busy = vec![0.0; shares.len()];
    let mut throughput = 0.0;

    let mut users = 1.0;
    while users <= times.clients {
        let residence_times: Vec<f64> = lengths
            .iter()
            .zip(&busy)
            .map(|(length, busy)| hold * (1.0 + length - busy / 2.0))
            .collect();
        let cycle: f64 = rest
            + shares
                .iter()
                .zip(&residence_times)
                .map(|(share, residence)| share * residence)
                .sum::<f64>();
        throughput = users / cycle;

        for (key, share) in shares.iter().enumerate() {
            lengths[key] = throughput * share * residence_times[key];
            busy[key] = (throughput * share * hold).min(1.0);
        }
        users += 1.0;
    }

    // The correction may predict slightly more than the busiest queue can serve.
    let bottleneck = shares.iter().copied().fold(0.0, f64::max) * hold;
    if bottleneck > 0.0 {
        throughput.min(1.0 / bottleneck)
    } else {
        throughput
    }
}
