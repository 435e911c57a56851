//! The classes of faults for a sharded cluster, whose operator moves ranges and drains servers.
//!
//! A profile with `ranges` runs one cluster for each range, each with its own clients, faults and checks. The sites
//! with the same number share a process, which runs the server's ownership and its departure. A crash therefore hits
//! all ranges of a server. Each range has its own limits of memory and disk, and each machine has one process.
//!
//! The operator moves ranges and drains servers, also several at once. Requests for the layout are refused, time out,
//! lose their replies or arrive late, and announcements get lost. A range must always have a holder that is not leaving
//! it, and a deleted directory excuses no lost write.

use quipu_site::Durability;
use quipu_site::Role::Voter;
use quipu_store::Standing;

use crate::class::FIXED;
use crate::cluster::Cluster;
use crate::defaults::{DEFAULTS, with_each_mode};
use crate::failover::USUAL;
use crate::faults::Fault::{self, *};
use crate::profile::Profile;
use crate::run::ensure;
use crate::search::{sample, search};
use crate::workloads::Workload;

/// The number of seeds in an ordinary run of a class.
const SEEDS: u64 = 200;

const MOVES_AND_KILLS: &[Fault] = &[
    MoveRange,
    MoveRange,
    MoveRange,
    Drain,
    DrainTwo,
    FailLayout,
    LoseAnnouncements,
    Kill,
    Kill,
    PowerCut,
    Stop,
    Isolate,
    Heal,
    Heal,
];

const MOVES: Profile = Profile {
    name: "moves, drains and kills",
    ranges: 2,
    uses_shared_log: true,
    latencies: &[2, 30],
    duration: 10_000,
    faults: MOVES_AND_KILLS,
    after_replies: 1,
    interval: 150,
    ..FIXED
};

#[test]
fn a_drain_completes_after_a_failure_of_the_layout() {
    let scenario = |cluster: &mut Cluster| {
        cluster.begin_work();
        cluster.inject(FailLayout, 0);
        cluster.inject(Drain, 0);
        cluster.run_until_goal(|cluster| {
            ensure(cluster.count_ranges(0) == 0, || {
                "s0 keeps a range".to_owned()
            })
        })
    };
    sample(&[Profile {
        name: "one drain",
        faults: &[],
        scenario,
        ..MOVES
    }]);
}

#[test]
#[ignore = "slow: many seeds"]
fn no_metadata_waits_for_a_drained_server() {
    let scenario = |cluster: &mut Cluster| {
        cluster.inject(Drain, 0);
        cluster.run_until_goal(|cluster| {
            let standings = [1, 2].map(|at| cluster.site(at).inspect().standing("s0".into()));
            ensure(standings == [Some(Standing::Left); 2], || {
                format!("s0 stays at {standings:?}")
            })
        })
    };
    // The server closes its first range, and stops with its last.
    let profiles = [1, 2].map(|ranges| Profile {
        name: "one drain",
        ranges,
        faults: &[],
        scenario,
        ..MOVES
    });
    search(12, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn moves() {
    let stocks = Profile {
        name: "stocks that move",
        workload: Workload::Stocks,
        ..MOVES
    };
    // The decisions of a fixed home survive a power cut only with `--fsync always`.
    let homes = Profile {
        name: "fixed homes that move",
        durabilities: &[Durability::Synced],
        workload: Workload::Homes,
        ..MOVES
    };
    search(SEEDS, &[MOVES, stocks, homes]);
}

#[test]
#[ignore = "slow: many seeds"]
fn simultaneous_drains() {
    let profile = Profile {
        name: "two holders that are drained while the layout fails",
        ranges: 3,
        roles: &[Voter; 2],
        scenario: drain_during_outage,
        duration: 4000,
        faults: &[
            DrainTwo,
            DrainTwo,
            MoveRange,
            MoveRange,
            FailLayout,
            FailLayout,
            LoseAnnouncements,
            Kill,
        ],
        ..MOVES
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn moves_of_voters() {
    let profile = Profile {
        name: "moves, drains and power cuts with an elected home",
        ranges: 2,
        roles: &[Voter; 4],
        uses_shared_log: true,
        latencies: &[1, 10],
        duration: 10_000,
        faults: MOVES_AND_KILLS,
        ..USUAL
    };
    search(SEEDS, &[profile]);
}

#[test]
#[ignore = "slow: many seeds"]
fn moves_with_defaults() {
    let profiles = [&[Voter; 2][..], &[Voter; 3], &[Voter; 4]].map(|roles| Profile {
        name: "moves, drains and power cuts with the default settings",
        ranges: 2,
        roles,
        uses_shared_log: true,
        latencies: &[1, 10],
        duration: 6000,
        faults: MOVES_AND_KILLS,
        ..DEFAULTS
    });
    search(2 * SEEDS, &with_each_mode(&profiles));
}

/// A scenario: NATS begins to fail at about the time at which two servers are drained. Random faults follow.
fn drain_during_outage(cluster: &mut Cluster) -> Result<(), String> {
    cluster.begin_work();
    cluster.run(1000)?;
    for fault in [FailLayout, LoseAnnouncements, DrainTwo] {
        let delay = cluster.rng.u64(..300);
        cluster.later(delay, move |cluster| cluster.inject(fault, 0));
    }

    cluster.run(500)?;
    cluster.run_random_faults()
}
