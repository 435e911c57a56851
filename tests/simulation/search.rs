//! The search: it runs the seeds of a test, and reports the first one that fails.

use std::ops::Range;

use crate::cluster::{Cluster, Tally};
use crate::profile::Profile;

/// The number of events that are shown before a failure. `QUIPU_SEED` prints all of them.
const SHOWN_EVENTS: usize = 60;

/// The seeds of plain `cargo test`. An ordinary run of the slow tests does not repeat them.
const SAMPLED_SEEDS: Range<u64> = 501..503;

/// Runs `count` seeds, unless the environment asks for others. The seed selects the profile, round robin.
pub(crate) fn search(count: u64, profiles: &[Profile]) {
    let profile = |seed| profiles[usize::try_from(seed).expect("a small seed") % profiles.len()];
    search_with(count, profile, |cluster, _| {
        (cluster.profile.scenario)(cluster)
    });
}

/// Runs each profile with the [`SAMPLED_SEEDS`]. This is quick also without optimization.
pub(crate) fn sample(profiles: &[Profile]) {
    for profile in profiles {
        let seeds = setting("QUIPU_SEED").map_or(SAMPLED_SEEDS, |seed| seed..seed + 1);
        run_seeds(
            seeds,
            |_| *profile,
            |cluster, _| (profile.scenario)(cluster),
        );
    }
}

/// Like [`search`], with a function for the profile of a seed, and one in place of the profile's scenario.
pub(crate) fn search_with(
    count: u64,
    profile: impl Fn(u64) -> Profile,
    scenario: impl FnMut(&mut Cluster, u64) -> Result<(), String>,
) {
    run_seeds(seeds(count), profile, scenario);
}

/// Runs a scenario with each seed, and panics at the first failure.
fn run_seeds(
    seeds: Range<u64>,
    profile: impl Fn(u64) -> Profile,
    mut scenario: impl FnMut(&mut Cluster, u64) -> Result<(), String>,
) {
    let mut run = |seed, is_traced| {
        let mut cluster = Cluster::new(&profile(seed), seed, is_traced);
        let result = cluster.play(|cluster| scenario(cluster, seed));
        (result, cluster)
    };

    let mut tally = Tally::new();
    for seed in seeds {
        let (result, cluster) = run(seed, setting("QUIPU_SEED").is_some());
        for event in cluster.events.iter().flatten() {
            println!("{event}");
        }
        for (name, count) in &cluster.tally {
            *tally.entry(name).or_default() += count;
        }

        if let Err(violation) = result {
            let events = run(seed, true).1.events.unwrap_or_default();
            let thread = std::thread::current();
            panic!(
                "{}\nseed {seed} ({}): {violation}\n\
                 To replay it: QUIPU_SEED={seed} cargo test -p quipu-simulation -- --include-ignored --exact {}",
                events[events.len().saturating_sub(SHOWN_EVENTS)..].join("\n"),
                cluster.profile.name,
                thread.name().unwrap_or_default(),
            );
        }
    }
    println!("{tally:?}");
}

/// Returns the seeds of a search that asks for `count`. CI sets the ceiling `QUIPU_MAX_SEEDS`, and the release suite the
/// floor `QUIPU_MIN_SEEDS`. Seeds that the environment names override both.
///
/// `cargo xtask seeds` recognizes a search by the line that this prints.
pub(crate) fn seeds(count: u64) -> Range<u64> {
    let floor = setting("QUIPU_MIN_SEEDS").unwrap_or(0);
    let ceiling = setting("QUIPU_MAX_SEEDS").unwrap_or(u64::MAX);
    let count = count.max(floor).min(ceiling);

    let first = setting("QUIPU_FIRST_SEED").unwrap_or(1);
    let end = first + setting("QUIPU_SEEDS").unwrap_or(count);
    let seeds = setting("QUIPU_SEED").map_or(first..end, |seed| seed..seed + 1);
    println!("a search of {count} seeds runs {seeds:?}");
    seeds
}

/// Returns true if the environment asks for no seeds. `cargo xtask seeds` starts each test so, to find the searches.
pub(crate) fn is_dry_run() -> bool {
    setting("QUIPU_SEEDS") == Some(0)
}

pub(crate) fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
