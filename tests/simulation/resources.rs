//! The limits of memory and disk space. The same rules hold for links and for a shared log.
//!
//! A profile can have a memory limit. The simulator then runs the server's decision to evict, and adds up keys,
//! arriving snapshots and waiting frames in place of an allocator. An eviction fails the run unless the site's own keys
//! exceed the limit. These tests let sites return with memory for one copy of the data, and with disks that are smaller
//! than their backlog.

use quipu_store::{EvictionOrder, Policy};

use crate::class::FIXED;
use crate::cluster::Cluster;
use crate::cluster::memory::MemoryLimit;
use crate::faults::Fault::{Kill, Reset, SkipMinutes};
use crate::profile::Profile;
use crate::run::ensure;
use crate::search::search;
use crate::workloads::Workload;

/// The dataset: this many values of this size. It takes three quarters of [`MEMORY`].
const PAGES: usize = 100;
const PAGE_SIZE: usize = 1000;
const MEMORY: u64 = 140_000;

const POLICIES: [Policy; 3] = [
    Policy::All(EvictionOrder::Idle),
    Policy::Expiring(EvictionOrder::Random),
    Policy::None,
];

const LIMITED: Profile = Profile {
    uses_shared_log: true,
    snapshots: &[50_000],
    chunk: 1000,
    segment: 20_000,
    latencies: &[2, 5],
    syncs: &[2],
    downtimes: &[20, 300],
    pause: (500, 4000),
    after_replies: 0,
    interval: 300,
    ..FIXED
};

/// Returns a profile for each transport and each policy.
fn with_memory(profile: &Profile, policies: &[Policy]) -> Vec<Profile> {
    let transports = |policy: &Policy| {
        [false, true].map(|uses_shared_log| Profile {
            uses_shared_log,
            memory: Some(MemoryLimit {
                bytes: MEMORY,
                policy: *policy,
            }),
            ..*profile
        })
    };
    policies.iter().flat_map(transports).collect()
}

#[test]
#[ignore = "slow: many seeds"]
fn a_returning_site_evicts_nothing_and_needs_one_copy() {
    let profile = Profile {
        name: "a return after the log was trimmed, with memory for one copy",
        min_wal_limit: 0,
        faults: &[Reset],
        scenario: |cluster| {
            let absent = outlast_log(cluster)?;
            cluster.start(absent);
            cluster.begin_work();
            cluster.begin_faults();
            run_without_refusal(cluster, 4000)?;
            cluster.recover()?;
            cluster.converge()?;

            let peak = cluster.machines[absent].catch_up_peak;
            ensure(peak <= MEMORY + MEMORY / 5, || {
                format!("s{absent} needs {peak} bytes to catch up")
            })
        },
        ..LIMITED
    };
    let mut profiles = with_memory(&profile, &POLICIES);
    profiles.push(profile);
    search(21, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_cache_returns_to_its_limit() {
    let profile = Profile {
        name: "more data than memory",
        faults: &[Kill, Reset],
        workload: Workload::Stocks,
        scenario: |cluster| {
            cluster.begin_faults();
            for page in 0..3 * PAGES {
                if let Some(at) = cluster.rng.choice(cluster.serving()) {
                    write_page(cluster, at, page, PAGE_SIZE);
                }
                cluster.run(20)?;
            }
            cluster.recover()?;
            cluster.run(3000)?;
            cluster.converge()?;

            let keys = cluster.site(0).inspect().len();
            ensure((PAGES / 2..PAGES * 7 / 5).contains(&keys), || {
                format!("{keys} keys are left")
            })
        },
        ..LIMITED
    };
    search(8, &with_memory(&profile, &POLICIES[..2]));
}

#[test]
#[ignore = "slow: many seeds"]
fn a_snapshot_arrives_over_a_connection_that_keeps_breaking() {
    let profile = Profile {
        name: "sessions that are shorter than the download of a snapshot",
        latencies: &[5],
        scenario: |cluster| {
            let absent = outlast_log(cluster)?;
            let version = cluster.site((absent + 1) % 3).frontier();
            cluster.start(absent);
            for _ in 0..40 {
                let lifetime = cluster.rng.u64(700..1000);
                cluster.run(lifetime)?;
                cluster.fail_session(absent);
            }

            let has_caught_up = cluster.is_serving(absent) && cluster.site(absent).knows(&version);
            ensure(has_caught_up, || format!("s{absent} never catches up"))
        },
        ..LIMITED
    };
    search(4, &[profile, with_memory(&profile, &POLICIES)[1]]);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_site_serves_while_the_shared_log_is_gone_during_its_return() {
    let profile = Profile {
        name: "a partition at any moment of a return",
        scenario: |cluster| {
            let absent = outlast_log(cluster)?;
            cluster.start(absent);
            cluster.begin_work();
            let delay = cluster.rng.u64(..2500);
            cluster.run(delay)?;

            cluster.disconnect(&[absent]);
            cluster.run(15_000)?;
            ensure(cluster.is_serving(absent), || {
                format!("s{absent} keeps loading")
            })
        },
        ..LIMITED
    };
    search(20, &[profile, with_memory(&profile, &POLICIES)[1]]);
}

#[test]
#[ignore = "slow: many seeds"]
fn overwrites_fill_no_disk() {
    let profile = Profile {
        name: "more overwrites than a disk holds, and a site that reads them later",
        disk: Some(2_000_000),
        snapshots: &[50_000, 10_000_000],
        chunk: 10_000,
        has_read_replica: true,
        scenario: |cluster| {
            let absent = cluster.rng.usize(..3);
            cluster.crash(absent, false, None);
            cluster.begin_work();
            for page in 0..150 {
                write_page(cluster, (absent + 1) % 3, page % 3, 20_000);
                run_without_refusal(cluster, 50)?;
            }

            // The shared log lacks this write, so the WAL cannot be trimmed beyond it.
            cluster.start(absent);
            write_page(cluster, absent, PAGES, 1);
            run_without_refusal(cluster, 5000)
        },
        ..LIMITED
    };
    search(8, &[profile]);
}

/// Stops a site that has the dataset, and overwrites that until the frames which the site lacks are trimmed. Returns
/// the site.
fn outlast_log(cluster: &mut Cluster) -> Result<usize, String> {
    let absent = cluster.rng.usize(..3);
    let writer = (absent + 1) % 3;
    for round in 0..cluster.rng.u8(8..11) {
        for page in 0..PAGES {
            write_page(cluster, writer, page, PAGE_SIZE);
            cluster.run(10)?;
        }

        if round == 0 {
            cluster.converge()?;
            cluster.crash(absent, false, None);
        } else if round % 3 == 0 {
            cluster.inject(SkipMinutes, writer);
            cluster.await_links()?;
        }
    }
    cluster.run(3000)?;
    Ok(absent)
}

fn write_page(cluster: &mut Cluster, at: usize, page: usize, size: usize) {
    let value = "x".repeat(size);
    cluster.call_and_commit(at, &format!("SET page{page} {value} EX 1000000"));
}

/// Lets time pass, and checks that no site lacks memory or disk space for a write. Only a site with a memory limit may be
/// loading.
fn run_without_refusal(cluster: &mut Cluster, millis: u64) -> Result<(), String> {
    for _ in 0..millis / 50 {
        cluster.run(50)?;
        let sites = if cluster.profile.memory.is_some() {
            cluster.loaded_sites()
        } else {
            cluster.running()
        };
        for at in sites {
            if let Some(reason) = cluster.site(at).rejection(true) {
                return Err(format!("s{at} refuses writes: {reason:?}"));
            }
        }
    }
    Ok(())
}
