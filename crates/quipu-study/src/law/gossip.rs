//! The cost law of gossip: the time until the last node is informed.

use std::time::Duration;

use crate::setup::Setup;

/// The mean time in milliseconds until a change at one node has reached all nodes. Each node sends its full state to
/// `fanout` random peers, at random times that are on average one interval apart.
///
/// With i of n nodes informed, the next round of one of them comes after interval / i on average. The number of newly
/// informed peers is hypergeometric, and each message may be lost. This Markov chain is solved exactly. The latency of
/// a message is added once per *generation* of the last node, which is the number of messages on the path by which
/// the change reached it.
pub fn spread_ms(setup: &Setup) -> f64 {
    let ms = |span: Duration| 1e3 * span.as_secs_f64();
    let nodes = usize::from(setup.replicas);
    if nodes < 2 {
        return 0.0;
    }

    let fanout = setup.fanout.min(nodes - 1);
    // Both are indexed by the number of informed nodes: the probability that the chain visits that state, and the mean
    // generation of its nodes, weighted by that probability.
    let mut probability = vec![0.0; nodes + 1];
    let mut generation = vec![0.0; nodes + 1];
    probability[1] = 1.0;
    let mut waiting = 0.0;
    let mut last_generation = 0.0;

    for informed in 1..nodes {
        let reached_probability: f64 = probability[informed];
        if reached_probability <= 0.0 {
            continue;
        }

        let mean = generation[informed] / reached_probability;
        let gain_chances = newly_informed(nodes, informed, fanout, setup.loss);
        let progress = 1.0 - gain_chances[0];
        waiting += reached_probability * ms(setup.gossip_interval) / informed as f64 / progress;
        for (gain, chance) in gain_chances
            .iter()
            .enumerate()
            .skip(1)
            .filter(|(gain, _)| informed + gain <= nodes)
        {
            let next = reached_probability * chance / progress;
            probability[informed + gain] += next;
            generation[informed + gain] += next * (mean + gain as f64 / (informed + gain) as f64);
            if informed + gain == nodes {
                last_generation += next * (mean + 1.0);
            }
        }
    }

    waiting + last_generation * (ms(setup.round_trip) / 2.0 + ms(setup.hop))
}

/// The distribution of the number of nodes that one round of one informed node informs, indexed by that number.
#[expect(
    clippy::needless_range_loop,
    reason = "the number that arrived is what the formula is about"
)]
fn newly_informed(nodes: usize, informed: usize, fanout: usize, loss: f64) -> Vec<f64> {
    // Peers are drawn without replacement. Only the number of uninformed ones matters.
    let mut by_uninformed = vec![1.0];
    for drawn in 0..fanout {
        let mut next = vec![0.0; by_uninformed.len() + 1];
        for (found, chance) in by_uninformed.iter().enumerate() {
            let uninformed =
                (nodes - informed).saturating_sub(found) as f64 / (nodes - 1 - drawn) as f64;
            next[found + 1] += chance * uninformed;
            next[found] += chance * (1.0 - uninformed);
        }
        by_uninformed = next;
    }

    let mut chances = vec![0.0; by_uninformed.len()];
    for (found, chance) in by_uninformed.iter().enumerate() {
        for arrived in 0..=found {
            let missed = found - arrived;
            let ways = choose(found, arrived);
            let arrive = libm::pow(1.0 - loss, arrived as f64) * libm::pow(loss, missed as f64);
            chances[arrived] += chance * ways * arrive;
        }
    }

    debug_assert!(
        (chances.iter().sum::<f64>() - 1.0).abs() < 1e-9,
        "{chances:?}"
    );
    chances
}

/// The binomial coefficient.
fn choose(from: usize, count: usize) -> f64 {
    (0..count)
        .map(|step| (from - step) as f64 / (step + 1) as f64)
        .product()
}
