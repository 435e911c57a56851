//! Merging two snapshots must give what the frames give.

use super::*;

/// Returns true if the trace can have removed increments under a key. A merge then may not know how much.
fn may_remove_a_sum(trace: &[String], key: &str) -> bool {
    let concerns = |line: &&String| {
        [key, "FLUSHALL", "expired"]
            .iter()
            .any(|word| line.contains(word))
    };
    trace
        .iter()
        .filter(concerns)
        .any(|line| !line.contains("INCR"))
}

/// Returns a dump without the sums of counters.
fn without_sums(dump: Option<&String>) -> Option<String> {
    Some(
        dump?
            .split("Number(")
            .map(|part| part.split_once("))").map_or(part, |(_, rest)| rest))
            .collect(),
    )
}

#[test]
#[ignore = "slow: many seeds"]
fn a_merge_gives_the_same_content_as_the_frames() {
    let mut keys = 0;
    let mut inexact = 0;
    for seed in 0..200 {
        let mut cluster = Cluster::new(seed);
        let mut trace: Vec<String> = (0..cluster.rng.usize(5..60))
            .map(|_| cluster.step())
            .collect();
        (0..30).for_each(|turn| trace.push(cluster.operate(turn % 2)));
        (0..SITES).for_each(|site| cluster.collect_frames(site));

        let [one, other] = [0, 1].map(|site| &cluster.sites[site].store);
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
            keys += 1;
            inexact += u32::from(ours != theirs);
            // A merge is also inexact for an HLL that a flush has removed.
            let is_close = without_sums(ours) == without_sums(theirs)
                || ours.is_some_and(|dump| dump.contains("Hll"))
                    && trace.iter().any(|line| line.contains("FLUSHALL"));
            let is_right = ours == theirs || is_close && may_remove_a_sum(&trace, &key);
            assert!(
                is_right,
                "seed {seed}: {key}\n{ours:?}\n{theirs:?}\n{}",
                trace.join("\n")
            );
        }
    }
    assert!(inexact < keys / 50, "{inexact} of {keys}");
}

#[test]
fn a_merge_keeps_the_additions_to_a_sketch_that_a_flush_had_not_seen() {
    let [mut paris, mut tokyo] = pair();
    say(&mut paris, "PFADD p old");
    pass(&mut paris, &mut tokyo);
    say(&mut tokyo, "FLUSHALL");
    say(&mut paris, "PFADD p new");
    // Tokyo's share of the HLL begins with this addition, and that of paris with the first.
    pass(&mut paris, &mut tokyo);
    for (one, other) in [(&paris, &tokyo), (&tokyo, &paris)] {
        let mut merged = restored(one, "copy", 1);
        merged.merge(other.snapshot()).unwrap();
        assert_eq!(say(&mut merged, "PFADD p new"), Reply::Integer(0));
    }
}

#[test]
fn a_merge_reports_the_increments_that_it_brings_back() {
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
