use fastrand::Rng;

use crate::collections::{LARGE, MAX_PACKED_ENTRIES};
use crate::testing::{
    Cluster, apply, bulk, frames_of, id, pair, pass, restored, say, store, unlink_without_list,
};
use crate::{Cursor, Frame, Receipt, Reply, Store};

/// The commands for the entry `?` of a hash or a sorted set: an increment, a read, and other writes.
struct Commands(&'static str, &'static str, &'static [&'static str]);

const HASH: Commands = Commands(
    "HINCRBY k ? 3",
    "HGET k ?",
    &[
        "HINCRBY k ? -3",
        "HINCRBYFLOAT k ? 0.5",
        "HSET k ? 100",
        "HSET k ? 7 d 8",
        "HDEL k ?",
    ],
);

const SCORES: Commands = Commands(
    "ZINCRBY k 3 ?",
    "ZSCORE k ?",
    &[
        "ZINCRBY k -3 ?",
        "ZINCRBY k 0.5 ?",
        "ZADD k 100 ?",
        "ZREM k ?",
    ],
);

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

fn on(command: &str, name: &str) -> String {
    command.replace('?', name)
}

fn fill(store: &mut Store, command: &str, entries: usize) {
    for number in 0..entries {
        say(store, &on(command, &number.to_string()));
    }
}

/// The settings of all stores in a history.
#[derive(Clone, Copy, Debug)]
struct Options {
    lists_sums: bool,
    recent_bytes: usize,
}

/// A snapshot of the first site that is taken while the history continues.
struct RunningSnapshot {
    store: Store,
    next: Option<Cursor>,
    /// The length of the WAL at its head.
    frames: usize,
}

impl Cluster<Options> {
    fn configure(&mut self, now: u64) {
        for site in &mut self.sites {
            site.set_time(now);
            site.recent.set_max_bytes(self.model.recent_bytes);
        }
    }

    fn begin_snapshot(&mut self) -> RunningSnapshot {
        self.log(0);
        let next = id("oslo", self.sites[0].id().incarnation + 1);
        RunningSnapshot {
            store: Store::restore(next, 7, &self.sites[0].snapshot_head()).unwrap(),
            next: Some(Cursor::default()),
            frames: self.wals[0].len(),
        }
    }

    fn continue_snapshot(&self, snapshot: &mut RunningSnapshot) {
        if let Some(from) = snapshot.next {
            let chunk;
            (chunk, snapshot.next) = self.sites[0].snapshot_chunk(from, 300);
            snapshot.store.add_chunk(&chunk).unwrap();
        }
    }

    /// Restarts the first site from the snapshot and its WAL, which must need no search.
    fn recover(&mut self, mut snapshot: RunningSnapshot) {
        self.log(0);
        while snapshot.next.is_some() {
            self.continue_snapshot(&mut snapshot);
        }
        apply(&mut snapshot.store, &self.wals[0][snapshot.frames..]);
        self.sites[0] = snapshot.store;
    }
}

/// Returns a line with the values that a store shows.
fn read_all(store: &mut Store, read: &str) -> String {
    let value = |name| match say(store, &on(read, name)) {
        Reply::Bulk(text) => String::from_utf8(text).unwrap(),
        _ => "-".to_owned(),
    };
    ["0"]
        .into_iter()
        .chain(NAMES)
        .map(value)
        .collect::<Vec<_>>()
        .join(" ")
}

/// Runs a random history. Returns each step with the values that the sites then show, and the values of their merges.
fn history(seed: u64, options: Options) -> Vec<String> {
    let mut rng = Rng::with_seed(seed);
    let Commands(increment, read, others) = if rng.bool() { HASH } else { SCORES };
    let entries = [0, 2 * MAX_PACKED_ENTRIES][rng.usize(..2)];
    let expire = ["PEXPIRE k 300", "HPEXPIRE k 400 FIELDS 1 ?"][rng.usize(..2)];
    // A flush needs all recent frames, and ends a snapshot.
    let has_flushes = rng.bool() && options.recent_bytes == usize::MAX;
    let mut now = 1_000_000;
    let mut cluster = Cluster::of(&["oslo", "paris", "tokyo"], now, options);
    let mut snapshot = None;

    let mut lines = Vec::new();
    for step in 0..60 {
        now += 50;
        cluster.configure(now);
        let (at, other) = (rng.usize(..3), rng.usize(..3));
        let name = NAMES[rng.usize(..NAMES.len())];
        let write = others[rng.usize(..others.len())];
        let frames = [1, 3, usize::MAX, usize::MAX][rng.usize(..4)];
        let action = match rng.u8(..40) {
            _ if step % 20 == 0 => "fill",
            0..16 => increment,
            16..20 => write,
            20..25 => "UNLINK k",
            25 | 30 => expire,
            26 if has_flushes => "FLUSHALL",
            28 | 29 if !has_flushes => "snapshot",
            _ => "receive",
        };

        let site = &mut cluster.sites[at];
        match action {
            "fill" => fill(site, increment, entries),
            "UNLINK k" if !options.lists_sums => unlink_without_list(site, "k"),
            "snapshot" => match snapshot.take() {
                Some(snapshot) => cluster.recover(snapshot),
                None => snapshot = Some(cluster.begin_snapshot()),
            },
            "receive" => cluster.pass(other, at, frames),
            command => drop(say(site, &on(command, name))),
        }

        cluster.log(at);
        if let Some(snapshot) = &mut snapshot {
            cluster.continue_snapshot(snapshot);
        }
        cluster.configure(now);
        let values: Vec<_> = cluster
            .sites
            .iter_mut()
            .map(|it| read_all(it, read))
            .collect();
        lines.push(format!("{at} ({other}): {}: {values:?}", on(action, name)));
    }

    for (first, second) in [(0, 1), (1, 2), (2, 0)] {
        let mut merged = restored(&cluster.sites[first], "copy", 1);
        merged.merge(cluster.sites[second].snapshot()).unwrap();
        merged.set_time(now);
        lines.push(format!(
            "{first} and {second}: {}",
            read_all(&mut merged, read)
        ));
    }

    cluster.heal();
    lines.push(format!("all: {}", read_all(&mut cluster.sites[0], read)));
    let dumps: Vec<_> = cluster.sites.iter().map(Store::dump).collect();
    for dump in &dumps {
        assert_eq!(
            *dump, dumps[0],
            "seed {seed}, {options:?}, after {lines:#?}"
        );
    }
    lines
}

