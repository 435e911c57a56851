//! Random executions of three sites. Sites with equal versions must have equal content, and counters must match their
//! history.

mod bits;
mod databases;
mod expiry;
mod flushes;
mod homes;
mod ids;
mod merges;
mod restarts;
mod starts;

use quipu_crdt::NodeName;

use super::outbox::MAX_FRAME;
use super::*;
use crate::testing::{id, pass, restored, say as call};
use crate::{Cursor, FORMAT, Frame, Reply};

const SITES: usize = 3;

/// The history of counters, for the specification: increments, and commands that clear them.
#[derive(Default)]
struct History {
    /// Key, site, number among the site's operations, and the increment.
    increments: Vec<(usize, usize, usize, i64)>,
    /// Key, site, number, and how many operations of each site the clearing one had seen.
    clears: Vec<(usize, usize, usize, [usize; SITES])>,
}

struct Site {
    store: Store,
    log: Vec<Vec<u8>>,
    /// Number of frames read from each site's log.
    read: [usize; SITES],
    /// The operations in the frames that were applied, per site.
    seen: [usize; SITES],
}

struct Cluster {
    sites: Vec<Site>,
    /// Number of operations that a site had made when it sealed a frame, by site and frame.
    made: Vec<Vec<usize>>,
    history: History,
    rng: fastrand::Rng,
}

/// Returns a random command on a list. Some have errors as replies.
fn list_command(rng: &mut fastrand::Rng, key: &str) -> String {
    let (value, other, index) = (rng.u8(..4), rng.u8(..4), rng.i8(-2..3));
    match rng.u8(..10) {
        0 | 1 => format!("RPUSH {key} {value} {other}"),
        2 => format!("LPUSH {key} {value} {other}"),
        3 => format!("LPOP {key} 2"),
        4 => format!("RPOP {key}"),
        5 => format!("LSET {key} {index} {value}"),
        6 => format!("LINSERT {key} BEFORE {value} {other}"),
        7 => format!("LINSERT {key} AFTER {value} {other}"),
        8 => format!("LREM {key} {index} {value}"),
        _ => format!("LTRIM {key} {index} -2"),
    }
}

