//! Counters that work on a timer: a flush, a cached read and a repair of another node's key, each correct and wrong.
//!
//! The official test finds their mistakes only by luck. Challenge 4 must not depend on that.

use super::algorithms::{Algorithm, PERIODS};
use super::habits::Habit;
use super::quipu;
use crate::TempDir;

const CHALLENGE: &str = "challenge 4 --virtual --bin p";

#[test]
#[ignore = "run by the step challenges"]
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

/// The number of seeds for which the project `p` fails the official test, in the simulator of the course's page.
fn official_failures(dir: &TempDir, seeds: u32) -> u32 {
    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../web/tests/official-seeds.mjs"
    );
    let outcome = crate::run("node", &[script, "p/node.js", &seeds.to_string()], &dir.0);
    let failures = outcome.stdout.trim().parse();
    failures.unwrap_or_else(|_| panic!("{outcome:?}"))
}

#[test]
#[ignore = "needs node"]
fn the_official_test_fails_a_flaky_counter_only_sometimes() {
    let dir = Algorithm::timer("repair by a write", 50).project(Habit::None);
    let failures = official_failures(&dir, 20);
    assert!((1..20).contains(&failures), "{failures}");
}

/// Checks the checker: a counter that passes the challenge must pass the official test with each seed.
#[test]
#[ignore = "run by the step luck"]
fn no_counter_passes_the_challenge_that_the_official_test_sometimes_fails() {
    const SEEDS: u32 = 200;

    let mut wrong = Vec::new();
    for algorithm in PERIODS.into_iter().flat_map(Algorithm::timers) {
        let name = algorithm.title();
        let dir = algorithm.project(Habit::None);
        let challenge = quipu(&dir, CHALLENGE);
        let passes = challenge.code == Some(0);
        let failures = passes.then(|| official_failures(&dir, SEEDS));

        let verdict = failures.map_or_else(
            || "is refused".to_owned(),
            |failures| format!("passes, and fails {failures} of {SEEDS} official runs"),
        );
        println!("{name}: {verdict}");
        if failures > Some(0) || passes != algorithm.is_correct() {
            wrong.push(format!("{name} {verdict}: {challenge:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
