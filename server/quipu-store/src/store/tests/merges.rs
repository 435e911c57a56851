//! Merging two snapshots must give what the frames give.

use super::*;
use crate::types::hll::tests::add_to_share;

#[test]
#[ignore = "slow: many seeds"]
fn a_merge_gives_the_same_content_as_the_frames() {
    for seed in 0..200 {
        let mut cluster = Cluster::new(seed);
        let mut trace: Vec<String> = (0..cluster.model.rng.usize(5..60))
            .map(|_| cluster.step())
            .collect();
        (0..30).for_each(|turn| trace.push(cluster.operate(turn % 2)));
        (0..SITES).for_each(|site| cluster.collect_frames(site));

        let [one, other] = [0, 1].map(|site| &cluster.sites[site]);
        let [mut merged, mut replayed] = [one; 2].map(|one| restored(one, "copy", 1));
        merged.merge(other.snapshot()).unwrap();
        assert!(merged.knows(&one.version()) && merged.knows(&other.version()));
        assert_eq!(
            (
                merged.version().of(merged.id()),
                merged.take_frames().count()
            ),
            (1, 0)
        );

        let mut frames = cluster.frames();
        frames.retain(|frame| other.version().of(frame.incarnation) >= frame.last);
        while apply_possible(&mut replayed, &frames) > 0 {}

        let [merged, replayed] = [merged.dump(), replayed.dump()];
        for name in merged.keys().chain(replayed.keys()) {
            let key = String::from_utf8_lossy(name);
            let [ours, theirs] = [merged.get(name), replayed.get(name)];
            assert!(
                ours == theirs,
                "seed {seed}: {key}\n{ours:?}\n{theirs:?}\n{}",
                trace.join("\n")
            );
        }
    }
}

#[test]
fn a_merge_counts_a_duplicate_once_a_flush_has_removed_the_original() {
    // Either increment can be the excluded one.
    for names in [["paris", "tokyo"], ["tokyo", "paris"]] {
        let [mut flusher, mut other] = names.map(|name| store_at(name, 1, 10_000));
        say(&mut flusher, "QUIPU.INCRBY n 5 ID a");
        say(&mut other, "QUIPU.INCRBY n 5 ID a");
        pass(&mut flusher, &mut other);
        say(&mut flusher, "FLUSHALL");

        let mut replayed = restored(&other, "replayed", 1);
        pass(&mut flusher, &mut replayed);
        assert_eq!(say(&mut replayed, "GET n"), bulk("5"));

        for (one, two) in [(&flusher, &other), (&other, &flusher)] {
            let mut merged = restored(one, "merged", 1);
            merged.merge(two.snapshot()).unwrap();
            assert_eq!(say(&mut merged, "GET n"), bulk("5"), "{names:?}");
        }
    }
}

#[test]
fn a_merge_keeps_the_additions_to_a_sketch_that_a_flush_had_not_seen() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| store_at(name, 1, 10_000));
    add_to_share(&mut paris, b"p", &["old"], 8);
    pass(&mut paris, &mut tokyo);
    say(&mut tokyo, "FLUSHALL");
    add_to_share(&mut paris, b"p", &["new"], 8);
    // Tokyo's share of the HLL begins with this addition, and that of paris with the first.
    pass(&mut paris, &mut tokyo);
    for (one, other) in [(&paris, &tokyo), (&tokyo, &paris)] {
        let mut merged = restored(one, "copy", 1);
        merged.merge(other.snapshot()).unwrap();
        assert_eq!(say(&mut merged, "PFADD p new"), Reply::Integer(0));
    }
}

#[test]
fn a_merge_without_tombstones_reports_the_increments_that_it_brings_back() {
    for (increment, removal, reports) in [
        ("INCR k", "DEL k", 1),
        ("HINCRBY k f 1", "HDEL k f", 1),
        ("ZINCRBY k 1 m", "DEL k", 1),
        ("INCR k", "INCR k", 0),
        ("SADD k m", "DEL k", 0),
    ] {
        let [mut paris, mut tokyo] = pair();
        say(&mut paris, increment);
        pass(&mut paris, &mut tokyo);
        for (store, line) in [(&mut paris, increment), (&mut tokyo, removal)] {
            say(store, line);
            frames_of(store);
            store.clear_tombstones();
        }
        for (one, other) in [(&paris, &tokyo), (&tokyo, &paris)] {
            let mut merged = restored(one, "copy", 1);
            merged.merge(other.snapshot()).unwrap();
            assert_eq!(
                merged.races.found.total(crate::RaceKind::Merge),
                reports,
                "{increment}, {removal}"
            );
        }
    }
}

