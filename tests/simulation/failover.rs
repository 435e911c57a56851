//! The classes of faults for an elected home. Each test has a list of profiles.
//!
//! Each run checks these properties:
//!
//! - A term has one leader, and all sites apply the same entries.
//! - No request runs twice, a job has one receiver, a lock has one holder, and fencing tokens grow.
//! - Strong keys and scripts are linearizable, and plain writes never wait.
//! - A flush removes what was acknowledged before it, and nothing later.
//! - Once the faults end, every site answers decisions again.
//!
//! After a single fault, each client of a connected site must get a reply within 3 seconds.
//!
//! These profiles do not cover forced moves, upgrades, or clocks that drift or jump. The shared log runs only with
//! three voters. `consensus/` also has a simulation of Raft alone, and `QUIPU_RAFT_SEEDS` sets its number of runs.

use quipu_site::Durability;
use quipu_site::Role::{NonVoter, Voter, Witness};
use quipu_store::FORMAT;

use crate::cluster::Cluster;
use crate::faults::Fault::{self, *};
use crate::faults::{outages, traps};
use crate::profile::{NEVER, Profile};
use crate::search::{sample, search, search_with};
use crate::workloads::Workload;
use crate::workloads::failover::Work::{self, *};

/// The number of seeds in an ordinary run of a class.
const SEEDS: u64 = 34;

/// The time between two ticks, as in the server.
pub(crate) const TICK: u64 = 100;

#[test]
fn a_few_seeds() {
    sample(&[USUAL, WITNESSED, ON_SHARED_LOG]);
}

#[test]
#[ignore = "slow: many seeds"]
fn three_voters() {
    search(SEEDS, &THREE_VOTERS);
}

#[test]
#[ignore = "slow: many seeds"]
fn other_voters() {
    search(SEEDS, &OTHER_VOTERS);
}

