//! The classes of faults for the server's default settings: `fsync always`, `failover yes` and `consistency strong`.
//!
//! Each profile runs with only strong keys, with `--merge likes:`, and with merged queues and locks too. The checks are
//! those of `failover.rs`. In addition, no push or increment that a client has seen may be lost, whatever its mode.
//! `sharding.rs` moves ranges with these settings.

use quipu_site::Durability;
use quipu_site::Role::{Voter, Witness};
use quipu_store::Mode::{self, Decisions, Strong};

use crate::failover::USUAL;
use crate::faults::Fault::*;
use crate::profile::Profile;
use crate::search::{sample, search};
use crate::workloads::Workload;
use crate::workloads::failover::Work::{self, *};

/// The number of seeds in an ordinary run of a class.
const SEEDS: u64 = 600;

const MODES: [&[(&str, Mode)]; 3] = [
    &[("", Strong)],
    &[("", Strong), ("likes:", Decisions)],
    &[
        ("", Strong),
        ("likes:", Decisions),
        ("queue", Decisions),
        ("lock", Decisions),
        ("cache", Decisions),
        ("flushed", Decisions),
    ],
];

const WORK: &[Work] = &[
    Push,
    Push,
    Push,
    Pop,
    BlockingPop,
    Move,
    Leave,
    Stream,
    Lock,
    Lock,
    Extend,
    Release,
    ReadClock,
    Pipeline,
    Read,
    Script,
    Peek,
    Watch,
    Total,
    Total,
    Total,
    Total,
    Cache,
    Add,
    Flush,
];

pub(crate) const DEFAULTS: Profile = Profile {
    name: "three sites",
    modes: MODES[0],
    durabilities: &[Durability::Synced],
    faults: &[
        Kill, PowerCut, PowerCut, Blackout, Cut, Isolate, Split, Heal, Heal, Reset, Congest, Pause,
        Stall, Stop, HandOver,
    ],
    after_replies: 5,
    workload: Workload::Failover {
        work: WORK,
        flushed: 1,
    },
    ..USUAL
};

const ONE_SITE: Profile = Profile {
    name: "one site",
    roles: &[Voter],
    faults: &[Kill, PowerCut, PowerCut, Pause, Stall, Stop],
    downtimes: &[20, 300],
    ..DEFAULTS
};

const TWO_SITES: Profile = Profile {
    name: "two sites",
    roles: &[Voter; 2],
    ..DEFAULTS
};

/// Returns each profile with each choice of modes.
pub(crate) fn with_each_mode(profiles: &[Profile]) -> Vec<Profile> {
    let with_modes = |profile: &Profile| MODES.map(|modes| Profile { modes, ..*profile });
    profiles.iter().flat_map(with_modes).collect()
}

#[test]
fn a_few_seeds() {
    let profiles = [ONE_SITE, TWO_SITES, DEFAULTS];
    sample(&profiles.map(|profile| Profile {
        modes: MODES[1],
        ..profile
    }));
}

#[test]
#[ignore = "slow: many seeds"]
fn one_site() {
    search(SEEDS / 2, &with_each_mode(&[ONE_SITE]));
}

#[test]
#[ignore = "slow: many seeds"]
fn two_sites() {
    search(SEEDS, &with_each_mode(&[TWO_SITES]));
}

#[test]
#[ignore = "slow: many seeds"]
fn three_sites() {
    search(2 * SEEDS, &with_each_mode(&[DEFAULTS]));
}

#[test]
#[ignore = "slow: many seeds"]
fn other_clusters() {
    let profiles = [
        Profile {
            name: "a witness",
            roles: &[Voter, Voter, Witness],
            ..DEFAULTS
        },
        Profile {
            name: "five sites",
            roles: &[Voter; 5],
            ..DEFAULTS
        },
        Profile {
            name: "a shared log",
            uses_shared_log: true,
            latencies: &[1, 10],
            ..DEFAULTS
        },
    ];
    search(SEEDS, &with_each_mode(&profiles));
}

/// The home changes between a fixed and an elected one.
#[test]
#[ignore = "slow: many seeds"]
fn joins_and_departures() {
    let growing = Profile {
        name: "a site that becomes a cluster",
        faults: &[Join, Join, Join, Kill, PowerCut, Isolate, Heal, Heal],
        ..ONE_SITE
    };
    let changing = Profile {
        name: "sites that leave, or are replaced",
        faults: &[Depart, Replace, Kill, PowerCut, Isolate, Heal, Heal],
        ..DEFAULTS
    };
    search(SEEDS, &with_each_mode(&[growing, changing]));
}

/// A merged key can lose the writes that only that disk had, so all keys are strong here.
#[test]
#[ignore = "slow: many seeds"]
fn lost_disks() {
    let profile = Profile {
        name: "three sites that lose their disks in turn",
        faults: &[Wipe, Wipe, FailDisk, Kill, PowerCut, Isolate, Heal, Heal],
        ..DEFAULTS
    };
    search(SEEDS / 2, &[profile]);
}
