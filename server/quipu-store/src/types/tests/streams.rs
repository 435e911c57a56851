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

/// The work of a site besides replication.
#[derive(Default)]
struct SiteWork {
    /// The ids that a reader at this site has read.
    read: Vec<String>,
    /// A snapshot in progress: its head and chunks so far, the length of the WAL at its start, and the cursor of
    /// its next chunk, which is `None` once it is complete.
    snapshot: Option<(Vec<Vec<u8>>, usize, Option<Cursor>)>,
}

struct Readers {
    work: [SiteWork; 3],
    /// The site that delivers entries to the consumers of the group.
    home: usize,
    /// The ids that the homes have delivered.
    delivered: Vec<String>,
    /// True if the home ever moved before the new one had all frames of the old one.
    is_forced: bool,
    rng: fastrand::Rng,
}

type Cluster = crate::testing::Cluster<Readers>;

impl Cluster {
    fn new(seed: u64) -> Self {
        let readers = Readers {
            work: Default::default(),
            home: 0,
            delivered: Vec::new(),
            is_forced: false,
            rng: fastrand::Rng::with_seed(seed),
        };
        let mut cluster = Self::of(&["a", "b", "c"], 0, readers);
        let start = if seed.is_multiple_of(2) { "0" } else { "$" };
        say(
            &mut cluster.sites[0],
            &format!("XGROUP CREATE x g {start} MKSTREAM"),
        );
        cluster.heal();
        cluster
    }

    /// Lets the reader at a site continue after its last id.
    fn read(&mut self, at: usize, count: usize) {
        let ids = &mut self.model.work[at].read;
        let more = read(
            &mut self.sites[at],
            ids.last().map_or("0", String::as_str),
            count,
        );
        ids.extend(more);
    }

    /// Delivers entries to a consumer at the home.
    fn deliver(&mut self, count: usize) {
        let store = &mut self.sites[self.model.home];
        let reply = say(
            store,
            &format!("XREADGROUP GROUP g c{count} COUNT {count} STREAMS x >"),
        );
        self.model.delivered.extend(ids_read(reply));
    }

    /// Makes `to` the home if it can catch up with the old one, or regardless of that if `is_forced`.
    fn move_home(&mut self, to: usize, is_forced: bool) {
        // A move is a change of the old home, so it arrives after everything that this one knew.
        say(&mut self.sites[self.model.home], "INCR moves");
        while !is_forced && self.pass_own(self.model.home, to).is_some() {}
        self.log(self.model.home);
        let has_all = self.sites[to].knows(&self.sites[self.model.home].version());
        if has_all || is_forced {
            self.model.is_forced |= !has_all;
            self.model.home = to;
        }
    }

    /// Acknowledges a pending entry. At the home, it may claim entries or delete a consumer instead.
    fn settle_pending(&mut self, at: usize) {
        let store = &mut self.sites[at];
        let Some(id) = ids(say(store, "XPENDING x g - + 3")).pop() else {
            return;
        };
        let command = match self.model.rng.u8(..4) {
            0 if at == self.model.home => format!("XCLAIM x g other 0 {id}"),
            1 if at == self.model.home => "XAUTOCLAIM x g c1 0 0 COUNT 2".to_owned(),
            2 if at == self.model.home => "XGROUP DELCONSUMER x g c1".to_owned(),
            _ => format!("XACK x g {id}"),
        };
        say(store, &command);
    }

    /// Makes the next chunk of a snapshot.
    fn snapshot(&mut self, at: usize) {
        self.log(at);
        let site = &self.sites[at];
        let (snapshot, _, next) = self.model.work[at].snapshot.get_or_insert_with(|| {
            (
                vec![site.snapshot_head()],
                self.wals[at].len(),
                Some(Cursor::default()),
            )
        });
        if let Some(from) = *next {
            let (chunk, after) = site.snapshot_chunk(from, 1);
            snapshot.push(chunk.into_vec());
            *next = after;
        }
    }

    /// Restarts a site from its snapshot and the log after the snapshot's head. If the snapshot is incomplete, only
    /// discards it.
    fn recover(&mut self, at: usize) {
        self.log(at);
        let site = &mut self.sites[at];
        let Some((snapshot, begin, None)) = self.model.work[at].snapshot.take() else {
            return;
        };

        let me = ReplicaId::new(site.id().node, site.id().incarnation + 1);
        let mut new = Store::restore(me, 7, &snapshot[0]).unwrap();
        for chunk in &snapshot[1..] {
            new.add_chunk(chunk).unwrap();
        }
        for frame in &self.wals[at][begin..] {
            assert_eq!(new.receive(&frame.bytes), Ok(Receipt::Applied));
        }

        assert_eq!(new.dump(), site.dump());
        assert_eq!(
            read(&mut new, "0", 1000),
            read(site, "0", 1000),
            "the order of arrival"
        );
        new.set_time(site.now());
        *site = new;
    }

    fn step(&mut self) {
        let at = self.model.rng.usize(..3);
        let count = self.model.rng.usize(1..4);
        let time = 1_000_000 + self.model.rng.u64(..50);
        match self.model.rng.u8(..17) {
            12 | 13 => self.deliver(count),
            14 | 15 => self.settle_pending(at),
            16 => {
                let is_forced = self.model.rng.u8(..4) == 0;
                self.move_home(at, is_forced);
            }
            0..=3 => _ = self.pass_own(count - 1, at),
            4..=6 => {
                let store = &mut self.sites[at];
                store.set_time(store.now().max(time));
                say(store, &format!("XADD x * field {time}"));
                say(store, "INCR n");
            }
            7 | 8 => self.read(at, count),
            9 | 10 => self.snapshot(at),
            _ => self.recover(at),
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
        cluster.heal();
        cluster.deliver(10_000);
        cluster.heal();

        let all = ids(say(&mut cluster.sites[0], "XRANGE x - +"));
        for at in 0..3 {
            cluster.read(at, 10_000);
            let (site, ids_read) = (&mut cluster.sites[at], &cluster.model.work[at].read);
            assert_eq!(ids(say(site, "XRANGE x - +")), all, "seed {seed}");
            let read: BTreeSet<_> = ids_read.iter().collect();
            assert_eq!(
                (read.len(), ids_read.len()),
                (all.len(), all.len()),
                "seed {seed}"
            );
        }

        let dumps = [0, 1, 2].map(|at| cluster.sites[at].dump());
        assert!(
            dumps[0] == dumps[1] && dumps[1] == dumps[2],
            "seed {seed}: {dumps:#?}"
        );

        let delivered: BTreeSet<_> = cluster.model.delivered.iter().cloned().collect();
        assert_eq!(
            delivered,
            all.iter().cloned().collect(),
            "seed {seed}: the group gets every entry"
        );
        let is_delivered_once = delivered.len() == cluster.model.delivered.len();
        assert!(
            cluster.model.is_forced || is_delivered_once,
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

#[test]
fn the_lag_is_negative_after_too_many_entries_read() {
    let mut paris = store("paris", 1);
    say(&mut paris, "XADD x * a 1");
    say(&mut paris, "XGROUP CREATE x g 0 ENTRIESREAD 7");
    let group = parts(parts(say(&mut paris, "XINFO GROUPS x")).swap_remove(0));
    assert_eq!(
        [&group[9], &group[11]],
        [&Reply::Integer(7), &Reply::Integer(-6)]
    );
}
