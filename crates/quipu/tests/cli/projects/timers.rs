//! Counters that work on a timer: a flush, a cached read and a repair of another node's key, each correct and wrong.
//!
//! The official test finds their mistakes only by luck. Challenge 4 must not depend on that.

use std::env;

use super::algorithms::{Algorithm, PERIODS};
use super::habits::Habit;
use super::quipu;

const CHALLENGE: &str = "challenge 4 --virtual --bin p";

const OFFICIAL: &str = "explore -w g-counter --node-count 3 --rate 100 --time-limit 20 --nemesis partition --virtual --bin p";

#[test]
#[ignore = "needs node"]
fn a_wrong_timer_is_refused_with_its_cause() {
    for (name, period, cause) in [
        ("flush by a write", 5000, "Lost update"),
        ("poll without a fence", 5000, "Stale read"),
        ("poll with a swap to itself", 5000, "Stale read"),
        ("poll overwrites the count", 200, "Lost update"),
        ("repair by a write", 50, "Lost update"),
    ] {
        let outcome = quipu(
            &Algorithm::timer(name, period).project(Habit::None),
            CHALLENGE,
        );
        assert_eq!(outcome.code, Some(1), "{name}: {outcome:?}");
        assert!(
            outcome.line("Cause:").starts_with(cause),
            "{name}: {outcome:?}"
        );
        assert!(outcome.stdout.lines().count() <= 30, "{}", outcome.stdout);
    }
}

/// Checks the checker: a counter that passes the challenge must pass the official test with each seed.
#[test]
#[ignore = "needs node"]
fn no_counter_passes_the_challenge_that_the_official_test_sometimes_fails() {
    // The step `luck` of the release suite runs all of them.
    let (algorithms, seeds) = if env::var_os("QUIPU_EXHAUSTIVE").is_some() {
        (
            PERIODS.into_iter().flat_map(Algorithm::timers).collect(),
            200,
        )
    } else {
        (vec![Algorithm::timer("poll with a fence", 5000)], 2)
    };

    let mut wrong = Vec::new();
    for algorithm in algorithms {
        let name = algorithm.title();
        let dir = algorithm.project(Habit::None);
        let challenge = quipu(&dir, CHALLENGE);
        let passes = challenge.code == Some(0);
        let official = passes.then(|| quipu(&dir, &format!("{OFFICIAL} --seeds {seeds}")));

        let is_flaky = official.as_ref().is_some_and(|it| it.code != Some(0));
        println!("{name}: passes {passes}, flaky {is_flaky}");
        if is_flaky || passes != algorithm.is_correct() {
            wrong.push(format!("{name}: {challenge:?}\n{official:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
