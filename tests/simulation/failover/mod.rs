//! The fault search for an elected home.
//!
//! Elections depend on timeouts, so this world is a discrete-event simulation: messages and syncs take time, and
//! sites tick and write to their links as in `quipu serve`. A run depends only on its seed.
//!
//! Each test is a fault class. A *profile* describes the sites, the faults and the clients of a run.
//!
//! - `profiles.rs`: the profiles of each class. `cluster.rs`: the event queue, and the sites on their machines.
//! - `links.rs`, `engine.rs`: connections and the shared log. `nemesis.rs`: faults. `clients.rs`: commands.
//! - `consensus.rs`, `jobs.rs`, `locks.rs`, `flushes.rs`: the checks during a run. `ending.rs`: those after it.
//! - `memory.rs`: caches, and their eviction.
//! - `outages.rs`: single faults, and how long clients wait after them.
//! - `traps.rs`: sequences of faults that a random search rarely finds.

#![expect(
    clippy::print_stdout,
    reason = "a long search reports its coverage and its waits"
)]

mod clients;
mod cluster;
mod consensus;
mod ending;
mod engine;
mod flushes;
mod jobs;
mod links;
mod locks;
mod memory;
mod nemesis;
mod outages;
mod profiles;
mod traps;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use cluster::Cluster;
use profiles::Profile;

/// The number of seeds in an ordinary run of a class.
const SEEDS: u64 = 34;

/// The time for which faults happen in a run, in milliseconds.
const FAULTY_TIME: u64 = 4000;

/// The number of events that are shown before a failure. `QUIPU_SEED` prints all of them.
const SHOWN_EVENTS: usize = 60;

/// The counts of notable events, which show that the runs reach the situations that they are meant to test.
type Tally = BTreeMap<&'static str, u64>;

#[test]
fn three_voters() {
    search_profiles("three_voters", &profiles::THREE_VOTERS);
}

#[test]
fn other_voters() {
    search_profiles("other_voters", &profiles::OTHER_VOTERS);
}

#[test]
fn switches() {
    search_profiles("switches", &profiles::SWITCHES);
}

#[test]
fn single_faults() {
    let mut table = outages::Table::default();
    search("single_faults", outages::profile, |cluster, seed| {
        table.measure(cluster, seed)
    });
    println!("{table}");
}

/// Runs the seeds of a class with random faults. The seed selects the profile, round robin.
fn search_profiles(class: &str, profiles: &[Profile]) {
    let profile = |seed| profiles[usize::try_from(seed).expect("a small seed") % profiles.len()];
    search(class, profile, |cluster, _| {
        if let Some(trap) = cluster.profile.trap {
            traps::run(cluster, trap)?;
        }
        cluster.begin_work();
        cluster.begin_faults();
        cluster.run(FAULTY_TIME)
    });
}

/// Runs the seeds of a class. `play` is the part between the bootstrap of the cluster and the final checks.
fn search(
    class: &str,
    profile: impl Fn(u64) -> Profile,
    mut play: impl FnMut(&mut Cluster, u64) -> Result<(), String>,
) {
    let mut run = |seed, is_traced| {
        let mut cluster = Cluster::new(profile(seed), seed, is_traced);
        let result = catch_unwind(AssertUnwindSafe(|| {
            ending::bootstrap(&mut cluster)?;
            play(&mut cluster, seed)?;
            ending::check(&mut cluster)
        }));
        (
            result.unwrap_or_else(|_| Err("a panic".to_owned())),
            cluster,
        )
    };

    let mut tally = Tally::new();
    let mut failed = Vec::new();
    for seed in crate::seeds(SEEDS) {
        let (result, cluster) = run(seed, crate::setting("QUIPU_SEED").is_some());
        for event in cluster.events.iter().flatten() {
            println!("{event}");
        }
        for (name, count) in &cluster.tally {
            *tally.entry(name).or_default() += count;
        }
        if let Err(violation) = result {
            failed.push((
                seed,
                format!("seed {seed} ({}): {violation}", cluster.profile.name),
            ));
        }
    }
    println!("{class}: {tally:?}");

    let Some((seed, _)) = failed.first() else {
        return;
    };
    let events = run(*seed, true).1.events.unwrap_or_default();
    let violations: Vec<&str> = failed
        .iter()
        .map(|(_, violation)| violation.as_str())
        .collect();
    panic!(
        "{}\n{}\n{} of {} seeds fail. To replay the first: QUIPU_SEED={seed} cargo test -p quipu-site \
         --test faults failover::{class}",
        events[events.len().saturating_sub(SHOWN_EVENTS)..].join("\n"),
        violations.join("\n"),
        failed.len(),
        crate::seeds(SEEDS).count(),
    );
}
