//! The cost law of compare-and-swap. The *window* of an attempt is the time between its read and its swap.
//!
//! The first client that reads a counter after a change also swaps first, and succeeds. All clients that read within
//! its window fail. If reads come at random at a rate r, changes happen every window + 1/r, and an attempt succeeds
//! with probability 1 / (1 + r window), which is 1 - (rate of changes by others) x window. Clients that fail back off
//! and read again. The law finds the rate of changes that satisfies Little's law for the given number of clients.
//!
//! A client backs off for a random time up to a bound, the *span*. The *home* is the node with the store. Times are in
//! milliseconds, and rates are per second.

use std::time::Duration;

use super::{Prediction, Times};
use crate::setup::Setup;

pub(super) fn predict(times: &Times, setup: &Setup) -> Prediction {
    let ms = |span: Duration| 1e3 * span.as_secs_f64();
    let min_backoff = ms(setup.backoff);
    // A span of zero stays zero when it doubles.
    let max_backoff = if min_backoff > 0.0 {
        ms(setup.max_backoff)
    } else {
        0.0
    };

    let busiest = times.shares.iter().copied().fold(0.0, f64::max);
    let cost_at = |rate: f64| cost(times, rate, (min_backoff, max_backoff));
    // No counter can change more than once in a window.
    let limit = 1e3 / (window(times, 0.0) * busiest * share_of_others(times)).max(1e-9);

    // Bisects for the rate at which Little's law holds: rate x latency = clients.
    let mut low = 0.0;
    let mut high = limit;
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if middle * cost_at(middle).0 > 1e3 * times.clients {
            high = middle;
        } else {
            low = middle;
        }
    }

    let goodput = low;
    let (latency_ms, attempts) = cost_at(goodput);
    Prediction {
        latency_ms,
        goodput,
        attempts,
    }
}

/// The share of changes made by other clients.
fn share_of_others(times: &Times) -> f64 {
    (times.clients - 1.0) / times.clients
}

/// The time from a read at the home to the arrival of the swap.
fn window(times: &Times, rate: f64) -> f64 {
    2.0 * times.one_way
        + times.hop_of_answer(rate)
        + times.compute
        + times.hop_at_home(2.0 * rate)
        + times.sync_wait(rate)
}

/// Returns the mean latency and the mean number of attempts of an operation, at `rate` operations per second.
fn cost(times: &Times, rate: f64, (min_backoff, max_backoff): (f64, f64)) -> (f64, f64) {
    let window = window(times, rate);
    let rpc = 2.0 * times.one_way + times.hop_of_answer(rate) + times.hop_at_home(2.0 * rate);
    let attempt = 2.0 * rpc + times.compute + times.sync_wait(rate);

    let mut latency = times.hop_to_node(rate) + times.hop + times.fsync;
    let mut attempts = 0.0;
    for share in &times.shares {
        let rejected = (rate / 1e3 * share * share_of_others(times) * window).min(1.0 - 1e-6);
        let tries = 1.0 / (1.0 - rejected);

        // Each further rejection doubles the span, and a client waits for half of the span on average.
        let mut backoff_ms = 0.0;
        let mut chance = rejected;
        let mut span = min_backoff;
        while span < max_backoff {
            backoff_ms += chance * span / 2.0;
            chance *= rejected;
            span *= 2.0;
        }
        // All remaining terms of the sum have the longest span.
        backoff_ms += chance / (1.0 - rejected) * max_backoff / 2.0;

        latency += share * (tries * attempt + backoff_ms);
        attempts += share * tries;
    }
    (latency, attempts)
}
