//! Streams at several sites: readers and groups get every entry once, across restarts and moves of the home. Only
//! after a forced move may a group get an entry twice.

use std::collections::BTreeSet;

use quipu_crdt::ReplicaId;

use super::exchange;
use crate::testing::{pass, say, store};
use crate::{Cursor, Database, Receipt, Replies, Reply, Store};

fn parts(reply: Reply) -> Vec<Reply> {
    if let Reply::Array(parts) = reply {
        parts
    } else {
        Vec::new()
    }
}

/// Returns the ids in a list of entries.
fn ids(entries: Reply) -> Vec<String> {
    let id = |entry| match parts(entry).swap_remove(0) {
        Reply::Bulk(id) => String::from_utf8(id).unwrap(),
        other => panic!("{other:?} is not an id"),
    };
    parts(entries).into_iter().map(id).collect()
}

/// Reads what arrived after an id.
fn read(store: &mut Store, after: &str, count: usize) -> Vec<String> {
    ids_read(say(
        store,
        &format!("XREAD COUNT {count} STREAMS x {after}"),
    ))
}

/// Returns the ids in a reply of `XREAD` or `XREADGROUP`.
fn ids_read(streams: Reply) -> Vec<String> {
    parts(streams)
        .into_iter()
        .flat_map(|stream| ids(parts(stream).swap_remove(1)))
        .collect()
}

struct Site {
    store: Store,
    /// The frames in the order in which they were applied.
    log: Vec<Vec<u8>>,
    /// The number of frames of each site that this one has applied.
    received: [usize; 3],
    /// The ids that a reader at this site has read.
    read: Vec<String>,
    /// A snapshot in progress: its head and chunks so far, the length of the log at its start, and the cursor of
    /// its next chunk, which is `None` once it is complete.
    snapshot: Option<(Vec<Vec<u8>>, usize, Option<Cursor>)>,
    incarnations: u64,
}

impl Site {
    /// Lets the reader continue after its last id.
    fn read(&mut self, count: usize) {
        let last = self.read.last().map_or("0", String::as_str);
        self.read.extend(read(&mut self.store, last, count));
    }
}

