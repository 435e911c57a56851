use std::collections::BTreeSet;

use super::*;

const FAKE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/verify/seeds/fake-simulator.sh"
);

fn options(line: &str) -> Result<SeedOptions> {
    let mut args: Vec<_> = line.split(' ').collect();
    args.splice(..0, ["--simulator", FAKE]);
    SeedOptions::parse(&args)
}

fn run(line: &str) -> Result<SeedReport> {
    search(&SimulatorProgram::at(Path::new(FAKE)), &options(line)?)
}

#[test]
fn searches_share_the_runs_by_their_size_and_other_tests_get_none() {
    let report = run("--runs 20 small fixed large").unwrap();
    let rows: Vec<_> = report.rows().collect();
    assert_eq!(rows, [("small", 5, 0), ("large", 15, 0)]);
}

#[test]
fn the_search_goes_on_after_each_kind_of_failure() {
    let report = run("--runs 8 --jobs 1 violates panics dies passes").unwrap();
    let reasons: Vec<_> = report.failures.iter().map(|it| &it.reason).collect();
    assert_eq!(reasons.len(), 6);
    assert_eq!(reasons[0], "(kills): a write is lost");
    assert_eq!(reasons[1], "a panic at site.rs:2:3: an invariant");
    assert!(reasons[2].starts_with("signal: 9"), "{}", reasons[2]);

    let FailedSeed { seed, replay, .. } = &report.failures[0];
    assert!(replay.starts_with(&format!("QUIPU_SEED={seed} ")));
    assert!(replay.ends_with("--exact violates"));
    assert!(report.to_text().contains(replay));

    let json = report.to_json();
    assert_eq!((&json["runs"], &json["failed"]), (&json!(8), &json!(6)));
    assert_eq!(json["failures"][0]["seed"], *seed);
}

#[test]
fn a_run_that_hangs_fails() {
    let report = run("--runs 2 --jobs 1 --timeout 0.05 hangs").unwrap();
    assert_eq!(report.failures.len(), 2);
    assert!(report.failures[0].reason.contains("has not ended"));
}

#[test]
fn no_seed_is_repeated() {
    let failures = (0..2).flat_map(|_| run("--runs 10 violates").unwrap().failures);
    let seeds: BTreeSet<_> = failures.map(|failure| failure.seed).collect();
    assert_eq!(seeds.len(), 20);
    assert!(seeds.iter().all(|seed| NEW_SEEDS.contains(seed)));
}

#[test]
fn the_command_passes_only_if_new_seeds_ran_and_passed() {
    let passes = |line| check(Path::new(""), &options(line).unwrap()).is_ok();
    assert!(passes("--minutes 0.001 passes"));
    assert!(!passes("--runs 2 passes violates"));
    assert!(!passes("--runs 2 passes ignores_seed"));
    assert!(!passes("--runs 2 fixed"));
}

#[test]
fn invalid_options_are_refused() {
    for line in [
        "--minutes",
        "--minutes 0",
        "--minutes inf",
        "--timeout NaN",
        "--runs -1",
        "--jobs 0",
        "--seconds 1",
    ] {
        assert!(options(line).is_err(), "{line}");
    }
}
