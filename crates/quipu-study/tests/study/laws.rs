//! The formula for the time that gossip takes.

use std::time::Duration;

use quipu_study::Setup;
use quipu_study::law::spread_ms;

#[test]
fn the_predicted_convergence_time_matches_closed_forms() {
    let one_peer_a_round: f64 = (1..5).map(|i| 100.0 * 4.0 / f64::from(i * (5 - i))).sum();
    for (replicas, fanout, loss, expected) in [
        (2, 1, 0.0, 100.0),
        (2, 1, 0.5, 200.0),
        (5, 1, 0.0, one_peer_a_round),
        // A node that sends to all peers needs one round.
        (5, 4, 0.0, 100.0),
    ] {
        let round_trip = Duration::ZERO;
        let hop = Duration::ZERO;
        let gossip_interval = Duration::from_millis(100);
        let setup = Setup {
            replicas,
            round_trip,
            hop,
            gossip_interval,
            fanout,
            loss,
            ..Setup::default()
        };
        assert!((spread_ms(&setup) - expected).abs() < 1e-9, "{setup:?}");
    }
}
