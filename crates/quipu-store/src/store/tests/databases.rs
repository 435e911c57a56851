//! Databases, and `SWAPDB` between sites.

use crate::testing::{call_in, old_store};
use crate::{FORMAT, Receipt, Reply, Store};

fn call(store: &mut Store, number: usize, line: &str) -> Reply {
    let database = store.database(number).unwrap();
    call_in(store, database, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

#[test]
fn databases_are_apart_and_other_sites_have_the_same() {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(old_store);
    assert!(paris.database(1).is_err(), "earlier releases would show the keys under other names");
    paris.write_format(FORMAT);
    let text = |text: &str| Reply::Bulk(text.into());
    for (database, line, reply) in [
        (0, "SET k zero", Reply::Status("OK".into())),
        (1, "GET k", Reply::Null),
        (1, "MSET k one n 5", Reply::Status("OK".into())),
        (1, "INCR n", Reply::Integer(6)),
        (1, "DBSIZE", Reply::Integer(2)),
        (0, "DBSIZE", Reply::Integer(1)),
        (0, "KEYS *", Reply::Array(vec![text("k")])),
        (1, "KEYS n*", Reply::Array(vec![text("n")])),
        (1, "SCAN 0 MATCH n", Reply::Array(vec![text("0"), Reply::Array(vec![text("n")])])),
        (0, "RANDOMKEY", text("k")),
        (1, "MOVE k 0", Reply::Integer(0)),
        (1, "MOVE n 0", Reply::Integer(1)),
        (0, "COPY k k2 DB 2", Reply::Integer(1)),
        (2, "GET k2", text("zero")),
        (0, "SINTERCARD 2 a b", Reply::Integer(0)),
        (2, "RPUSH l a", Reply::Integer(1)),
        (2, "LMPOP 1 l LEFT", Reply::Array(vec![text("l"), Reply::Array(vec![text("a")])])),
        (2, "ZADD z 1 a", Reply::Integer(1)),
        (
            2,
            "ZMPOP 1 z MIN",
            Reply::Array(vec![text("z"), Reply::Array(vec![Reply::Array(vec![text("a"), text("1")])])]),
        ),
        (0, "SWAPDB 0 1", Reply::Status("OK".into())),
        (0, "GET k", text("one")),
        (1, "GET n", text("6")),
        (1, "FLUSHDB", Reply::Status("OK".into())),
        (1, "DBSIZE", Reply::Integer(0)),
        (0, "GET k", text("one")),
    ] {
        assert_eq!(call(&mut paris, database, line), reply, "{line}");
    }
    for frame in paris.take_frames() {
        assert_eq!(tokyo.receive(&frame.bytes), Ok(Receipt::Applied));
    }
    assert_eq!((call(&mut tokyo, 0, "GET k"), tokyo.keys_in(2)), (text("one"), (1, 0)));
    assert_eq!((tokyo.len(), tokyo.database_of(b"k")), (2, (1, &b"k"[..])));
    call(&mut tokyo, 5, "FLUSHALL");
    assert!(tokyo.is_empty());
}