/// Returns a random command on a stream. Some have errors as replies.
fn stream_command(rng: &mut fastrand::Rng, key: &str) -> String {
    let (id, other) = (rng.u8(1..6), rng.u8(1..6));
    match rng.u8(..16) {
        8 => format!("XGROUP CREATE {key} g {id}"),
        9 => format!("XGROUP SETID {key} g {id}-{other}"),
        10 => format!("XGROUP DESTROY {key} g"),
        11 => format!("XREADGROUP GROUP g c{id} COUNT 2 STREAMS {key} >"),
        12 => format!("XREADGROUP GROUP g c{id} STREAMS {key} {other}"),
        13 => format!("XACK {key} g {id}-{other} {other}-{id}"),
        14 => format!("XAUTOCLAIM {key} g c{id} 0 {other} COUNT 1"),
        15 => format!("XGROUP DELCONSUMER {key} g c{id}"),
        0 | 1 => format!("XADD {key} * f {id}"),
        2 => format!("XADD {key} {id}-{other} f {id} g {other}"),
        3 => format!("XADD {key} MAXLEN 2 {id}-* f {other}"),
        4 => format!("XDEL {key} {id}-{other} {other}-{id}"),
        5 => format!("XTRIM {key} MINID {id}"),
        6 => format!("XTRIM {key} MAXLEN {id}"),
        _ => format!("XSETID {key} {}-{other}", 10 * id),
    }
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let site = |index: usize| {
            let mut store = Store::new(ReplicaId::new(NodeName::new(&format!("s{index}")), seed), seed);
            // Half of the clusters write the newest format, and use expiries that pass.
            store.write_format(if seed.is_multiple_of(2) { OLDEST } else { FORMAT });
            store.set_time(10_000);
            Site { store, log: Vec::new(), read: [0; SITES], seen: [0; SITES] }
        };
        Self {
            sites: (0..SITES).map(site).collect(),
            made: vec![Vec::new(); SITES],
            history: History::default(),
            rng: fastrand::Rng::with_seed(seed),
        }
    }

    fn step(&mut self) -> String {
        let site = self.rng.usize(..SITES);
        if self.rng.u8(..10) < 4 { self.deliver(site) } else { self.operate(site) }
    }

    fn operate(&mut self, site: usize) -> String {
        if self.sites[site].store.format() == FORMAT && self.rng.bool() {
            return self.expire(site);
        }
        let (key, other, number) = (self.rng.usize(..2), self.rng.u8(..4), self.rng.i64(-5..9));
        let command = match self.rng.u8(..41) {
            35.. => ids::command(&mut self.rng, &format!("i{key}")),
            31.. => stream_command(&mut self.rng, &format!("x{key}")),
            27.. => list_command(&mut self.rng, &format!("l{key}")),
            0..=4 => format!("INCRBY c{key} {number}"),
            5 | 6 => format!("DEL c{key}"),
            7 => format!("SADD s{key} m{other} m{}", other + 1),
            8 => format!("SREM s{key} m{other}"),
            9 => format!("HINCRBY h{key} f{other} {number}"),
            10 => format!("HDEL h{key} f{other}"),
            11 => format!("SET k{key} v{number}"),
            12 => format!("DEL s{key} h{key} k{key} z{key} l{key} x{key}"),
            13 => format!("EXPIRE c{key} {}", 1_000_000 + number),
            14 => format!("PFADD k{key} e{other}"),
            15 => "FLUSHALL".to_owned(),
            17 => format!("ZADD z{key} {number} m{other} {key} m{key}"),
            18 => format!("ZADD z{key} GT {number} m{other}"),
            19 => format!("ZINCRBY z{key} {number} m{other}"),
            20 => format!("ZREM z{key} m{other} m{}", other + 1),
            21 => format!("SETBIT b{key} {} 0", 5 * other),
            22..=24 => format!("SETBIT b{key} {} 1", 5 * other),
            25 if other < 2 => format!("DEL b{key}"),
            25 => format!("{} b{key} text", if number > 0 { "SET" } else { "APPEND" }),
            26 => return self.settle(site),
            _ => format!("INCRBYFLOAT k{key} 0.{other}"),
        };
        let here = &mut self.sites[site];
        here.seen[site] += 1;
        let made = here.seen[site];
        if command.starts_with("INCRBY c") {
            self.history.increments.push((key, site, made, number));
        } else if command.starts_with("DEL c") {
            self.history.clears.push((key, site, made, here.seen));
        } else if command == "FLUSHALL" {
            self.history.clears.extend((0..2).map(|key| (key, site, made, here.seen)));
        }
        let reply = call(&mut here.store, &command);
        format!("s{site}: {command} -> {reply:?}")
    }

    /// Lets a site forget the dots of bits that all others have seen.
    fn settle(&mut self, site: usize) -> String {
        let others = (0..SITES).filter(|other| *other != site);
        let others: Vec<_> = others.map(|other| NodeName::new(&format!("s{other}"))).collect();
        self.sites[site].store.settle(&others);
        format!("s{site} settles")
    }

    /// Lets time pass at a site, or changes a key with expiries. Removals of expired values may come too early: the sites must
    /// converge all the same.
    fn expire(&mut self, site: usize) -> String {
        self.seal(site);
        let (key, part, number) = (self.rng.usize(..2), self.rng.u8(..3), self.rng.u64(1..9));
        let store = &mut self.sites[site].store;
        let now = store.now();
        let command = match self.rng.u8(..28) {
            24 => stream_command(&mut self.rng, &format!("e{key}")),
            25.. => stream_command(&mut self.rng, &format!("p{key}")),
            19 => list_command(&mut self.rng, &format!("e{key}")),
            20..=22 => list_command(&mut self.rng, &format!("p{key}")),
            23 => format!("PEXPIRE p{key} {}", 1000 * number),
            0..=3 => {
                store.set_time(now + 1000 * number);
                return format!("s{site}: {number} seconds pass");
            }
            4 => {
                let since = if self.rng.bool() { 0 } else { now.saturating_sub(5000 * number) };
                store.expire(since, now, &store.version(), 10);
                return format!("s{site}: removes what has expired since {since} at {now}");
            }
            5 | 6 => format!("SADD e{key} m{part} m{}", part + 1),
            7 => format!("INCRBY e{key} {number}"),
            8 => format!("HINCRBY e{key} f{part} {number}"),
            9 => format!("HSET f{key} f{part} {number}"),
            10 => format!("HINCRBY f{key} f{part} {number}"),
            11 => format!("PFADD f{key} m{number}"),
            12 => format!("SET e{key} {number}"),
            13 if part == 0 => format!("DEL e{key} f{key}"),
            16 => format!("ZADD e{key} {number} m{part}"),
            17 => format!("ZINCRBY e{key} {number} m{part}"),
            18 => format!("ZINCRBY f{key} {number} m{part}"),
            13 => format!("PERSIST e{key}"),
            _ if part == 0 => format!("PEXPIRE f{key} {}", 1000 * number),
            _ => format!("PEXPIRE e{key} {}", 1000 * number),
        };
        let reply = call(store, &command);
        format!("s{site} at {now}: {command} -> {reply:?}")
    }

    fn seal(&mut self, site: usize) {
        let here = &mut self.sites[site];
        for frame in here.store.take_frames() {
            here.log.push(frame.bytes);
            self.made[site].push(here.seen[site]);
        }
    }

    /// Delivers some of another site's frames in order. Some may arrive before frames that they depend on.
    fn deliver(&mut self, to: usize) -> String {
        let from = (to + self.rng.usize(1..SITES)) % SITES;
        self.seal(from);
        self.seal(to);
        let until = self.sites[from].log.len().min(self.sites[to].read[from] + self.rng.usize(1..4));
        let mut said = format!("s{to} reads s{from}:");
        for index in self.sites[to].read[from]..until {
            let frame = self.sites[from].log[index].clone();
            // Changes caused by the previous frame go into a frame of their own.
            self.seal(to);
            let receipt = self.sites[to].store.receive(&frame).unwrap();
            said.extend([" ", &index.to_string(), " ", &format!("{receipt:?}")]);
            if receipt == Receipt::Early {
                break;
            }
            self.sites[to].read[from] = index + 1;
            self.sites[to].seen[from] = self.made[from][index];
        }
        said
    }

    fn number_increments(&mut self) {
        // Frames of one round can cause further ones, in which sites drop increments that others have removed.
        for _ in 0..100 {
            for site in 0..SITES {
                self.seal(site);
            }
            let all = |site: &Site| (0..SITES).all(|from| site.read[from] == self.sites[from].log.len());
            if self.sites.iter().enumerate().all(|(at, site)| {
                (0..SITES)
                    .filter(|from| *from != at)
                    .all(|from| site.read[from] == self.sites[from].log.len())
            }) || self.sites.iter().all(all)
            {
                return;
            }
            for _ in 0..SITES * SITES {
                for to in 0..SITES {
                    self.deliver(to);
                }
            }
        }
        panic!("the sites do not come to rest");
    }

    fn check(&mut self) -> Result<(), String> {
        for (at, site) in self.sites.iter_mut().enumerate() {
            for key in 0..2 {
                let want = self.history.sum(key, &site.seen);
                let shown = match call(&mut site.store, &format!("GET c{key}")) {
                    Reply::Bulk(value) => String::from_utf8(value).unwrap().parse().unwrap(),
                    Reply::Null => 0,
                    other => return Err(format!("{other:?}")),
                };
                if want != shown {
                    return Err(format!("s{at} shows c{key} = {shown}, its history says {want}"));
                }
            }
        }
        Ok(())
    }
}

