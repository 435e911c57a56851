//! The classes of faults for a cluster with a fixed home. Each test has one or more profiles.

use quipu_site::Durability;
use quipu_site::Role::Voter;
use quipu_store::{FORMAT, OLDEST_WRITTEN};

use crate::cluster::Cluster;
use crate::faults::Fault::{self, *};
use crate::faults::directories;
use crate::faults::releases;
use crate::profile::{NEVER, Profile};
use crate::search::{sample, search};
use crate::workloads::Workload;
use crate::workloads::random::SKEW;

/// The number of seeds in an ordinary run of a class, and of one whose runs take long.
const SEEDS: u64 = 200;
const FEW_SEEDS: u64 = 20;

const CUTS_AND_KILLS: &[Fault] = &[Kill, Kill, Kill, CutOff, Heal, Stall, Congest];

/// The default profile, which the others modify.
pub(crate) const FIXED: Profile = Profile {
    name: "no faults",

    roles: &[Voter; 3],
    elects: false,
    modes: &[],
    uses_shared_log: false,
    has_read_replica: false,
    ranges: 0,
    format: FORMAT,
    durabilities: &[Durability::Written, Durability::Written, Durability::Synced],
    timeouts: &[1000],
    snapshots: &[1000],
    chunk: 100,
    segment: 150,
    disk: None,
    memory: None,
    min_wal_limit: NEVER,
    forgets_ids: false,

    tick: 100,
    latencies: &[2, 30, 150],
    syncs: &[2, 30],
    skews: &[0],

    scenario: Cluster::run_random_faults,
    duration: 4000,
    faults: &[],
    pause: (50, 650),
    downtimes: &[20, 300, 2000],
    after_votes: (&[], 0),
    after_replies: 4,
    loses_messages: false,
    recovery: 60_000,

    workload: Workload::Random,
    interval: 60,
};

pub(crate) const PARTITIONS: Profile = Profile {
    name: "partitions",
    forgets_ids: true,
    faults: &[CutOff, Heal],
    ..FIXED
};

pub(crate) const MESSAGES: Profile = Profile {
    name: "lost, repeated and reordered messages",
    loses_messages: true,
    ..FIXED
};

const KILLS: Profile = Profile {
    name: "killed processes and partitions",
    faults: CUTS_AND_KILLS,
    ..PARTITIONS
};

pub(crate) const POWER_CUTS: Profile = Profile {
    name: "power cuts: lost tail, torn record",
    durabilities: &[Durability::Written, Durability::Synced],
    segment: 1000,
    syncs: &[30, 150],
    faults: &[
        PowerCut, PowerCut, PowerCut, Blackout, FailDisk, CutOff, Heal,
    ],
    ..FIXED
};

pub(crate) const CORRUPTION: Profile = Profile {
    name: "corrupt records",
    faults: &[Kill, Corrupt],
    ..FIXED
};

pub(crate) const BACKUPS: Profile = Profile {
    name: "restored old directories",
    faults: &[Kill, Kill, Backup, Restore, Restore],
    ..FIXED
};

const ABSENCE: Profile = Profile {
    name: "long absence of a forgotten site",
    snapshots: &[250],
    faults: &[Absence],
    ..FIXED
};

const JOINS: Profile = Profile {
    name: "sites that join while others write",
    faults: &[Kill, Join],
    ..FIXED
};

const WRONG_CLOCK: Profile = Profile {
    name: "a wrong clock at one of three sites",
    tick: 250,
    latencies: &[2],
    scenario: Cluster::play_clocks,
    ..FIXED
};

const EXPIRY: Profile = Profile {
    name: "keys that expire while sites are apart",
    tick: 500,
    skews: &[SKEW],
    duration: 60_000,
    pause: (1000, 12_000),
    downtimes: &[300, 20_000],
    faults: &[Kill, Kill, CutOff, Heal],
    workload: Workload::Expiry,
    interval: 1000,
    ..FIXED
};

const HOMES: Profile = Profile {
    skews: &[4000],
    duration: 6000,
    pause: (200, 1500),
    workload: Workload::Homes,
    interval: 90,
    ..FIXED
};

const STRONG: Profile = Profile {
    loses_messages: true,
    workload: Workload::Strong,
    ..HOMES
};

/// Its runs outlast the timeout of requests.
const PIPELINES: Profile = Profile {
    tick: 200,
    latencies: &[2, 30],
    duration: 14_000,
    faults: &[Kill],
    pause: (200, 4000),
    workload: Workload::Pipelines,
    interval: 200,
    ..FIXED
};

const STOCKS: Profile = Profile {
    workload: Workload::Stocks,
    ..FIXED
};

const SHARED_LOG: Profile = Profile {
    uses_shared_log: true,
    has_read_replica: true,
    latencies: &[2, 30],
    ..FIXED
};

/// Returns the profile with long strings.
const fn with_strings(profile: &Profile) -> [Profile; 1] {
    [Profile {
        workload: Workload::Strings,
        ..*profile
    }]
}