/// Each row has an increment by `?`, a read, and the removals that only this type has.
const COUNTERS: [(&str, &str, &[&str]); 5] = [
    (
        "INCRBY k ?",
        "GET k",
        &["GETDEL k", "SET k 0", "GETSET k 0"],
    ),
    ("INCRBYFLOAT k ?", "GET k", &["GETDEL k", "MSET k 0"]),
    ("QUIPU.INCRBY k ? ID ?", "GET k", &["GETDEL k", "SET k 0"]),
    (
        "HINCRBY k f ?",
        "HGET k f",
        &["HDEL k f", "HSET k f 0", "HPEXPIRE k 0 FIELDS 1 f"],
    ),
    (
        "ZINCRBY k ? m",
        "ZSCORE k m",
        &["ZREM k m", "ZADD k 0 m", "ZPOPMIN k"],
    ),
];

#[test]
fn no_removed_increment_returns_in_a_merge() {
    for (increment, read, removals) in COUNTERS {
        for removal in ["DEL k", "RENAME k other", "PEXPIRE k 0", "FLUSHALL"]
            .iter()
            .chain(removals)
        {
            let [mut oslo, mut paris, mut tokyo] =
                ["oslo", "paris", "tokyo"].map(|name| store(name, 1));
            say(&mut oslo, &increment.replace('?', "1000"));
            let counted = frames_of(&mut oslo);
            apply(&mut paris, &counted);
            apply(&mut tokyo, &counted);

            say(&mut paris, removal);
            pass(&mut paris, &mut tokyo);
            say(&mut oslo, &increment.replace('?', "1"));
            frames_of(&mut oslo);

            for (one, other) in [(&oslo, &paris), (&paris, &oslo), (&tokyo, &oslo)] {
                let mut merged = restored(one, "copy", 1);
                merged.merge(other.snapshot()).unwrap();
                assert_eq!(say(&mut merged, read), bulk("1"), "{increment}, {removal}");
                assert_eq!(merged.races.found.total(crate::RaceKind::Merge), 0);
            }
        }
    }
}

/// Returns Paris, and Oslo's old directory with one increment that Paris lacks. Paris has run `removal`, and freed its
/// tombstones because Oslo's replacement has confirmed it.
fn with_replaced_directory(increment: &str, removal: &str) -> [Store; 2] {
    let [mut old, mut paris] = ["oslo", "paris"].map(|name| store(name, 1));
    say_all(&mut old, &increment.replace('?', "1000"));
    pass(&mut old, &mut paris);
    say_all(&mut old, &increment.replace('?', "1"));
    frames_of(&mut old);

    say(&mut paris, removal);
    frames_of(&mut paris);
    let mut new = restored(&paris, "oslo", 2);
    say(&mut new, "INCR other");
    pass(&mut new, &mut paris);

    paris.free_tombstones(&["oslo".into()], &new.version(), |_| None);
    assert_eq!(paris.tombstone_bytes(), 0);
    [paris, old]
}

#[test]
fn no_removed_increment_returns_with_the_old_directory_of_a_replaced_site() {
    for (increment, read, removals) in COUNTERS {
        for removal in ["DEL k", "FLUSHALL"].iter().chain(removals) {
            let [mut paris, old] = with_replaced_directory(increment, removal);
            let removed = say(&mut paris, read);

            for (one, other) in [(&old, &paris), (&paris, &old)] {
                let mut merged = restored(one, "copy", 1);
                merged.merge(other.snapshot()).unwrap();
                assert_eq!(say(&mut merged, read), removed, "{increment}, {removal}");
                assert_eq!(merged.races.found.total(crate::RaceKind::Merge), 1);
            }
        }
    }
}

