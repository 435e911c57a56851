//! Sites that start again: each start is a new incarnation.

use super::*;
use crate::types::SortedSet;

#[test]
fn increments_survive_a_restart_if_their_sum_needs_more_than_64_bits() {
    let (least, max) = (i64::MIN, i64::MAX);
    let value = |store: &mut Store| call(store, "GET n");
    // Increments of one frame, and of a frame each.
    for seals in [false, true] {
        let (mut store, mut log) = (restart(&[], 1), Vec::new());
        let mut run = |line: &str| {
            call(&mut store, line);
            if seals {
                log.extend(store.take_frames().map(|frame| frame.bytes));
            }
            value(&mut store)
        };
        run(&format!("SET n {least}"));
        run(&format!("INCRBY n {max}"));
        assert_eq!(run(&format!("INCRBY n {max}")), Reply::Bulk((max - 1).to_string().into()));
        // The sum still needs more than 64 bits, and then no longer.
        run("DECR n");
        run("INCR other");
        assert_eq!(run(&format!("DECRBY n {max}")), Reply::Bulk("-2".into()));
        run(&format!("INCRBY n {max}"));
        log.extend(store.take_frames().map(|frame| frame.bytes));
        let mut again = restart(&log, 2);
        assert_eq!(value(&mut again), Reply::Bulk((max - 2).to_string().into()), "{seals}");
        assert_eq!(call(&mut again, "GET other"), Reply::Bulk("1".into()));
        assert_eq!(again.dump(), store.dump());
    }
}

#[test]
fn changes_of_many_counters_in_one_frame_are_in_the_log() {
    const MANY: usize = 5000;
    for changed in ["DEL", "INCRBYFLOAT"] {
        let mut store = restart(&[], 1);
        (0..MANY).for_each(|key| _ = call(&mut store, &format!("INCRBY n{key} 2")));
        for key in (0..MANY).filter(|key| key % 3 > 0) {
            call(
                &mut store,
                &if changed == "DEL" { format!("DEL n{key}") } else { format!("INCRBYFLOAT n{key} 0.5") },
            );
            call(&mut store, &format!("INCR n{}", key / 2));
        }
        let log: Vec<_> = store.take_frames().map(|frame| frame.bytes).collect();
        let again = restart(&log, 2);
        assert_eq!(again.version(), store.version());
        assert_eq!(again.dump(), store.dump(), "{changed}");
    }
}

#[test]
fn restarts_do_not_make_counters_grow() {
    let mut log = Vec::new();
    for incarnation in 1..20 {
        let mut store = restart(&log, incarnation);
        store.fold_earlier_incarnations(&store.version());
        call(&mut store, "INCR n");
        call(&mut store, "HINCRBY h f 1");
        store.write_format(FORMAT);
        call(&mut store, "ZINCRBY z 1 m");
        let scalar = store.get(b"z").and_then(|content| content.part::<SortedSet>()?.scalar(b"m"));
        assert!(scalar.unwrap().parts().count() <= 2, "life {incarnation}");
        assert_eq!(call(&mut store, "ZSCORE z m"), Reply::Bulk(incarnation.to_string().into()));
        assert_eq!(call(&mut store, "GET n"), Reply::Bulk(incarnation.to_string().into()));
        assert_eq!(call(&mut store, "HGET h f"), Reply::Bulk(incarnation.to_string().into()));
        log.extend(store.take_frames().map(|frame| frame.bytes));
        let Some(Content::Counter(partials)) = store.keys.content(b"n") else { panic!("a large counter") };
        assert!(partials.len() <= 2, "life {incarnation}");
    }
}

#[test]
fn a_counter_of_many_incarnations_is_small_and_can_be_removed() {
    let mut log = Vec::new();
    for incarnation in 1..=20 {
        // A site without others does not fold its increments.
        let mut store = restart(&log, incarnation);
        call(&mut store, "INCR n");
        call(&mut store, "INCR n");
        log.extend(store.take_frames().map(|frame| frame.bytes));
    }
    let mut store = restart(&log, 21);
    assert!(matches!(store.keys.content(b"n"), Some(Content::Counter(partials)) if partials.len() == 20));
    assert_eq!(call(&mut store, "INCR n"), Reply::Integer(41));
    call(&mut store, "DEL n");
    assert_eq!(store.keys.remembered(), 0);
}

#[test]
fn nothing_is_left_of_a_removed_counter_of_an_earlier_incarnation() {
    let mut store = restart(&[], 1);
    call(&mut store, "INCR n");
    call(&mut store, "HINCRBY h f 1");
    let log: Vec<_> = store.take_frames().map(|frame| frame.bytes).collect();
    let mut store = restart(&log, 2);
    call(&mut store, "DEL n h");
    assert_eq!(store.keys.remembered(), 0);
}
