//! Ageing: three sites with an elected home and small disks live through restarts, replaced disks, outages of weeks
//! and constant expiry, without an operator. The costs at the end are compared with those of a new cluster: first almost
//! without data, which shows what each start leaves behind, and then with the same keys in both.
//!
//! A second cluster does the same with a shared log and a memory limit, and must evict nothing. In a third, all sites
//! write to a key of [every type](types), and the memory of each key is limited.
//!
//! `QUIPU_RESTARTS` sets the number of restarts of the first two. `cargo xtask test ageing` runs 10,000.

mod types;

use std::cell::Cell;
use std::rc::Rc;

use quipu_crdt::ReplicaId;
use quipu_site::data_dir::{file_name, open};
use quipu_site::{Disk as _, Durability, Wal as _};
use quipu_store::{ChunkKeys, Cursor, EvictionOrder, Policy, Reply};

use crate::cluster::Cluster;
use crate::cluster::disk::Disk;
use crate::cluster::memory::MemoryLimit;
use crate::failover::USUAL;
use crate::faults::Fault;
use crate::profile::Profile;
use crate::run::ensure;
use crate::search::setting;
use crate::workloads::failover::Work;
use crate::workloads::{Workload, text};

/// The number of restarts in an ordinary run.
const RESTARTS: u64 = 300;

/// The number of restarts in a *period*. Each period has one outage and one replaced disk.
const PERIOD: u64 = 100;

/// The number of a period's restarts that happen during its outage. A day passes before each.
const OUTAGE: u64 = 20;

const DAY: u64 = 24 * 60 * 60 * 1000;

/// The bytes that a start may leave behind for good at each site: in memory, and on disk.
const MEMORY_PER_START: usize = 450;
const DISK_PER_START: usize = 120;

/// The size of the dataset in the second comparison. A short run has fewer keys, so that it is as strict as a long one.
const KEYS_PER_START: usize = 20;

const AGEING: Profile = Profile {
    name: "ageing",
    durabilities: &[Durability::Synced],
    timeouts: &[300],
    latencies: &[5],
    syncs: &[2],
    skews: &[5],
    snapshots: &[50_000],
    chunk: 20_000,
    segment: 20_000,
    recovery: 60_000,
    workload: Workload::Failover {
        work: &[Work::Count],
        flushed: 1,
    },
    ..USUAL
};

/// The costs of a cluster at rest, in bytes.
struct Costs {
    /// The traffic on all links for one `INCR`, for an idle second, and for the two seconds after a restart.
    write: usize,
    idle: usize,
    restart: usize,
    /// The memory of one site's data and metadata.
    memory: usize,
    /// The size of its directory after a snapshot, without the open segment of the WAL. A start reads all of it.
    disk: usize,
    /// The work of a start, as the sum of its allocations.
    start: usize,
}

/// An increment of the counter `likes`.
struct Increment {
    change: (ReplicaId, u64),
    is_acknowledged: Rc<Cell<bool>>,
}

/// The writes of the clients of all sites before a fault.
type Writes = fn(&mut Cluster, &mut Vec<Increment>);

