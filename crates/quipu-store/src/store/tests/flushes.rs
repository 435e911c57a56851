//! `FLUSHALL` as one change.

use super::*;

#[test]
fn a_flush_is_one_small_change_and_leaves_what_its_author_had_not_seen() {
    let [mut paris, mut tokyo] = pair();
    (0..100).for_each(|key| _ = call(&mut paris, &format!("INCRBY n{key} 10")));
    call(&mut paris, "SADD s a b");
    call(&mut paris, &format!("HSET {} tokyo there", String::from_utf8_lossy(RESERVED)));
    pass(&mut paris, &mut tokyo);
    call(&mut tokyo, "INCR n1");
    call(&mut tokyo, "SADD s c");
    let unseen: Vec<_> = tokyo.take_frames().collect();
    call(&mut paris, "INCR n2");
    call(&mut paris, "FLUSHALL");
    call(&mut paris, "INCR n3");
    let frames: Vec<_> = paris.take_frames().collect();
    assert!(frames.iter().map(|frame| frame.bytes.len()).sum::<usize>() < 100);
    for frame in &frames {
        assert_eq!(tokyo.receive(&frame.bytes), Ok(Receipt::Applied));
    }
    for frame in &unseen {
        assert_eq!(paris.receive(&frame.bytes), Ok(Receipt::Applied));
    }
    for store in [&mut paris, &mut tokyo] {
        let numbers = ["n0", "n1", "n2", "n3"].map(|key| call(store, &format!("GET {key}")));
        let one = || Reply::Bulk(b"1".into());
        assert_eq!(numbers, [Reply::Null, one(), Reply::Null, one()]);
        assert_eq!(call(store, "SMEMBERS s"), Reply::Array(vec![Reply::Bulk(b"c".into())]));
        assert_eq!((store.len(), store.has(RESERVED)), (3, true));
    }
    assert_eq!(paris.dump(), tokyo.dump());
}

#[test]
fn a_store_that_has_forgotten_too_much_keeps_its_content() {
    let [mut paris, mut tokyo] = pair();
    tokyo.recent.limit(100);
    (0..100).for_each(|key| {
        call(&mut tokyo, &format!("SET k{key} v"));
        tokyo.take_frames().for_each(drop);
    });
    call(&mut paris, "FLUSHALL");
    assert_eq!(pass(&mut paris, &mut tokyo), [Receipt::Forgotten]);
    assert_eq!(tokyo.len(), 100);
}

/// The flush removes everything, and what its author had not seen is applied again. Each entry then needs a place of its own.
#[test]
fn a_reader_of_a_stream_finds_all_entries_after_a_flush() {
    let [mut paris, mut tokyo] = pair();
    let [mut oslo, mut rome] = ["oslo", "rome"].map(|name| crate::testing::store(name, 1));
    call(&mut tokyo, "XADD q 9-1 v 0");
    let _: Vec<_> = tokyo.take_frames().collect();
    for (store, id) in [(&mut oslo, "5-1"), (&mut rome, "6-1")] {
        call(store, &format!("XADD q {id} v 1"));
        pass(store, &mut tokyo);
    }
    call(&mut paris, "FLUSHALL");
    assert_eq!(pass(&mut paris, &mut tokyo), [Receipt::Applied]);
    let Reply::Array(streams) = call(&mut tokyo, "XREAD STREAMS q 0") else { panic!("the stream is there") };
    let Reply::Array(stream) = &streams[0] else { panic!("{streams:?}") };
    assert!(matches!(&stream[1], Reply::Array(entries) if entries.len() == 3), "{stream:?}");
}
