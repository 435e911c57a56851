//! The fault search: simulates several sites with faulty networks, disks, clocks and operators. It checks that no
//! acknowledged write is lost, that none is applied twice, and that all sites converge.
//!
//! `QUIPU_SEEDS=10000 cargo test --package quipu-simulation --test faults class:: -- --nocapture` runs more seeds, from
//! `QUIPU_FIRST_SEED` on, and `QUIPU_SEED=7` runs one seed and prints its events if it fails. Each class of faults is a
//! test.
//!
//! `classes.rs` has the main loop, `world.rs` the sites, and `history.rs` the expected results. Most other files add
//! clients or faults to `World`. `failover/` is a separate simulation for an elected home. In all of them, a `usize`
//! parameter named `at` or `site` is the index of a machine.

mod batches;
mod classes;
mod clients;
mod clock;
mod connection;
mod disk;
mod expiry;
mod failover;
mod fields;
mod history;
mod homes;
mod network;
mod once;
mod order;
mod pipelines;
mod restores;
mod sabotage;
mod shared_log;
#[path = "recovery/simulated.rs"]
#[expect(dead_code, reason = "the tests of directories need the rest")]
mod simulated;
mod splits;
mod stock;
mod stops;
mod strong;
mod world;

use classes::{CLASSES, Class, Clients, Event, run};

/// Returns the number of seeds in an ordinary run of a class.
const fn default_seeds(class: Class) -> u64 {
    match (class.clients, class.event) {
        (Clients::Strong | Clients::Pipelines, Event::Stop) => 6,
        (Clients::Strong | Clients::Pipelines | Clients::MixedPipelines, _) => 20,
        _ => 200,
    }
}

/// Returns an environment variable, unless it is empty.
fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the seeds that the environment asks for, or the first `count`.
fn seeds(count: u64) -> std::ops::Range<u64> {
    let number = |name| setting(name).and_then(|value| value.parse::<u64>().ok());
    let first = number("QUIPU_FIRST_SEED").unwrap_or(1);
    let count = number("QUIPU_SEEDS").unwrap_or(count);
    number("QUIPU_SEED").map_or(first..first + count, |seed| seed..seed + 1)
}

/// Runs the seeds of the class `name`, and panics if any fails. `test` is the test's name, for the replay command.
fn search(test: &str, name: &str) {
    let class = CLASSES
        .into_iter()
        .find(|class| class.name == name)
        .expect("the class exists");
    let seeds = seeds(default_seeds(class));
    let failed: Vec<_> = seeds
        .clone()
        .filter_map(|seed| Some((seed, run(class, seed, None).err()?)))
        .collect();

    let Some((seed, first)) = failed.first() else {
        return;
    };

    // The first line of a failure names its seed.
    let others: Vec<&str> = failed[1..]
        .iter()
        .filter_map(|(_, failure)| failure.lines().next())
        .collect();
    panic!(
        "{} of {} seeds fail. To replay the first: QUIPU_SEED={seed} cargo test -p quipu-simulation --test faults -- --exact \
         class::{test}\n{first}\n{}",
        failed.len(),
        seeds.count(),
        others.join("\n"),
    );
}

/// One test for each class.
mod class {
    use super::search;

    macro_rules! classes {
        ($($test:ident: $name:literal,)*) => {
            $(#[test]
            fn $test() {
                search(stringify!($test), $name);
            })*

            #[test]
            fn every_class_has_a_test() {
                let mut names = [$($name),*];
                names.sort_unstable();
                let mut all = crate::CLASSES.map(|class| class.name);
                all.sort_unstable();
                assert_eq!(names, all);
            }
        };
    }

    classes! {
        partitions: "partitions",
        messages: "lost, repeated and reordered messages",
        kills: "killed processes and partitions",
        power_cuts: "power cuts: lost tail, torn record",
        corruption: "corrupt records",
        backups: "restored old directories",
        twins: "copied directories that run twice",
        absence: "long absence of a forgotten site",
        splits: "halves that forget each other",
        joins: "sites that join while others write",
        clocks: "clocks that jump, and partitions",
        wrong_clock: "a wrong clock at one of three sites",
        wrong_clock_of_two: "a wrong clock at one of two sites",
        wrong_clock_and_shared_log: "a wrong clock and a shared log",
        upgrades: "releases that change one site at a time",
        patches_and_kills: "patches and killed processes",
        patches_and_absence: "patches and long absence",
        patches_and_joins: "patches and sites that join",
        expiry: "keys that expire while sites are apart",
        homes: "elements and locks that a home hands out",
        moves: "homes that move while clocks differ",
        stops: "clean stops and lost messages",
        homes_and_backups: "homes and restored old directories",
        strong: "strong mode, killed processes and partitions",
        strong_and_stops: "strong mode and clean stops",
        pipelines: "pipelines and killed processes",
        pipelines_and_stops: "pipelines and clean stops",
        mixed_pipelines: "pipelines with local commands",
        stocks: "stocks, partitions and killed processes",
        stocks_and_power: "stocks and power cuts",
        stocks_and_backups: "stocks and restored old directories",
        stocks_and_twins: "stocks and copied directories that run twice",
        stocks_and_absence: "stocks and long absence of a forgotten site",
        shared_log: "a shared log, lost answers and killed processes",
        shared_log_and_joins: "a shared log and sites that join",
        shared_log_and_expiry: "a shared log and expiry",
        shared_log_and_power: "a shared log that loses its end",
        shared_log_and_no_disks: "a shared log and sites without disks",
        shared_log_and_patches: "a shared log and patches",
        shared_log_and_links: "sites that change from links to a shared log and back",
        everything: "everything but corruption",
    }
}
