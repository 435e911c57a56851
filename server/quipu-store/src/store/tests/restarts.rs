//! Sites that start again: each start is a new incarnation.

use super::*;
use crate::keyspace::View;
use crate::types::SortedSet;

#[test]
fn increments_survive_a_restart_if_their_sum_needs_more_than_64_bits() {
    let max = i64::MAX;
    // Increments of one frame, and of a frame each.
    for seals in [false, true] {
        let mut store = store("s", 1);
        let mut wal = Vec::new();
        let mut run = |line: &str| {
            say(&mut store, line);
            if seals {
                wal.extend(store.take_frames());
            }
            say(&mut store, "GET n")
        };

        run(&format!("SET n {}", i64::MIN));
        run(&format!("INCRBY n {max}"));
        assert_eq!(
            run(&format!("INCRBY n {max}")),
            bulk(&(max - 1).to_string())
        );
        // The sum still needs more than 64 bits, and then no longer.
        run("DECR n");
        run("INCR other");
        assert_eq!(run(&format!("DECRBY n {max}")), bulk("-2"));
        run(&format!("INCRBY n {max}"));

        wal.extend(store.take_frames());
        let mut again = restart("s", 2, &wal);
        assert_eq!(
            say(&mut again, "GET n"),
            bulk(&(max - 2).to_string()),
            "{seals}"
        );
        assert_eq!(say(&mut again, "GET other"), bulk("1"));
        assert_eq!(again.dump(), store.dump());
    }
}

#[test]
#[ignore = "slow: large data"]
fn changes_of_many_counters_in_one_frame_are_in_the_wal() {
    const MANY: usize = 5000;
    for (changed, rest) in [("DEL", ""), ("INCRBYFLOAT", " 0.5")] {
        let mut store = store("s", 1);
        (0..MANY).for_each(|key| _ = say(&mut store, &format!("INCRBY n{key} 2")));
        for key in (0..MANY).filter(|key| key % 3 > 0) {
            say_all(
                &mut store,
                &format!("{changed} n{key}{rest}; INCR n{}", key / 2),
            );
        }
        let again = restart("s", 2, &frames_of(&mut store));
        assert_eq!(again.version(), store.version());
        assert_eq!(again.dump(), store.dump(), "{changed}");
    }
}

#[test]
fn restarts_do_not_make_counters_grow() {
    let mut wal = Vec::new();
    for incarnation in 1..20 {
        let mut store = restart("s", incarnation, &wal);
        store.fold_previous_incarnations(&store.version());
        say_all(&mut store, "INCR n; HINCRBY h f 1");
        store.upgrade_format(FORMAT);
        say(&mut store, "ZINCRBY z 1 m");
        let scalar = store
            .get(b"z")
            .and_then(|content| content.part::<SortedSet>()?.scalar(b"m"));
        assert!(
            scalar.unwrap().parts().count() <= 2,
            "incarnation {incarnation}"
        );
        assert_eq!(
            say(&mut store, "ZSCORE z m"),
            bulk(&incarnation.to_string())
        );
        assert_eq!(say(&mut store, "GET n"), bulk(&incarnation.to_string()));
        assert_eq!(say(&mut store, "HGET h f"), bulk(&incarnation.to_string()));
        wal.extend(store.take_frames());
        let Some(View::Counter(partials)) = store.keys.content(b"n").map(|it| it.view) else {
            panic!("a large counter")
        };
        assert!(partials.len() <= 2, "incarnation {incarnation}");
    }
}

/// Returns the third incarnation of a site, which may fold. Each earlier one has counted an id at the time `now`.
fn restarted_with_ids(now: u64) -> Store {
    let mut wal = Vec::new();
    for incarnation in 1..=2 {
        let mut store = restart("s", incarnation, &wal);
        store.set_time(now);
        store.upgrade_format(FORMAT);
        say(&mut store, &format!("QUIPU.INCRBY n 1 ID {incarnation}"));
        wal.extend(store.take_frames());
    }

    let mut store = restart("s", 3, &wal);
    store.set_time(now);
    store.fold_previous_incarnations(&store.version());
    store.update_stable(&[]);
    store
}

#[test]
fn a_site_that_joins_after_restarts_does_not_count_an_id_again() {
    let mut store = restarted_with_ids(1000);
    say(&mut store, "INCR n");

    // Its name sorts first, so the increment of the restarted site is the duplicate.
    let mut late = store_at("a", 1, 1000);
    say(&mut late, "QUIPU.INCRBY n 1 ID 1");
    pass(&mut late, &mut store);
    assert_eq!(say(&mut store, "GET n"), bulk("3"));
}

