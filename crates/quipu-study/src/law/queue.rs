//! The cost formula of the lock: each counter is a queue with one server, and the service time is the time for which
//! the lock is held.
//!
//! The closed network of queues is solved by mean value analysis (Reiser and Lavenberg, 1980): an arriving user finds
//! the queue as it would be with one user less. The service time is constant instead of exponential, so on average
//! only half of the current one remains. The result is capped at what the busiest queue can serve.

use super::{Prediction, Times};

/// Predicts the cost of an add. Both closures map a rate of operations per second to milliseconds: `hold_time` is the
/// time for which the lock is held, and `think_time` is the part of an operation outside the lock and its queue.
pub(super) fn predict(
    times: &Times,
    hold_time: impl Fn(f64) -> f64,
    think_time: impl Fn(f64) -> f64,
) -> Prediction {
    let goodput =
        super::fixed_point(|rate| 1e3 * throughput(times, hold_time(rate), think_time(rate)));
    let latency_ms = 1e3 * times.clients / goodput;
    Prediction {
        latency_ms,
        goodput,
        attempts: 1.0,
    }
}

/// The operations per millisecond. Each iteration of the analysis adds one user to the network.
fn throughput(times: &Times, hold_time: f64, think_time: f64) -> f64 {
    let shares = &times.shares;
    let mut queue_lengths = vec![0.0; shares.len()];
    let mut utilization = vec![0.0; shares.len()];
    let mut throughput = 0.0;

    let mut users = 1.0;
    while users <= times.clients {
        let residence_times: Vec<f64> = queue_lengths
            .iter()
            .zip(&utilization)
            .map(|(queue_length, utilization)| hold_time * (1.0 + queue_length - utilization / 2.0))
            .collect();
        let cycle: f64 = think_time
            + shares
                .iter()
                .zip(&residence_times)
                .map(|(share, residence)| share * residence)
                .sum::<f64>();
        throughput = users / cycle;

        for (key, share) in shares.iter().enumerate() {
            queue_lengths[key] = throughput * share * residence_times[key];
            utilization[key] = (throughput * share * hold_time).min(1.0);
        }
        users += 1.0;
    }

    // The correction may predict slightly more than the busiest queue can serve.
    let bottleneck = shares.iter().copied().fold(0.0, f64::max) * hold_time;
    if bottleneck > 0.0 {
        throughput.min(1.0 / bottleneck)
    } else {
        throughput
    }
}
