//! Types with one mistake each. The harness must find each one quickly and for the right reason.
//!
//! Most of the mistakes come from published libraries. For each set of them, the type without a mistake must pass.

mod dot_set;
mod known_bugs;
mod one_law;
mod register;
mod shared_id;

use quipu_laws::{Bounds, Law, Settings, Subject, check, exhaust};

/// Checks that this number of random executions finds the mistake.
fn assert_found_by_random_executions<S: Subject>(executions: u64) {
    let failure = check::<S>(&Settings {
        executions,
        ..Settings::default()
    })
    .expect_err("has a mistake");
    assert_ne!(
        failure.law,
        Law::NoPanic,
        "found, but as a panic of the test's own: {failure}"
    );
}

/// Checks that the exhaustive search over this number of operations and deliveries finds the mistake.
fn assert_found_by_search<S: Subject>(operations: u8, deliveries: u8) {
    let failure = exhaust::<S>(Bounds::new(operations, deliveries)).expect_err("has a mistake");
    assert_ne!(
        failure.law,
        Law::NoPanic,
        "found, but as a panic of the test's own: {failure}"
    );
}