struct Cluster {
    sites: Vec<Site>,
    /// The frames that each site has made.
    made: [Vec<Vec<u8>>; 3],
    /// The site that delivers entries to the consumers of the group.
    home: usize,
    /// The ids that the homes have delivered.
    delivered: Vec<String>,
    /// True if the home ever moved before the new one had all frames of the old one.
    is_forced: bool,
    rng: fastrand::Rng,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let site = |name| Site {
            store: store(name, 1),
            log: Vec::new(),
            received: [0; 3],
            read: Vec::new(),
            snapshot: None,
            incarnations: 1,
        };
        let mut cluster = Self {
            sites: ["a", "b", "c"].map(site).into(),
            made: Default::default(),
            home: 0,
            delivered: Vec::new(),
            is_forced: false,
            rng: fastrand::Rng::with_seed(seed),
        };
        let start = if seed.is_multiple_of(2) { "0" } else { "$" };
        say(
            &mut cluster.sites[0].store,
            &format!("XGROUP CREATE x g {start} MKSTREAM"),
        );
        cluster.receive_all();
        cluster
    }

    fn receive_all(&mut self) {
        while (0..9).any(|pair| self.receive(pair / 3, pair % 3)) {}
    }

    /// Delivers entries to a consumer at the home.
    fn deliver(&mut self, count: usize) {
        let store = &mut self.sites[self.home].store;
        let reply = say(
            store,
            &format!("XREADGROUP GROUP g c{count} COUNT {count} STREAMS x >"),
        );
        self.delivered.extend(ids_read(reply));
    }

    /// Makes `to` the home if it can catch up with the old one, or regardless of that if `is_forced`.
    fn move_home(&mut self, to: usize, is_forced: bool) {
        // A move is a change of the old home, so it arrives after everything that this one knew.
        say(&mut self.sites[self.home].store, "INCR moves");
        while !is_forced && self.receive(to, self.home) {}
        self.seal(self.home);
        let has_all =
            self.home == to || self.sites[to].received[self.home] == self.made[self.home].len();
        if has_all || is_forced {
            self.is_forced |= !has_all;
            self.home = to;
        }
    }

    /// Acknowledges a pending entry. At the home, it may claim entries or delete a consumer instead.
    fn settle_pending(&mut self, at: usize) {
        let store = &mut self.sites[at].store;
        let Some(id) = ids(say(store, "XPENDING x g - + 3")).pop() else {
            return;
        };
        let command = match self.rng.u8(..4) {
            0 if at == self.home => format!("XCLAIM x g other 0 {id}"),
            1 if at == self.home => "XAUTOCLAIM x g c1 0 0 COUNT 2".to_owned(),
            2 if at == self.home => "XGROUP DELCONSUMER x g c1".to_owned(),
            _ => format!("XACK x g {id}"),
        };
        say(store, &command);
    }

    /// Moves a site's new frames into its log.
    fn seal(&mut self, at: usize) {
        let site = &mut self.sites[at];
        for frame in site.store.take_frames() {
            self.made[at].push(frame.bytes.to_vec());
            site.log.push(frame.bytes.into_vec());
        }
    }

    /// Passes the next frame of `from` to `at`. Returns true if there was one that could be applied.
    fn receive(&mut self, at: usize, from: usize) -> bool {
        self.seal(from);
        self.seal(at);
        if at == from {
            return false;
        }

        let site = &mut self.sites[at];
        let Some(frame) = self.made[from].get(site.received[from]) else {
            return false;
        };
        if site.store.receive(frame).unwrap() == Receipt::Early {
            return false;
        }
        site.log.push(frame.clone());
        site.received[from] += 1;
        true
    }

    /// Makes the next chunk of a snapshot.
    fn snapshot(&mut self, at: usize) {
        self.seal(at);
        let site = &mut self.sites[at];
        let (snapshot, _, next) = site.snapshot.get_or_insert_with(|| {
            (
                vec![site.store.snapshot_head()],
                site.log.len(),
                Some(Cursor::default()),
            )
        });
        if let Some(from) = *next {
            let (chunk, after) = site.store.snapshot_chunk(from, 1);
            snapshot.push(chunk.into_vec());
            *next = after;
        }
    }

    /// Restarts a site from its snapshot and the log after the snapshot's head. If the snapshot is incomplete, only
    /// discards it.
    fn restart(&mut self, at: usize) {
        self.seal(at);
        let site = &mut self.sites[at];
        let Some((snapshot, begin, None)) = site.snapshot.take() else {
            return;
        };

        site.incarnations += 1;
        let me = ReplicaId::new(site.store.id().node, site.incarnations);
        let mut new = Store::restore(me, 7, &snapshot[0]).unwrap();
        for chunk in &snapshot[1..] {
            new.add_chunk(chunk).unwrap();
        }
        for frame in &site.log[begin..] {
            assert_eq!(new.receive(frame), Ok(Receipt::Applied));
        }

        assert_eq!(new.dump(), site.store.dump());
        assert_eq!(
            read(&mut new, "0", 1000),
            read(&mut site.store, "0", 1000),
            "the order of arrival"
        );
        new.set_time(site.store.now());
        site.store = new;
    }

    fn step(&mut self) {
        let at = self.rng.usize(..3);
        let count = self.rng.usize(1..4);
        let time = 1_000_000 + self.rng.u64(..50);
        match self.rng.u8(..17) {
            12 | 13 => self.deliver(count),
            14 | 15 => self.settle_pending(at),
            16 => {
                let is_forced = self.rng.u8(..4) == 0;
                self.move_home(at, is_forced);
            }
            0..=3 => _ = self.receive(at, count - 1),
            4..=6 => {
                let store = &mut self.sites[at].store;
                store.set_time(store.now().max(time));
                say(store, &format!("XADD x * field {time}"));
                say(store, "INCR n");
            }
            7 | 8 => self.sites[at].read(count),
            9 | 10 => self.snapshot(at),
            _ => self.restart(at),
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn readers_and_groups_miss_nothing_and_repeat_nothing() {
    for seed in 0..200 {
        let mut cluster = Cluster::new(seed);
        let steps = if seed % 40 == 0 { 3000 } else { 100 };
        for _ in 0..steps {
            cluster.step();
        }
        cluster.receive_all();
        cluster.deliver(10_000);
        cluster.receive_all();

        let all = ids(say(&mut cluster.sites[0].store, "XRANGE x - +"));
        for site in &mut cluster.sites {
            site.read(10_000);
            assert_eq!(
                ids(say(&mut site.store, "XRANGE x - +")),
                all,
                "seed {seed}"
            );
            let read: BTreeSet<_> = site.read.iter().collect();
            assert_eq!(
                (read.len(), site.read.len()),
                (all.len(), all.len()),
                "seed {seed}"
            );
        }

        let dumps = [0, 1, 2].map(|at| cluster.sites[at].store.dump());
        assert!(
            dumps[0] == dumps[1] && dumps[1] == dumps[2],
            "seed {seed}: {dumps:#?}"
        );

        let delivered: BTreeSet<_> = cluster.delivered.iter().cloned().collect();
        assert_eq!(
            delivered,
            all.iter().cloned().collect(),
            "seed {seed}: the group gets every entry"
        );
        let is_delivered_once = delivered.len() == cluster.delivered.len();
        assert!(
            cluster.is_forced || is_delivered_once,
            "seed {seed}: an entry was given twice"
        );
    }
}

#[test]
#[ignore = "slow: many corrupt inputs"]
fn corrupt_snapshots_do_no_harm() {
    let mut store = store("paris", 1);
    for number in 0..200 {
        store.set_time(1_000_000 + number);
        say(
            &mut store,
            &format!("XADD x {}-* f{} {number}", number / 3, number % 5),
        );
        if number == 100 {
            say(&mut store, "XGROUP CREATE x g 10");
        }
        say(&mut store, "XREADGROUP GROUP g c COUNT 1 STREAMS x >");
    }
    store.take_frames().for_each(drop);

    let head = store.snapshot_head();
    let (chunk, _) = store.snapshot_chunk(Cursor::default(), 1 << 20);
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..300 {
        let mut corrupt = chunk.to_vec();
        for _ in 0..rng.usize(1..4) {
            let at = rng.usize(..corrupt.len());
            corrupt[at] = rng.u8(..);
        }
        let mut snapshot = Store::restore(store.id(), 7, &head).unwrap();
        if snapshot.add_chunk(&corrupt).is_ok() {
            for line in [
                "XRANGE x - +",
                "XREAD STREAMS x 0",
                "XREADGROUP GROUP g c STREAMS x >",
                "XPENDING x g - + 10",
                "XTRIM x MAXLEN 10",
                "XADD x * f v",
                "COPY x y",
                "DEL x",
            ] {
                say(&mut snapshot, line);
            }
        }
    }
}

#[test]
fn a_watched_stream_changes_with_its_entries() {
    let mut store = store("paris", 1);
    say(&mut store, "XADD x 1-1 f v");
    let before = crate::digest(&mut store, b"x");
    say(&mut store, "XADD x 1-2 f v");
    assert_ne!(crate::digest(&mut store, b"x"), before);
    say(&mut store, "XDEL x 1-2");
    assert_eq!(crate::digest(&mut store, b"x"), before);
}

#[test]
fn a_waiting_reader_begins_after_what_is_there() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store(name, 1));
    paris.set_time(1000);
    tokyo.set_time(2000);
    say(&mut paris, "XADD x * f early");
    say(&mut tokyo, "XADD x * f late");

    let command = crate::CommandSpec::find(&[b"xread"]).unwrap();
    let args = crate::pin_stream_positions(
        &tokyo,
        Database::STORED,
        command,
        &[b"BLOCK", b"0", b"STREAMS", b"x", b"$"],
    )
    .unwrap();
    let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
    let wanted = crate::WaitCondition::of(&tokyo, Database::STORED, command, &args)
        .remove(0)
        .1;

    assert!(!wanted.is_satisfied(&tokyo, b"x"));
    assert_eq!(pass(&mut paris, &mut tokyo), [Receipt::Applied]);
    assert!(wanted.is_satisfied(&tokyo, b"x"));

    let mut replies = Replies::default();
    crate::run(&mut tokyo, Database::STORED, command, &args, &mut replies);
    let found = ids_read(replies.take().remove(0));
    assert!(
        found.len() == 1 && found[0].starts_with("1000-"),
        "{found:?}"
    );
}

