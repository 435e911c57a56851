//! The profiles: the configurations of runs. Each test has a list of profiles. Where a field of a profile is a list, a
//! run draws from it, so a repeated value is more likely. The exception is `roles`, which has one entry for each site.

use quipu_site::Role::{self, NonVoter, Voter, Witness};

use super::clients::Work::{self, *};
use super::nemesis::Fault::{self, *};
use super::traps::{self, Trap};

/// The sites, the faults and the clients of a run. Times are in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct Profile {
    pub(super) name: &'static str,
    pub(super) roles: &'static [Role],
    pub(super) uses_shared_log: bool,
    /// True if the sites run with `--fsync always`, which a fixed home needs to survive a power cut.
    pub(super) syncs_always: bool,
    /// The silence after which voters elect another leader.
    pub(super) timeouts: &'static [u64],
    /// The minimum latency of a message. With faults, it takes up to twice as long.
    pub(super) latencies: &'static [u64],
    /// The longest time of a sync.
    pub(super) syncs: &'static [u64],
    /// The largest difference between two clocks.
    pub(super) skews: &'static [u64],
    /// The growth of a WAL, in bytes, after which a snapshot is saved and the WAL is trimmed.
    pub(super) snapshots: &'static [u64],
    /// A scripted sequence of faults that runs before the random ones.
    pub(super) trap: Option<Trap>,
    pub(super) faults: &'static [Fault],
    /// The bounds of the time between two faults.
    pub(super) pause: (u64, u64),
    /// The longest time for which a site stays down.
    pub(super) downtimes: &'static [u64],
    /// The faults that hit a site right after it has voted or won, and their chance in percent.
    pub(super) after_votes: (&'static [Fault], u8),
    pub(super) work: &'static [Work],
    /// The database that clients flush. For 0 they call `FLUSHALL`, so their only other work can be `Add`.
    pub(super) flushed: usize,
    /// The average time between two commands.
    pub(super) interval: u64,
}

/// A size that no WAL reaches.
const NEVER: u64 = u64::MAX;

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
const FLUSHES: &[Work] = &[Add, Add, Add, Add, Add, Add, Flush];

/// The default profile, which the others modify.
pub(super) const USUAL: Profile = Profile {
    name: "three sites",
    roles: &[Voter; 3],
    uses_shared_log: false,
    syncs_always: false,
    timeouts: &[300, 400, 1000],
    latencies: &[1, 10, 40],
    syncs: &[2, 30, 150],
    skews: &[5, 2000],
    snapshots: &[NEVER, 2000],
    trap: None,
    faults: &[
        Kill, PowerCut, Blackout, Cut, Isolate, Split, Heal, Heal, Reset, Congest, Pause, Stall,
        HandOver, FailDisk, Evict,
    ],
    pause: (100, 1000),
    downtimes: &[20, 300, 2000],
    after_votes: (&[Kill, PowerCut, Isolate], 20),
    work: EVERYTHING,
    flushed: 1,
    interval: 50,
};

/// Many short terms, each of which leaves unapplied entries behind.
const STORM: Profile = Profile {
    name: "a storm of elections",
    timeouts: &[300],
    faults: &[Heal, Isolate, Cut],
    after_votes: (&[Isolate], 70),
    work: &[Push, Script, Pipeline],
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
    work: &[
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
    ],
    ..USUAL
};

const FAILING: Profile = Profile {
    name: "disk errors",
    faults: &[
        FailDisk, FailDisk, FailDisk, PowerCut, Blackout, Kill, Isolate, Heal,
    ],
    ..USUAL
};

const FLUSHING: Profile = Profile {
    name: "FLUSHALL",
    work: FLUSHES,
    flushed: 0,
    ..USUAL
};

pub(super) const THREE_VOTERS: [Profile; 17] = [
    USUAL,
    STORM,
    Profile {
        name: "jobs",
        work: JOBS,
        ..USUAL
    },
    Profile {
        name: "pipelines",
        work: LOGS,
        faults: &[Cut, Cut, Heal, Heal, Reset, HandOver, Congest],
        ..USUAL
    },
    Profile {
        name: "locks",
        work: LOCKS,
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
        trap: Some(traps::late_extension),
        skews: &[5],
        faults: &[StallAll],
        work: LOCKS,
        ..TRAPPED
    },
    Profile {
        name: "an inherited entry",
        trap: Some(traps::inherited_entry),
        ..TRAPPED
    },
    Profile {
        name: "a stale candidate",
        trap: Some(traps::stale_candidate),
        ..TRAPPED
    },
    Profile {
        name: "a lost past",
        trap: Some(traps::lost_past),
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

pub(super) const OTHER_VOTERS: [Profile; 16] = [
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
        trap: Some(traps::restored_voter),
        ..TRAPPED
    },
    Profile {
        name: "an absent voter",
        roles: &[Voter; 4],
        timeouts: &[300],
        trap: Some(traps::absent_voter),
        ..TRAPPED
    },
    Profile {
        name: "two removals",
        roles: &[Voter; 5],
        trap: Some(traps::two_removals),
        ..TRAPPED
    },
    Profile {
        name: "changes in two terms",
        roles: &[Voter; 5],
        trap: Some(traps::rival_changes),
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

pub(super) const SWITCHES: [Profile; 7] = [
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
        syncs_always: true,
        faults: &[
            Switch, Switch, PowerCut, Blackout, FailDisk, Isolate, Heal, Heal,
        ],
        ..SWITCHING
    },
    Profile {
        name: "switches and full memory",
        faults: &[Switch, Switch, Evict, Evict, FillMemory, HandOver, Kill],
        work: FULL.work,
        ..SWITCHING
    },
    Profile {
        name: "switches and FLUSHALL",
        work: FLUSHES,
        flushed: 0,
        ..SWITCHING
    },
];