#[test]
fn a_replaced_directory_loses_only_the_sums_that_have_no_tombstone() {
    let increments = "HINCRBY k early ?; HINCRBY k late ?; HINCRBY k kept ?";
    let [mut paris, old] = with_replaced_directory(increments, "HDEL k early");
    say(&mut paris, "HDEL k late");
    frames_of(&mut paris);

    for (one, other) in [(&old, &paris), (&paris, &old)] {
        let mut merged = restored(one, "copy", 1);
        merged.merge(other.snapshot()).unwrap();
        assert_eq!(say(&mut merged, "HEXISTS k early"), Reply::Integer(0));
        assert_eq!(say(&mut merged, "HGET k late"), bulk("1"));
        assert_eq!(say(&mut merged, "HGET k kept"), bulk("1001"));
        assert_eq!(merged.races.found.total(crate::RaceKind::Merge), 1);
    }
}

/// Returns Paris and Tokyo after Paris has deleted this many counters of Tokyo, which does not know that yet.
fn with_deleted_counters(count: usize) -> [Store; 2] {
    let [mut paris, mut tokyo] = pair();
    for key in 0..count {
        say(&mut tokyo, &format!("INCR {key:0100}"));
        pass(&mut tokyo, &mut paris);
        say(&mut paris, &format!("DEL {key:0100}"));
    }
    frames_of(&mut paris);
    [paris, tokyo]
}

#[test]
fn tombstones_are_small_and_span_the_chunks_of_a_snapshot() {
    let [paris, _] = with_deleted_counters(1000);
    assert!((16_000..24_000).contains(&paris.tombstone_bytes()));

    let mut copy = Store::restore(id("copy", 1), 7, &paris.snapshot_head()).unwrap();
    for chunk in paris.chunks(1000) {
        assert!(chunk.len() < 6000);
        copy.add_chunk(&chunk).unwrap();
    }
    assert_eq!(copy.tombstone_bytes(), paris.tombstone_bytes());
}

#[test]
fn a_tombstone_waits_only_for_the_author_of_its_sum() {
    let [mut paris, tokyo] = with_deleted_counters(1);
    let others = ["tokyo".into(), "absent".into()];
    let (before, after) = (tokyo.version(), paris.version());

    paris.set_time(paris.now() + 10 * RETURN_WINDOW_MS);
    paris.free_tombstones(&others, &before, |_| Some(&before));
    assert!(paris.tombstone_bytes() > 0);
    paris.free_tombstones(&others, &before, |_| Some(&after));
    assert_eq!(paris.tombstone_bytes(), 0);
}

#[test]
fn a_tombstone_stays_while_its_forgotten_author_may_return() {
    let [mut paris, _] = with_deleted_counters(1);
    let (version, deleted) = (paris.version(), paris.now());

    for (age, is_kept) in [(RETURN_WINDOW_MS - 1, true), (RETURN_WINDOW_MS, false)] {
        paris.set_time(deleted + age);
        paris.free_tombstones(&[], &version, |_| None);
        assert_eq!(paris.tombstone_bytes() > 0, is_kept);
    }
}

#[test]
fn a_tombstone_stays_until_all_members_refuse_its_author() {
    let [mut paris, tokyo] = with_deleted_counters(1);
    let (tokyo, others) = (tokyo.id().node, ["oslo".into()]);

    // The window begins with the removal of the site, however long that has been idle.
    paris.set_time(paris.now() + 2 * RETURN_WINDOW_MS);
    paris.set_standing(tokyo, Some(Standing::Forgotten(paris.now())));
    let (before, end) = (paris.version(), paris.now() + RETURN_WINDOW_MS);
    paris.set_time(end);

    for (time, is_refused) in [(end - 1, false), (end, true), (end, true)] {
        paris.expel_former_members(&others, &before, time);
        paris.free_tombstones(&others, &before, |_| None);
        assert_eq!(paris.is_refused(tokyo), is_refused);
        assert!(paris.tombstone_bytes() > 0);
    }

    paris.expel_former_members(&others, &paris.version(), end);
    paris.free_tombstones(&others, &before, |_| None);
    assert_eq!(paris.tombstone_bytes(), 0);
}

#[test]
fn a_merge_keeps_a_key_that_spans_several_chunks_whole() {
    let [mut paris, mut tokyo] = pair();
    let value = "v".repeat(snapshot::CHUNK_BYTES / 4);
    for field in 0..10 {
        say(&mut tokyo, &format!("HSET h {field} {value}"));
    }
    pass(&mut tokyo, &mut paris);

    paris.merge_replaced(&mut tokyo).unwrap();
    assert_eq!(say(&mut paris, "HLEN h"), Reply::Integer(10));
}