impl History {
    /// Returns the sum of the known increments that no known clearing command had seen.
    fn sum(&self, key: usize, known: &[usize; SITES]) -> i64 {
        let clears: Vec<_> =
            self.clears.iter().filter(|(at, site, made, _)| *at == key && *made <= known[*site]).collect();
        let alive = self.increments.iter().filter(|(at, site, made, _)| {
            *at == key && *made <= known[*site] && !clears.iter().any(|(_, _, _, seen)| *made <= seen[*site])
        });
        alive.map(|(_, _, _, increment)| increment).sum()
    }
}

#[test]
fn counters_show_what_their_history_says_and_sites_converge() {
    for seed in 0..1000 {
        let mut cluster = Cluster::new(seed);
        let mut story = Vec::new();
        for _ in 0..cluster.rng.usize(5..60) {
            story.push(cluster.step());
            let result = cluster.check();
            assert!(result.is_ok(), "seed {seed}: {}\n{}", result.unwrap_err(), story.join("\n"));
        }
        cluster.number_increments();
        let result = cluster.check();
        assert!(result.is_ok(), "seed {seed}: {}\n{}", result.unwrap_err(), story.join("\n"));
        let [a, b, c] = [0, 1, 2].map(|site| cluster.sites[site].store.dump());
        assert_eq!(a, b, "seed {seed}\n{}", story.join("\n"));
        assert_eq!(b, c, "seed {seed}\n{}", story.join("\n"));
    }
}