#[test]
fn late_entries_count_in_entries_read_and_lag() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store(name, 1));
    paris.set_time(1000);
    tokyo.set_time(500);
    say(&mut paris, "XGROUP CREATE x g 0 MKSTREAM");
    say(&mut paris, "XADD x * a 1");
    say(&mut tokyo, "XADD x * a 2");
    assert_eq!(pass(&mut tokyo, &mut paris), [Receipt::Applied]);

    for (count, lag) in [(1, 1), (1, 0)] {
        say(
            &mut paris,
            &format!("XREADGROUP GROUP g c COUNT {count} STREAMS x >"),
        );
        let group = parts(parts(say(&mut paris, "XINFO GROUPS x")).swap_remove(0));
        let [read, name] = ["entries-read", "lag"].map(|name| Reply::Bulk(name.into()));
        assert_eq!(
            group[8..],
            [read, Reply::Integer(2 - lag), name, Reply::Integer(lag)]
        );
    }
}

/// Returns two sites that share the empty stream `x` with the group `g`.
fn pair() -> [Store; 2] {
    let mut stores = ["paris", "tokyo"].map(|name| store(name, 1));
    say(&mut stores[0], "XGROUP CREATE x g 0 MKSTREAM");
    exchange(&mut stores);
    stores
}

#[test]
fn two_sites_can_empty_a_long_stream_and_its_pending_entries_at_once() {
    let mut stores = pair();
    let all: Vec<_> = (1..200).map(|ms| format!("{ms}-1")).collect();
    for id in &all {
        say(&mut stores[0], &format!("XADD x {id} f v"));
    }
    say(&mut stores[0], "XREADGROUP GROUP g c STREAMS x >");
    exchange(&mut stores);

    for store in &mut stores {
        assert_eq!(
            say(store, &format!("XACK x g {}", all.join(" "))),
            Reply::Integer(199)
        );
        assert_eq!(say(store, "XTRIM x MAXLEN 0"), Reply::Integer(199));
    }
    exchange(&mut stores);
    assert_eq!(stores[0].dump(), stores[1].dump());
}