#[test]
fn a_few_seeds_of_each_fault() {
    sample(&[
        MESSAGES,
        KILLS,
        POWER_CUTS,
        CORRUPTION,
        BACKUPS,
        ABSENCE,
        JOINS,
        WRONG_CLOCK,
    ]);
}

#[test]
fn a_few_seeds_of_each_feature() {
    let with_faults = |profile| Profile {
        faults: &[Kill, CutOff, Heal],
        ..profile
    };
    sample(&[HOMES, STRONG, STOCKS, SHARED_LOG].map(with_faults));
    sample(&[EXPIRY, PIPELINES]);
}

#[test]
#[ignore = "slow: many seeds"]
fn partitions() {
    search(SEEDS, &[PARTITIONS]);
}

#[test]
#[ignore = "slow: many seeds"]
fn messages() {
    search(SEEDS, &[MESSAGES]);
}

#[test]
#[ignore = "slow: many seeds"]
fn kills() {
    search(SEEDS, &[KILLS]);
}

#[test]
#[ignore = "slow: many seeds"]
fn power_cuts() {
    search(SEEDS, &[POWER_CUTS]);
}

#[test]
#[ignore = "slow: many seeds"]
fn disk_errors() {
    let profile = Profile {
        name: "full and failing disks",
        faults: &[FillDisk, FillDisk, FailDisk, Stall, Kill, PowerCut],
        ..POWER_CUTS
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn corruption() {
    search(SEEDS, &[CORRUPTION]);
}

#[test]
#[ignore = "slow: many seeds"]
fn backups() {
    search(SEEDS, &[BACKUPS]);
}

#[test]
#[ignore = "slow: many seeds"]
fn twins() {
    let profile = Profile {
        name: "copied directories that run twice",
        faults: &[Kill, Twin],
        ..FIXED
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn absence() {
    search(SEEDS, &[ABSENCE]);
}

#[test]
#[ignore = "slow: many seeds"]
fn long_outages() {
    let profile = Profile {
        name: "a member that writes while it is cut off for longer than the WAL is retained",
        snapshots: &[250],
        min_wal_limit: 0,
        scenario: |cluster| {
            let at = cluster.rng.usize(..3);
            cluster.disconnect(&[at]);
            cluster.run_random_faults()?;

            // The dataset stays small while the WAL of both sides grows.
            for _ in 0..40 {
                for at in cluster.serving() {
                    cluster.call_and_commit(at, &format!("SET filler {:0500}", 0));
                }
                cluster.run(50)?;
            }
            cluster.heal();
            cluster.run(4000)
        },
        duration: 1000,
        interval: 100,
        downtimes: &[20, 300],
        pause: (200, 2500),
        faults: &[Kill, Reset],
        ..FIXED
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn split_brains() {
    let profile = Profile {
        name: "halves that forget each other",
        roles: &[Voter; 4],
        snapshots: &[125],
        scenario: |cluster| {
            cluster.inject(Schism, 0);
            cluster.run_random_faults()
        },
        faults: &[Kill, Schism],
        ..FIXED
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn counts_and_merges() {
    let profile = Profile {
        name: "counters in halves that forget each other",
        roles: &[Voter; 4],
        snapshots: &[125],
        latencies: &[2, 30],
        scenario: |cluster| {
            cluster.begin_work();
            cluster.run(1000)?;
            cluster.inject(Schism, 0);
            cluster.run_random_faults()
        },
        downtimes: &[20, 300],
        faults: &[Kill, Kill, PowerCut, Schism],
        workload: Workload::Counts,
        interval: 30,
        ..FIXED
    };
    search(SEEDS / 2, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn joins() {
    search(SEEDS, &[JOINS]);
}

#[test]
#[ignore = "slow: many seeds"]
fn clocks() {
    let profile = Profile {
        name: "clocks that jump, and partitions",
        tick: 200,
        duration: 8000,
        interval: 120,
        pause: (50, 900),
        faults: &[Kill, JumpClock, JumpClock, CutOff, Heal],
        workload: Workload::Purges,
        ..FIXED
    };
    let late = Profile {
        name: "clocks that jump, and frames that are later than heartbeats",
        pause: (20, 400),
        faults: &[Congest, Congest, JumpClock],
        interval: 40,
        ..profile
    };
    search(SEEDS, &[profile, late]);
}

#[test]
#[ignore = "slow: many seeds"]
fn wrong_clock() {
    search(SEEDS, &[WRONG_CLOCK]);
}

#[test]
#[ignore = "slow: many seeds"]
fn wrong_clock_of_two() {
    let profile = Profile {
        name: "a wrong clock at one of two sites",
        roles: &[Voter; 2],
        ..WRONG_CLOCK
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn wrong_clock_and_shared_log() {
    let profile = Profile {
        name: "a wrong clock and a shared log",
        uses_shared_log: true,
        has_read_replica: true,
        ..WRONG_CLOCK
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn upgrades() {
    let profile = Profile {
        name: "releases that change one site at a time",
        format: OLDEST_WRITTEN,
        scenario: releases::mix_releases,
        faults: &[SwitchRelease],
        ..FIXED
    };
    let latest = Profile {
        name: "releases that change, with counts that are taken",
        workload: Workload::Counts,
        ..profile
    };
    search(SEEDS, &[profile, latest]);
}

#[test]
#[ignore = "slow: many seeds"]
fn patches_and_kills() {
    search(SEEDS, &with_strings(&KILLS));
}

#[test]
#[ignore = "slow: many seeds"]
fn patches_and_absence() {
    search(SEEDS, &with_strings(&ABSENCE));
}

#[test]
#[ignore = "slow: many seeds"]
fn patches_and_joins() {
    search(SEEDS, &with_strings(&JOINS));
}

#[test]
#[ignore = "slow: many seeds"]
fn expiry() {
    search(SEEDS, &[EXPIRY]);
}

#[test]
#[ignore = "slow: many seeds"]
fn homes() {
    let profile = Profile {
        name: "elements and locks that a home hands out",
        faults: CUTS_AND_KILLS,
        loses_messages: true,
        ..HOMES
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn moves() {
    let profile = Profile {
        name: "homes that move while clocks differ",
        faults: &[Stop],
        ..HOMES
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn stops() {
    let profile = Profile {
        name: "clean stops and lost messages",
        faults: &[Stop],
        loses_messages: true,
        ..HOMES
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn homes_and_backups() {
    let profile = Profile {
        name: "homes and restored old directories",
        scenario: directories::restore_home,
        duration: 2000,
        faults: &[Kill, Backup],
        ..HOMES
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn strong() {
    let profile = Profile {
        name: "strong mode, killed processes and partitions",
        faults: CUTS_AND_KILLS,
        ..STRONG
    };
    search(FEW_SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn strong_and_stops() {
    let profile = Profile {
        name: "strong mode and clean stops",
        faults: &[Stop],
        ..STRONG
    };
    search(FEW_SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn pipelines() {
    let profile = Profile {
        name: "pipelines and killed processes",
        ..PIPELINES
    };
    search(FEW_SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn pipelines_and_stops() {
    let profile = Profile {
        name: "pipelines and clean stops",
        faults: &[Stop],
        ..PIPELINES
    };
    search(FEW_SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn mixed_pipelines() {
    let profile = Profile {
        name: "pipelines with local commands",
        workload: Workload::MixedPipelines,
        ..PIPELINES
    };
    search(FEW_SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn stocks() {
    let profile = Profile {
        name: "stocks, partitions and killed processes",
        forgets_ids: true,
        faults: CUTS_AND_KILLS,
        loses_messages: true,
        ..STOCKS
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn stocks_and_power() {
    let profile = Profile {
        name: "stocks and power cuts",
        workload: Workload::Stocks,
        ..POWER_CUTS
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn stocks_and_backups() {
    let profile = Profile {
        name: "stocks and restored old directories",
        workload: Workload::Stocks,
        ..BACKUPS
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn stocks_and_twins() {
    let profile = Profile {
        name: "stocks and copied directories that run twice",
        faults: &[Kill, Twin],
        ..STOCKS
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn stocks_and_absence() {
    let profile = Profile {
        name: "stocks and long absence of a forgotten site",
        workload: Workload::Stocks,
        ..ABSENCE
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log() {
    let profile = Profile {
        name: "a shared log, lost answers and killed processes",
        faults: CUTS_AND_KILLS,
        loses_messages: true,
        ..SHARED_LOG
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_joins() {
    let profile = Profile {
        name: "a shared log and sites that join",
        faults: &[Kill, Kill, Join, SkipMinutes],
        ..SHARED_LOG
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_expiry() {
    let profile = Profile {
        name: "a shared log and expiry",
        uses_shared_log: true,
        has_read_replica: true,
        ..EXPIRY
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_power() {
    let profile = Profile {
        name: "a shared log that loses its end",
        faults: &[Kill, RollBackEngine],
        ..SHARED_LOG
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_a_size_limit() {
    let with_disks = Profile {
        name: "a full shared log",
        faults: &[FillEngine, FillEngine, Kill, Join, Isolate, Heal],
        ..SHARED_LOG
    };
    let without_disks = Profile {
        name: "a full shared log and sites without disks",
        durabilities: &[Durability::SharedLog],
        faults: &[FillEngine, KillDiskless, Isolate, Heal],
        ..SHARED_LOG
    };
    search(SEEDS, &[with_disks, without_disks]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_no_disks() {
    let profile = Profile {
        name: "a shared log and sites without disks",
        durabilities: &[Durability::SharedLog],
        faults: &[KillDiskless, KillDiskless, Isolate, Heal],
        ..SHARED_LOG
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_patches() {
    search(
        SEEDS,
        &with_strings(&Profile {
            name: "a shared log",
            faults: CUTS_AND_KILLS,
            ..SHARED_LOG
        }),
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn shared_log_and_links() {
    let profile = Profile {
        name: "sites that change from links to a shared log and back",
        faults: &[Kill, SwitchTransport],
        ..FIXED
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn everything() {
    let profile = Profile {
        name: "everything but corruption",
        snapshots: &[500],
        loses_messages: true,
        ..POWER_CUTS
    };
    search(SEEDS, &[profile]);
}
