//! HLLs under concurrent additions, removals and folds.

use fastrand::Rng;

use super::registers::{pack, unpack};
use super::*;
use crate::testing::{id, receive_all, restored, say, store_at};
use crate::types::{AnyChange, Change};
use crate::{FORMAT, Frame, Reply, Store, Version};

const NAMES: [&str; 3] = ["oslo", "paris", "tokyo"];
const START: u64 = 1_000_000;

/// The number of elements that were added so far.
struct Elements(usize);

/// Three sites that write to the key `k`.
type Cluster = crate::testing::Cluster<Elements>;

impl Cluster {
    fn new(format: u8) -> Self {
        Self {
            format,
            ..Self::of(&NAMES, START, Elements(0))
        }
    }

    fn say(&mut self, at: usize, line: &str) -> Reply {
        let reply = say(&mut self.sites[at], line);
        self.log(at);
        reply
    }

    fn number(&mut self, at: usize, line: &str) -> i64 {
        match self.say(at, line) {
            Reply::Integer(number) => number,
            other => panic!("{line}: {other:?}"),
        }
    }

    /// Adds new elements, and returns the command.
    fn add(&mut self, at: usize, count: usize) -> String {
        let elements: Vec<_> = (self.model.0..)
            .take(count)
            .map(|number| number.to_string())
            .collect();
        self.model.0 += count;
        let line = format!("PFADD k {}", elements.join(" "));
        if self.format < 9 {
            add_to_share(&mut self.sites[at], b"k", &elements, self.format);
            self.log(at);
        } else {
            self.say(at, &line);
        }
        line
    }

    /// Gives a site the changes of another one.
    fn deliver(&mut self, from: usize, to: usize) {
        self.pass(from, to, usize::MAX);
    }

    /// Lets each site search for folds, as its host does.
    fn sweep(&mut self) {
        let stable = self.known_by_all();
        for at in 0..NAMES.len() {
            let others = self.others(at);
            self.sites[at].fold_hlls(&others, &stable);
            self.log(at);
        }
    }

    fn settle(&mut self) {
        self.heal();
        for _ in 0..2 {
            self.sweep();
            self.heal();
        }
    }

    /// Folds the additions of a version, however few they are.
    fn fold(&mut self, at: usize, version: &Version) -> Option<()> {
        let store = &mut self.sites[at];
        let is_stable = |dot: Dot| dot.number() <= version.of(store.history.id(dot.incarnation()));
        let part = store
            .keys
            .content(b"k")?
            .part::<Hll>()?
            .stable_part(&is_stable)?;
        let change = AnyChange::Hll(HllChange::Fold(part.to_fold(&store.history)));
        store.change(&Change::Part {
            key: Bytes::new(b"k"),
            change,
        });
        self.log(at);
        Some(())
    }

    fn upgrade(&mut self) {
        self.format = FORMAT;
    }
}

/// Adds elements to a share, as in the formats before 9.
pub(crate) fn add_to_share(
    store: &mut Store,
    key: &[u8],
    elements: &[impl AsRef<[u8]>],
    format: u8,
) {
    let hash = if format < 5 {
        xxhash_rust::xxh3::xxh3_64
    } else {
        quipu_rdb::hash_for_hll
    };
    let registers: Vec<_> = elements
        .iter()
        .map(|element| Register::of_hash(hash(element.as_ref())))
        .collect();
    store.change(&Change::Hll {
        key: Bytes::new(key),
        registers: Bytes::new(&legacy::encode(&registers)),
    });
}

fn catch_up(store: &mut Store, frames: &[Frame], version: &Version) {
    let known = store.version();
    let is_due = |frame: &&Frame| {
        (known.of(frame.incarnation) + 1..=version.of(frame.incarnation)).contains(&frame.last)
    };
    receive_all(
        store,
        &frames.iter().filter(is_due).cloned().collect::<Vec<_>>(),
    );
}

#[test]
fn encodings_and_estimates_agree_with_the_library() {
    let mut rng = Rng::with_seed(1);
    for count in [0, 1, 30, 2727, 2728, 3100, 250_000] {
        let mut library = legacy::Registers::default();
        let highest_ranks = [0, 1 << 63 | 1, 1 << 62 | 1 << 20];
        let hashes = (0..count).map(|_| rng.u64(..)).chain(highest_ranks);
        let mut registers: Vec<_> = hashes
            .inspect(|hash| _ = library.add_hash(*hash))
            .map(Register::of_hash)
            .collect();

        let bytes = pack(&mut registers);
        let packed = PackedRanks::new(&bytes);
        let mut ranks = Ranks::default();
        ranks.raise_packed(packed);

        assert!(packed.is_valid() && bytes.len() < 8300);
        assert!(library.ranks().eq(ranks.as_bytes().iter().copied()));
        assert_eq!(ranks.count(), library.value());
        assert_eq!(
            legacy::encode(&unpack(&bytes)),
            quipu_crdt::wire::encode(&library)
        );
        for probe in (0..1000)
            .map(|_| rng.u64(..))
            .chain(highest_ranks)
            .map(Register::of_hash)
        {
            assert_eq!(
                packed.covers(probe),
                ranks.as_bytes()[probe.index()] >= probe.rank()
            );
        }
    }
}