#[test]
#[ignore = "slow: long simulation"]
fn a_cluster_lives_without_an_operator() {
    age(&AGEING);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_cluster_lives_with_a_shared_log_and_a_memory_limit() {
    age(&Profile {
        uses_shared_log: true,
        memory: Some(MemoryLimit {
            bytes: 300_000,
            policy: Policy::All(EvictionOrder::Idle),
        }),
        ..AGEING
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn no_type_grows_with_age() {
    let seed = setting("QUIPU_SEED").unwrap_or(1);
    let profile = Profile {
        disk: Some(2_500_000),
        ..AGEING
    };
    let result = Cluster::new(&profile, seed, false).play(|cluster| {
        let mut increments = Vec::new();
        (0..RESTARTS / PERIOD).try_for_each(|_| {
            live_period(cluster, &mut increments, work_on_all_types)?;
            check_types(cluster, &mut increments)
        })?;
        check_deletion(cluster, &mut increments)
    });
    assert_eq!(result, Ok(()), "seed {seed}");
}

fn age(profile: &Profile) {
    let seed = setting("QUIPU_SEED").unwrap_or(1);
    let restarts = setting("QUIPU_RESTARTS").unwrap_or(RESTARTS);
    let starts = usize::try_from(restarts).expect("a small number");
    let profile = Profile {
        disk: Some(2_000_000 + 4 * starts * DISK_PER_START),
        ..*profile
    };

    let keys = starts * KEYS_PER_START;
    let mut new = None;
    let result = Cluster::new(&profile, seed, false).play(|cluster| {
        fill(cluster, keys)?;
        new = Some(measure(cluster, &mut Vec::new())?);
        Ok(())
    });
    let new = new.unwrap_or_else(|| panic!("the new cluster fails with seed {seed}: {result:?}"));

    let mut cluster = Cluster::new(&profile, seed, setting("QUIPU_SEED").is_some());
    let result = cluster.play(|cluster| {
        let mut increments = Vec::new();
        let first = measure(cluster, &mut increments)?;
        for period in 1..=restarts / PERIOD {
            live_period(cluster, &mut increments, work)?;
            println!("{} of {restarts} restarts", period * PERIOD);
        }

        println!("| bytes, almost without data | new | after {starts} restarts |");
        let without_data = compare(&first, &measure(cluster, &mut increments)?, starts);

        fill(cluster, keys)?;
        println!("| bytes, with {keys} keys | new | after {starts} restarts |");
        without_data.and(compare(&new, &measure(cluster, &mut increments)?, 0))
    });

    for event in cluster.events.iter().flatten() {
        println!("{event}");
    }
    println!("{:?}", cluster.tally);
    assert_eq!(result, Ok(()), "QUIPU_SEED={seed} shows the events");
}

fn live_period(
    cluster: &mut Cluster,
    increments: &mut Vec<Increment>,
    work: Writes,
) -> Result<(), String> {
    for _ in OUTAGE..PERIOD {
        restart(cluster, increments, work)?;
    }

    // The absent site has a write that no other site knows. The others write more than their disks can hold.
    let absent = cluster.rng.usize(..3);
    cluster.disconnect(&[absent]);
    work(cluster, increments);
    cluster.run(100)?;
    cluster.crash(absent, true, None);

    let size = cluster.profile.disk.expect("the disks are small");
    let page = format!("SET page {} EX 60", "p".repeat(size / 50));
    for _ in 0..OUTAGE {
        cluster.skipped += DAY;
        restart(cluster, increments, work)?;
        for _ in 0..3 {
            cluster.await_links()?;
            cluster.call_and_commit((absent + 1) % 3, &page);
            cluster.run(200)?;
        }
    }
    settle(cluster, increments)?;

    let replaced = cluster.rng.usize(..3);
    cluster.crash(replaced, true, None);
    cluster.machines[replaced].disk = Disk::of(&cluster.profile);
    settle(cluster, increments)
}

/// Kills a site or cuts its power while clients write, and waits until all running sites accept writes again.
fn restart(
    cluster: &mut Cluster,
    increments: &mut Vec<Increment>,
    work: Writes,
) -> Result<(), String> {
    work(cluster, increments);
    let delay = cluster.rng.u64(..20);
    cluster.run(delay)?;

    let at = cluster.draw(&cluster.running());
    let loses_power = cluster.rng.u8(..4) == 0;
    cluster.crash(at, loses_power, None);
    cluster.start(at);
    cluster.await_links()?;
    cluster.run(150)?;

    let running = cluster.running();
    let has_space = |at| cluster.site(at).rejection(true).is_none();
    ensure(running.into_iter().all(has_space), || {
        "a disk or the memory is full".to_owned()
    })
}

/// Lets a client of each site increment the counter and create a session.
fn work(cluster: &mut Cluster, increments: &mut Vec<Increment>) {
    for at in cluster.serving() {
        cluster.set_time(at);
        cluster.call(at, &format!("SET session{} value EX 2", increments.len()));
        cluster.call(at, "INCR likes");

        let is_acknowledged = Rc::new(Cell::new(false));
        let flag = Rc::clone(&is_acknowledged);
        cluster.reply_to_write(at, move |_| flag.set(true));
        cluster.commit(at);

        let store = cluster.site(at).inspect();
        increments.push(Increment {
            change: (store.id(), store.version().of(store.id())),
            is_acknowledged,
        });
    }
}

/// Like [`work`], and each site also writes to the keys of all types.
fn work_on_all_types(cluster: &mut Cluster, increments: &mut Vec<Increment>) {
    for (number, at) in (increments.len()..).zip(cluster.serving()) {
        cluster.set_time(at);
        for line in types::writes(number) {
            match line.as_str() {
                "MULTI" => cluster.site(at).begin_count(&[]),
                "EXEC" => cluster.site(at).end_count(),
                // The commands bypass the home, so a site can refuse one. `check_types` finds a key that is never written.
                line => _ = cluster.call(at, line),
            }
        }
    }
    work(cluster, increments);
}

/// Checks that there is a key of every type, and that none has grown.
fn check_types(cluster: &mut Cluster, increments: &mut Vec<Increment>) -> Result<(), String> {
    // A site folds its sums when it next writes to them.
    cluster.run(2000)?;
    work_on_all_types(cluster, increments);
    cluster.converge()?;

    let store = cluster.site(0).inspect();
    let (unused, starts) = (store.keys.unused_types(), store.starts());
    ensure(unused.is_empty(), || {
        format!("add a key of each of the types {unused:?} to ageing/types.rs")
    })?;
    cluster.run_until_goal(|cluster| {
        let sizes = types::check_memory(starts, |line| match cluster.call(0, line) {
            Reply::Integer(bytes) => bytes.try_into().ok(),
            _ => None,
        })?;
        println!("{sizes}");
        Ok(())
    })
}

/// Deletes the keys of all types, and checks that nothing is left of them a day later.
fn check_deletion(cluster: &mut Cluster, increments: &mut Vec<Increment>) -> Result<(), String> {
    let Reply::Array(keys) = cluster.call(0, "KEYS aged:*") else {
        return Err("KEYS has failed".to_owned());
    };
    for key in keys.into_iter().filter_map(text) {
        cluster.call_and_commit(0, &format!("DEL {key}"));
    }
    println!(
        "memory without the keys: {}",
        measure(cluster, increments)?.memory
    );

    cluster.run_until_goal(|cluster| {
        (0..3).try_for_each(|at| {
            let store = cluster.site(at).inspect();
            let (chunk, _) = store.snapshot_chunk(Cursor::default(), 1 << 30);
            let stored = ChunkKeys::of(&chunk)
                .ok_or("the snapshot is corrupt")?
                .names;
            let left = stored
                .into_iter()
                .find(|name| name.starts_with(b"aged:"))
                .map(String::from_utf8_lossy);
            let tombstones = store.tombstone_bytes();
            ensure(left.is_none() && tombstones == 0, || {
                format!("s{at} keeps the key {left:?} and {tombstones} bytes of tombstones")
            })
        })
    })
}

/// Starts all sites, and checks that they elect a leader, decide, free all expired keys and count exactly.
fn settle(cluster: &mut Cluster, increments: &[Increment]) -> Result<(), String> {
    cluster.recover()?;
    cluster.converge()?;
    cluster.skipped += DAY;
    cluster.check_failover()?;

    let store = cluster.site(0).inspect();
    let (known, lost): (Vec<_>, Vec<_>) = increments
        .iter()
        .partition(|increment| store.knows_change(increment.change));
    ensure(lost.iter().all(|lost| !lost.is_acknowledged.get()), || {
        "an acknowledged increment is lost".to_owned()
    })?;

    (0..3).try_for_each(|at| {
        let count = text(cluster.call(at, "GET likes"));
        ensure(count == Some(known.len().to_string()), || {
            format!("s{at} counts {count:?} of {}", known.len())
        })
    })
}

/// Enlarges the disks, lifts the memory limit, and writes this many values of 100 bytes.
fn fill(cluster: &mut Cluster, keys: usize) -> Result<(), String> {
    cluster.profile.memory = None;
    for machine in &cluster.machines {
        machine.disk.resize(1 << 30);
    }

    for key in 0..keys {
        cluster.call(0, &format!("SET user:{key} {key:x>100}"));
        if key % 100 == 99 {
            cluster.commit(0);
            cluster.run(10)?;
        }
    }
    cluster.converge()
}

fn measure(cluster: &mut Cluster, increments: &mut Vec<Increment>) -> Result<Costs, String> {
    work(cluster, increments);
    settle(cluster, increments)?;
    cluster.run(2000)?;

    let idle = cluster.traffic_of(|cluster| cluster.run(1000))?;
    let follower = (cluster.leader().ok_or("there is no leader")? + 1) % 3;
    let write = cluster.traffic_of_write(follower)?;
    cluster.run(2000)?;
    let restart = cluster.traffic_of(|cluster| {
        cluster.crash(follower, false, Some(100));
        cluster.run(1000)?;
        work(cluster, increments);
        cluster.run(1000)
    })?;

    settle(cluster, increments)?;
    save_and_rest(cluster, follower)?;
    // A segment that has become full since the snapshot began stays until the next one.
    let wal = cluster.host(follower).wal();
    if wal.space().is_some_and(|it| wal.begin() < it.last_segment) {
        save_and_rest(cluster, follower)?;
    }

    let disk = cluster.machines[follower].disk.copy();
    let id = ReplicaId::new(cluster.machines[follower].name, 0);
    let mut opened = None;
    let allocations = allocation_counter::measure(|| opened = open(&disk, id, 0).ok());
    ensure(opened.is_some(), || {
        "the directory does not open".to_owned()
    })?;

    let space = cluster
        .host(follower)
        .wal()
        .space()
        .expect("the disk has a size");
    let open_segment = file_name("log", space.last_segment.0);
    Ok(Costs {
        write,
        idle,
        restart,
        memory: usize::try_from(allocations.bytes_current).expect("a site takes memory"),
        disk: disk.size_of(|name| name != open_segment),
        start: usize::try_from(allocations.bytes_total).expect("a 64-bit machine"),
    })
}

/// Lets a site save a snapshot, and drop the WAL that it covers.
fn save_and_rest(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    cluster.site(at).request_snapshot();
    cluster.run(2000)?;
    if cluster.profile.uses_shared_log {
        // A site is at rest once the engine has certainly synced, which takes two of these periods.
        for _ in 0..2 {
            cluster.inject(Fault::SkipMinutes, at);
            cluster.run(2000)?;
        }
    }
    Ok(())
}

/// Prints the costs, and checks that none has grown by more than a fifth, apart from the records of `starts`.
fn compare(first: &Costs, last: &Costs, starts: usize) -> Result<(), String> {
    let rows = [
        ("traffic for a write", first.write, last.write, 0),
        ("idle traffic a second", first.idle, last.idle, 0),
        ("traffic around a restart", first.restart, last.restart, 0),
        ("memory", first.memory, last.memory, MEMORY_PER_START),
        ("disk space", first.disk, last.disk, DISK_PER_START),
        (
            "allocations at a start",
            first.start,
            last.start,
            3 * MEMORY_PER_START,
        ),
    ];

    for (name, first, last, _) in rows {
        println!("| {name} | {first} | {last} |");
    }
    rows.into_iter()
        .try_for_each(|(name, first, last, per_start)| {
            ensure(last <= first + first / 5 + starts * per_start, || {
                format!("{name} has grown from {first} to {last} bytes")
            })
        })
}
