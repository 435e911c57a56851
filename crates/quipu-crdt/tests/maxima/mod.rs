//! Types that join by maxima and have parameters or clocks of their own: edge cases, and all orders of their numbers.

mod amounts;
mod clocks;
mod hostile;
mod lww;
mod lww_orders;
mod sketch_errors;
mod sketches;
mod windows;

use proptest::prelude::ProptestConfig;
use proptest::test_runner::RngSeed;

/// Runs 300 cases, the same in each run unless `PROPTEST_RNG_SEED` selects others.
fn config() -> ProptestConfig {
    let mut config = ProptestConfig {
        cases: 300,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    if config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(2018);
    }
    config
}