#[test]
fn a_snapshot_made_chunk_by_chunk_is_right_after_the_frames_since_its_head() {
    for seed in 0..300 {
        let mut cluster = Cluster::new(seed);
        (0..40).for_each(|_| _ = cluster.step());
        cluster.seal(0);
        // The frames that site 0 has applied, in the order of its log.
        let source = &cluster.sites[0].store;
        let (head, version) = (source.snapshot_head(), source.version());
        let me = id("copy", 1);
        let mut snapshot = Store::restore(me, 3, &head).unwrap();
        let mut next = Some(Cursor::default());
        while let Some(from) = next {
            let (chunk, after) = cluster.sites[0].store.snapshot_chunk(from, 1);
            snapshot.add_chunk(&chunk).unwrap();
            next = after;
            for _ in 0..4 {
                // Only site 0 makes changes and receives frames.
                let act = if cluster.rng.bool() { Cluster::operate } else { Cluster::deliver };
                act(&mut cluster, 0);
                cluster.seal(0);
            }
        }
        let mut log: Vec<_> = cluster.sites.iter().flat_map(|site| site.log.clone()).collect();
        // Both stores receive all frames repeatedly. Known frames are skipped, early ones wait, and some cause further
        // frames.
        while snapshot.version() != cluster.sites[0].store.version() || version == snapshot.version() {
            let source = &mut cluster.sites[0].store;
            let applied = |store: &mut Store| {
                log.iter().filter(|frame| store.receive(frame) == Ok(Receipt::Applied)).count()
            };
            let moved = applied(source) + applied(&mut snapshot);
            log.extend(source.take_frames().chain(snapshot.take_frames()).map(|frame| frame.bytes));
            if moved == 0 && snapshot.version() == source.version() {
                break;
            }
        }
        assert_eq!(snapshot.dump(), cluster.sites[0].store.dump(), "seed {seed}");
    }
}

#[test]
fn a_snapshot_of_large_keys_consists_of_small_chunks() {
    const CHUNK: usize = 10_000;
    let mut store = restart(&[], 1);
    store.write_format(FORMAT);
    for number in 0..2000 {
        let long = "x".repeat(number % 100);
        call(&mut store, &format!("HSET values {number} {long}"));
        call(&mut store, &format!("HINCRBY counters {long}{number} 1"));
        call(&mut store, &format!("SADD set {long}{number}"));
        call(&mut store, &format!("ZADD scores {number} {long}{number}"));
        call(&mut store, &format!("RPUSH list {long}{number}"));
        call(&mut store, &format!("XADD stream * field {long}{number}"));
    }
    _ = store.take_frames().count();
    // A chunk of a list or a stream can have 4 KB.
    assert!(store.chunks(CHUNK).all(|chunk| chunk.len() < CHUNK * 3 / 2));
    let snapshot = restored(&store, "s", 1);
    assert_eq!(snapshot.dump(), store.dump());
}

/// Starts a site again: a new incarnation, with the frames of the earlier ones.
fn restart(log: &[Vec<u8>], incarnation: u64) -> Store {
    let mut store = Store::new(id("s", incarnation), incarnation);
    for frame in log {
        assert_eq!(store.receive(frame), Ok(Receipt::Applied));
    }
    store
}

#[test]
fn a_clock_that_was_wrong_can_be_corrected() {
    let mut store = Store::new(id("s", 1), 7);
    for (clock, time) in
        [(1_000_000, 1_000_000), (999_000, 1_000_000), (9_000_000, 9_000_000), (1_001_000, 1_001_000)]
    {
        store.set_time(clock);
        assert_eq!(store.now(), time);
    }
}

#[test]
fn a_site_that_is_filled_keeps_its_own_clock() {
    let [mut ahead, mut old] = [1, 2].map(|incarnation| Store::new(id("s", incarnation), 7));
    ahead.set_time(1_030_000);
    old.set_time(1_000_000);
    let mut new = Store::restore(old.id(), 7, &ahead.snapshot_head()).unwrap();
    new.take_place_of(&mut old);
    assert_eq!(new.now(), 1_000_000);
}

#[test]
fn many_changes_of_one_command_become_several_frames() {
    let [mut store, mut other] = [1, 2].map(|incarnation| Store::new(id("s", incarnation), 7));
    let name = "x".repeat(MAX_FRAME / 10);
    (0..30).for_each(|key| _ = call(&mut store, &format!("SET {name}{key} v")));
    call(&mut store, "FLUSHALL");
    let frames: Vec<Frame> = store.take_frames().collect();
    assert!(frames.iter().all(|frame| frame.bytes.len() < 2 * MAX_FRAME), "{}", frames.len());
    for frame in &frames {
        assert_eq!(other.receive(&frame.bytes), Ok(Receipt::Applied));
    }
    assert_eq!((other.version(), other.len()), (store.version(), 0));
}

fn pair() -> [Store; 2] {
    ["paris", "tokyo"].map(|name| crate::testing::store(name, 1))
}
