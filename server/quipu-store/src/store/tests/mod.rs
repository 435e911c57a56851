//! Random executions of three sites. Equal versions mean equal content, and counters match their history.

mod bits;
mod clocks;
mod databases;
mod edits;
mod events;
mod expiry;
mod flushes;
mod homes;
mod ids;
mod merges;
mod restarts;

use quipu_crdt::NodeName;

use super::*;
use crate::testing::{
    apply, bulk, frames_of, id, ok, pair, pass, restored, say, say_all, store, store_at,
};
use crate::{Cursor, FORMAT, Frame, Reply};

const SITES: usize = 3;

/// The history of counters, for the specification: increments, and commands that clear them.
#[derive(Default)]
struct CounterHistory {
    increments: Vec<Increment>,
    clears: Vec<Clear>,
}

/// An `INCRBY` of a counter.
struct Increment {
    key: usize,
    site: usize,
    /// The number of the operation among those of its site.
    sequence: usize,
    by: i64,
}

/// A `DEL` or `FLUSHALL` of a counter.
struct Clear {
    key: usize,
    site: usize,
    /// The number of the operation among those of its site.
    sequence: usize,
    /// The number of operations of each site that the author had seen.
    seen: [usize; SITES],
}

/// The state of a random execution.
struct Execution {
    history: CounterHistory,
    /// `seen[to][from]` is the number of operations of the site `from` that the site `to` has applied.
    seen: [[usize; SITES]; SITES],
    /// For each site, the number of its operations when it had written each number of frames.
    operations: [Vec<usize>; SITES],
    rng: fastrand::Rng,
    /// True if the sites use expiries that pass.
    has_expiries: bool,
}

type Cluster = crate::testing::Cluster<Execution>;