#[test]
fn corrupt_registers_raise_nothing() {
    for bytes in [&[63, 0, 0][..], &[1, 1, 0, 1, 0, 0], &[1], &[255; 8193]] {
        let mut hll = Hll::default();
        hll.add(Dot::MIN, bytes);
        assert!(hll.is_visible() && hll.count() == 0);
    }
}

#[test]
fn a_log_is_a_sorted_set_with_dots_of_any_size() {
    let mut rng = Rng::with_seed(1);
    let (mut log, mut model) = (Log::default(), BTreeSet::<log::Entry>::new());
    for step in 0..2400 {
        let register = Register::of_hash(rng.u64(..));
        let next = model.range((register, Dot::MIN)..).next();
        assert_eq!(
            log.covers(register),
            next.is_some_and(|(next, _)| next.covers(register))
        );

        let dot = Dot::new(
            rng.u16(..) >> (15 - step / 150),
            rng.u64(1..2 << (step / 50)),
        );
        log.insert((register, dot));
        log.insert((register, dot));
        model.insert((register, dot));
    }
    assert!(log.iter().eq(model));
}

#[test]
fn a_reset_removes_what_it_had_seen_despite_concurrent_additions_and_folds() {
    for reset in [
        "DEL k",
        "GETDEL k",
        "PEXPIRE k 0",
        "RENAME k old",
        "FLUSHALL",
    ] {
        let mut cluster = Cluster::new(FORMAT);
        for at in 0..3 {
            let other = (at + 1) % 3;
            cluster.add(other, 200);
            cluster.heal();

            cluster.say(at, reset);
            cluster.sweep();
            // An element whose register is high enough changes nothing, and so precedes the reset.
            let added: i64 = (0..5)
                .map(|late| cluster.number(other, &format!("PFADD k {at}-{late}")))
                .sum();
            cluster.say(other, &format!("PFADD source{at} late{at}"));
            cluster.say(other, &format!("PFMERGE k source{at}"));
            cluster.settle();

            let counts = [0, 1, 2].map(|at| cluster.number(at, "PFCOUNT k"));
            assert_eq!(counts, [added + 1; 3], "{reset} at {at}");
        }
    }
}

#[test]
fn memory_depends_on_neither_writers_nor_restarts() {
    let mut cluster = Cluster::new(FORMAT);
    (0..30).for_each(|turn| _ = cluster.add(turn % 3, 1));
    cluster.heal();
    assert!(cluster.number(0, "MEMORY USAGE k") <= 300);

    for at in (0..18).map(|turn| turn % 3) {
        cluster.restart(at);
        cluster.add(at, 1500);
        cluster.add(at, 300);
        cluster.settle();
        assert!(cluster.number(0, "MEMORY USAGE k") <= 13_000);

        let hll = cluster.sites[0].part::<Hll>(b"k").unwrap().unwrap();
        assert!(hll.sketches[0].anchors.len() <= 3);
        assert!(!cluster.sites[0].keys.has_unfolded_hlls());
    }
    assert!((31_500..33_500).contains(&cluster.number(0, "PFCOUNT k")));
}

#[test]
fn shares_of_earlier_formats_become_one_sketch_with_the_same_elements() {
    for format in [crate::OLDEST, 8] {
        let mut cluster = Cluster::new(format);
        let lines = [0, 1, 2].map(|at| cluster.add(at, 10));
        add_to_share(&mut cluster.sites[0], b"removed", &["a"], format);
        cluster.log(0);

        // The sites restart, and read the frames of that format.
        let frames = cluster.frames();
        cluster.sites = NAMES.map(|name| store_at(name, 2, START)).into();
        cluster
            .sites
            .iter_mut()
            .for_each(|site| receive_all(site, &frames));
        cluster.upgrade();
        cluster.say(0, "DEL removed");
        cluster.heal();
        let before = cluster.say(0, "GET k");

        // The first pass only makes sure that all sites have switched.
        cluster.sweep();
        cluster.sweep();
        cluster.heal();
        assert!(cluster.number(0, "MEMORY USAGE k") > 3000);

        cluster.settle();
        assert!(cluster.number(0, "MEMORY USAGE k") <= 300);
        assert_eq!(cluster.sites[0].keys.stored_len(), 1);
        assert_eq!(cluster.say(0, "GET k"), before);
        assert_eq!(lines.map(|line| cluster.number(0, &line)), [0; 3]);
    }
}

