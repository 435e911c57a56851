//! Random faults, and corrupt input. A failure under random faults prints its seed. `QUIPU_RAFT_SEEDS` sets the number
//! of runs.

use fastrand::Rng;
use quipu_store::{Position, Term};

use super::A;
use super::cluster::TestCluster;
use super::machine::Written;
use crate::consensus::RaftLog;

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("QUIPU_RAFT_SEEDS").map_or(60, |count| count.parse().unwrap())
}

#[test]
#[ignore = "slow: many seeds"]
fn random_faults_break_no_safety_property_and_decisions_resume() {
    simulate_each(seeds());
}

#[test]
fn a_few_seeds() {
    simulate_each(501..504);
}

fn simulate_each(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let run = std::panic::catch_unwind(|| simulate(seed));
        assert!(run.is_ok(), "seed {seed}");
    }
}

/// Runs a cluster under random faults, heals it, and checks that a new entry is committed. The cluster has one site for
/// each letter of its kinds: `v` is a voter, `w` a witness, and `s` a standby.
fn simulate(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let kinds = rng
        .choice(["vvv", "vvv", "vvvs", "vvvvv", "vvvss", "vvw", "vvws"])
        .unwrap();
    let mut cluster = TestCluster::new(kinds, seed);
    cluster.delay = rng.choice([10, 10, 40, 100]).unwrap();
    cluster
        .sites
        .iter_mut()
        .for_each(|site| site.host.sync_time = rng.choice([0, 30, 150]).unwrap());
    let longest_pause = rng.choice([60, 200, 600]).unwrap();
    for _ in 0..120 {
        inject_fault(&mut cluster, &mut rng);
        work(&mut cluster, &mut rng);
        cluster.run(rng.u64(10..longest_pause));
    }

    cluster.heal();
    for at in 0..kinds.len() {
        cluster.sites[at].is_stalled = false;
        cluster.sites[at].host.is_loading = false;
        if !cluster.sites[at].is_up {
            cluster.start(at);
        }
    }
    cluster.run(5000);
    let position = cluster.propose(cluster.leader().expect("there is no leader"));
    cluster.run_until(2000, |cluster| {
        cluster
            .sites
            .iter()
            .all(|site| site.host.me.is_witness || site.host.position() >= position)
    });
    assert!(cluster.is_committed(position));
}

fn inject_fault(cluster: &mut TestCluster, rng: &mut Rng) {
    let count = cluster.sites.len();
    let at = cluster
        .leader()
        .filter(|_| rng.u8(..4) == 0)
        .unwrap_or_else(|| rng.usize(..count));
    let other = (at + rng.usize(1..count)) % count;
    if !cluster.sites[at].is_up {
        return cluster.start(at);
    }
    cluster.sites[at].is_stalled = false;
    cluster.sites[at].host.is_loading = false;
    match rng.u8(..24) {
        0 => cluster.kill(at),
        1 => cluster.cut_power(at),
        2 => (0..count).filter(|_| rng.bool()).for_each(|at| {
            cluster.cut_power(at);
            cluster.start(at);
        }),
        3 => cluster.partition(&[at]),
        4 => cluster.partition(&[at, other]),
        5 => cluster.wires[at][other].is_silent = true,
        6 | 7 => cluster.wires[at][other].holds_entries = true,
        8 if cluster.sites[other].is_up => cluster.relink(at, other),
        9 => _ = cluster.wires[at][other].queues[1].pop_front(),
        10 => cluster.sites[at].is_stalled = true,
        11 => cluster.sites[at].host.is_loading = true,
        12..=14 => cluster.campaign(at),
        15 => _ = cluster.with(at, |raft, host| raft.transfer(None, host)),
        16 => {
            cluster.with(at, |raft, host| {
                host.wal
                    .extend(raft.checkpoint().into_iter().map(Written::Record));
            });
        }
        17..=19 => cluster.heal(),
        _ => {}
    }
}

/// Lets every site that believes it is the leader propose up to three entries. Sometimes it also learns of a plain
/// write, or adds or removes a voter.
fn work(cluster: &mut TestCluster, rng: &mut Rng) {
    for at in 0..cluster.sites.len() {
        if !(cluster.sites[at].is_up && cluster.raft(at).accepts_proposals()) {
            continue;
        }
        let host = &mut cluster.sites[at].host;
        host.learn_plain_writes(host.plain_writes + u64::from(rng.u8(..4) == 0));
        (0..rng.u8(..4)).for_each(|_| _ = cluster.propose(at));
        let other = rng.usize(..cluster.sites.len());
        if other != at && rng.u8(..4) == 0 {
            cluster.toggle_voter(at, other);
        }
    }
}

fn corrupt(bytes: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    let at = rng.usize(..bytes.len());
    match rng.u8(..5) {
        0 => bytes.truncate(at),
        1 => {
            _ = bytes.splice(
                at..=at,
                postcard::to_vec(&(u64::MAX - rng.u64(..2))).unwrap(),
            );
        }
        2 => bytes[at] = rng.u8(..),
        _ => bytes[at] = rng.u8(..4),
    }
    bytes
}

/// Returns a cluster after some work, and the messages of that work with their senders.
fn record_messages(kinds: &str) -> (TestCluster, Vec<(usize, Vec<u8>)>) {
    let (mut cluster, mut messages) = (TestCluster::new(kinds, 1), Vec::new());
    cluster.campaign(A);
    for _ in 0..20 {
        cluster.run(10);
        if cluster.raft(A).is_leader() && !cluster.toggle_voter(A, 1) {
            cluster.propose(A);
        }
        for (from, wires) in cluster.wires.iter().enumerate() {
            let queued = wires.iter().flat_map(|wire| wire.queues.iter().flatten());
            messages.extend(queued.map(|(_, bytes)| (from, bytes.clone())));
        }
    }
    (cluster, messages)
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn corrupt_messages_cause_no_panic() {
    for seed in seeds() {
        let mut rng = Rng::with_seed(seed);
        let (mut cluster, messages) = record_messages(rng.choice(["vvv", "vvw"]).unwrap());
        let members = cluster.members.clone();
        for _ in 0..300 {
            let (from, bytes) = rng.choice(&messages).unwrap();
            let bytes = corrupt(bytes, &mut rng);
            let Ok(message) = postcard::from_bytes(&bytes) else {
                continue;
            };
            cluster.with((from + rng.usize(1..3)) % 3, |raft, host| {
                host.monotonic += 100;
                raft.receive(members[*from], message, host);
                host.run_disk();
                raft.tick(&members, host);
                raft.send_entries(members[*from], 1000, host);
                if let Some(position) = raft.next_committed().map(|entry| entry.position) {
                    raft.on_applied(position, &host.voters(), host);
                }
                _ = (raft.next_voters(), raft.status(), raft.route());
            });
        }
        // Whatever a site has written, it can start from.
        cluster
            .sites
            .iter_mut()
            .for_each(|site| _ = site.host.start());
    }
}

#[test]
fn corrupt_records_cause_no_panic() {
    let (cluster, _) = record_messages("vvv");
    for seed in seeds() {
        let (mut rng, mut log) = (Rng::with_seed(seed), RaftLog::default());
        for written in &cluster.sites[A].host.wal {
            if let Written::Record(record) = written {
                let bytes = if rng.bool() {
                    corrupt(record, &mut rng)
                } else {
                    record.to_vec()
                };
                _ = log.replay(
                    &bytes,
                    Position {
                        term: Term(1),
                        index: rng.u64(..10),
                    },
                );
                _ = log.checkpoint();
            }
        }
    }
}
