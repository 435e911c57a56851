//! `FLUSHALL` as one change.

use super::*;

#[test]
fn a_flush_is_one_small_change_and_leaves_what_its_author_had_not_seen() {
    let [mut paris, mut tokyo] = pair();
    (0..100).for_each(|key| _ = say(&mut paris, &format!("INCRBY n{key} 10")));
    say(&mut paris, "SADD s a b");
    say(
        &mut paris,
        &format!("HSET {} tokyo there", String::from_utf8_lossy(RESERVED)),
    );
    pass(&mut paris, &mut tokyo);

    say_all(&mut tokyo, "INCR n1; SADD s c");
    let unseen = frames_of(&mut tokyo);
    say_all(&mut paris, "INCR n2; FLUSHALL; INCR n3");
    let frames = frames_of(&mut paris);
    assert!(frames.iter().map(|frame| frame.bytes.len()).sum::<usize>() < 100);

    apply(&mut tokyo, &frames);
    apply(&mut paris, &unseen);
    for store in [&mut paris, &mut tokyo] {
        let numbers = ["n0", "n1", "n2", "n3"].map(|key| say(store, &format!("GET {key}")));
        assert_eq!(numbers, [Reply::Null, bulk("1"), Reply::Null, bulk("1")]);
        assert_eq!(say(store, "SMEMBERS s"), Reply::Array(vec![bulk("c")]));
        assert_eq!((store.len(), store.has(RESERVED)), (3, true));
    }
    assert_eq!(paris.dump(), tokyo.dump());
}

#[test]
fn a_store_that_lacks_the_frames_to_reapply_refuses_a_flush() {
    let [mut paris, mut tokyo] = pair();
    tokyo.recent.set_max_bytes(100);
    (0..100).for_each(|key| {
        say(&mut tokyo, &format!("SET k{key} v"));
        tokyo.take_frames().for_each(drop);
    });
    say(&mut paris, "FLUSHALL");
    assert_eq!(pass(&mut paris, &mut tokyo), [Receipt::Forgotten]);
    assert_eq!(tokyo.len(), 100);
}

#[test]
fn a_replacement_keeps_no_more_frames_than_the_old_store_would() {
    let [mut paris, mut new] = pair();
    say(&mut paris, "SET k v");
    pass(&mut paris, &mut new);
    assert_eq!(new.recent.frames().count(), 1);

    let mut old = store("tokyo", 2);
    old.recent.set_max_bytes(0);
    new.take_over_from(&mut old);
    assert_eq!(new.recent.frames().count(), 0);
}

/// A store that receives a flush removes everything, and then reapplies the changes that its author had not seen.
/// Each reapplied stream entry needs its own cell, or `XREAD` would miss some.
#[test]
fn a_reader_of_a_stream_finds_all_entries_after_a_flush() {
    let [mut paris, mut tokyo] = pair();
    say(&mut tokyo, "XADD q 9-1 v 0");
    frames_of(&mut tokyo);
    for (name, id) in [("oslo", "5-1"), ("rome", "6-1")] {
        let mut other = store(name, 1);
        say(&mut other, &format!("XADD q {id} v 1"));
        pass(&mut other, &mut tokyo);
    }

    say(&mut paris, "FLUSHALL");
    assert_eq!(pass(&mut paris, &mut tokyo), [Receipt::Applied]);
    let Reply::Array(streams) = say(&mut tokyo, "XREAD STREAMS q 0") else {
        panic!("the stream is there")
    };
    let Reply::Array(stream) = &streams[0] else {
        panic!("{streams:?}")
    };
    assert!(
        matches!(&stream[1], Reply::Array(entries) if entries.len() == 3),
        "{stream:?}"
    );
}

#[test]
fn a_flush_keeps_the_count_of_expired_keys() {
    let mut paris = store_at("paris", 1, 1000);
    say_all(&mut paris, "SET brief v PX 10; SET lasting v");
    paris.set_time(2000);
    assert_eq!(paris.lookups().expired, 1);

    assert_eq!(say(&mut paris, "FLUSHALL"), ok());
    assert_eq!(paris.lookups().expired, 1);
}