#[test]
fn increments_with_ids_are_folded_after_their_retention_time() {
    let mut store = restarted_with_ids(1000);
    store.set_id_retention(60_000);
    store.set_time(600_000);
    store.update_stable(&[]);
    assert_eq!(say(&mut store, "QUIPU.INCRBY n 1 ID 3"), Reply::Integer(3));

    let counter = store.keys.content(b"n");
    assert_eq!(counter.unwrap().scalar().parts().count(), 2);
}

#[test]
fn a_counter_of_many_incarnations_is_small_and_can_be_removed() {
    let mut wal = Vec::new();
    for incarnation in 1..=20 {
        // A site without others does not fold its increments.
        let mut store = restart("s", incarnation, &wal);
        say_all(&mut store, "INCR n; INCR n");
        wal.extend(store.take_frames());
    }
    let mut store = restart("s", 21, &wal);
    assert!(
        matches!(store.keys.content(b"n").map(|it| it.view), Some(View::Counter(partials)) if partials.len() == 20)
    );
    assert_eq!(say(&mut store, "INCR n"), Reply::Integer(41));
    say(&mut store, "DEL n");
    assert_eq!(store.keys.stored_len(), 0);
}

#[test]
fn nothing_is_left_of_a_removed_counter_of_an_earlier_incarnation() {
    let mut store = store("s", 1);
    say_all(&mut store, "INCR n; HINCRBY h f 1");
    let mut store = restart("s", 2, &frames_of(&mut store));
    say(&mut store, "DEL n h");
    assert_eq!(store.keys.stored_len(), 0);
}

/// Adds incarnations of another site, until the store knows `until` starts of all sites.
fn add_starts(store: &mut Store, until: usize) {
    for number in store.starts()..until {
        store.history.index_of(id("oslo", number as u64));
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_store_works_up_to_the_limit_and_warns_long_before() {
    let mut paris = store("paris", 1);
    add_starts(&mut paris, WARN_STARTS);
    assert_eq!(paris.check_starts(), Ok(None));
    add_starts(&mut paris, MAX_STARTS);
    assert!(paris.check_starts().is_ok_and(|warning| warning.is_some()));
    say(&mut paris, "SET k v");
    let frames = frames_of(&mut paris);
    let mut next = restored(&paris, "paris", 2);
    assert_eq!(next.receive(&frames[0].bytes), Ok(Receipt::Known));
    assert!(next.has(b"k") && next.check_starts().is_err());
}

/// Returns a site that has started this often from its own snapshot, and has written at each start.
fn aged(starts: u64) -> Store {
    let mut paris = store("paris", 0);
    for incarnation in 1..=starts {
        say(&mut paris, &format!("SADD s {incarnation}"));
        frames_of(&mut paris);
        paris = restored(&paris, "paris", incarnation);
    }
    paris
}

#[test]
fn a_start_without_a_write_uses_up_no_incarnation() {
    let mut paris = aged(3);
    for incarnation in 10..30 {
        paris = restored(&paris, "paris", incarnation);
    }
    assert_eq!(paris.starts(), 4);
    assert_eq!(say(&mut paris, "SCARD s"), Reply::Integer(3));
}

#[test]
#[ignore = "slow: large data"]
fn the_head_of_a_snapshot_grows_linearly_with_the_starts() {
    let [young, old] = [30, 300].map(|starts| {
        let mut paris = aged(starts);
        paris.recent.set_max_bytes(0);
        paris.snapshot_head().len()
    });
    assert!(old < 15 * young, "{young} and {old} bytes");
}

#[test]
fn a_first_frame_names_few_incarnations_and_has_seen_all() {
    let mut paris = aged(50);
    let mut tokyo = restored(&paris, "tokyo", 1);
    say(&mut paris, "DEL s");
    let frames = frames_of(&mut paris);
    assert_eq!(frames[0].seen().unwrap().len(), 1);

    say(&mut tokyo, "SADD s concurrent");
    assert_eq!(tokyo.receive(&frames[0].bytes), Ok(Receipt::Applied));
    assert_eq!(say(&mut tokyo, "SCARD s"), Reply::Integer(1));

    let abridged = paris.abridged_version();
    assert_eq!(abridged.iter().count(), 1);
    assert_eq!(tokyo.with_baselines(&abridged), paris.version());
}
