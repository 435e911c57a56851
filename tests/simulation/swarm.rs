//! Swarm testing: each seed draws its own combination of features and faults, and clients check the
//! [law of counts](crate::workloads::counts).
//!
//! The other classes combine what their authors expected to matter. A seed here enables only a few kinds of faults, so
//! that each happens often, and no kind keeps undoing the rare state that another one needs.

use fastrand::Rng;
use quipu_site::Role::{self, Voter, Witness};
use quipu_store::{EvictionOrder, Policy};

use crate::class::FIXED;
use crate::cluster::Cluster;
use crate::cluster::memory::MemoryLimit;
use crate::faults::Fault::{self, *};
use crate::profile::{NEVER, Profile};
use crate::search::search_with;
use crate::workloads::Workload;
use crate::workloads::counts::PADDING;

/// The known bugs of this search first showed between the seeds 155 and 414, so CI does not reduce this number.
const SEEDS: u64 = 450;

/// A disk whose space beyond the reserve lasts for a few seconds of writes.
const SMALL_DISK: usize = 1600 << 10;

const OUTAGES: &[Fault] = &[
    Kill, PowerCut, Pause, Stall, Isolate, CutOff, Split, Reset, FlakyLinks,
];
const COMMANDS: &[Fault] = &[Stop, Join, Depart, Replace, Forget, Wipe, Restore];
const RANGE_FAULTS: &[Fault] = &[MoveRange, Drain, DrainTwo, FailLayout, LoseAnnouncements];

#[test]
fn a_few_seeds() {
    search_with(3, |seed| profile(!seed), play);
}

#[test]
#[ignore = "slow: many seeds"]
fn every_increment_counts_once() {
    search_with(SEEDS, profile, play);
}

#[test]
#[ignore = "slow: many seeds"]
fn every_retried_transaction_counts_once() {
    search_with(SEEDS / 10, profile, |cluster, seed| {
        cluster.retries.is_on = true;
        play(cluster, seed)
    });
}

/// Further combinations of features and faults, each of which has found a bug.
#[test]
#[ignore = "slow: long simulation"]
fn rare_runs() {
    for seed in [155, 264, 286, 393, 414] {
        let mut cluster = Cluster::new(&profile(seed), seed, false);
        let result = cluster.play(|cluster| play(cluster, seed));
        assert_eq!(result, Ok(()), "seed {seed}");
    }
}

fn profile(seed: u64) -> Profile {
    // The run draws from the seed itself.
    let rng = &mut Rng::with_seed(seed).fork();

    let elects = rng.bool();
    let uses_shared_log = rng.bool();
    let roles: &[Role] = match rng.u8(..4) {
        0 if !elects => &[Voter; 2],
        0 if !uses_shared_log => &[Voter, Voter, Witness],
        1 => &[Voter; 4],
        _ => &[Voter; 3],
    };

    // The data exceeds the first limit, fits into the second once, and into the third twice.
    let memory = MemoryLimit {
        bytes: draw(rng, &[PADDING * 3 / 4, PADDING * 3 / 2, PADDING * 3]) as u64,
        policy: draw(rng, &[Policy::None, Policy::All(EvictionOrder::Random)]),
    };

    let mut profile = Profile {
        roles,
        elects,
        uses_shared_log,
        memory: rng.bool().then_some(memory),
        disk: rng.bool().then_some(SMALL_DISK),
        min_wal_limit: draw(rng, &[0, NEVER]),
        snapshots: &[1000, 50_000],
        chunk: 4000,
        segment: 2000,
        latencies: &[2, 30],
        duration: 5000,
        pause: draw(rng, &[(50, 650), (500, 2500)]),
        downtimes: &[20, 300, 4000],
        recovery: 120_000,
        workload: Workload::Counts,
        interval: 40,
        ..FIXED
    };
    if uses_shared_log && rng.u8(..3) == 0 {
        profile.ranges = 2;
    }
    profile.faults = faults(&profile, rng).leak();
    profile.name = describe(&profile).leak();
    profile
}

/// Draws some outages, and some of the commands that an operator of this cluster has.
fn faults(profile: &Profile, rng: &mut Rng) -> Vec<Fault> {
    let mut commands = COMMANDS.to_vec();
    if !profile.elects && !profile.uses_shared_log {
        commands.extend([Absence, Schism]);
    }

    if profile.roles.len() == 2 && !profile.uses_shared_log {
        // Both sites would soon be empty, and nothing would be left to check.
        commands.retain(|command| *command != Wipe);
    }

    let mut faults = vec![Heal];
    for kinds in [OUTAGES, &commands] {
        let count = rng.usize(1..=3);
        faults.extend(rng.choose_multiple(kinds, count));
    }
    if profile.ranges > 0 {
        faults.extend(rng.choose_multiple(RANGE_FAULTS, 3));
    }
    if faults.contains(&Restore) {
        faults.push(Backup);
    }
    faults
}

/// Half of the runs begin with an outage that is longer than a small disk or the limit of the WAL allows.
fn play(cluster: &mut Cluster, _: u64) -> Result<(), String> {
    cluster.begin_work();
    cluster.run(1000)?;

    if cluster.rng.bool() {
        let at = cluster.rng.usize(..cluster.machines.len());
        cluster.trace(|| format!("s{at} has a long outage"));
        cluster.disconnect(&[at]);
        cluster.run(6000)?;
        cluster.heal();
    }
    cluster.run_random_faults()
}

fn describe(profile: &Profile) -> String {
    let Profile {
        roles,
        elects,
        uses_shared_log,
        ranges,
        memory,
        disk,
        faults,
        ..
    } = profile;
    format!(
        "{roles:?}, failover: {elects}, shared log: {uses_shared_log}, ranges: {ranges}, \
         memory: {memory:?}, disk: {disk:?}, {faults:?}"
    )
}

fn draw<T: Copy>(rng: &mut Rng, values: &[T]) -> T {
    values[rng.usize(..values.len())]
}
