//! Sites that need a snapshot, over links that fail. Clients work at all sites meanwhile.
//!
//! `cluster/availability.rs` checks that these sites keep serving, and the workload that no write is lost or doubled.

use quipu_site::Role::Voter;
use quipu_site::{Site, SpaceSettings};
use quipu_store::{Policy, Store, Version};

use crate::class::FIXED;
use crate::cluster::Cluster;
use crate::cluster::memory::MemoryLimit;
use crate::failover::USUAL;
use crate::faults::Fault;
use crate::faults::flaky_links::FlakyLinks;
use crate::profile::Profile;
use crate::run::ensure;
use crate::search::search;
use crate::workloads::{Workload, text};

const SEEDS: u64 = 40;

/// The size of the dataset in chunks. A flaky link breaks several times within it.
const CHUNKS: usize = 150;

const THREE_SITES: Profile = Profile {
    name: "a site that catches up",
    chunk: 400,
    segment: 5000,
    tick: 200,
    latencies: &[2, 30],
    syncs: &[2],
    recovery: 120_000,
    workload: Workload::Stocks,
    interval: 300,
    ..FIXED
};

const TWO_SITES: Profile = Profile {
    roles: &[Voter; 2],
    ..THREE_SITES
};

const ALL_TYPES: Profile = Profile {
    workload: Workload::Random,
    ..THREE_SITES
};

const ONE_COPY: Profile = Profile {
    name: "a site that catches up with memory for one copy of the data",
    memory: Some(MemoryLimit {
        bytes: 120_000,
        policy: Policy::None,
    }),
    ..TWO_SITES
};