/// Returns a random command on a list. Some have errors as replies.
fn list_command(rng: &mut fastrand::Rng, key: &str) -> String {
    let [value, other] = [rng.u8(..4), rng.u8(..4)];
    let index = rng.i8(-2..3);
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
    let [id, other] = [rng.u8(1..6), rng.u8(1..6)];
    match rng.u8(..16) {
        0 | 1 => format!("XADD {key} * f {id}"),
        2 => format!("XADD {key} {id}-{other} f {id} g {other}"),
        3 => format!("XADD {key} MAXLEN 2 {id}-* f {other}"),
        4 => format!("XDEL {key} {id}-{other} {other}-{id}"),
        5 => format!("XTRIM {key} MINID {id}"),
        6 => format!("XTRIM {key} MAXLEN {id}"),
        8 => format!("XGROUP CREATE {key} g {id}"),
        9 => format!("XGROUP SETID {key} g {id}-{other}"),
        10 => format!("XGROUP DESTROY {key} g"),
        11 => format!("XREADGROUP GROUP g c{id} COUNT 2 STREAMS {key} >"),
        12 => format!("XREADGROUP GROUP g c{id} STREAMS {key} {other}"),
        13 => format!("XACK {key} g {id}-{other} {other}-{id}"),
        14 => format!("XAUTOCLAIM {key} g c{id} 0 {other} COUNT 1"),
        15 => format!("XGROUP DELCONSUMER {key} g c{id}"),
        _ => format!("XSETID {key} {}-{other}", 10 * id),
    }
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let execution = Execution {
            history: CounterHistory::default(),
            seen: Default::default(),
            operations: Default::default(),
            rng: fastrand::Rng::with_seed(seed),
            has_expiries: !seed.is_multiple_of(2),
        };
        let mut cluster = Self::of(&["s0", "s1", "s2"], 10_000, execution);
        for site in &mut cluster.sites {
            *site = Store::new(id(site.id().node.as_str(), seed), seed);
            site.upgrade_format(FORMAT);
            site.set_time(10_000);
        }
        cluster
    }

    /// Logs a site's new frames, and records the operations that they complete.
    fn collect_frames(&mut self, site: usize) {
        self.log(site);
        let count = self.own_frames(site, site);
        self.model.operations[site].resize(count, self.model.seen[site][site]);
    }

    /// Returns the number of frames that the site `at` has from the site `of`.
    fn own_frames(&self, at: usize, of: usize) -> usize {
        let author = self.sites[of].id();
        self.wals[at]
            .iter()
            .filter(|frame| frame.incarnation == author)
            .count()
    }

    /// Delivers some of another site's frames in order. Some may arrive before frames that they depend on.
    fn deliver(&mut self, to: usize) -> String {
        let from = (to + self.model.rng.usize(1..SITES)) % SITES;
        self.collect_frames(from);
        self.collect_frames(to);
        let max = self.model.rng.usize(1..4);
        let count = (0..max).map_while(|_| self.pass_own(from, to)).count();
        self.collect_frames(to);

        if let Some(last) = self.own_frames(to, from).checked_sub(1) {
            self.model.seen[to][from] = self.model.operations[from][last];
        }
        format!("s{to} reads {count} frames of s{from}")
    }

    /// Delivers all frames, so that every site has seen all operations.
    fn deliver_all(&mut self) {
        self.heal();
        self.model.seen = [std::array::from_fn(|site| self.model.seen[site][site]); SITES];
    }

    fn step(&mut self) -> String {
        let site = self.model.rng.usize(..SITES);
        if self.model.rng.u8(..10) < 4 {
            self.deliver(site)
        } else {
            self.operate(site)
        }
    }

    /// Runs a random command at a site, records it in the history of counters, and returns a line for the trace. Some
    /// calls let time pass, remove expired values or update the stable changes instead.
    fn operate(&mut self, site: usize) -> String {
        if self.model.has_expiries && self.model.rng.bool() {
            return self.operate_with_expiries(site);
        }
        let key = self.model.rng.usize(..2);
        let other = self.model.rng.u8(..4);
        let number = self.model.rng.i64(-5..9);
        let command = match self.model.rng.u8(..41) {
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
            26 => return self.update_stable(site),
            27..=30 => list_command(&mut self.model.rng, &format!("l{key}")),
            31..=34 => stream_command(&mut self.model.rng, &format!("x{key}")),
            35.. => ids::command(&mut self.model.rng, &format!("i{key}")),
            _ => format!("INCRBYFLOAT k{key} 0.{other}"),
        };

        self.model.seen[site][site] += 1;
        let seen = self.model.seen[site];
        let sequence = seen[site];
        let clear = |key| Clear {
            key,
            site,
            sequence,
            seen,
        };
        if command.starts_with("INCRBY c") {
            self.model.history.increments.push(Increment {
                key,
                site,
                sequence,
                by: number,
            });
        } else if command.starts_with("DEL c") {
            self.model.history.clears.push(clear(key));
        } else if command == "FLUSHALL" {
            self.model.history.clears.extend((0..2).map(clear));
        }
        let reply = say(&mut self.sites[site], &command);
        format!("s{site}: {command} -> {reply:?}")
    }

    /// Lets a site recompute which changes are causally stable, so that it can drop their dots.
    fn update_stable(&mut self, site: usize) -> String {
        let others = self.others(site);
        self.sites[site].update_stable(&others);
        format!("s{site} updates its stable changes")
    }

    /// Lets time pass at a site, or changes a key with expiries. Removals of expired values may come too
    /// early: the sites must converge all the same.
    fn operate_with_expiries(&mut self, site: usize) -> String {
        self.collect_frames(site);
        let key = self.model.rng.usize(..2);
        let part = self.model.rng.u8(..3);
        let number = self.model.rng.u64(1..9);
        let store = &mut self.sites[site];
        let now = store.now();
        let command = match self.model.rng.u8(..36) {
            0..=3 => {
                store.set_time(now + 1000 * number);
                return format!("s{site}: {number} seconds pass");
            }
            4 => {
                let since = if self.model.rng.bool() {
                    0
                } else {
                    now.saturating_sub(5000 * number)
                };
                store.remove_expired(since, now, &store.version(), 10);
                return format!("s{site}: removes what has expired since {since} at {now}");
            }
            5 | 6 => format!("SADD e{key} m{part} m{}", part + 1),
            7 => format!("INCRBY e{key} {number}"),
            8 => format!("HINCRBY e{key} f{part} {number}"),
            9 if number > 4 => format!("HSET f{key} f{part} {number}"),
            9 => format!("HSET f{key} f0 {number} f{part} -{number}"),
            10 => format!("HINCRBY f{key} f{part} {number}"),
            11 => format!("PFADD f{key} m{number}"),
            12 if part == 0 => format!("APPEND e{key} {number}"),
            12 => format!("SET e{key} {number}"),
            13 if part == 0 => format!("DEL e{key} f{key}"),
            13 => format!("PERSIST e{key}"),
            16 => format!("ZADD e{key} {number} m{part}"),
            17 => format!("ZINCRBY e{key} {number} m{part}"),
            18 => format!("ZINCRBY f{key} {number} m{part}"),
            19 => list_command(&mut self.model.rng, &format!("e{key}")),
            20..=22 => list_command(&mut self.model.rng, &format!("p{key}")),
            23 => format!("PEXPIRE p{key} {}", 1000 * number),
            24 => stream_command(&mut self.model.rng, &format!("e{key}")),
            25..28 => stream_command(&mut self.model.rng, &format!("p{key}")),
            28..=30 => format!("HPEXPIRE f{key} {} FIELDS 2 f{part} f0", 1000 * number),
            31 => format!(
                "HSETEX f{key} PX {} FIELDS 1 f{part} {number}",
                1000 * number
            ),
            32 => format!("HSETEX f{key} KEEPTTL FIELDS 1 f{part} {number}"),
            33 => format!("HPERSIST f{key} FIELDS 1 f{part}"),
            34 => format!("HDEL f{key} f{part}"),
            35 => format!("HINCRBY f{key} f0 {number}"),
            _ if part == 0 => format!("PEXPIRE f{key} {}", 1000 * number),
            _ => format!("PEXPIRE e{key} {}", 1000 * number),
        };
        let reply = say(store, &command);
        format!("s{site} at {now}: {command} -> {reply:?}")
    }

    /// Checks that the counters at every site have the values that the history specifies.
    fn check(&mut self, seed: u64, trace: &[String]) {
        for (at, site) in self.sites.iter_mut().enumerate() {
            for key in 0..2 {
                let shown = match say(site, &format!("GET c{key}")) {
                    Reply::Null => bulk("0"),
                    reply => reply,
                };
                let sum = self
                    .model
                    .history
                    .sum(key, &self.model.seen[at])
                    .to_string();
                assert_eq!(
                    shown,
                    bulk(&sum),
                    "seed {seed}: c{key} at s{at}\n{}",
                    trace.join("\n")
                );
            }
        }
    }
}