#[test]
#[ignore = "slow: many seeds"]
fn strong_reads() {
    let profiles = READING.map(|profile| Profile {
        workload: clients(&[Read, Read, Read, Pipeline]),
        interval: 10,
        ..profile
    });
    search(SEEDS, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn switches() {
    search(SEEDS, &SWITCHES);
}

#[test]
#[ignore = "slow: many seeds"]
fn strong_stocks() {
    let profiles = [USUAL, SWITCHING].map(|profile| Profile {
        workload: Workload::StrongStocks,
        faults: &[Kill, Isolate, Heal, Reset, HandOver, Switch, Stop],
        ..profile
    });
    search(SEEDS / 2, &profiles);
}

#[test]
#[ignore = "slow: many seeds"]
fn single_faults() {
    let mut table = outages::Table::default();
    search_with(SEEDS, outages::profile, |cluster, seed| {
        table.measure(cluster, seed)
    });
    println!("{table}");
}

/// A trap that always gives up would test nothing.
#[test]
#[ignore = "slow: many seeds"]
fn every_trap_reaches_its_end_with_some_seed() {
    for profile in THREE_VOTERS.iter().chain(&OTHER_VOTERS) {
        let without_faults = Profile {
            duration: 0,
            ..*profile
        };
        let is_complete = |seed| {
            let mut cluster = Cluster::new(&without_faults, seed, false);
            assert_eq!(
                cluster.play(profile.scenario),
                Ok(()),
                "{}, seed {seed}",
                profile.name
            );
            !cluster.tally.contains_key(traps::ABANDONED)
        };
        assert!((1..20).any(is_complete), "{}", profile.name);
    }
}

/// Returns the workload of clients that draw from these actions, and flush database 1.
const fn clients(work: &'static [Work]) -> Workload {
    Workload::Failover { work, flushed: 1 }
}

const JOBS: &[Work] = &[Push, Push, Push, Pop, Pop, BlockingPop, Move, Leave, Stream];
const LOCKS: &[Work] = &[
    Lock, Lock, Extend, Extend, Extend, Look, Look, Release, ReadClock,
];
const LOGS: &[Work] = &[Pipeline, Pipeline, Pipeline, Script, Peek, Leave];
const EVERYTHING: &[Work] = &[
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
    Look,
    Release,
    ReadClock,
    Pipeline,
    Script,
    Peek,
    Watch,
    Count,
    Cache,
    Add,
    Add,
    Flush,
];
const FLUSHES: Workload = Workload::Failover {
    work: &[Add, Add, Add, Add, Add, Add, Flush],
    flushed: 0,
};

/// The default profile, which the others modify.
pub(crate) const USUAL: Profile = Profile {
    name: "three sites",
    roles: &[Voter; 3],
    elects: true,
    modes: &[],
    uses_shared_log: false,
    has_read_replica: false,
    ranges: 0,
    format: FORMAT,
    durabilities: &[Durability::Written],
    chunk: 500,
    segment: 4096,
    disk: None,
    memory: None,
    min_wal_limit: NEVER,
    forgets_ids: false,
    tick: TICK,
    timeouts: &[300, 400, 1000],
    latencies: &[1, 10, 40],
    syncs: &[2, 30, 150],
    skews: &[5, 2000],
    snapshots: &[NEVER, 2000],
    scenario: Cluster::run_random_faults,
    duration: 4000,
    loses_messages: false,
    recovery: 15_000,
    faults: &[
        Kill, PowerCut, Blackout, Cut, Isolate, Split, Heal, Heal, Reset, Congest, Pause, Stall,
        HandOver, FailDisk, Evict,
    ],
    pause: (100, 1000),
    downtimes: &[20, 300, 2000],
    after_votes: (&[Kill, PowerCut, Isolate], 20),
    after_replies: 2,
    workload: clients(EVERYTHING),
    interval: 50,
};

/// Many short terms, each of which leaves unapplied entries behind.
const STORM: Profile = Profile {
    name: "a storm of elections",
    timeouts: &[300],
    faults: &[Heal, Isolate, Cut],
    after_votes: (&[Isolate], 70),
    workload: clients(&[Push, Script, Pipeline]),
    ..USUAL
};

/// The timing for scripted sequences of faults. It is predictable enough to place a fault between two messages.
const TRAPPED: Profile = Profile {
    timeouts: &[400, 1000],
    latencies: &[10],
    syncs: &[2],
    ..USUAL
};

const ON_SHARED_LOG: Profile = Profile {
    name: "a shared log",
    uses_shared_log: true,
    latencies: &[1, 10],
    ..USUAL
};

const FULL: Profile = Profile {
    name: "full memory",
    faults: &[
        Evict, Evict, Evict, Evict, FillMemory, Kill, Isolate, Heal, Stall, HandOver,
    ],
    pause: (20, 400),
    workload: clients(&[
        Cache,
        Cache,
        Cache,
        Lock,
        Extend,
        Push,
        Push,
        Pop,
        BlockingPop,
        Script,
        Add,
        Flush,
    ]),
    ..USUAL
};

const FAILING: Profile = Profile {
    name: "disk errors",
    faults: &[
        FailDisk, FailDisk, FailDisk, FillDisk, PowerCut, Blackout, Kill, Isolate, Heal,
    ],
    ..USUAL
};

const FLUSHING: Profile = Profile {
    name: "FLUSHALL",
    workload: FLUSHES,
    ..USUAL
};

const THREE_VOTERS: [Profile; 17] = [
    USUAL,
    STORM,
    Profile {
        name: "jobs",
        workload: clients(JOBS),
        ..USUAL
    },
    Profile {
        name: "pipelines",
        workload: clients(LOGS),
        faults: &[Cut, Cut, Heal, Heal, Reset, HandOver, Congest],
        ..USUAL
    },
    Profile {
        name: "locks",
        workload: clients(LOCKS),
        faults: &[Isolate, Isolate, Kill, Heal, Cut, Stall],
        ..USUAL
    },
    Profile {
        name: "power cuts",
        faults: &[PowerCut, PowerCut, Blackout, Isolate, Heal, Congest],
        after_votes: (&[PowerCut], 20),
        ..USUAL
    },
    Profile {
        name: "power cuts after votes",
        syncs: &[150],
        faults: &[HandOver, Kill, Heal],
        downtimes: &[1],
        after_votes: (&[PowerCut], 70),
        ..STORM
    },
    Profile {
        name: "snapshots",
        snapshots: &[300],
        downtimes: &[20, 300],
        ..USUAL
    },
    ON_SHARED_LOG,
    Profile {
        name: "a shared log in a storm",
        uses_shared_log: true,
        latencies: &[1, 10],
        ..STORM
    },
    Profile {
        name: "locks and slow disks",
        scenario: |cluster| traps::run(cluster, traps::late_extension),
        skews: &[5],
        faults: &[StallAll],
        workload: clients(LOCKS),
        ..TRAPPED
    },
    Profile {
        name: "an inherited entry",
        scenario: |cluster| traps::run(cluster, traps::inherited_entry),
        ..TRAPPED
    },
    Profile {
        name: "a stale candidate",
        scenario: |cluster| traps::run(cluster, traps::stale_candidate),
        ..TRAPPED
    },
    Profile {
        name: "a lost past",
        scenario: |cluster| traps::run(cluster, traps::lost_past),
        ..TRAPPED
    },
    FULL,
    FAILING,
    FLUSHING,
];

const RESTORES: &[Fault] = &[
    Backup, Restore, Restore, Wipe, Kill, Cut, Isolate, Heal, Heal, Congest, HandOver,
];

const WITNESSED: Profile = Profile {
    name: "a witness",
    roles: &[Voter, Voter, Witness],
    ..USUAL
};

/// Faults after which a site lacks committed entries, and may not know that.
const READING: [Profile; 6] = [
    USUAL,
    Profile {
        name: "a deposed leader that reads",
        faults: &[Pause, Pause, Isolate, HandOver, Heal],
        ..STORM
    },
    Profile {
        name: "a new leader that reads",
        faults: &[Kill, Kill, PowerCut, HandOver],
        downtimes: &[20, 300],
        ..STORM
    },
    Profile {
        name: "reads while the voters change",
        roles: &[Voter; 5],
        faults: &[Wipe, Forget, Split, Isolate, Heal, Heal, HandOver],
        ..STORM
    },
    WITNESSED,
    ON_SHARED_LOG,
];

const OTHER_VOTERS: [Profile; 16] = [
    Profile {
        name: "five voters",
        roles: &[Voter; 5],
        ..USUAL
    },
    Profile {
        name: "two sites without a vote",
        roles: &[Voter, Voter, Voter, NonVoter, NonVoter],
        ..USUAL
    },
    Profile {
        name: "restores of three sites",
        faults: RESTORES,
        ..USUAL
    },
    Profile {
        name: "restores of four sites",
        roles: &[Voter; 4],
        faults: RESTORES,
        ..USUAL
    },
    Profile {
        name: "forgotten sites",
        roles: &[Voter; 4],
        faults: &[
            Forget, Forget, Kill, PowerCut, Isolate, Heal, Heal, HandOver,
        ],
        ..USUAL
    },
    Profile {
        name: "changes of five voters in a storm",
        roles: &[Voter; 5],
        faults: &[Wipe, Wipe, Forget, Split, Isolate, Heal, Heal, HandOver],
        pause: (20, 600),
        downtimes: &[20, 300],
        after_votes: (&[Pair], 50),
        ..STORM
    },
    WITNESSED,
    Profile {
        name: "a witness in a storm",
        roles: WITNESSED.roles,
        ..STORM
    },
    Profile {
        name: "a witness, power cuts and restores",
        syncs: &[30, 150],
        faults: &[
            Kill, PowerCut, PowerCut, Isolate, Cut, Heal, Heal, HandOver, Backup, Restore,
        ],
        ..WITNESSED
    },
    Profile {
        name: "a voter that forgets",
        scenario: |cluster| traps::run(cluster, traps::restored_voter),
        ..TRAPPED
    },
    Profile {
        name: "an absent voter",
        roles: &[Voter; 4],
        timeouts: &[300],
        scenario: |cluster| traps::run(cluster, traps::absent_voter),
        ..TRAPPED
    },
    Profile {
        name: "two removals",
        roles: &[Voter; 5],
        scenario: |cluster| traps::run(cluster, traps::two_removals),
        ..TRAPPED
    },
    Profile {
        name: "changes in two terms",
        roles: &[Voter; 5],
        scenario: |cluster| traps::run(cluster, traps::rival_changes),
        ..TRAPPED
    },
    Profile {
        name: "a witness and full memory",
        roles: WITNESSED.roles,
        ..FULL
    },
    Profile {
        name: "a witness and disk errors",
        roles: WITNESSED.roles,
        ..FAILING
    },
    Profile {
        name: "FLUSHALL and restores",
        roles: &[Voter; 4],
        faults: RESTORES,
        ..FLUSHING
    },
];

const SWITCHING: Profile = Profile {
    name: "fixed and elected",
    faults: &[
        Switch, Switch, Switch, HandOver, Kill, Reset, Cut, Heal, Congest,
    ],
    pause: (20, 800),
    after_votes: (&[Kill, Isolate], 20),
    ..USUAL
};

const SWITCHES: [Profile; 7] = [
    SWITCHING,
    Profile {
        name: "hand-overs",
        faults: &[HandOver, HandOver, HandOver, Reset],
        after_votes: (&[], 0),
        ..SWITCHING
    },
    Profile {
        name: "clean stops",
        faults: &[Stop, Stop, HandOver, Switch],
        after_votes: (&[], 0),
        ..SWITCHING
    },
    Profile {
        name: "prefixes",
        faults: &[Switch, SwitchPrefix, SwitchPrefix, HandOver, Kill, Reset],
        after_votes: (&[Kill], 20),
        ..SWITCHING
    },
    Profile {
        name: "switches and power cuts",
        durabilities: &[Durability::Synced],
        faults: &[
            Switch, Switch, PowerCut, Blackout, FailDisk, Isolate, Heal, Heal,
        ],
        ..SWITCHING
    },
    Profile {
        name: "switches and full memory",
        faults: &[Switch, Switch, Evict, Evict, FillMemory, HandOver, Kill],
        workload: FULL.workload,
        ..SWITCHING
    },
    Profile {
        name: "switches and FLUSHALL",
        workload: FLUSHES,
        ..SWITCHING
    },
];