#[test]
#[ignore = "slow: many seeds"]
fn an_unlink_without_a_list_reads_like_one_with_a_list() {
    let seeds = std::env::var("QUIPU_SEEDS").map_or(100, |it| it.parse().unwrap());
    for seed in 0..seeds {
        let recent_bytes = [0, 200, usize::MAX][Rng::with_seed(!seed).usize(..3)];
        let [listed, unlisted] = [true, false].map(|lists_sums| {
            let options = Options {
                lists_sums,
                recent_bytes,
            };
            history(seed, options)
        });

        for (step, (expected, line)) in listed.iter().zip(&unlisted).enumerate() {
            let before = &listed[..step];
            assert_eq!(line, expected, "seed {seed}, after {before:#?}");
        }
    }
}

/// Returns two sites that have incremented all entries, and the frame in which the first then unlinks the key.
fn unlinked(increment: &str, entries: usize) -> ([Store; 2], Frame) {
    let [mut paris, mut tokyo] = pair();
    fill(&mut tokyo, increment, entries);
    pass(&mut tokyo, &mut paris);
    fill(&mut paris, increment, entries);
    pass(&mut paris, &mut tokyo);

    unlink_without_list(&mut paris, "k");
    say(&mut paris, "INCR removals");
    let removal = frames_of(&mut paris).remove(0);
    assert!(removal.bytes.len() < 100);
    ([paris, tokyo], removal)
}

#[test]
fn an_unlink_waits_only_for_a_forgotten_increment_of_a_counter_that_it_had_seen() {
    for Commands(increment, read, _) in [HASH, SCORES] {
        for (name, receipt) in [("new", Receipt::Applied), ("7", Receipt::Forgotten)] {
            let ([_, mut tokyo], removal) = unlinked(increment, 200);
            tokyo.recent.set_max_bytes(0);
            let wal = [0, 1].map(|_| {
                say(&mut tokyo, &on(increment, name));
                frames_of(&mut tokyo).remove(0)
            });
            assert_eq!(tokyo.receive(&removal.bytes), Ok(receipt));

            // The search that lacks the first frame must not take the second for it.
            for frames in [&wal[1..], &wal[..]] {
                let Some(mut search) = tokyo.begin_unlink_search(&removal) else {
                    break;
                };
                for frame in frames {
                    search.add(frame, &tokyo);
                }
                let completed = tokyo.end_unlink_search(&removal, search).unwrap();

                let is_applied = tokyo.receive(&completed.bytes) == Ok(Receipt::Applied);
                assert_eq!(is_applied, frames.len() == wal.len());
            }
            assert_eq!(say(&mut tokyo, &on(read, name)), bulk("6"));
            assert_eq!(say(&mut tokyo, &on(read, "8")), Reply::Null);
            assert_eq!(say(&mut tokyo, "GET removals"), bulk("1"));
        }
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_snapshot_has_all_tombstones_of_a_map_that_is_unlinked_meanwhile() {
    for Commands(increment, read, _) in [HASH, SCORES] {
        let ([mut paris, mut tokyo], removal) = unlinked(increment, 5 * LARGE);
        let mut oslo = restored(&tokyo, "oslo", 1);
        fill(&mut tokyo, increment, 5 * LARGE);
        frames_of(&mut tokyo);

        let mut copy = Store::restore(id("copy", 1), 7, &oslo.snapshot_head()).unwrap();
        let mut next = Some(Cursor::default());
        while let Some(from) = next {
            let chunk;
            (chunk, next) = oslo.snapshot_chunk(from, 1000);
            copy.add_chunk(&chunk).unwrap();
            oslo.receive(&removal.bytes).unwrap();
        }
        apply(&mut copy, &[removal]);

        for store in [&mut paris, &mut oslo, &mut copy] {
            store.merge(tokyo.snapshot()).unwrap();
            for number in 0..5 * LARGE {
                assert_eq!(say(store, &on(read, &number.to_string())), bulk("3"));
            }
        }
    }
}

#[test]
fn an_unlink_can_precede_the_frame_of_a_concurrent_increment_that_a_snapshot_has_brought() {
    for Commands(increment, read, _) in [HASH, SCORES] {
        let ([_, mut tokyo], removal) = unlinked(increment, 200);
        let mut copy = Store::restore(id("copy", 1), 7, &tokyo.snapshot_head()).unwrap();
        say(&mut tokyo, &on(increment, "7"));
        let concurrent = frames_of(&mut tokyo);
        for chunk in tokyo.chunks(1000) {
            copy.add_chunk(&chunk).unwrap();
        }

        // With a forgotten frame of a third site, the removal scans the key.
        let mut oslo = store("oslo", 1);
        say(&mut oslo, "INCR other");
        pass(&mut oslo, &mut copy);
        copy.recent.set_max_bytes(0);

        apply(&mut copy, &[removal]);
        apply(&mut copy, &concurrent);
        assert_eq!(say(&mut copy, &on(read, "7")), bulk("3"));
    }
}