#[test]
#[ignore = "slow: many seeds"]
fn a_returning_site_gets_through_flaky_links() {
    let profiles = [TWO_SITES, THREE_SITES, ALL_TYPES, ONE_COPY].map(|profile| Profile {
        scenario: |cluster| {
            let at = outlast_wal(cluster)?;
            catch_up_over_flaky_links(cluster, at)
        },
        ..profile
    });
    search(SEEDS, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_new_site_gets_through_flaky_links() {
    let profile = Profile {
        scenario: |cluster| {
            fill(cluster)?;
            cluster.begin_work();
            let at = cluster.add_machine(Voter);
            cluster.start(at);
            catch_up_over_flaky_links(cluster, at)
        },
        workload: Workload::Random,
        ..TWO_SITES
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_transfer_outlasts_long_outages_and_the_limit_of_the_wal() {
    let profiles = [TWO_SITES, ONE_COPY].map(|profile| Profile {
        scenario: |cluster| {
            let at = outlast_wal(cluster)?;
            let version = cluster.site(0).inspect().version();
            let size = CHUNKS * cluster.profile.chunk;
            cluster.end_work();
            cluster.heal();
            cluster
                .network
                .flaky
                .insert(at, FlakyLinks::new(size / 5000, size / 4, 15_000));

            let is_broken = |cluster: &Cluster| cluster.tally.contains_key("broken links");
            assert!(cluster.run_until(20_000, &is_broken)?);
            let copy = cluster.site(at).incoming_stores().next().map(Store::id);
            overwrite(cluster, 0)?;
            await_version(cluster, at, &version)?;

            // Without the memory for both, the site has returned to its own data at first.
            let has_resumed = copy == Some(cluster.site(at).id());
            assert_eq!(has_resumed, cluster.profile.memory.is_none());
            Ok(())
        },
        tick: 500,
        recovery: 600_000,
        ..profile
    });
    search(SEEDS / 4, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_voter_catches_up_while_its_links_fail() {
    let profile = Profile {
        name: "a voter that catches up",
        scenario: cut_in_any_phase,
        chunk: THREE_SITES.chunk,
        segment: THREE_SITES.segment,
        snapshots: THREE_SITES.snapshots,
        syncs: &[2],
        interval: 300,
        ..USUAL
    };
    search(SEEDS / 2, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn diverged_sites_merge_over_flaky_links() {
    let profile = Profile {
        faults: &[Fault::Schism],
        scenario: |cluster| {
            fill(cluster)?;
            cluster.disconnect(&[0]);
            for (at, other) in [(0, "s1"), (1, "s0")] {
                assert_eq!(cluster.site(at).forget(other), Ok(true));
                overwrite(cluster, at)?;
            }
            catch_up_over_flaky_links(cluster, 1)?;
            ensure(cluster.nemesis.has_merged, || "no site merges".to_owned())
        },
        ..TWO_SITES
    };
    search(SEEDS / 4, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_site_serves_after_a_cut_in_any_phase() {
    let profiles = [TWO_SITES, ALL_TYPES, ONE_COPY].map(|profile| Profile {
        scenario: cut_in_any_phase,
        ..profile
    });
    search(2 * SEEDS, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn random_faults_during_a_transfer() {
    use Fault::{CutOff, FillDisk, FlakyLinks, Heal, Join, Kill, PowerCut, Reset};

    let profile = Profile {
        scenario: |cluster| {
            let at = outlast_wal(cluster)?;
            cluster.heal();
            cluster.make_links_flaky(at, 20);
            cluster.run(2500)?;
            cluster.run_random_faults()
        },
        faults: &[
            FlakyLinks, Reset, Reset, CutOff, Heal, Heal, Kill, PowerCut, FillDisk, Join,
        ],
        duration: 8000,
        pause: (200, 2000),
        ..ALL_TYPES
    };
    search(SEEDS, &[profile]);
}

/// Cuts a returning site off again, and may kill it too. It must serve every increment that it has acknowledged.
fn cut_in_any_phase(cluster: &mut Cluster) -> Result<(), String> {
    let at = outlast_wal(cluster)?;
    let before = cluster.site(at).id();
    let is_replaced = move |site: &Site| site.id() != before;
    let phases: [&dyn Fn(&Site) -> bool; 4] = [
        &Site::is_receiving_snapshot,
        &|site| site.is_receiving_snapshot() && site.is_snapshot_in_progress(),
        &Site::is_loading,
        &is_replaced,
    ];
    let phase = cluster.draw(&phases);
    let is_reached = |cluster: &Cluster| {
        let site = cluster.machines[at].site();
        site.is_some_and(|site| phase(site) || is_replaced(site))
    };

    cluster.heal();
    let mut increments = 0;
    let deadline = cluster.now + cluster.profile.recovery;
    while !cluster.run_until(20, &is_reached)? {
        ensure(cluster.now < deadline, || "no snapshot arrives".to_owned())?;
        cluster.call_and_commit(0, "INCR theirs");
        increments += count(cluster, at);
    }

    for _ in 0..cluster.draw(&[0, 0, 2, 10]) {
        increments += count(cluster, at);
        cluster.run(20)?;
    }

    cluster.disconnect(&[at]);
    if cluster.rng.u8(..3) == 0 {
        cluster.sync(at);
        cluster.crash(at, true, Some(100));
    }
    cluster.run(1000)?;
    cluster.run_until_goal(Cluster::check_all_serving)?;
    increments += count(cluster, at);
    check_count(cluster, at, increments)?;

    cluster.recover()?;
    cluster.converge()?;
    (0..=at).try_for_each(|at| check_count(cluster, at, increments))
}

/// Increments a counter if the site serves, and returns the amount.
fn count(cluster: &mut Cluster, at: usize) -> i64 {
    let is_serving = cluster.is_serving(at);
    if is_serving {
        cluster.call_and_commit(at, "INCR ours");
    }
    is_serving.into()
}

fn check_count(cluster: &mut Cluster, at: usize, expected: i64) -> Result<(), String> {
    let found = text(cluster.call(at, "GET ours"));
    // The other workloads can flush the counter.
    let is_exact = cluster.profile.workload == Workload::Stocks;
    ensure(!is_exact || found == Some(expected.to_string()), || {
        format!("s{at} counts {found:?} instead of {expected}")
    })
}

/// Waits until a site has everything that the first site has now. Its links keep breaking meanwhile.
fn catch_up_over_flaky_links(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    let version = cluster.site(0).inspect().version();
    let downtime = cluster.draw(&[20, 300, 2000]);
    cluster.heal();
    cluster.make_links_flaky(at, downtime);
    await_version(cluster, at, &version)
}

fn await_version(cluster: &mut Cluster, at: usize, version: &Version) -> Result<(), String> {
    cluster.run_until_goal(|cluster| {
        let has_caught_up = cluster.is_serving(at) && cluster.site(at).knows(version);
        ensure(has_caught_up, || {
            format!("apart from its flaky links, s{at} never catches up")
        })
    })
}

/// Cuts the last site off until the others have dropped the frames that it lacks, and returns it.
fn outlast_wal(cluster: &mut Cluster) -> Result<usize, String> {
    let at = cluster.machines.len() - 1;
    cluster.await_links()?;
    fill(cluster)?;
    for other in 0..at {
        cluster.host(other).set_space_settings(SpaceSettings {
            wal_limit: Some(0),
            ..SpaceSettings::default()
        });
    }

    cluster.disconnect(&[at]);
    overwrite(cluster, 0)?;
    cluster.begin_work();
    Ok(at)
}

fn fill(cluster: &mut Cluster) -> Result<(), String> {
    let value = "v".repeat(cluster.profile.chunk);
    for key in 0..CHUNKS {
        cluster.call_and_commit(0, &format!("SET filled{key} {value}"));
    }
    cluster.converge()
}

/// Writes a few segments of the WAL, and lets all sites save a snapshot that covers them.
fn overwrite(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    let value = "v".repeat(5 * cluster.profile.chunk);
    for _ in 0..8 {
        cluster.call_and_commit(at, &format!("SET overwritten {value}"));
        cluster.run(40)?;
    }

    for at in cluster.serving() {
        cluster.site(at).request_snapshot();
    }
    cluster.run(2000)
}