/// `Store::dump` asserts that the indexed lag and pending entries equal those found by a scan.
#[test]
#[ignore = "slow: many seeds"]
fn indexes_agree_with_the_entries_of_a_long_stream() {
    for seed in 0..8 {
        let mut stores = pair();
        let mut rng = fastrand::Rng::with_seed(seed);
        for step in 1..1500 {
            let site = rng.usize(..2);
            let consumer = rng.u8(..3);
            let ms = rng.u32(..step) + 1;
            let command = match rng.u8(..40) {
                0 | 1 => format!(
                    "XREADGROUP GROUP g c{consumer} COUNT {} STREAMS x >",
                    rng.u8(1..9)
                ),
                2 => format!("XAUTOCLAIM x g c{consumer} 0 {ms} COUNT 5"),
                3 => format!("XCLAIM x g c{consumer} 0 {ms}-0 {ms}-1 FORCE"),
                4 => format!("XACK x g {ms}-0 {ms}-1"),
                5 => format!("XDEL x {ms}-0 {ms}-1"),
                6 if step % 4 == 0 => format!("XGROUP DELCONSUMER x g c{consumer}"),
                7 if step % 4 == 0 => format!("XTRIM x MINID {}", ms / 4),
                8 if step % 4 == 0 => format!("XGROUP SETID x g {}-0", ms + step / 8),
                // Both sites choose some ids.
                _ => format!(
                    "XADD x {}-{} f v",
                    step / 2 + 1,
                    site * usize::from(step % 16 > 1)
                ),
            };
            say(&mut stores[site], &command);
            if step % 25 == 0 {
                exchange(&mut stores);
                assert_eq!(
                    stores[0].dump(),
                    stores[1].dump(),
                    "seed {seed}, step {step}"
                );
            }
        }
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn a_group_begins_with_what_arrived_after_its_id() {
    let mut stores = pair();
    let mut rng = fastrand::Rng::with_seed(1);
    for ms in 1..200 {
        // Only one site adds at first, and only the other in the end.
        let site = usize::from(rng.u32(50..150) < ms);
        say(&mut stores[site], &format!("XADD x {ms}-1 f v"));
        if ms % 10 == 0 {
            exchange(&mut stores);
        }
    }

    for (ms, site) in (1..190).zip([0, 1].into_iter().cycle()) {
        let store = &mut stores[site];
        say(store, &format!("XGROUP CREATE x g{ms} {ms}-1"));
        let delivered = ids_read(say(
            store,
            &format!("XREADGROUP GROUP g{ms} c NOACK STREAMS x >"),
        ));
        assert_eq!(
            delivered,
            read(store, &format!("{ms}-1"), 1000),
            "after {ms}"
        );
    }
}
