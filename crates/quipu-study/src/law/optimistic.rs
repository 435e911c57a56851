//! The cost law of compare-and-swap. The window between a read and its swap is a dead time.
//!
//! The first client that reads a counter after a change also swaps first, and succeeds. All clients that read within
//! its window fail. If reads come at random at a rate r, changes happen every window + 1/r, and an attempt succeeds
//! with probability 1 / (1 + r window), which is 1 - (rate of changes by others) x window. Clients that fail back off
//! and read again. The law finds the rate of changes at which all clients together use exactly their available time.

use std::time::Duration;

use super::{Prediction, Times};
use crate::setup::Setup;

pub(super) fn predict(times: &Times, setup: &Setup) -> Prediction {
    let backoff = |ms: Duration| 1e3 * ms.as_secs_f64();
    let min_backoff = backoff(setup.backoff);
    // A span of zero stays zero when it doubles.
    let max_backoff = if min_backoff > 0.0 {
        backoff(setup.max_backoff)
    } else {
        0.0
    };

    let busiest = times.shares.iter().copied().fold(0.0, f64::max);
    let at = |rate: f64| cost(times, rate, (min_backoff, max_backoff));
    // No counter can change more than once in a window.
    let limit = 1e3 / (window(times, 0.0) * busiest * others(times)).max(1e-9);

    // Bisects for the rate at which Little's law holds: rate x latency = clients.
    let mut low = 0.0;
    let mut high = limit;
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if middle * at(middle).0 > 1e3 * times.clients {
            high = middle;
        } else {
            low = middle;
        }
    }

    let goodput = low;
    let (latency_ms, attempts) = at(goodput);
    Prediction {
        latency_ms,
        goodput,
        attempts,
    }
}

/// The share of changes made by other users.
fn others(times: &Times) -> f64 {
    (times.clients - 1.0) / times.clients
}

/// The time from a read at the home to the arrival of the swap.
fn window(times: &Times, rate: f64) -> f64 {
    2.0 * times.trip
        + times.answered(rate)
        + times.compute
        + times.at_home(2.0 * rate)
        + times.sync_wait(rate)
}

/// Mean time and mean attempts of an operation when `rate` operations are done a second.
fn cost(times: &Times, rate: f64, (min_backoff, max_backoff): (f64, f64)) -> (f64, f64) {
    let window = window(times, rate);
    let conversation = 2.0 * times.trip + times.answered(rate) + times.at_home(2.0 * rate);
    let attempt = 2.0 * conversation + times.compute + times.sync_wait(rate);

    let mut latency = times.to_node(rate) + times.hop + times.fsync;
    let mut attempts = 0.0;
    for share in &times.shares {
        let rejected = (rate / 1e3 * share * others(times) * window).min(1.0 - 1e-6);
        let tries = 1.0 / (1.0 - rejected);

        let mut pauses = 0.0;
        let mut chance = rejected;
        let mut span = min_backoff;
        while span < max_backoff {
            pauses += chance * span / 2.0;
            chance *= rejected;
            span *= 2.0;
        }
        // All remaining terms of the sum have the longest span.
        pauses += chance / (1.0 - rejected) * max_backoff / 2.0;

        latency += share * (tries * attempt + pauses);
        attempts += share * tries;
    }
    (latency, attempts)
}