impl CounterHistory {
    /// Returns the sum of the known increments that no known clearing command had seen.
    fn sum(&self, key: usize, known: &[usize; SITES]) -> i64 {
        let clears: Vec<_> = self
            .clears
            .iter()
            .filter(|clear| clear.key == key && clear.sequence <= known[clear.site])
            .collect();
        let alive = self.increments.iter().filter(|increment| {
            let is_cleared = clears
                .iter()
                .any(|clear| increment.sequence <= clear.seen[increment.site]);
            increment.key == key && increment.sequence <= known[increment.site] && !is_cleared
        });
        alive.map(|increment| increment.by).sum()
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn counters_show_what_their_history_says_and_sites_converge() {
    for seed in 0..1000 {
        let mut cluster = Cluster::new(seed);
        let mut trace = Vec::new();
        for _ in 0..cluster.model.rng.usize(5..60) {
            trace.push(cluster.step());
            cluster.check(seed, &trace);
        }
        cluster.deliver_all();
        cluster.check(seed, &trace);
        let [a, b, c] = [0, 1, 2].map(|site| cluster.sites[site].dump());
        assert_eq!(a, b, "seed {seed}\n{}", trace.join("\n"));
        assert_eq!(b, c, "seed {seed}\n{}", trace.join("\n"));
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_snapshot_made_chunk_by_chunk_is_right_after_the_frames_since_its_head() {
    for seed in 0..300 {
        let mut cluster = Cluster::new(seed);
        (0..40).for_each(|_| _ = cluster.step());
        cluster.collect_frames(0);
        let mut snapshot =
            Store::restore(id("copy", 1), 3, &cluster.sites[0].snapshot_head()).unwrap();

        let mut next = Some(Cursor::default());
        while let Some(from) = next {
            let (chunk, after) = cluster.sites[0].snapshot_chunk(from, 1);
            snapshot.add_chunk(&chunk).unwrap();
            next = after;
            for _ in 0..4 {
                // Only site 0 makes changes and receives frames.
                let act = if cluster.model.rng.bool() {
                    Cluster::operate
                } else {
                    Cluster::deliver
                };
                act(&mut cluster, 0);
                cluster.collect_frames(0);
            }
        }

        let mut frames = cluster.frames();
        // Both get all frames repeatedly: known ones are skipped, early ones wait, and some cause more.
        loop {
            let source = &mut cluster.sites[0];
            let applied = apply_possible(source, &frames) + apply_possible(&mut snapshot, &frames);
            let before = frames.len();
            frames.extend(source.take_frames().chain(snapshot.take_frames()));
            if applied == 0 && frames.len() == before {
                break;
            }
        }

        assert_eq!(
            snapshot.version(),
            cluster.sites[0].version(),
            "seed {seed}"
        );
        assert_eq!(snapshot.dump(), cluster.sites[0].dump(), "seed {seed}");
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_snapshot_of_large_keys_consists_of_small_chunks() {
    const CHUNK: usize = 10_000;
    let mut store = store("s", 1);
    for number in 0..2000 {
        let long = "x".repeat(number % 100);
        say(&mut store, &format!("HSET values {number} {long}"));
        say(&mut store, &format!("HINCRBY counters {long}{number} 1"));
        say(&mut store, &format!("SADD set {long}{number}"));
        say(&mut store, &format!("ZADD scores {number} {long}{number}"));
        say(&mut store, &format!("RPUSH list {long}{number}"));
        say(&mut store, &format!("XADD stream * field {long}{number}"));
    }
    _ = store.take_frames().count();
    // A chunk of a list or a stream can have 4 KB.
    assert!(store.chunks(CHUNK).all(|chunk| chunk.len() < CHUNK * 3 / 2));
    assert_eq!(restored(&store, "s", 1).dump(), store.dump());
}

/// Offers frames to a store, and returns how many of them it has applied.
fn apply_possible(store: &mut Store, frames: &[Frame]) -> usize {
    frames
        .iter()
        .filter(|frame| store.receive(&frame.bytes) == Ok(Receipt::Applied))
        .count()
}

/// Starts a site again: a new incarnation, with the frames of the earlier ones.
fn restart(site: &str, incarnation: u64, frames: &[Frame]) -> Store {
    let mut store = Store::new(id(site, incarnation), 7);
    apply(&mut store, frames);
    store
}

#[test]
fn a_clock_that_was_wrong_can_be_corrected() {
    let mut store = store("s", 1);
    for (clock, time) in [
        (1_000_000, 1_000_000),
        (999_000, 1_000_000),
        (9_000_000, 9_000_000),
        (1_001_000, 1_001_000),
    ] {
        store.set_time(clock);
        assert_eq!(store.now(), time);
    }
}

#[test]
fn a_site_restored_from_a_snapshot_keeps_its_own_clock() {
    let [mut ahead, mut old] = [1, 2].map(|incarnation| Store::new(id("s", incarnation), 7));
    ahead.set_time(1_030_000);
    old.set_time(1_000_000);
    let mut new = Store::restore(old.id(), 7, &ahead.snapshot_head()).unwrap();
    new.take_over_from(&mut old);
    assert_eq!(new.now(), 1_000_000);
}

#[test]
fn a_site_restored_from_a_snapshot_keeps_its_settings_and_scripts() {
    let [paris, mut old] = pair();
    old.set_stream_node(7);
    old.keys.set_lfu_settings([3, 4]);
    let hash = crate::Script::load(&mut old, b"return 1").unwrap();

    let mut new = restored(&paris, "tokyo", 2);
    new.take_over_from(&mut old);
    assert_eq!(new.stream_node(), 7);
    assert_eq!(new.keys.lfu_settings(), [3, 4]);
    assert_eq!(new.scripts.text(&hash), Some(&b"return 1"[..]));
}

#[test]
#[ignore = "slow: large data"]
fn many_changes_of_one_command_stay_in_one_frame() {
    let [mut store, mut other] = [1, 2].map(|incarnation| Store::new(id("s", incarnation), 7));
    let name = "x".repeat(2 << 20);
    (0..30).for_each(|key| _ = say(&mut store, &format!("SET {name}{key} v")));
    apply(&mut other, &frames_of(&mut store));

    // The flush must delete each key with a change of its own.
    store.recent.allow_flush(false);
    say(&mut store, "FLUSHALL");
    let frames = frames_of(&mut store);
    assert_eq!(frames.len(), 1);
    apply(&mut other, &frames);
    assert_eq!((other.version(), other.len()), (store.version(), 0));
}

#[test]
fn each_key_of_a_mass_expiry_counts_once_although_it_is_replaced_or_removed_at_once() {
    let mut paris = store("paris", 1);
    paris.set_time(10_000);
    for key in 0..3000 {
        say(&mut paris, &format!("SET {key} v PX 100"));
    }
    say_all(&mut paris, "SET deleted v PX 100; DEL deleted");
    paris.take_frames().for_each(drop);

    paris.set_time(20_000);
    assert!(paris.keys.expired_count() < 2998, "the count lags");
    say_all(&mut paris, "SET 0 new; SET 2998 new; SADD 2999 new");
    paris.remove_expired(0, 20_000, &paris.version(), 5000);
    paris.keys.count_hidden(usize::MAX);

    assert_eq!(paris.keys.expired_count(), 3000);
}

#[test]
fn a_feature_of_a_newer_format_is_refused_until_all_sites_have_it() {
    let mut store = store("s", 1);
    let refusal = store.require(FORMAT + 1, "teleports").unwrap_err();
    assert_eq!(
        refusal.as_str(),
        "ERR some sites of the cluster run an older Quipu, which has no teleports"
    );
    store.upgrade_format(FORMAT + 1);
    assert!(store.require(FORMAT + 1, "teleports").is_ok());
}