#[test]
fn the_share_of_a_forgotten_site_is_not_folded_while_it_may_return() {
    let mut cluster = Cluster::new(8);
    cluster.add(1, 10);
    cluster.heal();
    cluster.upgrade();

    let store = &mut cluster.sites[0];
    for (age, is_unfolded) in [(0, true), (crate::RETURN_WINDOW_MS, false)] {
        store.set_time(START + age);
        (0..2).for_each(|_| store.fold_hlls(&[], &store.version()));
        assert_eq!(store.keys.has_unfolded_hlls(), is_unfolded);
    }
}

#[test]
fn sites_converge_and_keep_what_no_removal_had_seen() {
    (0..24).for_each(run_randomly);
}

#[test]
#[ignore = "slow: many seeds"]
fn sites_converge_with_many_seeds() {
    (24..1000).for_each(run_randomly);
}

/// Checks that frames in any order, merges and snapshots give the same content. Without TTLs, no addition is lost
/// unless a removal had seen it. If only stable additions are folded, all others are gone.
fn run_randomly(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let [has_ttls, folds_early, has_shares] = [1, 2, 4].map(|bit| seed & bit != 0);
    let mut cluster = Cluster::new(if has_shares { 8 } else { FORMAT });
    let mut additions = Vec::new();
    let mut add = |cluster: &mut Cluster, at: usize| {
        let line = cluster.add(at, 1);
        let store = &cluster.sites[at];
        additions.push((line, store.id(), store.version().of(store.id())));
    };
    (0..3).for_each(|at| add(&mut cluster, at));
    cluster.upgrade();

    let mut removed = Version::default();
    let mut head = cluster.sites[0].snapshot_head();
    for _ in 0..rng.usize(10..60) {
        let at = rng.usize(..3);
        let from = rng.usize(..3);
        let other = cluster.sites[from].version();
        match rng.u8(..24) {
            0..6 => add(&mut cluster, at),
            6..12 => cluster.deliver(from, at),
            12..16 if folds_early => _ = cluster.fold(at, &other),
            12..14 => {
                let stable = cluster.known_by_all();
                (0..3).for_each(|from| cluster.deliver(from, at));
                cluster.fold(at, &stable);
            }
            16 => {
                cluster.say(
                    at,
                    if rng.u8(..4) == 0 {
                        "FLUSHALL"
                    } else {
                        "DEL k"
                    },
                );
                removed.join(&cluster.sites[at].version());
            }
            17 => _ = cluster.restart(at),
            18 => head = cluster.sites[0].snapshot_head(),
            19 if has_ttls => _ = cluster.say(at, &format!("PEXPIRE k {}", rng.u64(1..2000))),
            20 if has_ttls => _ = cluster.say(at, "PERSIST k"),
            21.. if has_ttls => {
                let store = &mut cluster.sites[at];
                store.set_time(store.now() + rng.u64(..2000));
                store.remove_expired(0, store.now(), &other, 10);
                cluster.log(at);
            }
            _ => {}
        }
    }

    let mut late_snapshot = Store::restore(id("copy", 1), 7, &head).unwrap();
    for chunk in cluster.sites[0].chunks(1000) {
        late_snapshot.add_chunk(&chunk).unwrap();
    }
    let mut merged = restored(&cluster.sites[1], "copy", 2);
    merged.merge(cluster.sites[2].snapshot()).unwrap();
    let mut replayed = restored(&cluster.sites[1], "copy", 3);
    catch_up(
        &mut replayed,
        &cluster.frames(),
        &cluster.sites[2].version(),
    );
    assert_eq!(merged.dump(), replayed.dump(), "seed {seed}: merge");

    cluster.heal();
    receive_all(&mut late_snapshot, &cluster.frames());
    for (at, store) in cluster.sites.iter().chain([&late_snapshot]).enumerate() {
        assert_eq!(
            store.dump(),
            cluster.sites[0].dump(),
            "seed {seed}: site {at}"
        );
    }

    for (line, author, number) in additions.into_iter().filter(|_| !has_ttls) {
        let is_kept = cluster.number(0, &line) == 0;
        let is_unseen = number > removed.of(author);
        assert!(
            is_kept == is_unseen || (is_kept && folds_early),
            "seed {seed}: {line}"
        );
    }
}
